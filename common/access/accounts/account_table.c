/*
 * Keeps the stored accounts in a list and a search tree, and parses and formats their stored form.
 *
 * The stored form is text. Its first line is "REVISION HORIZON". Each further line is "REVISION
 * IMPORTED LISTED ACCOUNT", where ACCOUNT is a line of a credentials file, or only the name of a
 * removed account. A revoked secret key is stored as the removed account "#DIGEST", which earlier
 * releases preserve too. Its IMPORTED is 1 if the revocation is lasting.
 */
#include "common/access/accounts/account_table.h"

#include <inttypes.h>
#include <search.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/link_entry.h"
#include "common/base/alloc.h"
#include "common/base/hashes/crypto.h"
#include "common/base/text.h"

/* The revision of an entry that has changed since the last commit. */
#define UNCOMMITTED UINT64_MAX

enum {
    REMOVALS_MAX = 2000, /* The number of removed names and secret keys that the table remembers. */
    REVOCATION_SIZE = sizeof "#0123456789abcdef",
    STEP_SPREAD = 1000 /* See next_revision(). */
};

/* --- Lines --- */

size_t account_line_length(const char *line, enum account_part part)
{
    size_t len = strcspn(line, part == ACCOUNT_LINE ? "" : " ");
    return part == ACCOUNT_SECRET && line[len] ? len + 1 + strcspn(line + len + 1, " ") : len;
}

bool account_lines_match(const char *a, const char *b, enum account_part part)
{
    size_t len = account_line_length(a, part);
    return len == account_line_length(b, part) && memcmp(a, b, len) == 0;
}

uint64_t account_line_digest(const char *line, enum account_part part)
{
    unsigned char digest[SHA256_SIZE];
    if (!crypto_digest(CRYPTO_SHA256, line, account_line_length(line, part), digest))
        return 0;

    /* The lowest bit is set, so that no digest is 0. */
    return big_endian_decode(digest, sizeof(uint64_t)) | 1;
}

/* --- Entries --- */

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct account_entry *)a)->name, ((const struct account_entry *)b)->name);
}

struct account_entry *account_table_find(const struct account_table *table, const char *name)
{
    struct account_entry **node =
        tfind(&(struct account_entry){.name = name}, &table->tree, by_name);
    return node ? *node : NULL;
}

struct account_entry *account_table_find_or_add(struct account_table *table, const char *name)
{
    struct account_entry *entry = account_table_find(table, name);
    if (entry)
        return entry;

    size_t size = strlen(name) + 1;
    entry = xcalloc(1, sizeof *entry + size);
    entry->name = memcpy(entry + 1, name, size);
    (void)allocated(tsearch(entry, &table->tree, by_name));

    if (table->last)
        table->last->next = entry;
    else
        table->first = entry;
    table->last = entry;
    return entry;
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
    buf_free(&table->refused);
    *table = (struct account_table){};
}

const char *account_table_line(const struct account_table *table, const char *name)
{
    const struct account_entry *entry = account_table_find(table, name);
    return entry ? entry->line : NULL;
}

void account_table_import(struct account_table *table, const char *name, const char *line)
{
    struct account_entry *entry = account_table_find_or_add(table, name);
    bool is_same = line && entry->line ? strcmp(line, entry->line) == 0 : line == entry->line;
    if (is_same)
        return;

    free(entry->line);
    entry->line = line ? xstrdup(line) : NULL;
    entry->revision = UNCOMMITTED;
    table->changed = true;
}

/* Writes and returns "#DIGEST", the name of the entry that revokes the secret key of this line. */
static const char *name_revocation(const char *line, char name[REVOCATION_SIZE])
{
    (void)snprintf(name, REVOCATION_SIZE, "#%016" PRIx64,
                   account_line_digest(line, ACCOUNT_SECRET));
    return name;
}

void account_table_revoke(struct account_table *table, const char *line, bool is_lasting)
{
    char text[REVOCATION_SIZE];
    struct account_entry *entry = account_table_find_or_add(table, name_revocation(line, text));
    entry->revision = UNCOMMITTED;
    entry->imported |= is_lasting;
}

void account_table_set(struct account_table *table, const char *name, const char *line)
{
    const char *old = account_table_line(table, name);
    bool drops_secret = old && !(line && account_lines_match(old, line, ACCOUNT_SECRET));
    if (drops_secret && !link_entry_name(name))
        account_table_revoke(table, old, false);
    account_table_import(table, name, line);
}

uint64_t account_table_revoked_at(const struct account_table *table, const char *line)
{
    char text[REVOCATION_SIZE];
    const struct account_entry *revocation = account_table_find(table, name_revocation(line, text));
    return revocation ? revocation->revision : 0;
}

void account_table_add_lines(const struct account_table *table, bool confirmed, struct buf *out)
{
    for (const struct account_entry *entry = table->first; entry; entry = entry->next)
        if (entry->line && (!confirmed || entry->has_file_secret))
            buf_addf(out, "%s\n", entry->line);
}

