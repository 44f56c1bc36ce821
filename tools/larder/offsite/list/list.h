/*
 * The *list* records what TARGET holds, and what it lacks. This is its table in memory, and its
 * text, which larder-files(5) describes. A name is "BUCKET/KEY", as rclone spells it.
 */
#ifndef LARDER_TOOLS_OFFSITE_LIST_LIST_H
#define LARDER_TOOLS_OFFSITE_LIST_LIST_H

#include "common/base/buf.h"
#include "tools/larder/offsite/list/entry.h"

/* A zeroed struct is an empty list. */
struct copy_list {
    uint64_t time_ms; /* When its comparison began. */
    bool is_complete; /* TARGET had all that the store had at that time. */
    enum { LIST_ABSENT, LIST_PARTIAL, LIST_VALID, LIST_INVALID } text; /* What was parsed. */
    bool has_changes;  /* TARGET has change files; see files.h. */
    bool lacks_memory; /* list_add() has failed. */

    struct list_entry *entries; /* In the order in which they were added. */
    size_t count, capacity;

    struct buf names;
    uint32_t *slots; /* A hash table of entries' numbers, which begin at 1. */
    size_t slot_count;
    uint64_t seed;
    struct md5 *digest; /* Of the lines that were parsed. */
};

const char *list_name(const struct copy_list *list, const struct list_entry *entry);
struct list_entry *list_find(const struct copy_list *list, const char *name);
/* Finds or adds an entry, which may move the others. Returns NULL if memory runs out. */
struct list_entry *list_add(struct copy_list *list, const char *name);
void list_free(struct copy_list *list); /* Leaves an empty list. */

/* Parses the next line of the text, without its newline, and updates `text`. */
void list_parse_line(struct copy_list *list, const char *line);
/* Writes the text to a file. It begins with the entry at `first`, and wraps around. */
bool list_write(const struct copy_list *list, size_t first, int file) MUST_CHECK;

#endif
