/*
 * Describes a *mirror* as a night whose lines name their files. A mirror has each current object
 * under its own name. Releases 1.6.0 and 1.7.0 made such copies, and `larder follow` still does. A
 * function that returns false has printed why.
 */
#pragma once

#include "tools/larder/offsite/copy/copy.h"
#include "tools/larder/offsite/mirror/collation.h"
#include "tools/larder/offsite/mirror/file_rules.h"
#include "tools/larder/offsite/target.h"

/* The old job completed a file under the name with "next", and then renamed it. */
#define MIRROR_LIST          OFFSITE_RESERVED "/list"
#define MIRROR_NEXT_LIST     OFFSITE_RESERVED "/list.next"
#define MIRROR_SETTINGS      OFFSITE_RESERVED "/settings.json"
#define MIRROR_NEXT_SETTINGS OFFSITE_RESERVED "/settings.next"
#define MIRROR_CHANGES       OFFSITE_RESERVED "/changes"
#define MIRROR_SEAL          OFFSITE_RESERVED "/seal"

enum mirror_purpose {
    MIRROR_TO_RESTORE,
    /* No file is read. An unchecked line has the old list's MD5, if any, instead of its file's. */
    MIRROR_TO_CHECK,
    /* The job will trust the lines, so suspect files are read too. */
    MIRROR_TO_CONVERT
};

/* The caller sets the members before `list`, and zeroes the rest. */
struct mirror {
    const struct offsite_target *target;
    struct medium *medium;
    enum mirror_purpose purpose;
    const char *copy_of; /* The "BUCKET[/FOLDER]" that TARGET holds, or "" for a whole store. */
    const char *path;    /* Only the keys that begin with "/" and this text are described. */

    struct old_list list;
    struct collation collation;
    struct mirror_style style;
    bool has_original_times;      /* The files are in a directory, as rclone has left them. */
    struct night_summary summary; /* Its `lacking` counts all files that are known to be faulty. */
};

/* Reads the old list and its change files. The list's text is then not OLD_LIST_PARTIAL. Call
 * mirror_close() in any case. */
[[nodiscard]] bool mirror_open(struct mirror *mirror);
/* Lists the files, reads those whose MD5 is not known, and writes the lines. */
[[nodiscard]] bool mirror_describe(struct mirror *mirror, struct list_writer *writer);
void mirror_close(struct mirror *mirror);

/* Sets *buckets to the array of saved_settings.h, which the caller frees, or to NULL if the mirror
 * has none. It prints nothing about a corrupt file. */
[[nodiscard]] enum list_verdict mirror_read_settings(struct medium *medium, struct json **buckets);
/* Appends the start of a file that larder has written. The result is that of medium_read_end(). */
[[nodiscard]] enum status mirror_read_text(struct medium *medium, const char *name,
                                           struct buf *text);
