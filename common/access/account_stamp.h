/*
 * The last line of a mirror is its stamp, "#revision=REVISION DIGEST...". The digests describe the
 * accounts that the mirror was written from, which are its base. Whatever differs from the base is
 * an edit, wherever and whenever the file turns up.
 *
 * Earlier releases write no digests, and ignore them. The line has no letters after its first word,
 * so that a command such as `sed /NAME/d` does not delete it.
 */
#ifndef LARDER_COMMON_ACCOUNT_STAMP_H
#define LARDER_COMMON_ACCOUNT_STAMP_H

#include "common/access/account_table.h"

#define ACCOUNTS_STAMP "#revision="

struct account_stamp {
    uint64_t revision; /* 0 if the file has no stamp. */
    uint64_t *digests; /* Sorted. */
    size_t count;
};

/* Returns the revision in the text of a credentials file, or 0 if it has no stamp. */
uint64_t account_stamp_revision(const char *text);
/* Fills in a zeroed struct, which the caller frees. Returns false if memory runs out. */
bool account_stamp_parse(struct account_stamp *stamp, const char *text) MUST_CHECK;
void account_stamp_free(struct account_stamp *stamp);
/* Returns whether an account of the base has the same part as `line`. */
bool account_stamp_has(const struct account_stamp *stamp, const char *line,
                       enum account_part part) MUST_CHECK;
/* Appends the stamp of a mirror that has the accounts of `table`. */
void account_stamp_add(struct buf *out, uint64_t revision, const struct account_table *table);

#endif
