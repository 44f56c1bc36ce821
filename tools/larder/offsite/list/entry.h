/* One name in the list of a copy (list.h), and the rules that judge its file. They do no I/O. */
#ifndef LARDER_TOOLS_OFFSITE_LIST_ENTRY_H
#define LARDER_TOOLS_OFFSITE_LIST_ENTRY_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/hashes/md5.h"

struct list_content {
    uint64_t size, time_ms;
    unsigned char md5[MD5_SIZE]; /* All zero if it is not known. */
};

/* What the list says of a name. Each value is the first character of its line. */
enum list_state {
    LIST_UNLISTED = 0,
    LIST_HELD = '=',      /* The file has the listed content. */
    LIST_CORRUPT = '!',   /* The file should have it, and awaits a repair. */
    LIST_UNCHECKED = '?', /* The file has the listed size, but perhaps another content. */
    LIST_CUT_SHORT = '~', /* The file is unchecked, and rclone seems not to have finished it. */
    LIST_LACKING = '-'    /* The store had the object, but it could not be copied. */
};

enum file_verdict {
    FILE_IRRELEVANT, /* There is no file, and there need not be one. */
    FILE_INTACT,
    FILE_UNCHECKED,
    FILE_NOT_COPIED, /* This and all later verdicts are faults. */
    FILE_MISSING,
    FILE_TRUNCATED,  /* With this and all later verdicts, a file exists, but is corrupt. */
    FILE_UNFINISHED, /* The list cannot judge the file, but rclone has not finished it. */
    FILE_CHANGED,
    FILE_UNREADABLE
};

struct list_entry {
    size_t name; /* See list_name(). */
    struct list_content listed;
    uint64_t stored; /* The file's ctime before any night linked it, or 0. */
    uint64_t file_size;
    struct list_content source; /* The store's object, if `in_source` is set. */

    enum list_state state : 8;
    enum file_verdict verdict : 8;
    bool is_changing : 1; /* The job may have replaced or deleted the file since it was listed. */
    bool is_present : 1;  /* TARGET has a file of `file_size`. */
    bool is_wanted : 1;   /* list_read_wanted() is to read the file, and sets the next three. */
    bool was_read : 1, has_listed_md5 : 1, has_source_md5 : 1;

    /* Only a comparison uses these. */
    bool in_source : 1;     /* The store had the object when the comparison began. */
    bool is_stable : 1;     /* It had the same object at the end. */
    bool was_known : 1;     /* The list told the file's content when the comparison began. */
    bool is_impossible : 1; /* rclone cannot copy an object with this name. */
    bool seems_equal : 1;   /* rclone has copied the object, or finds no difference. */
};

bool content_has_md5(const struct list_content *content) MUST_CHECK;
/* Compares the sizes and MD5s, or the times if an MD5 is not known. */
bool content_is_same(const struct list_content *a, const struct list_content *b) MUST_CHECK;

/* Returns whether only reading the file can show that it has the listed MD5. */
bool entry_may_be_intact(const struct list_entry *entry) MUST_CHECK;
/* Judges the file. If entry_may_be_intact(), a file that was not read is unreadable. */
enum file_verdict entry_judge(const struct list_entry *entry) MUST_CHECK;

/* --- Comparisons --- */

/* Returns whether there is a file whose content the list does not tell. */
bool entry_is_unknown(const struct list_entry *entry) MUST_CHECK;
/* Returns whether to read such a file. Downloads cost money, so a remote's file is read only if
 * rclone's comparison could take an earlier content for the store's. */
bool entry_needs_reading(const struct list_entry *entry, bool is_on_disk) MUST_CHECK;
/* Lists the content of such a file, if its MD5 or `seems_equal` shows what that is. */
void entry_identify(struct list_entry *entry);

/* Returns whether replacing the file with the store's object could lose a content. */
bool entry_differs(const struct list_entry *entry) MUST_CHECK;
/* Returns whether the file differs, is corrupt, or may have outdated metadata. */
bool entry_is_due(const struct list_entry *entry) MUST_CHECK;
/* Chooses the state for the next list. `has_succeeded` says that no change failed or was
 * withheld. */
void entry_settle(struct list_entry *entry, bool has_succeeded);

#endif
