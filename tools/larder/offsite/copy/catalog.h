/*
 * The *catalog* is what the names in a copy's folder of lists say. It does no I/O.
 *
 *     00000041-20300131T030005Z.gz              A *night* lists the whole store.
 *     00000042-20300131T091200Z-changes.gz      A *changes list* replaces the lines of some keys.
 *     00000042-held                             A *hold* keeps the state after that list.
 *     00000043-20300201T030004Z-incomplete.gz   This night lacks some files or headers.
 *
 * Numbers order the lists, because clocks can be wrong.
 */
#pragma once

#include "common/base/buf.h"

#define CATALOG_FOLDER "@larder/lists"

/* If numbers are equal, the catalog has this order. */
enum list_kind { LIST_CHANGES, LIST_INCOMPLETE_NIGHT, LIST_NIGHT, LIST_HOLD };

struct catalog_entry {
    uint32_t number;
    enum list_kind kind;
    uint64_t time_ms; /* When the list was written, in whole seconds. A hold has no time. */
    uint64_t size;
    /* These are known once this process has tried to read the list. For the second, see head.h. */
    bool is_corrupt, is_checkpoint;
};

/* A zeroed struct is empty. */
struct catalog {
    struct catalog_entry *entries; /* In the order of their numbers, after catalog_sort(). */
    size_t count, capacity;
};

enum { CATALOG_NAME_SIZE = 80 };

/* Returns the file's name, which begins with CATALOG_FOLDER. */
const char *catalog_name(const struct catalog_entry *entry, char name[CATALOG_NAME_SIZE]);
/* Returns false unless catalog_name() could have made this name. */
[[nodiscard]] bool catalog_parse(struct catalog_entry *entry, const char *name);

void catalog_add(struct catalog *catalog, const struct catalog_entry *entry);
void catalog_sort(struct catalog *catalog);
void catalog_free(struct catalog *catalog); /* Leaves an empty catalog. */

/* A night that is known to be corrupt does not count. */
[[nodiscard]] bool catalog_is_night(const struct catalog_entry *entry);

/* These return a list, which is never a hold, or NULL. */
#define CATALOG_LATEST UINT32_MAX
/* These two return the last list, or the last night, whose number is at most `number`. */
struct catalog_entry *catalog_list_up_to(const struct catalog *catalog, uint32_t number);
struct catalog_entry *catalog_night_up_to(const struct catalog *catalog, uint32_t number);
/* Returns the list with the latest time that is not after `time_ms`. */
struct catalog_entry *catalog_list_at(const struct catalog *catalog, uint64_t time_ms);
