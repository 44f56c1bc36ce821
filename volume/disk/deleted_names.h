/*
 * Remembers which files a disk was recently asked to delete. It is a Bloom filter, so it may also
 * report a name that was never added. The caller must serialize all calls.
 */
#pragma once

#include <stdint.h>

/* A zeroed struct has no names. */
struct deleted_names {
    uint64_t *newer, *older; /* The bits of two periods. Each is NULL if its period had no name. */
};

void deleted_names_add(struct deleted_names *names, const char *file);
[[nodiscard]] bool deleted_names_may_have(const struct deleted_names *names, const char *file);
/* Begins a new period. A name is forgotten at the second call after it was added. */
void deleted_names_age(struct deleted_names *names);
void deleted_names_free(struct deleted_names *names);
