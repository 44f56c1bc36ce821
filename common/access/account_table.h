/*
 * The accounts that belong to a store, and the rules by which a credentials file changes them.
 *
 * Every change raises the table's revision, and each name remembers the revision at which it last
 * changed, even after its removal. That is how the table tells an edit of a file from an old file.
 *
 * A master applies the same rules to its own file in memory. An edit is therefore in force on that
 * master even while it cannot be stored.
 */
#ifndef LARDER_COMMON_ACCOUNT_TABLE_H
#define LARDER_COMMON_ACCOUNT_TABLE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"

struct buf;

/* The route, and the purposes (seal.h) under which its bodies are sealed. */
#define ACCOUNTS_PATH     "/admin/accounts"
#define ACCOUNTS_REQUEST  "accounts request"
#define ACCOUNTS_RESPONSE "accounts response"

/* A mirror has a line that consists of this text and the revision that it was written from. */
#define ACCOUNTS_STAMP "#revision="

/* How a credentials file relates to the stored accounts. */
enum account_source {
    /* The file's accounts exist in addition to the stored ones, and hide those of the same name. */
    SOURCE_SEPARATE,
    /* The file is a copy of the table, which may have been edited. It can change only the names
     * that have not changed since its stamp. Without a stamp, it removes and revives nothing. */
    SOURCE_MIRROR,
    /* The file is never written. The lines that differ from its last import count. */
    SOURCE_IMPORT
};
#define ACCOUNT_SOURCES "separate|mirror|import"

struct account_entry {
    struct account_entry *next; /* The entries are in the order of their creation. */
    const char *name;
    char *line; /* The account's line in a normalized form, or NULL if it has been removed. */
    uint64_t revision;
    uint64_t imported; /* A digest of the last line that a file without a stamp had, or 0. */
    bool was_listed;   /* The last imported file had this name. */
    /* The file that was merged last has this name, and the same secret key. These are not stored.
     */
    bool in_file, has_file_secret;
};

/* A zeroed struct is an empty table. */
struct account_table {
    uint64_t revision;
    uint64_t horizon; /* Removals up to this revision may have been forgotten. */
    struct account_entry *first, *last;
    void *tree;   /* The entries by name. */
    bool changed; /* The table differs from its stored form. */
    /* The table has only caught up with a mirror. An even newer mirror may still replace it, so its
     * next revision does not follow the clock. */
    bool follows_mirror;
    bool failed; /* Memory has run out. */
};

/* Parses the stored form into an empty table. Returns false if it is invalid. */
bool account_table_parse(struct account_table *table, const char *text) MUST_CHECK;
/* Gives the changes a revision, which is normally at least `now_ms`, and appends the stored form.
 */
void account_table_commit(struct account_table *table, uint64_t now_ms, struct buf *out);
void account_table_free(struct account_table *table); /* Leaves an empty table. */

/* Returns the line of an account, or NULL. */
const char *account_table_line(const struct account_table *table, const char *name);
/* Sets the line of an account, or removes the account if `line` is NULL. */
void account_table_set(struct account_table *table, const char *name, const char *line);

/* Applies the content of a credentials file. A file without accounts changes nothing. If the file
 * is invalid, it appends the reason to `why`, and the table must not be used any more. */
enum status account_table_merge(struct account_table *table, const struct buf *content,
                                enum account_source source, struct buf *why) MUST_CHECK;

/* Appends the accounts as the lines of a credentials file. With `confirmed`, it leaves out those
 * whose secret key the merged file does not have. */
void account_table_add_lines(const struct account_table *table, bool confirmed, struct buf *out);

/* Returns the stamp in the content of a credentials file, or 0 if it has none. */
uint64_t account_table_stamp(const char *content);

#endif
