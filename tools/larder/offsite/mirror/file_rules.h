/* Decides what a mirror's file holds, and which headers its object had. It does no I/O. */
#pragma once

#include "common/format/objects/key.h"
#include "tools/larder/offsite/mirror/old_list.h"

struct json;

/* All that is known about one name in a mirror. */
struct mirror_file {
    struct old_entry listed;
    bool is_changing; /* The old job may have replaced or deleted the file since it was listed. */
    bool is_suspect;  /* The list is not believed until the file has been read. */

    bool is_present;
    /* rclone sets a file's time last, so it has not finished such a file, or someone else has
     * written to it. */
    bool ends_with_write;
    uint64_t size;
};

enum mirror_verdict {
    MIRROR_IRRELEVANT, /* There is no file, and there need not be one. */
    MIRROR_NEEDS_READING,
    MIRROR_AS_LISTED, /* Whoever reads the file can verify it against the listed MD5. */
    MIRROR_UNCHECKED, /* Nothing says what the file should hold. */
    MIRROR_NOT_COPIED,
    MIRROR_MISSING,
    MIRROR_CORRUPT
};

/* `md5` is that of the file, or "" if it is unreadable, or NULL if it has not been read. */
[[nodiscard]] enum mirror_verdict mirror_judge(const struct mirror_file *file, const char *md5);

/* How rclone has turned headers into the metadata of files. */
struct mirror_style {
    bool is_on_disk;       /* Metadata such as "uid" and "mode" describes the file. */
    bool is_escaped;       /* The object's own metadata of those names has the prefix "larder-". */
    char uid[12], gid[12]; /* The owner of the mirror's own files. */
};

/* Appends the stored headers of the object `key`, from the "Metadata" of `rclone lsjson`. It leaves
 * out "mtime", which the caller knows better. Returns false if a header is invalid or too large,
 * but appends the others. */
[[nodiscard]] bool mirror_add_headers(struct buf *lines, const struct key *key,
                                      const struct json *metadata,
                                      const struct mirror_style *style);
