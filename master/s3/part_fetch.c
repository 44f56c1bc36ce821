#include "master/s3/part_fetch.h"

#include <stdlib.h>

#include "master/context.h"
#include "master/objects/stored.h"
#include "master/s3/names.h"

enum { AT_ONCE = 16 };

struct lookup {
    struct part_fetch *fetch;
    size_t i;
    struct stored part;
};

static void looked_up(void *arg, enum status st)
{
    struct lookup *lookup = arg;
    struct part_fetch *fetch = lookup->fetch;
    if (!st)
        fetch->found(fetch->arg, lookup->i, &lookup->part);
    else if (st != ST_NOT_FOUND)
        fetch->st = st;
    stored_free(&lookup->part);
    free(lookup);
    fetch->pending--;
    loop_later(fetch->worker->loop, &fetch->turn);
}

/* Most lookups end immediately, so the limit also keeps each pass of the event loop short. */
static void start_more(void *arg)
{
    struct part_fetch *fetch = arg;
    for (size_t n = fetch->pending; !fetch->st && fetch->started < fetch->count; n++) {
        if (n == AT_ONCE)
            return;
        struct lookup *lookup = calloc(1, sizeof *lookup);
        if (!lookup) {
            fetch->st = ST_NO_MEMORY;
            break;
        }
        lookup->fetch = fetch;
        lookup->i = fetch->started++;
        names_part(&lookup->part.key, fetch->upload, fetch->number(fetch->arg, lookup->i));
        fetch->pending++;
        stored_find(fetch->worker, &lookup->part, looked_up, lookup);
    }
    if (fetch->pending)
        return;
    loop_later_clear(fetch->worker->loop, &fetch->turn);
    fetch->done(fetch->arg, fetch->st);
}

void part_fetch_start(struct part_fetch *fetch)
{
    fetch->turn = (struct loop_later){.fn = start_more, .arg = fetch};
    start_more(fetch);
}
