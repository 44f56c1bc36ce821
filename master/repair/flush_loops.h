/* Waits until whatever the loops have decided by now is in the index, for readers to see. */
#ifndef LARDER_MASTER_FLUSH_LOOPS_H
#define LARDER_MASTER_FLUSH_LOOPS_H

#include <stdbool.h>

#include "common/base/status.h"
#include "master/context.h"
#include "master/index/index.h"

/* The struct is its owner's, who keeps it while `under_way`; all zero before its first use. */
struct flush_loops {
    struct loop_visit visit;
    struct index_change change; /* empty: its place in the order of changes is all that counts */
};

/* Calls `settled` once, on `home`, when every change is visible that was handed to the index in
 * the same turn of any loop in which something was read (of the volumes, say) before this call. A
 * flow that looks at the volumes and commits without leaving its loop in between has either seen
 * what this call's owner knows, or is seen by him. Not ST_OK: the index could not be written, and
 * nothing is known. Not before it has returned, but in tests. */
void flush_loops_start(struct flush_loops *flush, struct master *master, struct loop *home,
                       void (*settled)(void *arg, enum status st), void *arg);
/* Not while it is under way. */
void flush_loops_free(struct flush_loops *flush);

#endif
