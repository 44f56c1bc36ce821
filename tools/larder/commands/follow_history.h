/*
 * Proves that the source of `larder follow` descends from the store that was copied. If it does,
 * clients made every difference between source and target, and nothing in the target is a last copy
 * of what the source has lost.
 *
 * Each check compares the source's lineage (master/api/lineage_route.h) with the one before. The
 * last lineage and the verdict are kept in a file; see larder-files(5).
 */
#ifndef LARDER_TOOLS_FOLLOW_HISTORY_H
#define LARDER_TOOLS_FOLLOW_HISTORY_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/buf.h"

/* The verdict only moves down this list, until history_accept(). */
enum history_verdict {
    HISTORY_UNBROKEN,
    HISTORY_UNKNOWN, /* Nothing is remembered, or the master cannot tell. */
    HISTORY_BROKEN   /* The source was replaced, restored, rebuilt, taken over or rolled back. */
};

struct history {
    enum history_verdict verdict;
    /* A check other than the first has found a reason for doubt. The caller clears this. */
    bool has_changed;

    struct client *client;
    struct buf request;
    struct json *last;   /* The last response, or the content of the file, or NULL. */
    uint64_t checked_ms; /* When a check last succeeded, or 0. */
    struct buf directory, name, saved;
    struct buf boot;   /* The kernel's boot ID. */
    bool has_rebooted; /* `last` is from before this boot. */
    bool cannot_save;
};

/* Loads what is remembered about the copy of `prefix` in `target`. `history` must be zeroed. Prints
 * an error and returns false on failure. */
bool history_open(struct history *history, const char *masters, const struct buf *prefix,
                  const char *target) MUST_CHECK;
void history_close(struct history *history);

/* Updates the verdict. Returns false if the master cannot be asked, or its index awaits
 * reconciliation, and prints why unless `is_quiet`. */
bool history_check(struct history *history, bool is_quiet) MUST_CHECK;
/* Returns false if the master is too old to report its lineage. */
bool history_is_reported(const struct history *history) MUST_CHECK;

/* Lowers the verdict to HISTORY_UNKNOWN. */
void history_doubt(struct history *history);
/* Makes the source, as it was at the last check, the start of an unbroken history. */
void history_accept(struct history *history);

#endif
