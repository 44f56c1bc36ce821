/*
 * Lists and removes the nights that release 1.7.0 has left on a disk. Each is a directory of hard
 * links, and is itself a mirror. A function that fails has printed why.
 */
#pragma once

#include "tools/larder/offsite/copy/night_rules.h"
#include "tools/larder/offsite/target.h"

#define OFFSITE_NIGHTS OFFSITE_RESERVED "/nights"

/* Fills a zeroed struct. A TARGET that is not on a disk has no nights. */
[[nodiscard]] bool nights_list(const struct offsite_target *target, struct nights *nights);
void nights_free(struct nights *nights);
/* Sets `path` to the directory of the night `name`, and returns it. */
const char *nights_path(const struct offsite_target *target, const char *name, struct buf *path);

/* Removes those of the mirror's nights that night_is_kept() gives up, and what an interrupted call
 * has left. `nights` also has the copy's own nights. */
[[nodiscard]] bool nights_prune(const struct offsite_target *target, const struct nights *nights,
                                uint64_t keep_seconds);
