/* Runs `larder offsite restore --to DIR`, which needs no store. */
#pragma once

#include "tools/larder/offsite/restore/source.h"

/* Writes each selected current object to the file DIR/KEY. Returns false if it has named a
 * fault. */
[[nodiscard]] bool plain_tree_write(struct source *source);
