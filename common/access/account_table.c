/*
 * The stored form is text. Its first line is "REVISION HORIZON". Each further line is "REVISION
 * IMPORTED LISTED ACCOUNT", where ACCOUNT is a line of a credentials file, or only the name of a
 * removed account.
 */
#include "common/access/account_table.h"

#include <inttypes.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/account_text.h"
#include "common/access/credentials.h"
#include "common/base/crypto.h"
#include "common/base/text.h"

#define UNCOMMITTED  UINT64_MAX
#define REVISION_MAX (UINT64_C(1) << 52) /* JSON can represent this and many later revisions. */

enum { REMOVALS_MAX = 1000 }; /* The number of removed names that the table remembers. */

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct account_entry *)a)->name, ((const struct account_entry *)b)->name);
}

static struct account_entry *find(const struct account_table *table, const char *name)
{
    struct account_entry **node =
        tfind(&(struct account_entry){.name = name}, &table->tree, by_name);
    return node ? *node : NULL;
}

/* Returns the entry of a name, which is created if necessary, or NULL if memory runs out. */
static struct account_entry *find_or_add(struct account_table *table, const char *name)
{
    struct account_entry *entry = find(table, name);
    if (entry)
        return entry;
    size_t size = strlen(name) + 1;
    if ((entry = calloc(1, sizeof *entry + size)))
        entry->name = memcpy(entry + 1, name, size);
    if (!entry || !tsearch(entry, &table->tree, by_name)) {
        free(entry);
        table->failed = true;
        return NULL;
    }
    *(table->last ? &table->last->next : &table->first) = entry;
    return table->last = entry;
}

static void entry_free(void *arg)
{
    struct account_entry *entry = arg;
    free(entry->line);
    free(entry);
}

void account_table_free(struct account_table *table)
{
    tdestroy(table->tree, entry_free);
    *table = (struct account_table){0};
}

const char *account_table_line(const struct account_table *table, const char *name)
{
    const struct account_entry *entry = find(table, name);
    return entry ? entry->line : NULL;
}

void account_table_set(struct account_table *table, const char *name, const char *line)
{
    struct account_entry *entry = find_or_add(table, name);
    if (!entry || (line && entry->line ? strcmp(line, entry->line) == 0 : line == entry->line))
        return;
    free(entry->line);
    entry->line = line ? strdup(line) : NULL;
    entry->revision = UNCOMMITTED;
    table->changed = true;
    table->failed |= line && !entry->line;
}

void account_table_add_lines(const struct account_table *table, bool confirmed, struct buf *out)
{
    for (const struct account_entry *entry = table->first; entry; entry = entry->next)
        if (entry->line && (!confirmed || entry->has_file_secret))
            buf_addf(out, "%s\n", entry->line);
    out->failed |= table->failed;
}

/* --- The stored form --- */

static bool next_number(const char **at, uint64_t *number, char separator)
{
    return decimal_next(at, number) && *(*at)++ == separator;
}

static bool parse_entry(struct account_table *table, const char **at)
{
    uint64_t revision, imported, listed;
    if (!next_number(at, &revision, ' ') || !next_number(at, &imported, ' ') ||
        !next_number(at, &listed, ' ') || revision > table->revision)
        return false;
    size_t name_len = strcspn(*at, " \n"), len = strcspn(*at, "\n");
    char *name = name_len && (*at)[len] ? strndup(*at, name_len) : NULL;
    struct account_entry *entry = name && !find(table, name) ? find_or_add(table, name) : NULL;
    free(name);
    if (!entry || (len > name_len && !(entry->line = strndup(*at, len))))
        return false;
    entry->revision = revision;
    entry->imported = imported;
    entry->was_listed = listed;
    *at += len + 1;
    return true;
}

bool account_table_parse(struct account_table *table, const char *text)
{
    bool ok = next_number(&text, &table->revision, ' ') &&
              next_number(&text, &table->horizon, '\n') && table->revision < 2 * REVISION_MAX;
    while (ok && *text)
        ok = parse_entry(table, &text);
    return ok;
}

static bool is_forgettable(const struct account_entry *entry)
{
    return !entry->line && !entry->was_listed;
}

