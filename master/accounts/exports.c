/* Supplies an export or import of access keys with the store's accounts and bucket settings. */
#include "master/accounts/exports.h"

#include <string.h>

#include "common/protocol/store_backup.h"
#include "master/accounts/accounts.h"
#include "master/accounts/edits.h"
#include "master/accounts/root_password.h"
#include "master/buckets/access_settings.h"
#include "master/buckets/policy.h"
#include "master/config.h"
#include "master/context.h"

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

    return accounts_read_all(master, all);
}

const char *accounts_export(const struct master *master, struct buf *out, struct buf *root_password)
{
    struct account_table all = {};
    SCOPED_BUF guards = {};

    const char *why = read_store(master, &all, &guards);
    if (!why && !account_export(&all, buf_text(&guards), out))
        why = ACCOUNTS_INVALID;
    if (!why && root_password && !root_password_find(&all, root_password))
        why = ACCOUNTS_INVALID;

    account_table_free(&all);
    return why;
}

bool accounts_lack_backup_password(const struct master *master)
{
    struct account_table all = {};
    bool has_keys = !accounts_read_all(master, &all) && all.first;
    bool is_strong = root_password_judge(&all) == BACKUP_KEYS_ENCRYPTED;
    account_table_free(&all);
    return has_keys && !is_strong;
}

/* Copies the entries that an import has added into the table that will be stored. */
static enum status store_entries(const struct master *master, const struct account_table *added,
                                 struct account_table *table)
{
    /* The new entries may rely on the mirror's unsaved edits. */
    enum status st = ST_OK;
    if (master->config->credentials_role == SOURCE_MIRROR)
        st = accounts_merge_file(master, table);

    for (const struct account_entry *entry = added->first; entry && !st; entry = entry->next) {
        account_table_set(table, entry->name, entry->line);
        table->follows_mirror = false;
    }

    /* An export has no removals, so this table lacks those of the exported store. The lowest
     * horizon says so, and outdates no mirror. */
    if (!table->horizon) {
        table->horizon = 1;
        table->changed = true;
    }
    return st;
}

enum status accounts_import(const struct master *master, struct account_table *table,
                            struct account_import *import, struct buf *why)
{
    struct account_table all = {};
    SCOPED_BUF guards = {};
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
    return store_entries(master, &import->added, table);
}
