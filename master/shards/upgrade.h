/*
 * Finds out whether every server of the store has a release. Check that before you use a new
 * feature that the previous release would silently get wrong.
 */
#pragma once

#include "common/base/status.h"

struct buf;
struct master;
struct roster;

/*
 * Returns ST_OK if all masters and volume servers are known to have the release `needed`, even if
 * some are down. Write that release as a literal, such as "1.9.0", so that the check ends once it
 * is RELEASE_PREVIOUS. The roster, which may be NULL, knows the releases of offline disks.
 *
 * Returns ST_CONFLICT if a running server has an earlier release, or ST_UNAVAILABLE if one may
 * have, because it does not respond. It then appends to `why` which server that is, and what to do.
 * Any thread may call this.
 */
[[nodiscard]] enum status upgrade_check(struct master *master, const char *needed,
                                        const struct roster *roster, struct buf *why);
