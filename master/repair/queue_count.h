/*
 * Counts the keys that wait for repair. A round of the janitor does that too, but has the number
 * only at its end, which may be days away. Call these functions on the worker's event loop.
 */
#pragma once

#include <stdint.h>

#include "master/repair/key_walk.h"

struct queue_count {
    /* The caller sets these. `counted` is called after each complete count. `oldest_ms` is the
     * earliest time at which any of the keys came to need repair, or 0. */
    void (*counted)(void *arg, uint64_t keys, uint64_t oldest_ms);
    void *arg;

    /* Stop and free the count through its walk. */
    struct key_walk walk;
    uint64_t keys, oldest_ms;
    uint64_t due_ms; /* The earliest time for the next count, from loop_now_ms(). */
};

void queue_count_init(struct queue_count *count, struct worker *worker);
/* Starts a count unless there was a recent one. Counting takes at most a twentieth of the time. */
void queue_count_tick(struct queue_count *count);
