/*
 * Decides what keeps a master from being idle (common/base/idle.h). Besides these functions, the S3
 * endpoint reports its requests, the janitor reports its work and changes of the volumes' states,
 * and a file watch reports an edit.
 */
#ifndef LARDER_MASTER_ACTIVITY_H
#define LARDER_MASTER_ACTIVITY_H

#include <stdint.h>

struct http_head;
struct master;

/* Counts a request on the native port as work, unless servers or monitors send it periodically. */
void activity_note_request(const struct http_head *head);

/* What activity_watch() saw at its last call. It is zero at first. */
struct activity {
    uint64_t sequence, reach;
    int64_t revision;
};

/* Counts it as work if the index, the set of readable disks or etcd has changed since the last
 * call, if this master is sick, or if the cluster has no leader. Call it several times per second.
 */
void activity_watch(struct activity *seen, const struct master *master);

#endif
