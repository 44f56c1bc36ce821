/* A store's settings and access keys return only into another store, and never replace a choice. */
#include "tests/unit/rows.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/offsite/restore/store_rules.h"

TEST(they_return_only_in_a_restore_of_everything_into_another_store)
{
    static const struct {
        const char *name;
        struct offsite_options options;
        const char *path, *copied;
        bool lacks_former_store, applies;
    } rows[] = {
        {"another store", .path = "", .copied = "old", .applies = true},
        {"--settings-only", {.settings_only = true}, .path = "", .copied = "old", .applies = true},
        {"the same store", .path = "", .copied = "new"},
        {"a store that has taken over too early", .path = "", .copied = "new",
         .lacks_former_store = true, .applies = true},
        {"an unknown store", .path = "", .copied = ""},
        {"one bucket", .path = "photos", .copied = "old"},
        {"--without-keys", {.without_keys = true}, .path = "", .copied = "old"},
        {"--without-settings", {.without_settings = true}, .path = "", .copied = "old"},
    };
    FOR_EACH (row, rows) {
        bool applies = store_rules_concern(&row->options, row->path) &&
                       store_rules_replace_store(row->copied, "new", row->lacks_former_store);
        ck_row(applies == row->applies);
    }
}

TEST(a_setting_that_could_hinder_the_restore_follows_the_buckets)
{
    static const struct {
        const char *name;
        enum roster_option option;
        const char *saved, *present;
        enum setting_step step;
    } rows[] = {
        {"replicas", SHARED_REPLICAS, "3", "", STEP_BEFORE_BUCKETS},
        {"erasure", SHARED_ERASURE, "4+2", "off", STEP_BEFORE_BUCKETS},
        {"allow-unencrypted", SHARED_ALLOW_UNENCRYPTED, "true", "", STEP_BEFORE_BUCKETS},
        {"trusted-proxy", SHARED_TRUSTED_PROXY, "10.0.0.1", "", STEP_BEFORE_BUCKETS},
        {"overwrite", SHARED_OVERWRITE, "false", "", STEP_AFTER_BUCKETS},
        {"max-value", SHARED_MAX_VALUE, "1MiB", "", STEP_AFTER_BUCKETS},
        {"s3-url", SHARED_S3_URL, "https://s3.example", "", STEP_AFTER_BUCKETS},
        {"a new store's client-keys", SHARED_CLIENT_KEYS, "false", "true", STEP_AFTER_BUCKETS},
        {"a URL for alerts", SHARED_ALERT, "https://chat.example/x", "", STEP_AFTER_KEYS},
        {"this store's own heartbeat", SHARED_HEARTBEAT, "https://ping.example/x",
         BACKUP_HIDDEN_VALUE, STEP_NONE},
        {"the same value", SHARED_REPLICAS, "2", "2", STEP_NONE},
        {"nothing saved", SHARED_REPLICAS, "", "2", STEP_NONE},
        {"a saved default", SHARED_ERASURE, "off", "4+2", STEP_NONE},
        {"a choice of this store", SHARED_REPLICAS, "1", "2", STEP_KEEP},
    };
    FOR_EACH (row, rows)
        ck_row(store_rules_setting(row->option, row->saved, row->present) == row->step);
}

int main(void)
{
    return run_tests();
}
