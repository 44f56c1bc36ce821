/* Compares a key's lines in the store with those in the copy. It does no I/O. */
#pragma once

#include "tools/larder/offsite/copy/head.h"
#include "tools/larder/offsite/copy/line.h"

/*
 * Completes the store's `lines` with what the copy knows.
 *
 * - A content that the copy has listed with its file gets that line's `file` and MD5, and no longer
 *   `lacks`.
 * - A version whose headers the store has lost gets the copy's headers.
 * - A version whose headers are withheld or unavailable gets them too, but those may be outdated,
 *   which is counted in *outdated.
 */
void key_rules_inherit(struct key_lines *lines, const struct key_lines *earlier,
                       uint64_t *outdated);

/* Returns whether a line lacks its file or its headers. */
[[nodiscard]] bool key_rules_is_lacking(const struct line *line);

/* Adds the key to a night's summary, except for `lacking`. `before` is from the night before. */
void key_rules_count(struct night_summary *summary, const struct key_lines *lines,
                     const struct key_lines *before);
