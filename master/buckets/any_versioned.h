/* Tells whether the store uses versioning, which a WebDAV volume does not support. */
#pragma once

#include "master/buckets/settings.h"

/* Returns true if versioning is enabled or suspended in any bucket. It must run on an event
 * loop. */
static inline bool any_bucket_is_versioned(const struct master *master)
{
    const struct bucket_settings *settings = bucket_settings_next(master, "");
    while (settings && settings->versioning == VERSIONING_NEVER)
        settings = bucket_settings_next(master, settings->bucket);
    return settings != NULL;
}
