/* Supplies an export or import of access keys with the store's accounts and bucket settings. */
#include "master/accounts/exports.h"

#include <string.h>

#include "master/accounts/accounts.h"
#include "master/accounts/edits.h"
#include "master/buckets/access_settings.h"
#include "master/buckets/policy.h"
#include "master/config.h"
#include "master/context.h"
#include "master/shards/old_servers.h"

/* Appends the line for one *guard*, which is a bucket setting that restricts access keys
 * (account_export.h). Exports have these lines, so their wording must not change. */
static void add_guard(struct buf *guards, const char *what, const char *bucket)
{
    buf_addf(guards, EXPORT_GUARD "%s of the bucket ", what);
    key_encode(guards, bucket, strlen(bucket));
    buf_addc(guards, '\n');
}

/* Reads the guards, and all entries that are in force. Returns NULL, or why that has failed. */
static const char *read_store(const struct master *master, struct account_table *all,
                              struct buf *guards)
{
    if (bucket_settings_incomplete(master))
        return SETTINGS_UNKNOWN;
    if (!bucket_settings_trusted(master))
        return "the index may have outdated access keys until it is verified; see 'larder status'";

    for (const struct bucket_settings *settings = bucket_settings_next(master, ""); settings;
         settings = bucket_settings_next(master, settings->bucket)) {
        if (settings->unknown)
            return SETTINGS_UNKNOWN;
        if (policy_has_deny(settings->parsed[SETTING_POLICY]))
            add_guard(guards, "the Deny in the policy", settings->bucket);
        if (public_access_has(settings, RESTRICT_PUBLIC_BUCKETS))
            add_guard(guards, "the public access block", settings->bucket);
    }
    if (!buf_ok(guards))
        return status_text(ST_NO_MEMORY);

    return accounts_read_all(master, all);
}

const char *accounts_export(const struct master *master, struct buf *out)
{
    struct account_table all = {0};
    SCOPED_BUF guards = BUF_INIT;

    const char *why = read_store(master, &all, &guards);
    if (!why)
        account_export(&all, buf_text(&guards), out);

    account_table_free(&all);
    return why;
}

/* Refuses a group or policy that a master of an earlier release could not enforce. */
static enum status check_releases(const struct master *master, const struct account_entry *entry,
                                  struct buf *why)
{
    char problem[POLICY_WHY], too_old[OLD_SERVERS_WHY];
    SCOPED_ACCOUNT_TEXT account = {0};
    if (!account_request_read_line(&account, entry->line, why))
        return ST_NO_MEMORY;

    bool is_allowed = true;
    if (group_entry_name(entry->name) || account.details[DETAIL_GROUPS]) {
        is_allowed = old_servers_allow(master, ABILITY_GROUPS, "groups", too_old);
    } else if (account.details[DETAIL_DOCUMENT]) {
        struct policy *policy = policy_parse_stored(account.details[DETAIL_DOCUMENT],
                                                    account.details[DETAIL_DIALECT], NULL, problem);
        is_allowed = old_servers_allow_policy(master, policy_needs(policy), too_old);
        policy_free(policy);
    }

    if (is_allowed)
        return ST_OK;
    buf_adds(why, too_old);
    return ST_CONDITION;
}

/* Copies the entries that an import has added into the table that will be stored. */
static enum status store_entries(const struct master *master, const struct account_table *added,
                                 struct account_table *table, struct buf *why)
{
    /* The new entries may rely on the mirror's unsaved edits. */
    enum status st = ST_OK;
    if (master->config->credentials_role == SOURCE_MIRROR)
        st = accounts_merge_file(master, table);

    for (const struct account_entry *entry = added->first; entry && !st; entry = entry->next) {
        st = check_releases(master, entry, why);
        account_table_set(table, entry->name, entry->line);
        table->follows_mirror = false;
    }
    return st;
}

enum status accounts_import(const struct master *master, struct account_table *table,
                            struct account_import *import, struct buf *why)
{
    struct account_table all = {0};
    SCOPED_BUF guards = BUF_INIT;
    enum status st = ST_LAGGING;
    account_import_clear(import);

    const char *unavailable = read_store(master, &all, &guards);
    if (unavailable) {
        buf_adds(why, unavailable);
    } else {
        import->guards = buf_text(&guards);
        st = account_import(import, &all, why);
        import->guards = NULL;
    }
    account_table_free(&all);

    if (st)
        return st;
    return store_entries(master, &import->added, table, why);
}
