/*
 * core/lock/list.h - circular lists whose items can leave without knowing their list.
 */
#ifndef MG_CORE_LOCK_LIST_H
#define MG_CORE_LOCK_LIST_H

#include <stdbool.h>
#include <stddef.h>

/* A list's header, or an item's link.  An item of all zeros is in no list. */
typedef struct mg_list
{
	struct mg_list *prev;
	struct mg_list *next;
} mg_list;

#define MG_LIST_ITEM(type, field, link) \
	((type *) (void *) ((char *) (link) - offsetof(type, field)))

static inline void
mg_list_init(mg_list *list)
{
	list->prev = list->next = list;
}

static inline bool
mg_list_is_empty(const mg_list *list)
{
	return list->next == list;
}

static inline bool
mg_list_is_linked(const mg_list *link)
{
	return link->next != NULL;
}

static inline void
mg_list_leave(mg_list *link)
{
	if (!mg_list_is_linked(link))
		return;
	link->prev->next = link->next;
	link->next->prev = link->prev;
	link->prev = link->next = NULL;
}

/* Makes the item the last of this list.  It leaves the list that it was in. */
static inline void
mg_list_append(mg_list *list, mg_list *link)
{
	mg_list_leave(link);
	link->prev = list->prev;
	link->next = list;
	list->prev->next = link;
	list->prev = link;
}

/* Moves all items of "from" to the end of the list. */
static inline void
mg_list_append_all(mg_list *list, mg_list *from)
{
	if (mg_list_is_empty(from))
		return;
	from->next->prev = list->prev;
	list->prev->next = from->next;
	from->prev->next = list;
	list->prev = from->prev;
	mg_list_init(from);
}

#endif							/* MG_CORE_LOCK_LIST_H */
