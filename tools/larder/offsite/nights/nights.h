/*
 * Keeps earlier states of a TARGET on a disk. A *night* is a directory of hard links to TARGET's
 * files, and is itself an ordinary copy. Links share their content and attributes, so nothing may
 * change a file of TARGET in place. A function that fails has printed why.
 */
#ifndef LARDER_TOOLS_OFFSITE_NIGHTS_NIGHTS_H
#define LARDER_TOOLS_OFFSITE_NIGHTS_NIGHTS_H

#include "tools/larder/offsite/nights/night_rules.h"
#include "tools/larder/offsite/target.h"

#define OFFSITE_NIGHTS OFFSITE_RESERVED "/nights"

/* Returns whether an existing TARGET is on a disk of this machine that supports hard links. */
bool nights_are_possible(const struct offsite_target *target) MUST_CHECK;

/* Fills a zeroed struct. A TARGET that is not on a disk has no nights. */
bool nights_list(const struct offsite_target *target, struct nights *nights) MUST_CHECK;
void nights_free(struct nights *nights);
/* Sets `path` to the directory of the night `name`, and returns it. */
const char *nights_path(const struct offsite_target *target, const char *name, struct buf *path);

/* Durably links TARGET's present files as this night. */
bool nights_add(const struct offsite_target *target, const struct night *night) MUST_CHECK;
/* Removes the nights that night_is_kept() gives up, and what an interrupted call has left. */
bool nights_prune(const struct offsite_target *target, uint64_t keep_seconds) MUST_CHECK;

#endif
