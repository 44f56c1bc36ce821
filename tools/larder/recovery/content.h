/*
 * Decides which content a version has if its files disagree, for resolve(). That can happen without
 * any corruption, because a key that was deleted starts again at generation 0. A sealed fragment
 * stands for the object that its manifest describes.
 */
#pragma once

#include <stddef.h>

struct scan_file;

/* The files of one generation, in placement order. They are a slice of a group's files. */
struct version {
    const struct scan_file *files;
    size_t count;
};

/* Returns whether a file is intact, judging only by its size. `larder verify --deep` checks the
 * content. */
bool content_is_intact(const struct scan_file *file);

/* Returns whether a file shows what the object is. It must be intact, and a fragment must also be
 * sealed. */
bool content_is_shown(const struct scan_file *file);

/* Returns whether the file is a joined object whose volume server has recorded its size, but not
 * yet its MD5. */
bool content_awaits_md5(const struct scan_file *file);

/* Returns a file with the winning content, or the first file if none shows any. In a tie, the first
 * in placement order wins. `known` is the version's MD5 in the earlier index, or "". `is_partial`
 * says that the version may have more files than the scan could see. */
const struct scan_file *content_vote(const struct version *version, const char *known,
                                     bool is_partial);

/* Returns whether `file` shows the same content as `chosen`. If either has no MD5, only the sizes
 * are compared, and for a pending MD5 also the ETags or the times. */
bool content_matches(const struct scan_file *file, const struct scan_file *chosen);

/* Returns whether `file` shows different content from `chosen`. A file that has lost its MD5
 * cannot contradict one that has an MD5. */
bool content_contradicts(const struct scan_file *file, const struct scan_file *chosen);
