/*
 * Opens the *copy* in TARGET, which only ever gains files until they are pruned. It has one file
 * for each content (tag.h), and *lists* with everything else that the store knows (catalog.h).
 * larder-files(5) describes the format. A function that returns false has printed why.
 */
#pragma once

#include "common/base/hashes/md5.h"
#include "tools/larder/offsite/copy/catalog.h"
#include "tools/larder/offsite/copy/file_table.h"
#include "tools/larder/offsite/copy/list_file.h"
#include "tools/larder/offsite/medium/medium.h"

struct copy {
    struct medium *medium;
    struct catalog catalog;
    struct file_table files; /* It is empty until copy_list_files(). */
    /* The job sets this after copy_open(). Its marker is then read again just before each new list
     * and each deletion, because `setup` may give TARGET to another job at any time. */
    const struct offsite_target *guarded;
    bool has_shrunk; /* Pruning sets this when it deletes something. */
};

/* Fills a zeroed struct, and reads the catalog. Call copy_close() in any case. */
[[nodiscard]] bool copy_open(struct copy *copy, const struct offsite_target *target);
/* Fills the file table. It then has the files of all lists in the catalog, even if a job runs. */
[[nodiscard]] bool copy_list_files(struct copy *copy);
void copy_close(struct copy *copy); /* Leaves a zeroed struct. */

/* Fetches a list, and works like list_open(). It also names a corrupt list, and marks its entry. */
[[nodiscard]] enum list_verdict copy_open_list(struct copy *copy, struct catalog_entry *entry,
                                               struct list_reader *reader, struct list_head *head);
/* Fills a zeroed head with that of the last valid night. It stays empty if there is none. Unless
 * `skipped_store` is NULL, the nights of the store with that ID do not count. */
[[nodiscard]] bool copy_read_last_head(struct copy *copy, const char *skipped_store,
                                       struct list_head *head);

/* Returns the number that the next list will get. */
uint32_t copy_next_number(const struct copy *copy);
/* Makes the added files durable, and then adds the writer's list durably. It sets the head's
 * `follows` itself, and leaves the writer empty. This may move the catalog's entries. */
[[nodiscard]] bool copy_add_list(struct copy *copy, enum list_kind kind, struct list_writer *writer,
                                 const struct list_head *head);
/* Durably holds the latest state, unless that is held already, or there is none. */
[[nodiscard]] bool copy_add_hold(struct copy *copy);
/* Works like medium_delete(), and accepts an empty `names`. */
[[nodiscard]] bool copy_delete(struct copy *copy, const struct buf *names);
/* Checks that the job may still change TARGET. The functions above do that themselves. */
[[nodiscard]] bool copy_check_writable(const struct copy *copy);

/* Reads a file, and computes its MD5. The result is that of medium_read_end(), or ST_INTERNAL if
 * OpenSSL lacks MD5. Any thread may call this. */
[[nodiscard]] enum status copy_hash_file(struct medium *medium, const char *name, bool avoids_cache,
                                         char md5[MD5_HEX + 1]);
