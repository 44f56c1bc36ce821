/*
 * A volume is *undeclared* if it runs without --encrypted-disks. While a bucket has default
 * encryption, the store accepts no new undeclared volume, because a repair or a rebalance would
 * move objects there whose encryption was confirmed. Volumes that it already has keep working. A
 * store that encrypts with its own key (store_key.h) accepts any volume.
 *
 * These functions must run on an event loop.
 */
#pragma once

#include "common/base/status.h"
#include "master/volumes/volumes.h"

struct master;

/* Returns the name of the first bucket with default encryption, or NULL. */
const char *undeclared_find_bucket(const struct master *master);
/* Returns true if the store accepts no new undeclared volume at present. */
[[nodiscard]] bool undeclared_are_refused(const struct master *master);

/* Returns true, and explains it in `why`, if the probed server must not be added to the store, or
 * replace one of its volumes. */
[[nodiscard]] bool undeclared_refuse(const struct master *master,
                                     const struct volume_report *report, char why[VOLUMES_WHY]);

/* Handles the health check of a volume that was listed without a probe, as with --volumes. If it
 * must not be claimed, makes it read-only and returns the reason. Otherwise returns NULL. */
[[nodiscard]] const char *undeclared_hold(const struct master *master,
                                          const struct volume_facts *facts,
                                          struct volume_report *report);
