/*
 * The two kinds of medium, and what medium.c does for both. Each kind begins its own structs with
 * the three below, and its functions work like those of medium.h unless a comment says otherwise.
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/types.h>

#include "common/base/buf.h"
#include "tools/larder/offsite/medium/medium.h"

#define UNFINISHED_FOLDER OFFSITE_RESERVED "/unfinished"

struct medium {
    const struct backend *backend;
    atomic_bool is_full;
    bool avoids_lookups;

    pthread_mutex_t sweep_lock;
    bool is_swept; /* The unfinished files of earlier processes have been deleted. */

    pthread_mutex_t added_lock;
    struct buf added; /* The names that a failed flush deletes. */

    /* The sorted hashes of the listed files that could be in the way of a new folder. */
    struct buf obstacles;
};

struct medium_writer {
    struct medium *medium;
    struct buf name;
    struct buf temporary; /* The name under which the file is written, or empty. */
    uint64_t size, written;
    bool has_failed;
};

struct medium_reader {
    struct medium *medium;
    enum status status;
};

struct backend {
    size_t writer_size, reader_size; /* medium.c allocates, zeroes and frees these structs. */
    void (*close)(struct medium *medium);
    bool (*list)(struct medium *medium, const char *folder, medium_listed *each, void *arg);

    /* If create() succeeds, discard() follows unless finish() succeeds. */
    bool (*create)(struct medium_writer *writer, enum medium_creation creation);
    bool (*write)(struct medium_writer *writer, const char *data, size_t len);
    bool (*finish)(struct medium_writer *writer);
    void (*discard)(struct medium_writer *writer);
    /* These two are NULL if finish() proves that a file has arrived, and each error has its cause.
     */
    bool (*confirm)(struct medium *medium, struct sent_file **files, size_t count);
    void (*probe_space)(struct medium *medium);
    bool (*flush)(struct medium *medium); /* It need not delete anything after a failure. */
    bool (*remove)(struct medium *medium, const struct buf *names);

    bool (*prefetch)(struct medium *medium, const struct buf *names); /* It may be NULL. */
    /* These report a failure in the reader's status, after which read() is not called again. */
    void (*read_begin)(struct medium_reader *reader, const char *name, bool avoids_cache);
    size_t (*read)(struct medium_reader *reader, void *to, size_t max);
    void (*read_end)(struct medium_reader *reader);
};

/* Allocates a backend's struct of `size` bytes. Everything after its medium is zeroed. */
[[nodiscard]] struct medium *medium_new(const struct backend *backend, size_t size);
[[nodiscard]] struct medium *medium_open_directory(const char *path);
[[nodiscard]] struct medium *medium_open_remote(const struct offsite_target *target);
[[nodiscard]] dev_t medium_directory_device(struct medium *medium);

/* Points `name` at each of the NUL-terminated names in a buffer. */
#define FOR_EACH_NAME(name, names)                                                                 \
    for (const char *(name) = buf_text(names); (name) < buf_text(names) + (names)->len;            \
         (name) += strlen(name) + 1)

/* Empties UNFINISHED_FOLDER. */
[[nodiscard]] bool medium_delete_unfinished(struct medium *medium);
/* Gives the writer a temporary name. The first call deletes what a kill has left of such files. */
[[nodiscard]] bool medium_choose_temporary(struct medium_writer *writer);
/* Returns the name that the file has until it is finished. */
const char *medium_present_name(const struct medium_writer *writer);
/* Records that a failed flush must delete the writer's file. */
void medium_note_added(struct medium_writer *writer);

/* A listing of TARGET skips the folders at its top that match these patterns. NULL ends them. */
extern const char *const medium_skipped_folders[];
