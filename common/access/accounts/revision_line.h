/*
 * The last line of a mirror is its revision line, "#revision=REVISION DIGEST...". The digests
 * describe the accounts that the mirror was written from, which are its base. Whatever differs from
 * the base is an edit, wherever and whenever the file turns up.
 *
 * Earlier releases write no digests, and ignore them. The line has no letters after its first word,
 * so that a command such as `sed /NAME/d` does not delete it.
 */
#pragma once

#include "common/access/accounts/account_table.h"

#define REVISION_LINE_PREFIX "#revision="

struct revision_line {
    uint64_t revision; /* 0 if the file has no revision line. */
    uint64_t *digests; /* Sorted. */
    size_t count;
};

/* Returns the revision in the text of a credentials file, or 0 if it has no revision line. */
uint64_t revision_line_number(const char *text);
/* Fills in a zeroed struct, which the caller frees. */
void revision_line_parse(struct revision_line *revision_line, const char *text);
void revision_line_free(struct revision_line *revision_line);
/* Returns whether an account of the base has the same part as `line`. */
[[nodiscard]] bool revision_line_has(const struct revision_line *revision_line, const char *line,
                                     enum account_part part);
/* Appends the revision line of a mirror that has the accounts of `table`. Returns false if
 * account_line_digest() fails. */
[[nodiscard]] bool revision_line_add(struct buf *out, uint64_t revision,
                                     const struct account_table *table);
