/* Decides which lists of a copy expire. It does no I/O. */
#pragma once

#include "tools/larder/offsite/copy/catalog.h"
#include "tools/larder/offsite/copy/night_rules.h"

/* A night shares its fate with the entries that follow it, up to the next night. */
enum list_fate {
    FATE_EXPIRED,
    /* The night is kept, and so is every file that was retired after it. */
    FATE_KEPT,
    /* The night stays although it is out of its time: it is held, or it is the last complete one,
     * or a clock was wrong. It keeps only the files that it names, so that others are still pruned.
     */
    FATE_PINNED
};

/* Adds the catalog's nights to those of a mirror, measures all, and sorts them by time. */
void prune_rules_add_nights(struct nights *nights, const struct catalog *catalog);

/* Returns the fate of each entry, which the caller frees. The last two nights are always kept,
 * because SFTP cannot say when a night is durable. */
[[nodiscard]] enum list_fate *prune_rules_judge(const struct catalog *catalog, uint64_t now_ms,
                                                uint64_t keep_seconds);
/* Does the same for a full TARGET, where nights and held states stay pinned, but checkpoints
 * expire. The changes lists of rounds were reported as complete, so only the user can give them up.
 */
[[nodiscard]] enum list_fate *prune_rules_judge_full(const struct catalog *catalog,
                                                     bool gives_up_rounds);

/* Returns the last complete night, or NULL. */
struct catalog_entry *prune_rules_last_complete(const struct catalog *catalog);