/* Returns the revision up to which removals must be forgotten so that the table stays small. */
static uint64_t forget_until(const struct account_table *table)
{
    uint64_t low = 0, high = table->revision;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        size_t later = 0;
        for (const struct account_entry *entry = table->first; entry; entry = entry->next)
            later += is_forgettable(entry) && entry->revision > middle;
        if (later > REMOVALS_MAX)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

void account_table_commit(struct account_table *table, uint64_t now_ms, struct buf *out)
{
    if (table->follows_mirror)
        table->revision++;
    else if (table->first)
        table->revision = now_ms > table->revision ? now_ms : table->revision + 1;
    for (struct account_entry *entry = table->first; entry; entry = entry->next)
        if (entry->revision == UNCOMMITTED)
            entry->revision = table->revision;
    uint64_t forgotten = forget_until(table);
    if (forgotten > table->horizon)
        table->horizon = forgotten;
    buf_addf(out, "%" PRIu64 " %" PRIu64 "\n", table->revision, table->horizon);
    for (const struct account_entry *entry = table->first; entry; entry = entry->next)
        if (!is_forgettable(entry) || entry->revision > forgotten)
            buf_addf(out, "%" PRIu64 " %" PRIu64 " %d %s\n", entry->revision, entry->imported,
                     entry->was_listed, entry->line ? entry->line : entry->name);
    out->failed |= table->failed;
}

/* --- Merging a file --- */

/* If the file has several stamps, the oldest counts. */
uint64_t account_table_stamp(const char *content)
{
    uint64_t oldest = 0, stamp;
    for (const char *at = content; (at = strstr(at, ACCOUNTS_STAMP));) {
        bool starts_line = at == content || at[-1] == '\n' || at[-1] == '\r';
        at += strlen(ACCOUNTS_STAMP);
        if (starts_line && decimal_next(&at, &stamp) && stamp < REVISION_MAX &&
            (!oldest || stamp < oldest))
            oldest = stamp;
    }
    return oldest;
}

struct merge {
    struct account_table *table;
    enum account_source source;
    uint64_t stamp;
    size_t accounts;
};

static uint64_t digest_of(struct account_table *table, const char *line)
{
    unsigned char digest[SHA256_SIZE] = {0};
    uint64_t number = 0;
    table->failed |= !crypto_digest(CRYPTO_SHA256, line, strlen(line), digest);
    for (size_t i = 0; i < sizeof number; i++)
        number = number << 8 | digest[i];
    return number | 1;
}

/* Notes a line of a file without a stamp, and returns whether it is to be applied. The names of a
 * store's first mirror count as listed, so that an imported file can take that mirror's place. */
static bool import_line(const struct merge *merge, const char *name, const char *line)
{
    struct account_table *table = merge->table;
    struct account_entry *entry = find(table, name);
    if (merge->source == SOURCE_MIRROR && entry && !entry->line)
        return false;
    if (!(entry = find_or_add(table, name)))
        return false;
    uint64_t digest = digest_of(table, line);
    bool is_new = digest != entry->imported;
    bool is_listed = entry->was_listed || merge->source == SOURCE_IMPORT || !table->revision;
    table->changed |= is_new || is_listed != entry->was_listed;
    entry->imported = digest;
    entry->was_listed = is_listed;
    return is_new;
}

static bool may_apply(const struct merge *merge, const char *name, const char *line)
{
    if (merge->source == SOURCE_SEPARATE)
        return true;
    if (!merge->stamp)
        return import_line(merge, name, line);
    const struct account_entry *entry = find(merge->table, name);
    return (entry ? entry->revision : merge->table->horizon) <= merge->stamp;
}

/* Returns true for the account that `larder server` created before there was a keys permission. */
static bool is_first_admin(const struct merge *merge, const struct account *account)
{
    return merge->source == SOURCE_MIRROR && !merge->stamp && !merge->table->revision &&
           strcmp(account_name(account), "admin") == 0 && account_may(account, RIGHT_ADMIN, "/", 1);
}

static void merge_account(void *arg, const struct account_line *given)
{
    struct merge *merge = arg;
    struct account_table *table = merge->table;
    const char *name = account_name(given->account);
    struct account_text account = {0};
    struct buf line = BUF_INIT;
    merge->accounts++;
    account_text_read(&account, given);
    account_text_compose(&line, name, &account, &account);
    if (buf_ok(&line) && may_apply(merge, name, line.data)) {
        account.permissions |= is_first_admin(merge, given->account) ? RIGHT_KEYS : 0;
        buf_clear(&line);
        account_text_compose(&line, name, &account, &account);
        account_table_set(table, name, buf_text(&line));
    }
    struct account_entry *entry = find(table, name);
    if (entry) {
        size_t len = strlen(name) + account.secret.len + 2;
        entry->in_file = true;
        entry->has_file_secret = entry->line && strncmp(entry->line, buf_text(&line), len) == 0;
    }
    table->failed |= !buf_ok(&line);
    buf_free(&line);
    account_text_free(&account);
}

/* Handles a name that the file lacks. An imported file may add a line again that it has removed
 * itself, but not one that was removed or replaced by other means. */
static void merge_absence(const struct merge *merge, struct account_entry *entry)
{
    struct account_table *table = merge->table;
    if (merge->source == SOURCE_IMPORT && entry->was_listed) {
        if (entry->line && digest_of(table, entry->line) == entry->imported)
            entry->imported = 0;
        entry->was_listed = false;
        table->changed = true;
        account_table_set(table, entry->name, NULL);
    } else if (merge->stamp && entry->revision <= merge->stamp) {
        account_table_set(table, entry->name, NULL);
    }
}

enum status account_table_merge(struct account_table *table, const struct buf *content,
                                enum account_source source, struct buf *why)
{
    struct merge merge = {.table = table, .source = source};
    struct buf text = BUF_INIT;
    table->failed |= !text_decode(&text, buf_text(content), content->len);
    if (source == SOURCE_MIRROR)
        merge.stamp = account_table_stamp(buf_text(&text));
    buf_free(&text);
    enum status st =
        credentials_scan_eager(content, "the credentials file", merge_account, &merge, why);
    if (st || !merge.accounts)
        return st;
    for (struct account_entry *entry = table->first; entry; entry = entry->next)
        if (!entry->in_file)
            merge_absence(&merge, entry);
    if (merge.stamp > table->revision) { /* The store has lost changes that the mirror has. */
        table->revision = table->horizon = merge.stamp;
        table->changed = table->follows_mirror = true;
    }
    return table->failed ? ST_NO_MEMORY : ST_OK;
}
