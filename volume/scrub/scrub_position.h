/*
 * The position records the progress of the scrub on a disk, so that a round can resume after a
 * restart. It is saved in `.larder/scrub` on that disk. The file has these lines, separated here by
 * slashes:
 *
 *   scrub 1 / running 0|1 / forced 0|1 / rate N / started MS / finished MS / values N / bytes N /
 *   damaged N / total N / after PATH
 *
 * The first line is the format version. struct scrub_position explains the others.
 *
 * The point at which to resume (`after`) is a path, not a directory offset. Files are visited in
 * sorted order, so a round can resume after any path, even if that file has since been deleted.
 *
 * --scrub-days 0 disables only the periodic rounds. A forced round still runs, and resumes after a
 * restart.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"
#include "volume/disk/path.h"

struct buf;
struct store_op;

struct scrub_position {
    uint64_t running, forced; /* Flags, 0 or 1. A forced round is one that an operator requested. */
    uint64_t rate;            /* Bytes per second for a forced round, or UINT64_MAX for no limit. */
    uint64_t started, finished; /* Unix times in milliseconds, or 0 for never. */
    /* The objects and bytes read, and the corrupt objects found, in this round. */
    uint64_t values, bytes, damaged;
    uint64_t total;         /* The bytes read by the last complete round. */
    char after[PATH_LIMIT]; /* The path of the last file that was examined, or "". */
};

/* Returns true if a periodic round should start. Returns false if `period_ms` is 0. */
[[nodiscard]] bool scrub_position_due(const struct scrub_position *position, uint64_t period_ms,
                                      uint64_t now_ms);

void scrub_position_format(const struct scrub_position *position, struct buf *out);
/* Parses the file's text. If it is invalid, returns false and zeroes the position, so the round
 * starts over. */
[[nodiscard]] bool scrub_position_parse(struct scrub_position *position, const char *text);

/* Loads the position from the operation's disk, which blocks. A missing or invalid file gives a
 * position of all zeros. Returns an error only if the disk is unavailable or resources ran out. */
[[nodiscard]] enum status scrub_position_load(struct scrub_position *position,
                                              const struct store_op *op);
/* Saves the position, which blocks. A failure is not returned, because it only causes some files to
 * be read again after a restart. Only one thread at a time may save a disk's position. */
void scrub_position_save(const struct scrub_position *position, const struct store_op *op);
