/* Finds and reads the file of one line for a restore, and reports what is wrong with it. Any thread
 * may call these functions. */
#pragma once

#include "tools/larder/offsite/restore/source.h"

/* The caller sets the first three members, and zeroes the rest. */
struct saved_file {
    struct source *source;
    const struct key_lines *lines;
    const struct line *line; /* It is not a delete marker. */

    struct buf name;
    uint64_t size;
    bool is_corrupt;
};

/* What has become of an attempt to restore a line. */
enum attempt {
    ATTEMPT_DONE,
    ATTEMPT_CORRUPT,  /* The file is corrupt, which has not been reported yet. */
    ATTEMPT_BAD_FILE, /* The file is missing or corrupt, which has been reported. */
    ATTEMPT_NO_KEY,   /* The store lacks the key that has encrypted the file. */
    ATTEMPT_SKIPPED,  /* The copy has another fault, which has been reported. */
    ATTEMPT_EXISTS,   /* The store has an object that the plan did not know of. */
    ATTEMPT_FAILED,   /* The reason has been reported. A later restore may succeed. */
    ATTEMPT_STOPPED   /* The same, but all other lines would fail too. */
};

/* Returns what is known to be wrong with a line's file before it is read, or RESULT_RESTORED. */
enum restore_result saved_file_fault(const struct source *source, const struct line *line);

/* Sends the file somewhere. Unless `is_corrupt` is set, it must verify the MD5. */
typedef enum attempt saved_file_sender(void *arg, const struct saved_file *file);
/* Finds the file, and calls `send`. With --salvage, a corrupt file is then sent as it is. This
 * reports the file's faults, and never returns ATTEMPT_CORRUPT. */
[[nodiscard]] enum attempt saved_file_send(struct saved_file *file, saved_file_sender *send,
                                           void *arg);

/* Judges a file whose reader has ended with `st`, which is not ST_OK. */
[[nodiscard]] enum attempt saved_file_read_failed(const struct saved_file *file, enum status st);
