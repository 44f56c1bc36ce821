/* Replaces the secret keys of all stored access keys in one change, and revokes the old ones. */
#include "common/access/accounts/account_rotation.h"

#include <string.h>

#include "common/access/accounts/account_marks.h"
#include "common/access/accounts/account_text.h"
#include "common/access/accounts/credentials.h"
#include "common/access/web_session.h"
#include "common/base/files/durable.h"
#include "common/base/json.h"

/* Each rotation revokes this impossible line, so that the table remembers the revision. */
#define ERA_LINE "#rotation -"
/* Each demand for a rotation revokes this line in the same way. */
#define LEAK_LINE "#leak -"

uint64_t account_rotation_era(const struct account_table *table)
{
    return account_table_revoked_at(table, ERA_LINE) + 1;
}

void account_rotation_demand(struct account_table *table)
{
    account_table_revoke(table, LEAK_LINE, true);
}

bool account_rotation_is_due(const struct account_table *table)
{
    return account_table_revoked_at(table, LEAK_LINE) > account_table_revoked_at(table, ERA_LINE);
}

bool account_rotation_may_have_leaked(const struct account_table *table, const char *line)
{
    uint64_t revoked_at = account_table_revoked_at(table, line);
    return revoked_at && revoked_at <= account_table_revoked_at(table, ERA_LINE) &&
           account_table_revoked_at(table, LEAK_LINE);
}

static bool has_secret_key(const struct account_entry *entry)
{
    return entry->line && !policy_entry_name(entry->name) && strcmp(entry->name, ANONYMOUS) != 0;
}

static void count_member(void *count, const char *, const struct json *)
{
    ++*(size_t *)count;
}

/*
 * Returns whether the request has the table's revision, and a secret key for exactly those access
 * keys that `others` does not hide.
 */
static bool is_current(const struct json *request, const struct account_table *table,
                       const struct account_table *others)
{
    const struct json *secrets = json_member(request, ROTATION_SECRET_KEYS);
    size_t given = 0, needed = 0;
    json_each(secrets, count_member, &given);

    for (const struct account_entry *entry = table->first; entry; entry = entry->next) {
        if (!has_secret_key(entry) || account_table_line(others, entry->name))
            continue;
        if (!json_member(secrets, entry->name))
            return false;
        needed++;
    }

    return given == needed && json_unsigned(request, ROTATION_REVISION) == table->revision;
}

/* Gives the entry a new secret key, and keeps the former line in `old` for revoke_old(). Returns
 * ST_BAD_REQUEST if the secret key is invalid, revoked or unchanged. */
static enum status replace_secret(struct account_table *table, const struct account_entry *entry,
                                  const char *secret, struct account_table *old)
{
    SCOPED_BUF line = {};
    buf_addf(&line, "%s ", entry->name);
    credentials_add_secret(&line, secret);
    buf_adds(&line, entry->line + account_line_length(entry->line, ACCOUNT_SECRET));

    if (account_text_check_secret(secret) || account_table_revoked_at(table, line.data) ||
        account_lines_match(line.data, entry->line, ACCOUNT_SECRET))
        return ST_BAD_REQUEST;

    /* Every start offers the root password again, so its revocation must last. */
    if (account_marks_resemble_root(entry->line))
        account_table_revoke(table, entry->line, true);
    else
        account_table_import(old, entry->name, entry->line);
    account_table_import(table, entry->name, line.data);
    return ST_OK;
}

/* Revokes as many secret keys as fit, because a table with too many would forget them all. Those of
 * an imported file come first. A mirror needs no revocations, because its revision line shows its
 * age. */
static void revoke_old(struct account_table *table, const struct account_table *old, size_t limit)
{
    size_t spare = account_table_spare_revocations(table, limit);
    for (int listed = 1; listed >= 0; listed--) {
        for (const struct account_entry *entry = old->first; entry && spare; entry = entry->next) {
            if (account_table_find(table, entry->name)->was_listed != listed)
                continue;
            account_table_revoke(table, entry->line, false);
            spare--;
        }
    }
}

enum status account_rotation_apply(const struct json *request, struct account_table *table,
                                   const struct account_table *others, size_t limit,
                                   struct buf *why)
{
    account_table_remove_links(table);
    if (!is_current(request, table, others)) {
        buf_adds(why, "the access keys have changed since they were listed");
        return ST_CONDITION;
    }

    const struct json *secrets = json_member(request, ROTATION_SECRET_KEYS);
    struct account_table old = {};
    enum status st = ST_OK;
    for (const struct account_entry *entry = table->first; entry && !st; entry = entry->next) {
        char untold[IDENTITY_SIZE + 1];
        if (!has_secret_key(entry))
            continue;

        if (json_member(secrets, entry->name)) {
            st = replace_secret(table, entry, string_member(secrets, entry->name), &old);
            continue;
        }

        /* An access key that one in `others` hides gets a secret key that nobody is told. */
        st = durable_new_identity(untold);
        if (!st)
            st = replace_secret(table, entry, untold, &old);
    }
    if (st == ST_BAD_REQUEST)
        buf_adds(why, "each secret key must be new, and " SECRET_KEY_RULE);

    bool must_replace_web_secret = !st && account_table_line(table, WEB_SECRET_ENTRY);
    if (must_replace_web_secret && !web_session_replace_secret(table))
        st = ST_IO;

    account_table_revoke(table, ERA_LINE, true);
    if (!st)
        revoke_old(table, &old, limit);

    table->follows_mirror = false;
    account_table_free(&old);
    return st;
}
