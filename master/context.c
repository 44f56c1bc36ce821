/* Runs a function on each of the master's event loops in turn. See visit_loops() in context.h. */
#include "master/context.h"

static void visit_next(void *arg)
{
    struct loop_visit *visit = arg;
    struct master *master = visit->master;
    if (visit->each)
        visit->each(visit->arg, &master->workers[visit->visited]);

    if (++visit->visited < master->worker_count) {
        loop_post(master->workers[visit->visited].loop, &visit->message);
    } else if (visit->home) {
        visit->message = (struct loop_message){.fn = visit->done, .arg = visit->arg};
        loop_post(visit->home, &visit->message);
    } else {
        visit->done(visit->arg);
    }
}

void visit_loops(struct master *master, struct loop_visit *visit)
{
    visit->master = master;
    visit->visited = 0;
    visit->message = (struct loop_message){.fn = visit_next, .arg = visit};
    loop_post(master->workers[0].loop, &visit->message);
}
