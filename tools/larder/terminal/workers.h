/*
 * Provides worker threads that process items from a bounded queue, and a throttle that limits their
 * combined transfer rate.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

struct workers;

struct workers_callbacks {
    void *(*begin)(void *arg); /* Creates the state of one worker, or returns NULL on failure. */
    /* Processes one item on a worker thread, and takes ownership of it. */
    void (*work)(void *state, void *item);
    void (*end)(void *state); /* Frees a state, on the thread that calls workers_finish(). */
    void *arg;                /* The argument for begin(). */
};

/* Starts up to `threads` workers. Returns NULL if no thread could be started, or if begin()
 * failed. */
[[nodiscard]] struct workers *workers_new(unsigned threads, const struct workers_callbacks *work);

/* Adds an item, which must not be NULL. Blocks while the queue is full. */
void workers_submit(struct workers *workers, void *item);

/* Like workers_submit(), but adds a copy of `size` bytes, which work() must free. */
void workers_submit_copy(struct workers *workers, const void *item, size_t size);

/* Waits until all items are processed, then stops and frees the workers. `workers` may be NULL. */
void workers_finish(struct workers *workers);

/* A limit on the combined transfer rate of several threads. */
struct throttle;

/* Creates a throttle for `rate` bytes per second, or without a limit if `rate` is 0. */
[[nodiscard]] struct throttle *throttle_new(unsigned long long rate);
void throttle_free(struct throttle *throttle);

/* Records that `bytes` were transferred, and sleeps as long as needed to keep to the rate. Any
 * thread may call this. It returns early if a signal arrives. */
void throttle_moved(struct throttle *throttle, uint64_t bytes);

/* Like throttle_moved(), but returns the milliseconds to wait after `now_ms` instead of
 * sleeping. */
[[nodiscard]] uint64_t throttle_wait_ms(struct throttle *throttle, uint64_t bytes, uint64_t now_ms);
