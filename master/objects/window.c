/* Limits the number of concurrent operations on a list of objects. See window.h. */
#include "master/objects/window.h"

#include <stdlib.h>

#include "master/context.h"

/* Starts as many operations as `width` allows. Most lookups end immediately, but they still count
 * against `width` until start_more() runs again. One run therefore starts at most `width`
 * operations, which keeps each iteration of the event loop short. */
static void start_more(void *arg)
{
    struct window *window = arg;
    size_t slots = window->width - window->pending;
    while (!window->st && window->next < window->count) {
        if (!slots)
            return;
        window->pending++;
        if (window->start(window->arg, window->next++))
            slots--;
        else
            window->pending--;
    }

    if (window->pending)
        return;
    loop_later_clear(window->worker->loop, &window->later);
    window->done(window->arg, window->st);
}

void window_start(struct window *window)
{
    window->later = (struct loop_later){.fn = start_more, .arg = window};
    loop_later(window->worker->loop, &window->later);
}

void window_finish(struct window *window)
{
    window->pending--;
    loop_later(window->worker->loop, &window->later);
}

struct lookup {
    struct window *window;
    size_t i;
    struct stored object;
};

static void looked_up(void *arg, enum status st)
{
    struct lookup *lookup = arg;
    struct window *window = lookup->window;
    if (!st) {
        window->found(window->arg, lookup->i, &lookup->object);
    } else if (st != ST_NOT_FOUND && !window->st) {
        window->st = st;
        window->failed = lookup->i;
    }

    stored_free(&lookup->object);
    free(lookup);
    window_finish(window);
}

bool window_find(struct window *window, size_t i, const struct key *key)
{
    return window_find_version(window, i, key, (struct version_id){VERSION_NONE, 0});
}

bool window_find_version(struct window *window, size_t i, const struct key *key,
                         struct version_id version)
{
    struct lookup *lookup = malloc(sizeof *lookup);
    if (!lookup) {
        window->st = ST_NO_MEMORY;
        return false;
    }

    *lookup = (struct lookup){
        window, i, {.key = *key, .version = version, .needs_md5 = window->needs_md5}};
    lookup->object.is_for_listing = window->is_for_listing;
    stored_find_eager(window->worker, &lookup->object, looked_up, lookup);
    return true;
}
