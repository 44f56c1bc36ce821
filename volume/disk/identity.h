/*
 * Identifies disks. An identity is a random number that is stored on a disk and also recorded in
 * the volume's directory, DIR. Comparing the two shows whether the right disk is mounted. All
 * functions block.
 */
#pragma once

#include "common/base/files/durable.h"
#include "common/base/log.h"
#include "common/base/status.h"

enum identity_result {
    IDENTITY_MATCH,
    IDENTITY_MISMATCH,   /* a different disk is mounted, or none */
    IDENTITY_UNREADABLE, /* an I/O error occurred */
    IDENTITY_UNKNOWN     /* the check ran out of file descriptors or memory */
};

struct subvolume_home;

/*
 * Checks the identity of the subvolume `name`, whose directory is open as `fd`. Stores the identity
 * that was found in `id`, or "" if there is none.
 *
 * `expected` is the recorded identity. If it is "", the identity on the disk is recorded, unless
 * another subvolume has it. Problems are logged at `level`, which lets the caller avoid repeating a
 * message every second.
 */
[[nodiscard]] enum identity_result identity_check(int fd, const struct subvolume_home *home,
                                                  const char *name, const char *expected,
                                                  enum log_level level, char id[IDENTITY_SIZE + 1]);

/* Returns true if DIR records the identity `id` for a subvolume other than `name`. If `id` is NULL,
 * any identity matches. */
[[nodiscard]] bool identity_is_recorded(const struct subvolume_home *home, const char *name,
                                        const char *id);

/* Creates a new identity, stores it in `id`, and writes it durably to the disk and then to DIR's
 * records. DIR itself, whose `name` is "", has no record. A crash between the two writes leaves a
 * disk without a record, which the next check adopts. */
[[nodiscard]] enum status identity_assign(int fd, const struct subvolume_home *home,
                                          const char *name, char id[IDENTITY_SIZE + 1]);

/* Reads an identity from `file`, relative to `dir_fd`. The file must hold 32 hex digits, optionally
 * followed by marks and by white space. Returns ST_NOT_FOUND if it does not exist,
 * ST_CORRUPT if it holds anything else, or the status of a failed read. */
[[nodiscard]] enum status identity_read(int dir_fd, const char *file, char id[IDENTITY_SIZE + 1]);

/* In .larder/id, each of a disk's marks (format_marks.h) has a line after the identity. These
 * functions read the marks of the directory `fd`, and add to them durably. */
[[nodiscard]] unsigned identity_marks(int fd);
[[nodiscard]] enum status identity_add_marks(int fd, unsigned marks);
