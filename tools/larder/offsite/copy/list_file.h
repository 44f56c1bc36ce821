/*
 * Writes and reads one *list* in a temporary file. A list is gzipped JSON lines: a head (head.h),
 * and then the lines of line.h. A function that returns false or NULL has printed why.
 */
#pragma once

#include <stdio.h>

#include "tools/larder/offsite/copy/head.h"
#include "tools/larder/offsite/copy/line.h"

/* --- Writing --- */

/* A zeroed struct is an empty list. */
struct list_writer {
    uint64_t lines;
    FILE *body;
    struct gzip *gzip;
    struct buf text;
};

/* Add the keys in their order, and then any retired files. */
[[nodiscard]] bool list_write_key(struct list_writer *writer, const struct key_lines *lines);
[[nodiscard]] bool list_write_retired(struct list_writer *writer, const struct file_tag *tag,
                                      uint64_t since);
/* Returns a file of scratch.h with the complete list, and leaves the writer empty. It sets the
 * head's `format` and `lines` itself. */
[[nodiscard]] FILE *list_finish(struct list_writer *writer, const struct list_head *head);
void list_writer_free(struct list_writer *writer); /* Leaves an empty list. */

/* --- Reading --- */

/* A zeroed struct reads a list without lines. */
struct list_reader {
    struct gzip *gzip;
    struct buf text; /* The last line, with its newline. */
};

enum list_verdict {
    LIST_IS_VALID,
    LIST_IS_CORRUPT, /* Nothing was printed. */
    LIST_HAS_FAILED  /* The list may be valid. The reason was printed. */
};

/* Reads all of a list to check it, fills a zeroed head, and returns to the first line after that.
 * The caller may then close the file. Free the reader and the head whatever the verdict is. */
[[nodiscard]] enum list_verdict list_open(struct list_reader *reader, FILE *file,
                                          struct list_head *head);
/* Returns to the first line after the head. */
[[nodiscard]] bool list_rewind(struct list_reader *reader);

enum list_step { LIST_GOT_ONE, LIST_ENDED, LIST_BROKE /* The reason was printed. */ };
[[nodiscard]] enum list_step list_read(struct list_reader *reader, struct list_record *record);
/* Works like list_read(), but first skips any lines of versions, which is much faster. */
[[nodiscard]] enum list_step list_read_after_versions(struct list_reader *reader,
                                                      struct list_record *record);
void list_reader_free(struct list_reader *reader); /* Leaves a zeroed struct. */
