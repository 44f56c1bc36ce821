/*
 * Checks requests that change accounts, groups and policies, and applies them to the table of
 * stored accounts together with the relevant lines of the --credentials file.
 *
 * In this file, `table` is what will be stored. `others` has the entries that are in force on this
 * master, but will not be stored. A table that has a `size_limit` is full. account_merge.h explains
 * the roles that the file can have, such as that of a mirror.
 */
#include "master/accounts/edits.h"

#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include "common/access/accounts/account_space.h"
#include "common/access/web_session.h"
#include "common/base/json.h"
#include "master/accounts/accounts.h"
#include "master/accounts/links.h"
#include "master/accounts/root_password.h"
#include "master/buckets/policy.h"
#include "master/buckets/stored_key_ring.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/clock.h"

const char *accounts_read_all(const struct master *master, struct account_table *table)
{
    struct stored_accounts stored = {};
    const char *why = accounts_read_stored(master, &stored);
    enum status st = why ? ST_OK : accounts_merge_file(master, &stored.table);
    if (st)
        why = st == ST_CORRUPT ? ACCOUNTS_INVALID : status_text(st);

    *table = stored.table;
    return why;
}

bool accounts_check_policy(const char *document, const char *dialect, struct buf *ignored,
                           struct buf *why)
{
    char problem[POLICY_WHY];
    struct policy *policy =
        policy_parse_stored(document ? document : "", dialect, ignored, problem);
    policy_free(policy);
    buf_adds(why, problem);
    return !*problem;
}

/* Moves the entry `name` from `others` into `table`. If `others` lacks it, `table` loses it too. */
static void move_entry(const char *name, struct account_table *table, struct account_table *others)
{
    account_table_set(table, name, account_table_line(others, name));
    account_table_import(others, name, NULL);
}

/* Copies only the account `name` from the mirror (SOURCE_MIRROR) into the table, because the table
 * is too full for all of the mirror's unsaved edits. The remaining accounts go into `others`,
 * because they are in force on this master. */
static enum status merge_one_account(const struct master *master, const char *name,
                                     struct account_table *table, struct account_table *others)
{
    const char *unavailable = accounts_read_all(master, others);
    move_entry(name, table, others);
    return unavailable ? ST_LAGGING : ST_OK;
}

/* Works like merge_one_account() for a group, and for the users that join or leave it. */
static enum status merge_one_group(const struct master *master, const struct group_change *change,
                                   struct account_table *table, struct account_table *others)
{
    char entry[GROUP_ENTRY_SIZE];
    const struct group_names lists[] = {change->add_members, change->remove_members};
    (void)snprintf(entry, sizeof entry, GROUP_ENTRY "%s", change->name);

    enum status st = accounts_merge_file(master, table); /* This applies the removals. */
    if (!st)
        st = merge_one_account(master, entry, table, others);

    for (size_t list = 0; list < countof(lists); list++)
        for (size_t i = 0; i < lists[list].count; i++)
            if (account_table_line(others, lists[list].names[i])) /* A name may be repeated. */
                move_entry(lists[list].names[i], table, others);
    return st;
}

/* Applies the request to the table. If the --credentials file is a mirror, its unsaved edits are
 * merged into the table first. An imported file is not merged: it has no revision line, so this
 * master's copy could undo a newer import. */
static enum status apply(const struct master *master, struct account_table *table,
                         const struct account_request *request, struct buf *why)
{
    struct account_table others = {};
    unsigned role = master->config->credentials_role;
    enum status st = ST_OK;
    if (role == SOURCE_SEPARATE)
        st = accounts_merge_file(master, &others);
    else if (role == SOURCE_MIRROR && table->size_limit)
        st = merge_one_account(master, buf_text(&request->name), table, &others);
    else if (role == SOURCE_MIRROR)
        st = accounts_merge_file(master, table);

    bool protects_key =
        stored_key_ring_exists(master) && root_password_judge(table) == BACKUP_KEYS_ENCRYPTED;
    if (!st)
        st = account_request_apply(request, table, &others, why);
    account_table_free(&others);
    if (st || !protects_key || root_password_judge(table) == BACKUP_KEYS_ENCRYPTED)
        return st;

    buf_addf(why,
             "the store must keep a root password of at least %d characters, because that protects "
             "the key of its encrypted objects",
             BACKUP_PASSWORD_MIN);
    return ST_CONDITION;
}

