/*
 * The *file table* finds TARGET's files by their tags. It takes less than 50 bytes of memory per
 * file, because the names are in a temporary file. A function that fails has printed why.
 */
#pragma once

#include <stdio.h>

#include "tools/larder/offsite/copy/line.h"

struct copy_file {
    struct file_tag tag; /* See tag_of_file(). Files that a user has duplicated share a tag. */
    bool is_ours : 1; /* The name has a tag, or a list names the file. Others are never pruned. */
    bool is_gone : 1; /* The job has deleted the file. */
    bool is_checked : 1; /* A check (file_check.h) has examined the file, or skips it. */

    /* Only the job uses the next four members. */
    bool is_trusted : 1; /* The file is known to be complete. */
    bool is_needed : 1;  /* The night that is being made names the file. */
    bool is_suspect : 1; /* The file must be read, even if a list vouches for it. */
    uint32_t since;      /* The first night that did not need the file, or 0. */

    uint64_t size;
    uint64_t name_at;
};

/* A zeroed struct is empty. Several threads may use it while none adds to it. */
struct file_table {
    struct copy_file *files;
    size_t count, capacity;

    uint32_t *slots; /* A hash table of the files' positions, which begin at 1. */
    size_t slot_count;
    uint64_t seed;
    FILE *names;
    uint64_t names_size;

    bool has_lost_file; /* The job has noticed that a list may name a file that is missing. */
};

/* Adds a file, which may move the others. Call file_table_flush() before reading its name. */
struct copy_file *file_table_add(struct file_table *table, const char *name, uint64_t size);
[[nodiscard]] bool file_table_flush(struct file_table *table);
void file_table_free(struct file_table *table); /* Leaves an empty table. */

/* Sets `name` to the file's name. */
[[nodiscard]] bool file_table_name(const struct file_table *table, const struct copy_file *file,
                                   struct buf *name);

/* Returns the next file with this tag, or NULL. *cursor must be 0 for the first call. */
struct copy_file *file_table_next(const struct file_table *table, const struct file_tag *tag,
                                  size_t *cursor);
/* Returns the tag by which the table knows the line's file. */
struct file_tag file_table_tag_of(const struct line *line);
/* Returns the line's file, or NULL if TARGET lacks it. It prefers a file of the right size. */
struct copy_file *file_table_find(const struct file_table *table, const struct line *line);
