/*
 * How far the scrub of a subvolume has come: `.larder/scrub` of it. Text, a name and a number a
 * line, the path last:
 *
 *   scrub 1 / running 0|1 / forced 0|1 / rate N / started MS / finished MS / values N / bytes N /
 *   damaged N / total N / after PATH
 *
 * It is a path and not a place in a directory: values in the order of their paths can be gone on
 * with after any of them, also after one that was deleted meanwhile.
 */
#ifndef LARDER_VOLUME_SCRUB_POSITION_H
#define LARDER_VOLUME_SCRUB_POSITION_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"
#include "volume/disk/path.h"

struct buf;
struct store_at;

struct scrub_position {
    uint64_t running, forced;        /* 0 or 1; forced: asked for, not at the usual rate */
    uint64_t rate;                   /* bytes a second of a forced round; UINT64_MAX: no limit */
    uint64_t started, finished;      /* unix milliseconds; 0: never */
    uint64_t values, bytes, damaged; /* of this round */
    uint64_t total;                  /* bytes of the last round that was finished */
    char after[PATH_LIMIT];          /* the last value that was done; "": none */
};

/* Whether the next usual round is to begin; never without a period. */
bool scrub_position_due(const struct scrub_position *position, uint64_t period_ms,
                        uint64_t now_ms) MUST_CHECK;

void scrub_position_format(const struct scrub_position *position, struct buf *out);
/* False, and zeros, where the text is none: the round begins anew. */
bool scrub_position_parse(struct scrub_position *position, const char *text) MUST_CHECK;

/* From and to the disk of `at`; both block. Without a text that is whole the position is all zeros.
 * Other results than ST_OK: the disk is away, or something is short. */
enum status scrub_position_load(struct scrub_position *position,
                                const struct store_at *op) MUST_CHECK;
/* What fails is logged: it costs a little reading after a restart. One thread at a time. */
void scrub_position_save(const struct scrub_position *position, const struct store_at *op);

#endif
