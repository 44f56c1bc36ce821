/* See enqueue.h. */
#include "master/webhooks/enqueue.h"

#include <stdatomic.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/format/meta.h"
#include "common/format/notification_entry.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/index/index_notifications.h"
#include "master/shards/map/shards.h"

/*
 * Each shard numbers its events by itself, so a store with shards orders them by time instead. A
 * restored or rebuilt index continues its sequence from the time in microseconds, and the result
 * has the scale of those numbers. The key is locked, so its events get here in order.
 *
 * A clock that has jumped far ahead is ignored, or the sequencers would fall after its correction.
 */
static uint64_t least_sequencer(const struct master *master)
{
    static _Atomic uint64_t last;
    if (!shards_active(master->shards))
        return 0;
    uint64_t ms = clock_state(master) == CLOCK_AHEAD ? clock_read(master).trusted_ms
                                                     : clock_latest_ms(master);
    uint64_t now = ms * 1000 * INDEX_NOTIFICATIONS_PER_CHANGE, previous = last, next;
    do
        next = now > previous ? now : previous + 1;
    while (!atomic_compare_exchange_weak(&last, &previous, next));
    return next;
}

enum status webhooks_enqueue(const struct master *master, struct index_change *change,
                             const struct object_event *what)
{
    const struct key *key = what->key;
    const struct bucket_settings *settings = bucket_settings_of(master, key->bytes, key->len);
    if (settings->unknown)
        return ST_LAGGING;
    if (!settings->parsed[SETTING_NOTIFICATION])
        return ST_OK;
    const struct notification_rule *rules[WEBHOOK_TARGETS_MAX];
    size_t skip = strlen(settings->bucket) + strlen("//");
    size_t count = notification_match(settings->parsed[SETTING_NOTIFICATION], what->event,
                                      key->bytes + skip, key->len - skip, rules);
    char version[VERSION_ID_TEXT], etag[META_ETAG];
    struct notification_entry entry = {.event = notification_event_name(what->event),
                                       .time_ms = clock_latest_ms(master),
                                       .etag = "",
                                       .version = version_id_text(what->version, version),
                                       .key = key->bytes,
                                       .headers = "",
                                       .least_sequencer = least_sequencer(master)};
    if (notification_is_creation(what->event)) {
        meta_etag(what->meta, what->md5, etag);
        etag[strlen(etag) - 1] = '\0'; /* The JSON has it without quotes. */
        entry.etag = etag + 1;
        entry.size = what->meta->size;
        entry.headers = what->meta->headers;
    }
    for (size_t i = 0; i < count; i++) {
        struct buf value = BUF_INIT;
        entry.rule = rules[i]->id;
        notification_entry_encode(&value, &entry);
        index_change_add_notification(change, rules[i]->target, &value);
        buf_free(&value);
    }
    return ST_OK;
}
