/*
 * Finds the files of an old volume that today's index has certainly known. An index forgets a
 * version only if it is deleted, unless a wipe, rebuild, restore, takeover or rollback breaks its
 * history. The proof compares the volume's owners (common/format/owner.h) with the lineage of each
 * shard (master/api/lineage_route.c).
 */
#pragma once

#include <stdint.h>

struct client;
struct json;
struct owner;
struct scan_file;

/* The index has known every file that was written between these Unix times. */
struct known_files_span {
    uint64_t from_ms, until_ms;
};

/* Returns the time since which one shard's history is unbroken, or UINT64_MAX if that history does
 * not include everything that the owner did. `lineage` is the shard's item for the owner's
 * epoch. */
uint64_t known_files_since(const struct json *lineage, const struct owner *owner);

/* Returns an empty span if anything is missing or fails. */
struct known_files_span known_files_find(struct client *client, const char *volume);

/* Returns whether a master wrote the file within the span. */
bool known_files_include(struct known_files_span span, const struct scan_file *file);
