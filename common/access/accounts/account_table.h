/*
 * The accounts that belong to a store. account_merge.h has the rules by which files change them.
 *
 * Every change raises the table's revision, and each name remembers the revision at which it last
 * changed, even after its removal. The table also remembers when it revoked a secret key.
 */
#pragma once

#include <stdint.h>

#include "common/base/buf.h"

/* The purposes (secret_cipher.h) under which the bodies of ROUTE_ACCOUNTS are encrypted. */
#define ACCOUNTS_REQUEST  "accounts request"
#define ACCOUNTS_RESPONSE "accounts response"

/* JSON can represent this and many later revisions. */
#define ACCOUNTS_REVISION_MAX (UINT64_C(1) << 52)

/* The parts of a normalized line. Each includes those before it. */
enum account_part { ACCOUNT_NAME, ACCOUNT_SECRET, ACCOUNT_LINE };

size_t account_line_length(const char *line, enum account_part part);
[[nodiscard]] bool account_lines_match(const char *a, const char *b, enum account_part part);
/* Returns 0 only if OpenSSL lacks SHA-256. */
uint64_t account_line_digest(const char *line, enum account_part part);

struct account_entry {
    struct account_entry *next; /* The entries are in the order of their creation. */
    const char *name;
    char *line; /* The account's line in a normalized form, or NULL if it has been removed. */
    uint64_t revision; /* The revision at which this name last changed. */
    uint64_t imported; /* A digest of the last line from a file without a revision, or 0. */
    bool was_listed;   /* The last imported file had this name. */
    /* The file that was merged last has this name, and the same secret key. These are not
     * stored. */
    bool in_file, has_file_secret;
};

/* A zeroed struct is an empty table. */
struct account_table {
    uint64_t revision;
    uint64_t horizon; /* Removals up to this revision may have been forgotten. */
    struct account_entry *first, *last;
    void *tree;          /* The entries by name. */
    bool changed;        /* The table differs from its stored form. */
    bool follows_mirror; /* The changes leave the table provisional. */
    bool is_doubtful;    /* The table may be outdated, so a mirror may know better. */
    /* The root password protects the store's key, so no file may shorten it. */
    bool needs_strong_root;
    /* If this is not 0, the table is full. A file can then only shrink it, and the stored form
     * forgets removals until it has at most this size. */
    size_t size_limit;
    struct buf refused; /* For messages, the names for which the table did not follow a file. */
};

/* Parses the stored form into an empty table. Returns false if it is invalid. The accounts' lines
 * are not checked, so a line from a later release may be invalid for account_request_find(). */
[[nodiscard]] bool account_table_parse(struct account_table *table, const char *text);
/* Gives the changes a revision, which is normally at least `now_ms`, and appends the stored
 * form. */
void account_table_commit(struct account_table *table, uint64_t now_ms, struct buf *out);
void account_table_free(struct account_table *table); /* Leaves an empty table. */

/* Returns true if the table is empty, or has been restored from a mirror and no access key or
 * policy has changed since. A newer mirror may then replace it. */
[[nodiscard]] bool account_table_is_provisional(const struct account_table *table);

struct account_entry *account_table_find(const struct account_table *table, const char *name);
struct account_entry *account_table_find_or_add(struct account_table *table, const char *name);
/* Returns the line of an account, or NULL. */
const char *account_table_line(const struct account_table *table, const char *name);
/* Sets the line of an account, or removes the account if `line` is NULL. The former secret key, if
 * it was another, counts as revoked. */
void account_table_set(struct account_table *table, const char *name, const char *line);
/* Works like that, but revokes nothing, because a file may put back what it has replaced itself. */
void account_table_import(struct account_table *table, const char *name, const char *line);
/* Removes all lasting links (link_entry.h). */
void account_table_remove_links(struct account_table *table);
/* Revokes the secret key of this line. The table never forgets a lasting revocation. */
void account_table_revoke(struct account_table *table, const char *line, bool is_lasting);
/* Returns how many more revocations fit, in a stored form of at most `limit` bytes, before the
 * table must forget any. */
size_t account_table_spare_revocations(const struct account_table *table, size_t limit);
/* Returns the revision at which the secret key of this line was last revoked, or 0. */
uint64_t account_table_revoked_at(const struct account_table *table, const char *line);

/* Appends the accounts as the lines of a credentials file. With `confirmed`, it leaves out those
 * whose secret key the merged file does not have. */
void account_table_add_lines(const struct account_table *table, bool confirmed, struct buf *out);
