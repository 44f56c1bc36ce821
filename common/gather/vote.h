/*
 * A *vote* guesses a file's bytes from corrupt files that have no block checksums. Such files are
 * small, or an earlier release has quarantined them. The result may be wrong, so only a repair asks
 * for it, and the repair checks the MD5 of the new file.
 *
 * A *ballot* is a proposed value for a byte. Each source of the wanted fragment casts a ballot for
 * each byte. Each group of K other fragments also casts a ballot, with the byte that is computed
 * from the group. Corrupt inputs rarely give equal ballots, so a value that has two ballots wins.
 *
 * If no value has two ballots, the byte is undecided. Undecided bytes that are close together form
 * one *tie*. A tie is decided for either the first or the second ballot, and each attempt at a
 * repair tries a different combination of these decisions.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

struct gather_plan;

/* The state of the vote on one file. Initialize it with zeros. */
struct vote {
    unsigned ties;
    uint64_t tie_end; /* An undecided byte from this offset on begins a new tie. */
};

/* The bytes that the sources have at one offset of their files. */
struct vote_inputs {
    uint64_t offset;
    size_t len, count;
    const unsigned *numbers; /* The number of each source's fragment. */
    unsigned char *const *bytes;
};

/* Writes inputs->len bytes of the plan's file to `out`. Call it for all of the file, in order.
 * Returns ST_UNAVAILABLE if neither this attempt nor a later one can succeed. */
[[nodiscard]] enum status vote_count(struct vote *vote, const struct gather_plan *plan,
                                     const struct vote_inputs *inputs, unsigned char *out);
