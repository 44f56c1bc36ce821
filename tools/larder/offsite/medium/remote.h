/* The state of a TARGET that larder reaches through rclone, and what the files remote*.c
 * share. The functions of struct backend are described there. */
#pragma once

#include <semaphore.h>

#include "tools/larder/follow/rclone_call.h"
#include "tools/larder/offsite/medium/backend.h"
#include "tools/larder/offsite/medium/spool.h"

enum remote_kind {
    REMOTE_BUCKET,       /* It has no real folders, and an upload appears whole or not at all. */
    REMOTE_FOLDERS,      /* It can rename a file, as SFTP can. */
    REMOTE_FIXED_FOLDERS /* It cannot rename a file. */
};

struct remote {
    struct medium medium;
    struct buf path;
    enum remote_kind kind;
    bool is_marked; /* TARGET had a marker when it was opened. */
    bool is_encrypted;

    /* If the remote lies over a directory, `disk` syncs that, and is otherwise NULL. */
    struct medium *disk;
    struct buf disk_path;
    dev_t device;
    atomic_bool has_sync_failed; /* The kernel reports that only once, but a flush must know it. */

    pthread_mutex_t folder_lock; /* Only one rclone at a time may create a folder. */
    struct buf made_folder;      /* The last folder that was created since a deletion. */

    struct spool outgoing, incoming;
    atomic_bool has_outgoing;
    /* The bytes that were sent in vain since the last probe, plus one for each such file. */
    _Atomic uint64_t refused_size;
    sem_t download_slots; /* A reader that runs rclone holds one of these. */
};

struct remote_writer {
    struct medium_writer writer;
    bool is_spooled;
    int file;                /* The file in the spool, or -1. */
    struct rclone_call call; /* The upload of a file that is not spooled. */
    char last_byte;
};

struct remote_reader {
    struct medium_reader reader;
    struct buf name;
    int file;                /* The file in the spool, or -1. */
    struct rclone_call call; /* The download of a file that is not spooled. */
    uint64_t offset;
    bool is_at_end;
};

static inline struct remote *remote_of(struct medium *medium)
{
    return (struct remote *)medium;
}

/* Begins the command line in a zeroed struct. */
void remote_prepare(struct rclone_call *call, const char *verb);
/* Appends rclone's path of a name in TARGET to the command line. The name "" is TARGET itself. */
void remote_add_path(const struct remote *remote, struct rclone_call *call, const char *name);
/* Appends the options for the number of parallel requests. */
void remote_add_parallelism(const struct remote *remote, struct rclone_call *call);
/* Appends the filters that keep rclone out of medium_skipped_folders. */
void remote_exclude_skipped(struct rclone_call *call);
/* Begins a command that works only on the names in its standard input. */
void remote_prepare_for_names(const struct remote *remote, struct rclone_call *call,
                              const char *verb);
/* Returns whether a name stays inside TARGET, and can be a line of rclone's standard input. */
[[nodiscard]] bool remote_is_valid_name(const char *name);

/* Prints rclone's messages, and that an action on `name` has failed. Returns false. */
bool remote_fail(struct remote *remote, const struct rclone_call *call, const char *action,
                 const char *name);
/* Checks that TARGET is still there. rclone reports a lost bucket or disk like a missing file. */
[[nodiscard]] bool remote_check_presence(struct remote *remote);
/* Checks that the directory below the remote, if there is one, is still on the same disk. */
[[nodiscard]] bool remote_check_disk(const struct remote *remote);

/* Runs a prepared command, and passes on each line of its output. `names` is NULL, or has the lines
 * of its standard input. Returns false unless the command succeeds, and `each` accepts all lines.
 */
typedef bool remote_line_taker(void *arg, const char *line);
[[nodiscard]] bool remote_read_lines(struct rclone_call *call, const struct buf *names,
                                     remote_line_taker *each, void *arg);
/* Reports those of the named files that TARGET has. `names` has a line for each. */
void remote_look_up(struct remote *remote, const struct buf *names, medium_listed *each, void *arg);
/* Uploads the outgoing spool, and leaves its files there. */
[[nodiscard]] bool remote_send_spool(struct remote *remote);
/* Begins an upload of `size` bytes, for rclone_call_write(). */
void remote_start_upload(const struct remote *remote, struct rclone_call *call, const char *name,
                         uint64_t size);

[[nodiscard]] bool remote_create(struct medium_writer *writer, enum medium_creation creation);
[[nodiscard]] bool remote_write(struct medium_writer *writer, const char *data, size_t len);
[[nodiscard]] bool remote_finish(struct medium_writer *writer);
void remote_discard(struct medium_writer *writer);
[[nodiscard]] bool remote_confirm(struct medium *medium, struct sent_file **files, size_t count);
void remote_probe_space(struct medium *medium);
[[nodiscard]] bool remote_flush(struct medium *medium);
[[nodiscard]] bool remote_remove(struct medium *medium, const struct buf *names);

[[nodiscard]] bool remote_prefetch(struct medium *medium, const struct buf *names);
void remote_read_begin(struct medium_reader *reader, const char *name, bool avoids_cache);
[[nodiscard]] size_t remote_read(struct medium_reader *reader, void *to, size_t max);
void remote_read_end(struct medium_reader *reader);
