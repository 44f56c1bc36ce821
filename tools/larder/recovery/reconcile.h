/*
 * Brings an index that was restored from a backup up to date with the volumes. For every key in the
 * index or on a volume, it computes the correct record (resolve.h) and sends any change to the
 * master. The master refuses other writes in the meantime. If the store has shards, each outdated
 * shard is reconciled for the keys that it owns.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"

struct client;
struct inventory;
struct reconciler;
struct scan;
struct topology;

/* Fills in `topology`, and sets `*needed` if any index of the store is restored or outdated. Prints
 * an error on failure. */
[[nodiscard]] enum status reconcile_is_needed(struct client *client, struct topology *topology,
                                              bool *needed);

/* The objects that these options point to must outlive the reconciler. */
struct reconcile_options {
    struct client *client;
    const char *masters; /* The masters' addresses, for client_new(). */
    struct topology *topology;
    struct inventory *inventory; /* An inventory that has been probed. */
    bool all;                    /* Whether to reconcile shards that are up to date too. */
};

/*
 * Marks the indexes as restored, which stops writes, and acquires the lease that excludes other
 * reconciliations. It then waits until the writes in progress have finished, and every shard has
 * determined which keys it owns. Returns ST_CONFLICT if another reconciliation is running.
 *
 * `*created` is set whenever writes may have been stopped, even if the function fails. The caller
 * must pass it to reconcile_end().
 */
[[nodiscard]] enum status reconcile_begin(struct reconciler **created,
                                          const struct reconcile_options *options);
/* Reconciles the indexes with `scan`, lets the masters accept writes again, and prints a summary.
 * The scan must have been made after reconcile_begin(), and `files` is its number of files. Sets
 * `*healthy` to false if some key is in quarantine, is lost, may be outdated, or is in doubt after
 * a takeover. After a failure or an interruption, unfinished indexes stay marked as restored, and
 * the command can be run again. */
[[nodiscard]] enum status reconcile_run(struct reconciler *reconciler, struct scan *scan,
                                        uint64_t files, bool *healthy);
/* Releases the lease and frees the reconciler, which may be NULL. */
void reconcile_end(struct reconciler *reconciler);
