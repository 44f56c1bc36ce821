/* Reads and writes the small files that `larder server` keeps in its directories. */
#pragma once

#include "tools/larder/server/disks/membership.h"

struct buf;

enum file_access { FILE_PUBLIC, FILE_PRIVATE }; /* Only its owner can read a private file. */

/* In these functions, `name` is relative to the directory of `disk`, which must be open. */

[[nodiscard]] bool files_exist(const struct disk *disk, const char *name);
/* Returns whether the disk's path now leads to another directory, as it does after a mount. */
[[nodiscard]] bool files_are_covered(const struct disk *disk);
/* Works like files_exist(), but follows the disk's path, so the directory need not be open. */
[[nodiscard]] bool files_exist_at_path(const struct disk *disk, const char *name);
/* Replaces the content of `out` with that of the file. Returns false if the file cannot be read,
 * but prints nothing. */
[[nodiscard]] bool files_read(const struct disk *disk, const char *name, struct buf *out);
/* Durably replaces the file, unless it already has this content. `name` may have one directory,
 * which is created if necessary. On failure, it prints an error and returns false. */
[[nodiscard]] bool files_write(const struct disk *disk, const char *name, const struct buf *content,
                               enum file_access access);

/* Deletes a file that an earlier start generated, unless the operator now gives it as
 * `own_path`. */
void files_remove_generated(const struct disk *disk, const char *name, const char *own_path);
/* Deletes a directory, if it exists, with everything in it. On failure, it prints an error and
 * returns false. */
[[nodiscard]] bool files_remove_directory(const struct disk *disk, const char *name);
/* Works like that, but keeps the directory as NAME.old. An earlier one becomes NAME.old-TIME. */
[[nodiscard]] bool files_set_aside(const struct disk *disk, const char *name);
/* Durably renames a file or a directory. On failure, it prints an error and returns false. */
[[nodiscard]] bool files_rename(const struct disk *disk, const char *from, const char *to);

/* Creates a directory and its missing parents. On failure, it prints an error and returns false. */
[[nodiscard]] bool files_create_directory(const char *path);
/* Returns whether two names, each relative to a directory, lead to the same file. */
[[nodiscard]] bool files_are_same(int fd, const char *name, int other_fd, const char *other_name);
/* Returns whether the file exists, and the other file is older or missing. */
[[nodiscard]] bool files_is_newer(const char *path, const char *other);
/* Returns whether the file or directory exists, and is in a tmpfs. */
[[nodiscard]] bool files_is_in_memory(const char *path);

/* Returns whether `path` is the directory `top`, or is below it. It compares only the texts, and
 * returns false unless both paths are absolute. */
[[nodiscard]] bool files_is_inside(const char *path, const char *top);

/* Converts a path that the user typed to an absolute one. If `resolve` is set, symbolic links are
 * resolved as far as the path exists. On failure, it prints an error and returns false. */
[[nodiscard]] bool files_absolute(const char *typed, bool resolve, char path[DISK_PATH_SIZE]);
/* Works like files_absolute(), but prints nothing. Returns NULL, or the cause of the failure. */
[[nodiscard]] const char *files_make_absolute(const char *typed, bool resolve,
                                              char path[DISK_PATH_SIZE]);

/* Prints that `what` has failed for a directory with errno `err`, and how to get access to it. */
void files_report_directory(const char *what, const char *path, int err);
