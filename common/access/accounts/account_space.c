/* Adds up the lines of a table, and removes the service accounts that expired long ago. */
#include "common/access/accounts/account_space.h"

#include <string.h>

#include "common/access/accounts/account_request.h"
#include "common/access/accounts/credentials.h"
#include "common/access/accounts/link_entry.h"

#define EXPIRED_MS (UINT64_C(1000) * 60 * 60 * 24 * ACCOUNTS_EXPIRED_DAYS)

enum { GENERATED_SECRET_MAX = 40 }; /* mc generates secret keys of this length. */

static size_t stored_size(const struct account_entry *entry)
{
    if (!entry->line)
        return 0;

    /* The samples stand for the numbers before a stored line (account_table.c), and its newline. */
    return strlen(entry->line) + sizeof "1234567890123 0 0 " +
           (entry->imported ? sizeof "234567890123456789" : 0);
}

unsigned account_space_percent(const struct account_table *table, size_t limit)
{
    size_t size = 0;
    for (const struct account_entry *entry = table->first; entry; entry = entry->next)
        if (!link_entry_name(entry->name))
            size += stored_size(entry);
    return (unsigned)(size * 100 / limit);
}

size_t account_space_of_links(const struct account_table *table)
{
    size_t size = 0;
    for (const struct account_entry *entry = table->first; entry; entry = entry->next)
        if (link_entry_name(entry->name))
            size += stored_size(entry);
    return size;
}

static size_t length_if_enabled(const struct account_table *table,
                                const struct account_entry *entry)
{
    SCOPED_ACCOUNT_TEXT account = {};
    if (!strstr(entry->line, STATUS_DISABLED) || account_request_find(table, entry->name, &account))
        return strlen(entry->line);

    SCOPED_BUF line = {};
    account_text_set(&account, DETAIL_STATUS, NULL);
    account_text_compose(&line, entry->name, &account, &account);
    return line.len;
}

size_t account_space_demand(const struct account_table *table)
{
    size_t demand = 0;
    for (const struct account_entry *entry = table->first; entry; entry = entry->next) {
        if (!entry->line || link_entry_name(entry->name))
            continue;

        size_t secret = account_line_length(entry->line, ACCOUNT_SECRET) - strlen(entry->name) - 1;
        demand += length_if_enabled(table, entry);
        if (secret < GENERATED_SECRET_MAX)
            demand += GENERATED_SECRET_MAX - secret;
    }
    return demand;
}

/* Returns whether the entry is a service account that expired long ago, and has not changed since
 * the last commit. An ordinary user stays, because an admin may extend it. */
static bool is_obsolete(const struct account_table *table, const struct account_entry *entry,
                        uint64_t now_ms)
{
    SCOPED_ACCOUNT_TEXT account = {};
    bool may_be_obsolete = entry->line && entry->revision <= table->revision &&
                           strstr(entry->line, DETAILS_MARK " " CREDENTIALS_EXPIRES);
    if (!may_be_obsolete || account_request_find(table, entry->name, &account))
        return false;

    return account.details[DETAIL_PARENT] && account.expires_ms && account.expires_ms < now_ms &&
           now_ms - account.expires_ms > EXPIRED_MS;
}

void account_space_reclaim(struct account_table *table, size_t limit, uint64_t now_ms,
                           struct buf *names)
{
    if (account_space_percent(table, limit) < ACCOUNTS_CROWDED_PERCENT)
        return;

    for (const struct account_entry *entry = table->first; entry; entry = entry->next) {
        if (!is_obsolete(table, entry, now_ms))
            continue;
        account_table_set(table, entry->name, NULL);
        buf_addf(names, "%s ", entry->name);
    }
}
