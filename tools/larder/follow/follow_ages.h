/*
 * Judges a source of unknown history by the times at which the two sides stored the objects that
 * differ. A copy that is merely stale was stored after the source began, and before the source's
 * object. A later copy suggests a rollback, and an earlier one a replaced store.
 */
#pragma once

#include <stddef.h>

struct rclone_remotes;

struct age_evidence {
    bool may_be_stranger; /* The source may have been replaced. */
    /* An object whose write the watch has reported is not outdated, whatever the clocks say. */
    bool (*saw_write)(void *arg, const char *name);
    /* A withheld copy that differs is a suspect, whatever its time is. */
    bool (*is_withheld)(void *arg, const char *name);
    void *arg;
};

/* Counts the objects in the target that differ and are not merely stale. Prints an error and
 * returns false on failure. */
[[nodiscard]] bool ages_count_suspects(const struct rclone_remotes *remotes,
                                       const struct age_evidence *evidence, size_t *count);
