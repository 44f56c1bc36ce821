/*
 * Keeps a recovery from trusting a volume that has missed a takeover, and that no master has
 * checked since (master/repair/audit/returned.h). Such an "unverified" volume may have the files,
 * tombstones and UNLINK marks of changes that the takeover has abandoned. It may also have most
 * fragments of every object, so it cannot be skipped. This module does no I/O.
 *
 * The volume's tombstones are ignored. A file that was written before the store used the volume
 * again is "doubtful", and counts only in these cases:
 *
 * - A file that is not doubtful, or the earlier index, has the same version. They then also decide
 *   whether the object is unlinked.
 * - A trusted tombstone covers the file, which thus becomes garbage.
 * - Nothing else is known of the key, and the trusted volumes need not have had any of its files.
 *
 * Any other doubtful file is left out of the record, and the master sets it aside later.
 */
#pragma once

struct inventory;
struct record;
struct scan_group;

/* Returns true if placement gives every object a replica on a trusted volume, and all of those
 * volumes can show it. A key of which they have no trace then does not exist. */
[[nodiscard]] bool unverified_trusted_have_all(const struct inventory *inventory,
                                               unsigned replicas);

/* Removes from the group what must not count. `known` is the key's record in an earlier index, or
 * NULL. Returns true if it has removed a file that may be the key's object after all. */
[[nodiscard]] bool unverified_filter(const struct inventory *inventory, bool trusted_have_all,
                                     const struct record *known, struct scan_group *group);