void account_table_remove_links(struct account_table *table)
{
    for (const struct account_entry *entry = table->first; entry; entry = entry->next)
        if (link_entry_name(entry->name))
            account_table_set(table, entry->name, NULL);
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
    if (!name_len || !(*at)[len])
        return false;

    char *name = xstrndup(*at, name_len);
    struct account_entry *entry = NULL;
    if (!account_table_find(table, name))
        entry = account_table_find_or_add(table, name);
    free(name);
    if (!entry)
        return false;

    /* A removed account has only its name. */
    if (len > name_len)
        entry->line = xstrndup(*at, len);

    entry->revision = revision;
    entry->imported = imported;
    entry->was_listed = listed;
    *at += len + 1;
    return true;
}

bool account_table_parse(struct account_table *table, const char *text)
{
    bool ok = next_number(&text, &table->revision, ' ') &&
              next_number(&text, &table->horizon, '\n') &&
              table->revision < 2 * ACCOUNTS_REVISION_MAX;
    while (ok && *text)
        ok = parse_entry(table, &text);
    return ok;
}

/* The stored form never has such an entry, so that links push out no other removals. */
static bool is_removed_link(const struct account_entry *entry)
{
    return !entry->line && link_entry_name(entry->name);
}

/*
 * Returns whether the entry records a removal or a revocation that the stored form may drop. A name
 * that the last imported file had stays, and so does a lasting revocation.
 */
static bool is_forgettable(const struct account_entry *entry)
{
    return !entry->line && !entry->was_listed && !(*entry->name == '#' && entry->imported) &&
           !is_removed_link(entry);
}

size_t account_table_spare_revocations(const struct account_table *table, size_t limit)
{
    /* The samples stand for the numbers before a stored line, without and with a digest. */
    const size_t numbers = sizeof "1234567890123 0 0 ", digest = sizeof "234567890123456789";
    size_t size = 2 * numbers, spare = REMOVALS_MAX;
    for (const struct account_entry *entry = table->first; entry; entry = entry->next) {
        size += numbers + (entry->imported ? digest : 0) +
                strlen(entry->line ? entry->line : entry->name);
        if (spare && is_forgettable(entry))
            spare--;
    }

    size_t fitting = size < limit ? (limit - size) / (numbers + REVOCATION_SIZE) : 0;
    return fitting < spare ? fitting : spare;
}

/* Returns the revision up to which removals must be forgotten so that at most `kept` remain. */
static uint64_t forget_until(const struct account_table *table, size_t kept)
{
    uint64_t low = 0, high = table->revision;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        size_t later = 0;
        for (const struct account_entry *entry = table->first; entry; entry = entry->next)
            later += is_forgettable(entry) && entry->revision > middle;
        if (later > kept)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/*
 * Appends the stored form with at most `removals` forgettable entries, and raises the table's
 * horizon to cover those that it leaves out.
 */
static void format(struct account_table *table, size_t removals, struct buf *out)
{
    uint64_t forgotten = forget_until(table, removals);
    if (forgotten > table->horizon)
        table->horizon = forgotten;

    buf_addf(out, "%" PRIu64 " %" PRIu64 "\n", table->revision, table->horizon);
    for (const struct account_entry *entry = table->first; entry; entry = entry->next)
        if (!is_removed_link(entry) && (!is_forgettable(entry) || entry->revision > forgotten))
            buf_addf(out, "%" PRIu64 " %" PRIu64 " %d %s\n", entry->revision, entry->imported,
                     entry->was_listed, entry->line ? entry->line : entry->name);
}

bool account_table_is_provisional(const struct account_table *table)
{
    return !table->revision || table->revision == table->horizon + 1;
}

/* Returns the revision for a commit, which is normally the time. A step of exactly one marks a
 * provisional table, so all other steps are larger. If the clock is behind, the steps vary, so that
 * the two sides of a takeover are unlikely to arrive at the same revision. */
static uint64_t next_revision(const struct account_table *table, uint64_t now_ms)
{
    if (table->follows_mirror)
        return table->revision + 1;
    return now_ms > table->revision + 1 ? now_ms : table->revision + 2 + now_ms % STEP_SPREAD;
}

void account_table_commit(struct account_table *table, uint64_t now_ms, struct buf *out)
{
    size_t start = out->len, removals = REMOVALS_MAX;
    if (table->first)
        table->revision = next_revision(table, now_ms);
    for (struct account_entry *entry = table->first; entry; entry = entry->next)
        if (entry->revision == UNCOMMITTED)
            entry->revision = table->revision;

    format(table, removals, out);
    while (table->size_limit && out->len - start > table->size_limit && removals) {
        buf_truncate(out, start);
        removals /= 2;
        format(table, removals, out);
    }
}
