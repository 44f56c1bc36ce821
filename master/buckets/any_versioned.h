/* Tells whether the store uses bucket features that servers of older releases do not know. */
#ifndef LARDER_MASTER_BUCKETS_ANY_VERSIONED_H
#define LARDER_MASTER_BUCKETS_ANY_VERSIONED_H

#include "master/buckets/policy.h"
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

/* Returns policy_needs() for the policies of all buckets. It must run on an event loop. */
static inline unsigned bucket_policies_need(const struct master *master)
{
    unsigned needs = 0;
    for (const struct bucket_settings *settings = bucket_settings_next(master, ""); settings;
         settings = bucket_settings_next(master, settings->bucket))
        needs |= policy_needs(settings->parsed[SETTING_POLICY]);
    return needs;
}

/* Returns true if any bucket has any setting. It must run on an event loop. */
static inline bool any_bucket_has_settings(const struct master *master)
{
    for (const struct bucket_settings *settings = bucket_settings_next(master, ""); settings;
         settings = bucket_settings_next(master, settings->bucket))
        for (size_t i = 0; i < SETTING_COUNT; i++)
            if (settings->text[i])
                return true;
    return false;
}

#endif
