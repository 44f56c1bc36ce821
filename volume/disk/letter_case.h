/*
 * Supports file systems that ignore the case of letters, such as exFAT.
 *
 * File names are keys in base64, so the names of two keys can differ only in case. Such a file
 * system would give both keys the same file. larder refuses it as a new disk. If it already holds
 * objects, its I/O goes through a table of system calls that compares the names exactly.
 */
#pragma once

#include "volume/disk/disk.h"

#define LETTER_CASE_ERROR                                                                          \
    "its file system ignores the case of letters, so different keys could get the same file"
#define LETTER_CASE_ADVICE "use ext4 or XFS"

/* Returns true if the file system of the directory `root` ignores case. The test needs
 * root/.larder, and returns false without it. Blocks. */
[[nodiscard]] bool letter_case_is_ignored(int root);

/* Returns a copy of `base` whose calls treat a name as missing if it exists only in another case.
 * Creating such a name fails: mkdir with ENOTDIR, and the other calls with EEXIST. These calls list
 * every directory of their path, so they are slow. */
[[nodiscard]] struct disk letter_case_exact_calls(const struct disk *base);
