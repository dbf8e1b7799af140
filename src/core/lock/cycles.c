/*
 * core/lock/cycles.c - finds all lockers that are on a cycle of waits, in one pass.
 *
 * The edges are those of graph.c.  A queue of N waiters has up to N * N of them, so this file
 * builds a smaller graph with the same paths.  Besides the lockers, it has a vertex for each class
 * of holders, and one for each waiter that stands for it and the earlier waiters of its class.  A
 * waiter then needs one edge for each class that it conflicts with.
 *
 * No locker blocks itself, so it is on a cycle exactly if its strongly connected component has
 * another vertex.  Tarjan's algorithm finds the components, here without recursion.
 */
#include "core/lock/table_int.h"

/* Vertices and edges are numbered from 1, so that 0 means none. */
typedef struct vertex
{
	mg_locker  *locker;			/* NULL if the vertex stands for a set of locks */
	uint32_t	edges;			/* its first edge that has not been followed */
	uint32_t	order;			/* when the search reached it; 0: not yet */
	uint32_t	low;			/* the least order of a stacked vertex that it reaches */
	uint32_t	parent;			/* the vertex from which the search reached it */
	uint32_t	below;			/* the next vertex on the stack */
	bool		is_stacked;
} vertex;

typedef struct edge
{
	uint32_t	to;
	uint32_t	next;			/* the next edge from the same vertex */
} edge;

typedef struct graph
{
	mg_lock_table *table;
	uint64_t	base;			/* a mark above this is "base" plus the number of a vertex */
	vertex	   *vertices;
	uint32_t	n_vertices;
	uint32_t	vertices_cap;
	edge	   *edges;
	uint32_t	n_edges;
	uint32_t	edges_cap;
	uint32_t	n_reached;
	uint32_t	top;			/* of the stack of vertices whose component is open */
} graph;

/* ---- building the graph ---- */

static uint32_t
add_vertex(graph *g, mg_locker *locker)
{
	if (++g->n_vertices >= g->vertices_cap)
	{
		g->vertices_cap = 4 * g->n_vertices;
		g->vertices = mg_realloc(g->vertices, g->vertices_cap * sizeof(vertex));
	}
	g->vertices[g->n_vertices] = (vertex) {.locker = locker};
	return g->n_vertices;
}

static void
add_edge(graph *g, uint32_t from, uint32_t to)
{
	MG_ASSERT(g->vertices != NULL && from <= g->n_vertices && to <= g->n_vertices);
	if (++g->n_edges >= g->edges_cap)
	{
		g->edges_cap = 4 * g->n_edges;
		g->edges = mg_realloc(g->edges, g->edges_cap * sizeof(edge));
	}
	g->edges[g->n_edges] = (edge) {to, g->vertices[from].edges};
	g->vertices[from].edges = g->n_edges;
}

static uint32_t
vertex_of_locker(graph *g, mg_locker *locker)
{
	if (locker->mark <= g->base)
	{
		locker->mark = g->base + add_vertex(g, locker);
		locker->is_awaited = false;
	}
	MG_ASSERT(locker->mark - g->base <= g->n_vertices);
	return (uint32_t) (locker->mark - g->base);
}

static void
add_edge_to_blocker(graph *g, uint32_t from, mg_locker *blocker)
{
	add_edge(g, from, vertex_of_locker(g, blocker));
	blocker->is_awaited = true;
}

/* Returns the vertex that leads to all holders of the class. */
static uint32_t
vertex_of_holders(graph *g, mg_lock *head)
{
	MG_ASSERT(head->granted && mg_lock_is_head(head));
	if (head->mark <= g->base)
	{
		uint32_t	v = add_vertex(g, NULL);

		head->mark = g->base + v;
		MG_FOR_EACH_IN_CLASS(g->table, holder, head)
			add_edge_to_blocker(g, v, holder->locker);
	}
	return (uint32_t) (head->mark - g->base);
}

/* Gives each waiter of the class the vertex that leads to it and to those before it. */
static void
add_queue(graph *g, mg_lock *head)
{
	uint32_t	earlier = 0;

	MG_ASSERT(!head->granted && mg_lock_is_head(head));
	if (head->mark > g->base)
		return;
	MG_FOR_EACH_IN_CLASS(g->table, lock, head)
	{
		uint32_t	v = add_vertex(g, NULL);

		lock->mark = g->base + v;
		add_edge(g, v, vertex_of_locker(g, lock->locker));
		MG_ASSERT(lock == head || lock->prev->since < lock->since);
		if (earlier != 0)
			add_edge(g, v, earlier);
		earlier = v;
	}
}

