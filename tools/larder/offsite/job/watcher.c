/* Runs a watch of the whole store. If too many keys pile up, they are replaced with a gap. */
#include "tools/larder/offsite/job/watcher.h"

#include <signal.h>

#include "common/base/json.h"
#include "common/base/lock.h"
#include "common/base/thread.h"
#include "common/format/objects/key.h"
#include "tools/larder/offsite/store.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    KEY_BYTES_MAX = 4 * 1024 * 1024,
    /* A master that has lost etcd refuses new watches, but sends heartbeats on the open ones. */
    RENEW_MS = 25 * 1000,
    REOPEN_MS = 200
};

/* Notes that the watch is open and current. `key` may be NULL. */
static void add_news(struct watcher *watcher, const struct key *key)
{
    struct watch_news *news = &watcher->news;
    pthread_mutex_lock(&watcher->lock);
    if (key)
        buf_add(&news->keys, key->bytes, key->len + 1);

    news->has_gap |= watcher->expects_gap || news->keys.len > KEY_BYTES_MAX;
    if (news->has_gap)
        buf_clear(&news->keys);
    (void)clock_gettime(CLOCK_REALTIME, &news->time);
    pthread_mutex_unlock(&watcher->lock);
    watcher->expects_gap = false;
}

static void on_heartbeat(void *watcher)
{
    add_news(watcher, NULL);
}

static bool on_change(void *watcher, const struct json *json)
{
    const char *path = string_member(json, "key");
    struct key key;
    if (!key_from_path(&key, path, strlen(path)))
        add_news(watcher, &key);
    return true;
}

static void *watch(void *arg)
{
    struct watcher *watcher = arg;
    while (watch_stream_run(&watcher->stream) == WATCH_MISSED) {
        watcher->stream.last_id[0] = '\0';
        watcher->expects_gap = true;
        interrupt_sleep(REOPEN_MS);
    }

    SCOPED_LOCK(&watcher->lock);
    watcher->news.has_ended = true;
    return NULL;
}

bool watcher_start(struct watcher *watcher, const struct offsite_token *token)
{
    *watcher = (struct watcher){.stream = {.client = offsite_token_client(token),
                                           .on_change = on_change,
                                           .on_heartbeat = on_heartbeat,
                                           .arg = watcher,
                                           .renew_ms = RENEW_MS},
                                .expects_gap = true,
                                .lock = PTHREAD_MUTEX_INITIALIZER};
    if (!watcher->stream.client)
        return false;

    buf_addc(&watcher->stream.prefix, '/');
    watcher->has_thread = thread_start(&watcher->thread, watch, watcher);
    if (!watcher->has_thread)
        output_error("cannot start the watch, because no thread could be started");
    return watcher->has_thread;
}

struct watch_news watcher_take(struct watcher *watcher)
{
    SCOPED_LOCK(&watcher->lock);
    struct watch_news news = watcher->news;
    watcher->news = (struct watch_news){.has_ended = news.has_ended};
    return news;
}

void watcher_stop(struct watcher *watcher)
{
    if (!interrupt_seen())
        (void)raise(SIGTERM); /* This ends the watch. */
    if (watcher->has_thread)
        pthread_join(watcher->thread, NULL);

    client_free(watcher->stream.client);
    watch_stream_free(&watcher->stream);
    buf_free(&watcher->news.keys);
}
