/* Claims the disks of one volume for this store, as health checks find them. On one loop. */
#ifndef LARDER_MASTER_CLAIMS_H
#define LARDER_MASTER_CLAIMS_H

#include <stdbool.h>

#include "common/base/attr.h"
#include "master/volumes/trust.h"

struct claims;
struct plain_owner;
struct volume_report;
struct worker;

/* `plain`: the caller's; by it the owner is written where the volume is a plain server.
 * `settled(arg)`: all claims under way were answered, and some succeeded; time for another look.
 * NULL: no memory. */
struct claims *claims_new(struct worker *worker, struct plain_owner *plain,
                          void (*settled)(void *arg), void *arg) MUST_CHECK;
/* What is under way is broken off. NULL is fine. */
void claims_free(struct claims *claims);

/* Looks at whose the disks are that the report of volume `name` tells of, notes there what may not
 * be used, and why, and claims what is free. True where the volume itself is this store's, or does
 * not know of owners. `starting`: no volume was ours yet, so where a newer copy of the index is
 * known it is this one that is at fault, and the volumes may be read. */
bool claims_look(struct claims *claims, const char *name, struct volume_report *report,
                 bool starting);

/* Makes the following looks claim nothing. `why` is the result of trust_hold(), and must stay valid
 * until the next look has returned; NULL ends the hold. */
void claims_hold(struct claims *claims, const char *why);
/* Returns what the last look says about this index. */
enum vote claims_vote(const struct claims *claims);
/* Returns true if the last look found that this master owns the volume's own directory. */
bool claims_owns(const struct claims *claims) MUST_CHECK;

/* The last look has found a disk to which a newer copy of this index has written. */
bool claims_found_newer(const struct claims *claims) MUST_CHECK;
/* No claim is under way. */
bool claims_idle(const struct claims *claims) MUST_CHECK;

/* Lets go of all disks of the volume that are ours; claims_idle() tells the end. */
void claims_release(struct claims *claims);
/* The same for a volume that has left the store: nobody owns its disks any more, where they are
 * empty. */
void claims_end(struct claims *claims);

#endif
