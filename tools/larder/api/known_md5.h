/*
 * Remembers the MD5s of large local files, so that `larder sync` and `larder get -r` need not read
 * an unchanged file again. An entry is valid while its file has the same device, inode, size, time
 * of modification and time of change (ctime). No program can set the time of change.
 *
 * A reboot invalidates all entries, because a crash can keep a file's new data but lose its new
 * times, and because device numbers may change.
 *
 * Each entry is a symbolic link in $XDG_CACHE_HOME/larder/md5, so it is written atomically and
 * needs no lock. Entries may be deleted at any time, and all errors of the cache are ignored.
 */
#pragma once

#include <sys/stat.h>
#include <time.h>

#include "common/base/hashes/md5.h"

struct upload;

/* clang-format off */
#define READ_ALL_OPTION(flag)                                                                      \
    {"read-all", 0, OPTION_FLAG, &(flag), 0, 0, NULL, NULL,                                        \
     "read local files even if their MD5s are remembered"}
/* clang-format on */

/* Returns true if the file is unchanged since it was found to have this MD5. */
[[nodiscard]] bool known_md5_matches(const struct upload *file, const char md5[MD5_HEX + 1]);

/* Works like upload_digest(), and remembers the result. */
[[nodiscard]] bool known_md5_compute(struct upload *file);

/* Removes the entries that have not been used for five weeks. It does nothing if the command has
 * not used the cache, or if the cache was pruned within a day. Call it last, when the other threads
 * have ended. */
void known_md5_prune(void);

/* Returns true if the symbolic link at `path` is in a cache of MD5s. */
[[nodiscard]] bool known_md5_is_entry(const char *path);

/* The rule for which files get an entry. `file_system` is the f_type of statfs(2). */
[[nodiscard]] bool known_md5_suits(const struct stat *file, long file_system, time_t now);
