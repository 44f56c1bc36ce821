/* Collects the keys that the store's watch reports, on a thread of its own. */
#pragma once

#include <pthread.h>
#include <time.h>

#include "tools/larder/api/watch_stream.h"

struct offsite_token;

/* What the watch has reported since it was last asked. */
struct watch_news {
    struct buf keys;      /* Each ends with a NUL. A key may be repeated. */
    struct timespec time; /* The news are complete up to this time, or it is zero. */
    bool has_gap;         /* The watch is open, but some changes before that are not in `keys`. */
    bool has_ended;       /* The watch has printed an error, or a signal has arrived. */
};

/* A zeroed struct has not started. It must not be moved. */
struct watcher {
    struct watch_stream stream;
    pthread_t thread;
    bool has_thread;
    bool expects_gap; /* Only the thread uses this. */

    pthread_mutex_t lock;
    struct watch_news news;
};

/* The first news have a gap. Prints an error and returns false on failure. */
[[nodiscard]] bool watcher_start(struct watcher *watcher, const struct offsite_token *token);
/* Returns the news, whose `keys` the caller frees. */
[[nodiscard]] struct watch_news watcher_take(struct watcher *watcher);
/* Ends the watch. Afterwards, interrupt_seen() is true. */
void watcher_stop(struct watcher *watcher);
