/* A bucket's rules for event notifications (larder-notifications(7)). */
#pragma once

#include <stddef.h>

#include "common/format/webhook_targets.h"
#include "master/buckets/settings.h"

enum notification_event {
    NOTIFY_NOTHING,
    NOTIFY_PUT,
    NOTIFY_POST,
    NOTIFY_COPY,
    NOTIFY_MULTIPART,
    NOTIFY_DELETE,
    NOTIFY_MARKER,
    NOTIFY_EXPIRY_DELETE,
    NOTIFY_EXPIRY_MARKER,
    NOTIFY_EVENTS
};

/* Returns S3's name of an event, such as "s3:ObjectCreated:Put". */
const char *notification_event_name(enum notification_event event);

static inline bool notification_is_creation(enum notification_event event)
{
    return event >= NOTIFY_PUT && event <= NOTIFY_MULTIPART;
}

struct notification_rule {
    const char *id, *prefix, *suffix; /* Each may be "". */
    unsigned events;                  /* One bit for each enum notification_event. */
    char target[WEBHOOK_NAME_MAX + 1];
};

/* What `notification_kind` parses a document into. */
struct notification_rules {
    struct xml *document; /* It owns the rules' strings. */
    size_t count;
    struct notification_rule list[];
};

extern const struct setting_kind notification_kind;

/* Appends a document without the rules that repeat an earlier one. Whatever else is wrong with it
 * is left for the parser. */
void notification_drop_repeats(struct buf *out, const char *text);

/* Finds the first rule of each target that selects this event for the object `name`, which does not
 * include the bucket. Returns their number. */
size_t notification_match(const struct notification_rules *rules, enum notification_event event,
                          const char *name, size_t len,
                          const struct notification_rule *found[WEBHOOK_TARGETS_MAX]);
/* Returns true if one of the first `count` rules has this target. */
[[nodiscard]] bool notification_has_target(const struct notification_rule *list, size_t count,
                                           const char *target);
