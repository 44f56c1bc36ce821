/* Decides whether a store's settings and access keys return, and when each setting does. */
#include "tools/larder/offsite/restore/store_rules.h"

#include <string.h>

#include "common/base/text.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/server/settings/table.h"

/*
 * These settings decide how objects are stored, whether a bucket may ask for encryption, and how
 * its policy sees a client. The others follow the buckets, because they could refuse what the
 * restore writes, or change the addresses that it uses.
 */
#define EARLY_SETTINGS "replicas|erasure|allow-unencrypted|trusted-proxy"

bool store_rules_concern(const struct offsite_options *options, const char *path)
{
    return !options->without_settings && !options->without_keys && !*path;
}

/* The copied store itself knows better, because it also knows the later revocations. */
bool store_rules_replace_store(const char *copied, const char *present, bool lacks_former_store)
{
    return (*copied && strcmp(copied, present) != 0) || lacks_former_store;
}

static bool is_default(const char *name, const char *value)
{
    const char *reset = settings_find(name)->reset;
    return !*value || (reset && strcmp(value, reset) == 0);
}

enum setting_step store_rules_setting(enum roster_option option, const char *saved,
                                      const char *present)
{
    const char *name = roster_option_names[option];
    if (is_default(name, saved) || strcmp(saved, present) == 0)
        return STEP_NONE;
    if (roster_option_is_secret(option))
        return *present ? STEP_NONE : STEP_AFTER_KEYS;
    if (!is_default(name, present))
        return STEP_KEEP;
    return text_is_one_of(EARLY_SETTINGS, name) ? STEP_BEFORE_BUCKETS : STEP_AFTER_BUCKETS;
}