/* Refuses a policy that is invalid. */
static enum status check_document(const char *document, const char *dialect, struct buf *why)
{
    char problem[POLICY_WHY];
    struct policy *policy = policy_parse_stored(document, dialect, NULL, problem);
    enum status st = policy ? ST_OK : ST_BAD_REQUEST;
    buf_adds(why, problem);

    policy_free(policy);
    return st;
}

/* Returns false, and explains in `why`, if the entry is a policy that single sign-on relies on. */
static bool check_removal(const struct account_table *table, const char *entry, struct buf *why)
{
    if (!web_session_relies_on(table, entry))
        return true;
    buf_addf(why,
             "single sign-on grants the policy '%s', and removing it would bring back the built-in "
             "policy of that name. Change it with 'larder key policy set', or first remove it from "
             "the --oidc options",
             policy_entry_name(entry));
    return false;
}

/* A user of an imported file cannot join a group, because the next edit of its line would end the
 * membership unnoticed, and with it the group's Deny. */
static enum status check_new_member(const struct master *master, const char *name, struct buf *why)
{
    struct account_table file = {};
    enum status st = ST_OK;
    if (master->config->credentials_role == SOURCE_IMPORT)
        st = accounts_merge_file(master, &file);

    if (!st && account_table_line(&file, name)) {
        buf_addf(why, MEMBER_IS_IN_FILE, name);
        st = ST_CONDITION;
    }

    account_table_free(&file);
    return st;
}

enum status accounts_apply_group(const struct master *master, struct account_table *table,
                                 const struct group_change *change, struct buf *why)
{
    struct account_table others = {};
    bool is_mirror = master->config->credentials_role == SOURCE_MIRROR;
    enum status st;
    if (is_mirror && table->size_limit)
        st = merge_one_group(master, change, table, &others);
    else
        st = accounts_merge_file(master, is_mirror ? table : &others);

    if (!st)
        st = account_groups_apply(change, table, &others, why);
    account_table_free(&others);
    return st;
}

/* If the request has a policy document, this validates it and removes its white space before
 * applying the request. */
enum status accounts_apply_request(const struct master *master, struct account_table *table,
                                   const struct account_request *request, struct buf *why)
{
    const char *document = request->wanted.details[DETAIL_DOCUMENT];
    if (request->action == ACCOUNT_REMOVE && !check_removal(table, request->name.data, why))
        return ST_CONDITION;

    const char *groups = request->wanted.details[DETAIL_GROUPS];
    enum status st = ST_OK;
    if (groups && *groups)
        st = check_new_member(master, request->name.data, why);
    if (st)
        return st;

    if (!document || !*document)
        return apply(master, table, request, why);
    st = check_document(document, request->wanted.details[DETAIL_DIALECT], why);
    if (st)
        return st;

    struct account_request compact = *request;
    SCOPED_BUF text = {};
    SCOPED_JSON *json = json_parse(document, strlen(document), NULL);
    json_add_value(&text, json);
    compact.wanted.details[DETAIL_DOCUMENT] = text.data;
    return apply(master, table, &compact, why);
}

/* --- Lasting links --- */

enum status accounts_remove_ended_links(const struct master *master, struct account_table *table)
{
    if (!account_space_of_links(table))
        return ST_OK;

    struct account_table others = {};
    enum status st = ST_OK;
    if (master->config->credentials_role == SOURCE_SEPARATE)
        st = accounts_merge_file(master, &others);

    const struct link_accounts accounts = {table, &others, clock_earliest_ms(master)};
    if (!st && !links_remove_ended(&accounts))
        st = ST_CORRUPT;
    account_table_free(&others);
    return st;
}

enum status accounts_apply_link(const struct master *master, struct account_table *table,
                                const struct link_change *change, const char *creator,
                                struct link_list *added, struct buf *why)
{
    if (change->action == LINK_REVOKE)
        return links_revoke(table, change, why);

    /* The creator may be in a separate file, or among the mirror's unsaved edits. */
    struct account_table others = {};
    unsigned role = master->config->credentials_role;
    enum status st = ST_OK;
    if (role != SOURCE_IMPORT)
        st = accounts_merge_file(master, role == SOURCE_SEPARATE ? &others : table);

    const struct link_accounts accounts = {table, &others, clock_latest_ms(master)};
    if (!st)
        st = links_add(&accounts, change, creator, added, why);
    account_table_free(&others);
    return st;
}
