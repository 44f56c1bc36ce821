/*
 * Who a disk is: the identity that it bears, compared with the one that DIR remembers for it.
 * Everything here blocks.
 */
#ifndef LARDER_VOLUME_IDENTITY_H
#define LARDER_VOLUME_IDENTITY_H

#include <stdbool.h>

#include "common/base/attr.h"
#include "common/base/durable.h"
#include "common/base/log.h"
#include "common/base/status.h"

enum identity_result {
    IDENTITY_RIGHT,
    IDENTITY_WRONG,      /* another disk, or none where there was one */
    IDENTITY_UNREADABLE, /* an I/O error */
    IDENTITY_UNKNOWN     /* descriptors or memory are short: nothing was learnt */
};

struct subvolume_home;

/*
 * Looks at the open directory of the subvolume `name`; `id` is what it bears, "" for none.
 * `expected` is the identity that it must have, "" where none is known: then the one that it bears
 * is recorded, unless another subvolume has it. What is wrong is logged at `level`: every second is
 * too often for the same.
 */
enum identity_result identity_check(int fd, const struct subvolume_home *home, const char *name,
                                    const char *expected, enum log_level level,
                                    char id[IDENTITY_SIZE + 1]) MUST_CHECK;

/* Returns true if DIR records the identity `id` for a subvolume other than `name`. If `id` is NULL,
 * any identity matches. */
bool identity_is_recorded(const struct subvolume_home *home, const char *name,
                          const char *id) MUST_CHECK;

/* Gives the disk a new identity, there and in DIR's records; `id` is set. For DIR itself (name "")
 * there is no record. Durable. A crash in between leaves a disk with an identity and no record,
 * which is adopted at the next look. */
enum status identity_claim(int fd, const struct subvolume_home *home, const char *name,
                           char id[IDENTITY_SIZE + 1]) MUST_CHECK;

/* Reads an identity from a file below `dir_fd`: 32 hex digits, and white space behind them at most.
 * ST_NOT_FOUND; ST_CORRUPT where it is none; others where it cannot be read. */
enum status identity_read(int dir_fd, const char *file, char id[IDENTITY_SIZE + 1]) MUST_CHECK;

#endif