static void
add_hard_edges(graph *g, mg_lock *waiters, mg_lock *holders)
{
	if ((waiters->op.flags & MG_LOCK_BARRIER) != 0)
	{
		MG_FOR_EACH_IN_CLASS(g->table, holder, holders)
			if (mg_lock_awaits_holder(waiters, holder))
				add_edge_to_blocker(g, vertex_of_locker(g, waiters->locker), holder->locker);
		return;
	}
	MG_FOR_EACH_IN_CLASS(g->table, lock, waiters)
	{
		uint32_t	from = vertex_of_locker(g, lock->locker);

		add_edge(g, from, vertex_of_holders(g, holders));
	}
}

/* Both classes are in order of arrival, so one pass finds each waiter's nearest predecessor. */
static void
add_soft_edges(graph *g, mg_lock *waiters, mg_lock *queue)
{
	const mg_lock *nearest = NULL;
	const mg_lock *next = queue;

	add_queue(g, queue);
	MG_FOR_EACH_IN_CLASS(g->table, lock, waiters)
	{
		for (; next != NULL && next->since < lock->since; next = next->next, g->table->steps++)
			nearest = next;
		if (nearest != NULL)
			add_edge(g, vertex_of_locker(g, lock->locker), (uint32_t) (nearest->mark - g->base));
	}
}

static void
add_class_of_waiters(graph *g, mg_lock *waiters)
{
	bool		in_queue = !mg_lock_passes_queue(g->table, waiters);

	MG_FOR_EACH_CLASS(g->table, head, waiters->object)
	{
		if (!mg_lock_conflicts_with_class(waiters, head))
			continue;
		if (head->granted)
			add_hard_edges(g, waiters, head);
		else if (in_queue)
			add_soft_edges(g, waiters, head);
	}
}

static void
build(graph *g)
{
	MG_FOR_EACH_WAITER(g->table, locker)
	{
		mg_lock    *lock = mg_locker_awaited(locker);

		(void) vertex_of_locker(g, locker);
		if (lock != NULL && mg_lock_is_head(lock))
			add_class_of_waiters(g, lock);
	}
	for (uint32_t v = 1; v <= g->n_vertices; v++)
	{
		const mg_locker *locker = g->vertices[v].locker;

		for (int i = 0; locker != NULL && !locker->waits && i < MG_LOCAL_BLOCKERS; i++)
			if (mg_locker_local_blocker(locker, i) != NULL)
				add_edge_to_blocker(g, v, locker->blockers[i].locker);
	}
}

/* ---- the components ---- */

static void
reach(graph *g, uint32_t v, uint32_t parent)
{
	vertex	   *x = &g->vertices[v];

	MG_ASSERT(x->order == 0);
	x->order = x->low = ++g->n_reached;
	x->parent = parent;
	x->below = g->top;
	x->is_stacked = true;
	g->top = v;
}

/* Takes the component that begins with this vertex from the stack. */
static void
close_component(graph *g, uint32_t root)
{
	bool		is_cycle = g->top != root;

	while (g->vertices[root].is_stacked)
	{
		vertex	   *x = &g->vertices[g->top];

		MG_ASSERT(g->top != 0 && x->is_stacked);
		x->is_stacked = false;
		if (x->locker != NULL)
			x->locker->is_on_cycle = is_cycle;
		g->top = x->below;
	}
}

static void
lower(uint32_t *low, uint32_t to)
{
	*low = to < *low ? to : *low;
}

static void
search_from(graph *g, uint32_t v)
{
	for (reach(g, v, 0); v != 0; g->table->steps++)
	{
		vertex	   *x = &g->vertices[v];
		uint32_t	to;

		if (x->edges == 0)
		{
			if (x->low == x->order)
				close_component(g, v);
			else
				lower(&g->vertices[x->parent].low, x->low);
			v = x->parent;
			continue;
		}
		to = g->edges[x->edges].to;
		x->edges = g->edges[x->edges].next;
		if (g->vertices[to].order == 0)
		{
			reach(g, to, v);
			v = to;
		}
		else if (g->vertices[to].is_stacked)
			lower(&x->low, g->vertices[to].order);
	}
}

void
mg_lock_find_cycles(mg_lock_table *t)
{
	graph		g = {.table = t,.base = t->last_mark};

	build(&g);
	for (uint32_t v = 1; v <= g.n_vertices; v++)
		if (g.vertices[v].order == 0)
			search_from(&g, v);
	MG_ASSERT(g.top == 0 && g.n_reached == g.n_vertices);
	t->last_mark += g.n_vertices;
	mg_free(g.vertices);
	mg_free(g.edges);
}
