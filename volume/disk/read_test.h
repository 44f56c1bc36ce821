/*
 * Tests whether a disk can be read, with direct I/O. Everything else that a check of a disk does
 * can be served from the kernel's caches long after the disk has died.
 *
 * A test normally reads the identity file. If that fails, it tries a few other files, because one
 * bad sector is no reason to give up a disk. Later tests begin with the file that has worked, since
 * a disk can spend many seconds on each attempt at a bad sector.
 */
#pragma once

#include "common/base/buf.h"

enum read_result {
    READ_UNKNOWN, /* The test could not be made, for example for lack of file descriptors. */
    READ_EMPTY,   /* There is no file to read, so no object depends on the result. */
    READ_PASSED,
    READ_FAILED
};

/* Tests the disk of `directory`, which is relative to `dir_fd`. Blocks for as long as the disk
 * hangs. `substitute` keeps the path of the file that is read instead of the identity file, and is
 * empty if there is none. */
[[nodiscard]] enum read_result read_test_run(int dir_fd, const char *directory,
                                             struct buf *substitute);

/* Returns true if the errno is a fault of the disk or the file system, and not of the request. */
[[nodiscard]] bool is_disk_error(int err);
