/* Reads and writes larder's own small files in TARGET. A function that fails has printed why. */
#pragma once

#include "tools/larder/offsite/target.h"

/* Fills the members of `target` that come from its marker. */
bool offsite_target_read_marker(struct offsite_target *target) MUST_CHECK;
/* Reports the names at the top of `path`, which may be missing. A folder's name ends with '/'. */
bool offsite_target_list_top(const char *path, void (*each)(void *arg, const char *name),
                             void *arg) MUST_CHECK;
/* Reads a small file into an empty `text`. A missing or corrupt file counts as empty. */
bool offsite_target_get(const struct offsite_target *target, const char *name,
                        struct buf *text) MUST_CHECK;
/* Creates TARGET's directory or bucket, unless that exists. */
bool offsite_target_create(const struct offsite_target *target) MUST_CHECK;
/* Durably writes a small file. */
bool offsite_target_put(const struct offsite_target *target, const char *name,
                        const struct buf *text) MUST_CHECK;
bool offsite_target_delete(const struct offsite_target *target, const char *name) MUST_CHECK;
