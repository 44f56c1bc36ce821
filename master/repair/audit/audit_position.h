/*
 * The position records the progress of the audit, so that a pass can resume after a restart.
 *
 * Each master keeps its own position in the index entry INDEX_AUDIT. Saving it needs no sync, does
 * not advance the sequence number and does not go through a cluster's log. Checkpoints leave it
 * out. The value is empty between passes. Otherwise it is "1", the members of struct
 * audit_position up to `skipped` in decimal, and the percent-encoded key, separated by spaces.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"
#include "common/format/objects/key.h"

struct index;

struct audit_position {
    uint64_t forced;     /* 1 if an operator requested the pass, and otherwise 0. */
    uint64_t elapsed_ms; /* The age of the pass. */
    uint64_t wall_ms;    /* The Unix time at which the pass had that age. */
    uint64_t keys_done;  /* 1 if the last key has been checked, and otherwise 0. */
    uint64_t slice;      /* The first slice that the orphan scan has not finished (orphans.h). */
    uint64_t keys, suspects, files, orphans;
    uint64_t skipped; /* The parts of the volumes or the index that could not be read. */
    struct key after; /* The last key whose check was started, or an empty key. */
    bool in_pass;     /* If this is false, the other members are meaningless. */
};

/* Loads the position, which blocks. If the entry is missing, unreadable or invalid, the position is
 * all zeros, so the audit starts over. */
void audit_position_load(struct audit_position *position, struct index *index);
/* Saves the position, which blocks. */
[[nodiscard]] enum status audit_position_save(const struct audit_position *position,
                                              struct index *index);
