#include "master/repair/flush_loops.h"

/* What the loops have handed to the index stands in the queue before the empty change. */
static void flush_loops_visited(void *arg)
{
    struct flush_loops *flush = arg;
    index_commit(flush->visit.master->index, &flush->change);
}

void flush_loops_start(struct flush_loops *flush, struct master *master, struct loop *home,
                       void (*settled)(void *arg, enum status st), void *arg)
{
    index_change_begin(&flush->change, home, settled, arg);
    flush->change.lazy = true; /* nothing in it that could be lost */
    flush->visit = (struct loop_visit){.done = flush_loops_visited, .arg = flush, .home = home};
    visit_loops(master, &flush->visit);
}

void flush_loops_free(struct flush_loops *flush)
{
    index_change_free(&flush->change);
}
