/* Limits the number of concurrent operations on a list of objects. See parallel.h. */
#include "master/objects/parallel.h"

#include <stdlib.h>

#include "common/base/alloc.h"
#include "master/context.h"

/* Starts as many operations as `width` allows. Most lookups end immediately, but they still count
 * against `width` until start_more() runs again. One run therefore starts at most `width`
 * operations, which keeps each iteration of the event loop short. */
static void start_more(void *arg)
{
    struct parallel *parallel = arg;
    size_t slots = parallel->width - parallel->pending;
    while (!parallel->st && parallel->next < parallel->count) {
        if (!slots)
            return;
        parallel->pending++;
        if (parallel->start(parallel->arg, parallel->next++))
            slots--;
        else
            parallel->pending--;
    }

    if (parallel->pending)
        return;
    loop_later_clear(parallel->worker->loop, &parallel->later);
    parallel->done(parallel->arg, parallel->st);
}

void parallel_start(struct parallel *parallel)
{
    parallel->later = (struct loop_later){.fn = start_more, .arg = parallel};
    loop_later(parallel->worker->loop, &parallel->later);
}

void parallel_finish(struct parallel *parallel)
{
    parallel->pending--;
    loop_later(parallel->worker->loop, &parallel->later);
}

struct lookup {
    struct parallel *parallel;
    size_t i;
    struct stored object;
};

static void looked_up(void *arg, enum status st)
{
    struct lookup *lookup = arg;
    struct parallel *parallel = lookup->parallel;
    if (!st) {
        parallel->found(parallel->arg, lookup->i, &lookup->object);
    } else if (st != ST_NOT_FOUND && !parallel->st) {
        parallel->st = st;
        parallel->failed = lookup->i;
    }

    stored_free(&lookup->object);
    free(lookup);
    parallel_finish(parallel);
}

void parallel_find(struct parallel *parallel, size_t i, const struct key *key)
{
    parallel_find_version(parallel, i, key, (struct version_id){VERSION_NONE, 0});
}

void parallel_find_version(struct parallel *parallel, size_t i, const struct key *key,
                           struct version_id version)
{
    struct lookup *lookup = xmalloc(sizeof *lookup);
    *lookup = (struct lookup){
        parallel, i, {.key = *key, .version = version, .needs_md5 = parallel->needs_md5}};
    lookup->object.is_for_listing = parallel->is_for_listing;
    stored_find_eager(parallel->worker, &lookup->object, looked_up, lookup);
}
