/*
 * Decides what keeps a master from being idle (common/base/idle.h). Besides these functions, the S3
 * endpoint reports its requests, the janitor reports its work and changes of the volumes' states,
 * and a file watch reports an edit.
 */
#pragma once

struct activity;
struct http_head;
struct worker;

/* Counts a request on the native port as work, unless servers or monitors send it periodically. */
void activity_note_request(const struct http_head *head);

/* Starts a timed job (timed_job.h) that counts it as work if the index, the set of readable disks
 * or etcd has changed, if this master is sick, or if the cluster has no leader. When idleness ends,
 * the job wakes the probes of etcd's members. It also chooses the sentinel (health_check.c). */
[[nodiscard]] struct activity *activity_new(struct worker *worker);
