/* This module checks at startup that --subvolumes is the number with which the store was
 * created. */
#pragma once

#include "common/base/status.h"

struct index;
struct volumes;

/* Returns ST_BAD_REQUEST, and logs the right number, if the replica locations in the index do not
 * fit `subvolumes` but all fit some other number. `volumes` is the table loaded from the index.
 * This function blocks: it reads a few hundred keys if the number is right, and all keys if it is
 * wrong. */
[[nodiscard]] enum status subvolumes_check(struct index *index, struct volumes *volumes,
                                           unsigned subvolumes);
