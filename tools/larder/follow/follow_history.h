/*
 * Proves that the source of `larder follow` descends from the store that was copied. If it does,
 * clients made every difference between source and target, and nothing in the target is a last copy
 * of what the source has lost.
 *
 * Each check compares the source's lineage (api/lineage.h) with the one before. The
 * last lineage and the verdict are kept in a file; see larder-files(5).
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"

/* The verdict only moves down this list, until follow_history_accept(). */
enum history_verdict {
    HISTORY_UNBROKEN,
    HISTORY_UNKNOWN, /* Nothing is remembered, or the master cannot tell. */
    HISTORY_BROKEN   /* The source was replaced, restored, rebuilt, taken over or rolled back. */
};

struct follow_history {
    enum history_verdict verdict;
    /* The verdict is HISTORY_UNKNOWN only because the source and the file may have returned from
     * one snapshot. The source's lineage has continued the saved one ever since. */
    bool is_continued;
    /* A comparison has kept copies because the verdict is HISTORY_UNKNOWN. Clients may have
     * rewritten those keys since, so times and events no longer show that a copy is just stale. */
    bool is_withholding;
    /* A check other than the first has found a reason for doubt. The caller clears this. */
    bool has_changed;
    bool allow_empty; /* The caller sets this run's options. */
    unsigned allow_deletions;
    bool is_empty_spent;        /* See follow_history_spend(). */
    struct buf spent_deletions; /* Each value is between spaces. */
    struct buf store;           /* The ID of the store that was copied, if it was ever known. */

    struct client *client;
    struct buf prefix;   /* The source's prefix, percent-encoded. */
    struct json *last;   /* The last response, or the content of the file, or NULL. */
    uint64_t checked_ms; /* When a check last succeeded, or 0. */
    /* The file's directory and name, and the text that was last loaded or saved. */
    struct buf directory, name, saved;
    struct buf boot;   /* The kernel's boot ID. */
    bool has_rebooted; /* `last` is from before this boot. */
    bool cannot_save;  /* The last attempt to write the file has failed. */
};

/* Loads what is remembered about the copy of `prefix` in `target`. `history` must be zeroed, except
 * for the options. Prints an error and returns false on failure. */
[[nodiscard]] bool follow_history_open(struct follow_history *history, const char *masters,
                                       const struct buf *prefix, const char *target);
void follow_history_close(struct follow_history *history);
/* Appends the path of the file that has this history. Returns false if OpenSSL lacks MD5. */
[[nodiscard]] bool follow_history_path(struct buf *path, const struct buf *prefix,
                                       const char *target);
/* Appends the kernel's boot ID, as that file has it. */
void follow_history_boot_id(struct buf *boot);

/* Updates the verdict. Returns false if the master cannot be asked, or its index awaits
 * reconciliation, and prints why unless `is_quiet`. */
[[nodiscard]] bool follow_history_check(struct follow_history *history, bool is_quiet);

/* Fills `out` with the epochs of the last check, each after a space, unless a shard has none. */
void follow_history_add_epochs(const struct follow_history *history, struct buf *out);
/* Returns whether the source may be another store than the one that was copied. */
[[nodiscard]] bool follow_history_may_be_stranger(const struct follow_history *history);

/* Records that this run's options have been used, so that they allow nothing more if they are left
 * in a service's command line. They become usable again once a run with neither option has called
 * follow_history_accept(). */
void follow_history_spend(struct follow_history *history);
[[nodiscard]] bool follow_history_has_spent(const struct follow_history *history, size_t deletions);

/* Sets `is_withholding` until follow_history_accept(), if the verdict is HISTORY_UNKNOWN. */
void follow_history_withhold(struct follow_history *history);
/* Makes the source, as it was at the last check, the start of an unbroken history. */
void follow_history_accept(struct follow_history *history);
