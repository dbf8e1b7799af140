/*
 * pg/hooks/heap.h - the one replacement of the heap's callbacks (pg/patch/heap_callbacks.h).
 */
#ifndef MGREPL_HOOKS_HEAP_H
#define MGREPL_HOOKS_HEAP_H

/* Only for _PG_init(). */
extern void mgrepl_heap_hooks_install(void);

#endif							/* MGREPL_HOOKS_HEAP_H */
