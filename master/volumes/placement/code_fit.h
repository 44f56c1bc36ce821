/*
 * These functions say whether the store's volumes can hold an erasure code. They do their own
 * locking, and may be called from any thread. `replicas` is the option of that name.
 */
#pragma once

#include "common/format/erasure/zone_sizes.h"

struct volumes;

enum { CODE_FIT_WHY = 512 };

/* Selects the volumes that code_fit_zones() counts in each zone. Each set is a subset of the
 * previous set. No set includes a volume that is known to lack FEATURE_FRAGMENTS. */
enum fragment_volumes {
    FRAGMENT_MEMBERS,  /* Those that were not removed, even if they are down or draining. */
    FRAGMENT_KEEPING,  /* Those for which volumes_keeps() is true. */
    FRAGMENT_ACCEPTING /* Those that are writable or full. A conversion may use the reserve. */
};
struct zone_sizes code_fit_zones(struct volumes *volumes, enum fragment_volumes which);

/* Returns true if some volume has responded without FEATURE_FRAGMENTS, and then writes the volume's
 * name and what to do to `why`. */
[[nodiscard]] bool code_fit_has_webdav(struct volumes *volumes, char why[CODE_FIT_WHY]);

/* Returns true if the store could hold `code` with all its volumes up. Otherwise, it writes the
 * reason and what to do. */
[[nodiscard]] bool code_fit_is_possible(struct volumes *volumes, struct code code,
                                        unsigned replicas, char why[CODE_FIT_WHY]);
/* Works like code_fit_is_possible(), but returns true only if objects can be converted now. */
[[nodiscard]] bool code_fit_check(struct volumes *volumes, struct code code, unsigned replicas,
                                  char why[CODE_FIT_WHY]);

/* Returns true if less than a tenth of the location's disk is free. */
[[nodiscard]] bool code_fit_is_nearly_full(struct volumes *volumes, const char *location);
/* Returns true if the usable space of the disks that keep objects is less than `bytes`, and less
 * than half of their size. */
[[nodiscard]] bool code_fit_is_short_of_space(struct volumes *volumes, uint64_t bytes);
/* Returns true if the location's disk, or its whole volume, has ever been replaced. */
[[nodiscard]] bool code_fit_was_replaced(struct volumes *volumes, const char *location);
