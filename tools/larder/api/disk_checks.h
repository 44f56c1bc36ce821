/*
 * Has the store test its disks. A volume or disk that has died counts as running until it has been
 * checked again, so this comes before any work that gives up replicas.
 */
#pragma once

struct buf;
struct client;

/* Wakes the disks that sleep, and waits until every volume has been checked, and every disk has
 * been read or is down. Returns false after a signal, or if a disk is still untested after a
 * minute. In the latter case, it appends the reason to `why`. */
[[nodiscard]] bool disk_checks_await(struct client *client, struct buf *why);
/* Returns whether the store's status says that its disks may sleep. */
[[nodiscard]] bool disk_checks_may_sleep(struct client *client);
