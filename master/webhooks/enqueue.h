/* Adds the notifications about a change of an object to the commit of that change. */
#pragma once

#include "common/base/status.h"
#include "common/format/objects/version.h"
#include "master/buckets/notification.h"

struct index_change;
struct meta;

struct object_event {
    enum notification_event event;
    const struct key *key; /* It is not internal. */
    struct version_id version;
    const struct meta *meta; /* This and `md5` are used only if an object was created. */
    const char *md5;
};

/* Queues the event for each target that the bucket's rules select. Returns ST_LAGGING if the rules
 * are unknown, and the change must then not be committed. Call it on an event loop. */
[[nodiscard]] enum status webhooks_enqueue(const struct master *master, struct index_change *change,
                                           const struct object_event *what);
