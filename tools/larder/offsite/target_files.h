/* Reads and writes larder's own small files in TARGET. A function that fails has printed why. */
#pragma once

#include "tools/larder/offsite/target.h"

/* Fills the members of `target` that come from its marker. */
[[nodiscard]] bool offsite_target_read_marker(struct offsite_target *target);
/* Reports the names at the top of `path`, which may be missing. A folder's name ends with '/'. */
[[nodiscard]] bool offsite_target_list_top(const char *path,
                                           void (*each)(void *arg, const char *name), void *arg);
/* Reads a small file into an empty `text`. A missing or corrupt file counts as empty. */
[[nodiscard]] bool offsite_target_get(const struct offsite_target *target, const char *name,
                                      struct buf *text);
/* Creates TARGET's directory or bucket, unless that exists. */
[[nodiscard]] bool offsite_target_create(const struct offsite_target *target);
/* Durably writes a small file. */
[[nodiscard]] bool offsite_target_put(const struct offsite_target *target, const char *name,
                                      const struct buf *text);
[[nodiscard]] bool offsite_target_delete(const struct offsite_target *target, const char *name);
