/*
 * Brings an index that was restored from a backup, and the volumes together: every key that either
 * side has is looked at (resolve.h), and what the index should say is sent to the master, which
 * takes no other writes meanwhile. Of a store with shards: each index that needs it, and the keys
 * that it holds.
 */
#ifndef LARDER_TOOLS_RECONCILE_H
#define LARDER_TOOLS_RECONCILE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"

struct client;
struct inventory;
struct reconciler;
struct scan;
struct topology;

/* Asks whether an index of the store counts as restored, and fills the topology for that. Says why
 * where it fails. */
enum status reconcile_is_needed(struct client *client, struct topology *topology,
                                bool *needed) MUST_CHECK;

/* What they point to must outlive the reunion. */
struct reconcile_options {
    struct client *client;
    const char *masters; /* as for client_new() */
    struct topology *topology;
    const struct inventory *inventory; /* called */
    bool all;                          /* also shards that are whole */
};

/* Has them count as restored, and waits until writes and deletes that are under way have ended, and
 * shards know their keys. From now on this is the only repair: their masters refuse all others
 * while it is heard of. ST_CONFLICT: another is at it. *begun is there where writes may be refused
 * from now on, also after a failure. */
enum status reconcile_begin(struct reconciler **created,
                            const struct reconcile_options *options) MUST_CHECK;
/* With what is on the volumes since (`files` of them): looks at all keys, sends what is to change,
 * and ends the restored state. *well: no key has lost all of its copies to quarantine. Shows
 * progress, and says on standard output what was done. Interrupted or failed: the index counts as
 * restored still, and it can be begun again. */
enum status reconcile_run(struct reconciler *reconciler, const struct scan *scan, uint64_t files,
                          bool *healthy) MUST_CHECK;
/* Another may begin. NULL is fine. */
void reconcile_end(struct reconciler *reconciler);

#endif
