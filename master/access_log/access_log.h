/*
 * The access log (larder-access-log(7)). A process has at most one. After
 * access_log_start(), the functions may be called from any thread, and never wait for the disk.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct config;

/* The values of --access-log. */
enum access_log_level { ACCESS_LOG_OFF, ACCESS_LOG_CHANGES, ACCESS_LOG_ALL };

/* Each stream has its own queue and its own files, so that no other lines can displace changes. */
enum access_stream { ACCESS_CHANGES, ACCESS_OTHER, ACCESS_STREAMS };

/* One line. A text that is NULL or empty is logged as null. */
struct access_entry {
    enum access_stream stream;
    const char *access_key, *client;
    const char *session; /* The temporary access key that was used or issued, or NULL. */
    bool may_write;      /* The sender has the permission to write somewhere. This is not logged. */
    const char *via;     /* The master, console or proxy that has passed the request on. */
    const char *operation;
    const char *detail; /* What an admin request has changed. It is left out if there is none. */
    const char *key;    /* "/BUCKET/OBJECT", "/BUCKET/" or "/OBJECT". It may contain any byte. */
    size_t key_len;
    const char *version;
    int status;
    bool was_absent; /* A deletion has succeeded, but found nothing to delete. */
    uint64_t bytes;
    const char *request_id;
    /* The remaining members describe a refusal, and are left out if they are NULL or empty. */
    const char *claimed_access_key; /* The access key that the sender has named, but not proven. */
    const char *error, *reason, *action, *policy, *statement;
};

struct access_target {
    const char *bucket, *object;
    size_t bucket_len, object_len;
};

/* Splits the entry's key. A part that it lacks has the length 0. */
struct access_target access_log_target(const struct access_entry *entry);

/* Starts the log's thread, unless the log is off. Call it before the event loops run. */
[[nodiscard]] bool access_log_start(const struct config *config);
/* Waits up to a second for the queued lines to be written. */
void access_log_finish(void);

enum access_log_level access_log_level(void);
/* Queues a line, or counts it as dropped. Does nothing if the log is off. */
void access_log_add(const struct access_entry *entry);
/* Returns the number of lines that have been dropped since the process started. */
uint64_t access_log_dropped(enum access_stream stream);
