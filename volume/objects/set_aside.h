/*
 * Sets aside the files that the index does not know, such as those of changes that a takeover has
 * abandoned. Such a file is intact, and may be the only copy of an upload, so it is not deleted. It
 * moves to
 *
 *   .larder/set-aside/NUMBER/aa/bb/NAME
 *
 * on its disk, where no rebuild of the index finds it, but `larder recover` does. The master
 * chooses NUMBER, so that two files from the same path do not collide.
 *
 * Both functions block. They return ST_NOT_FOUND if there is no such object. See
 * store_begin_change() for further errors.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"

struct store_op;

/* Moves the operation's file durably. */
[[nodiscard]] enum status set_aside_file(const struct store_op *op, uint64_t number);

/* Durably removes the mark that an UNLINK has given to the operation's file. */
[[nodiscard]] enum status set_aside_unlink(const struct store_op *op);
