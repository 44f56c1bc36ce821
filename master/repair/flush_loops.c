/* Waits for the changes that the event loops have submitted to the index. See flush_loops.h. */
#include "master/repair/flush_loops.h"

/* Commits the empty change. Every loop has been visited by now, so the loops' earlier changes are
 * ahead of it in the queue. */
static void flush_loops_visited(void *arg)
{
    struct flush_loops *flush = arg;
    index_commit(flush->visit.master->index, &flush->change);
}

void flush_loops_start(struct flush_loops *flush, struct master *master, struct loop *home,
                       void (*settled)(void *arg, enum status st), void *arg)
{
    index_change_begin(&flush->change, home, settled, arg);
    flush->change.uses_reserve = true;
    flush->change.lazy = true; /* The change is empty, so it needs no sync. */
    flush->visit = (struct loop_visit){.done = flush_loops_visited, .arg = flush, .home = home};
    visit_loops(master, &flush->visit);
}

void flush_loops_free(struct flush_loops *flush)
{
    index_change_free(&flush->change);
}
