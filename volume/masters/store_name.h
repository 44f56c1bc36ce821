/*
 * Keeps the name that the store uses for this volume (larder-files(5), 'Places') in
 * DIR/.larder/name. A master assigns the name, and it stays the same if the volume's address
 * changes. `larder rebuild` uses it when it creates a new index from the volumes.
 */
#pragma once

#include "common/base/status.h"
#include "common/format/placement/placement.h"

struct store_name;

/* Loads the name. `dir_fd` is DIR/.larder, which the caller must keep open until store_name_free().
 * An invalid file is logged and ignored. Blocks. */
[[nodiscard]] struct store_name *store_name_new(int dir_fd);
void store_name_free(struct store_name *stored);

/* Copies the name, which is "" if none has been assigned. It may be called on any thread. */
void store_name_get(struct store_name *stored, char name[VOLUME_NAME_MAX + 1]);

/* Stores `name`, which must be normalized, durably. After a failure, the old name remains in use.
 * Blocks. If several threads call it at once, the last one wins. */
[[nodiscard]] enum status store_name_set(struct store_name *stored, const char *name);
