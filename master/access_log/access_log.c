/*
 * Formats and queues the lines of the access log. Each stream has two buffers: one receives lines
 * while the log's thread writes out the other. After a batch, the thread pauses, so that a busy
 * master pays for a few system calls per second instead of several per request.
 *
 * The queue of common/base/log.c does not fit here. It writes each line at once, and a hanging disk
 * under this log would also block the messages about that disk.
 */
#include "master/access_log/access_log.h"

#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/thread.h"
#include "common/format/iso_time.h"
#include "master/access_log/files.h"
#include "master/config.h"

enum {
    BUFFER_SIZE = 2 << 20,
    PAUSE_MS = 100, /* The pause ends early if a buffer is a quarter full. */
    FINISH_MS = 1000,
    /* Changes leave this much free space in addition to --reserve, and other lines twice as much,
     * because the index may be on the same disk. */
    MARGIN_BYTES = 64 << 20
};

struct stream {
    unsigned active;     /* The index of the buffer that receives new lines. */
    size_t used;         /* The number of bytes in that buffer. */
    uint64_t overflowed; /* The lines that did not fit into it. */
    atomic_uint_least64_t dropped;
    /* Only the log's thread uses these three members. */
    struct log_series files;
    uint64_t unreported; /* Dropped lines that the file does not mention yet. */
    bool is_failing;     /* The last batch was not written completely, which has been reported. */
    char text[2][BUFFER_SIZE];
};

static enum access_log_level level;
static struct log_directory directory;
static struct stream streams[ACCESS_STREAMS];

static struct {
    pthread_mutex_t lock; /* Protects this struct and the queues. It is never held during I/O. */
    pthread_cond_t work, idle;
    bool is_busy;    /* Some lines have not been written yet. */
    bool is_asleep;  /* The thread waits without a timeout. */
    bool is_urgent;  /* The thread must not pause. */
    struct buf line; /* The line that is being formatted. */
    uint64_t second; /* The time that `time` shows. */
    char time[ISO_TIME_TEXT];
} queue = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* --- Adding a line --- */

/* The date is formatted only once per second. */
static void add_time(struct buf *line)
{
    uint64_t now_ms = loop_wall_ms();
    if (now_ms / 1000 != queue.second || !queue.time[0])
        (void)iso_time_text(now_ms, queue.time);
    queue.second = now_ms / 1000;

    /* Replace the milliseconds, which change more often. */
    char *digits = queue.time + strlen("2030-01-31T12:00:00.");
    digits[0] = (char)('0' + now_ms / 100 % 10);
    digits[1] = (char)('0' + now_ms / 10 % 10);
    digits[2] = (char)('0' + now_ms % 10);

    buf_adds(line, queue.time);
}

static void add_bytes(struct buf *line, const char *prefix, const char *bytes, size_t len)
{
    buf_adds(line, prefix);
    if (len)
        json_add_string(line, bytes, len);
    else
        buf_adds(line, "null");
}

static void add_text(struct buf *line, const char *prefix, const char *text)
{
    add_bytes(line, prefix, text, text ? strlen(text) : 0);
}

static void add_if_any(struct buf *line, const char *prefix, const char *text)
{
    if (text && *text)
        add_text(line, prefix, text);
}

struct access_target access_log_target(const struct access_entry *entry)
{
    size_t len = entry->key_len;
    const char *name = len ? entry->key + 1 : "";
    const char *end = len ? entry->key + len : name;
    const char *slash = memchr(name, '/', (size_t)(end - name));
    const char *object = slash && slash > name ? slash + 1 : name;

    return (struct access_target){.bucket = name,
                                  .object = object,
                                  .bucket_len = slash ? (size_t)(slash - name) : 0,
                                  .object_len = (size_t)(end - object)};
}

/* json_writer.h is not used, because it would escape the names of the members for every line. */
static void format_line(struct buf *line, const struct access_entry *entry)
{
    buf_clear(line);
    buf_adds(line, "{\"time\":\"");
    add_time(line);

    /* Who sent the request. */
    add_text(line, "\",\"access_key\":", entry->access_key);
    add_if_any(line, ",\"claimed_access_key\":", entry->claimed_access_key);
    if (entry->session)
        add_text(line, ",\"session\":", entry->session);
    add_text(line, ",\"client\":", entry->client);
    if (entry->via)
        add_text(line, ",\"via\":", entry->via);

    /* What it asked for. */
    add_text(line, ",\"operation\":", entry->operation);
    add_if_any(line, ",\"detail\":", entry->detail);
    struct access_target target = access_log_target(entry);
    add_bytes(line, ",\"bucket\":", target.bucket, target.bucket_len);
    add_bytes(line, ",\"object\":", target.object, target.object_len);
    add_text(line, ",\"version\":", entry->version);

    /* How it ended. */
    buf_adds(line, ",\"status\":");
    buf_add_number(line, (uint64_t)entry->status);
    add_if_any(line, ",\"error\":", entry->error);
    add_if_any(line, ",\"reason\":", entry->reason);
    add_if_any(line, ",\"action\":", entry->action);
    add_if_any(line, ",\"policy\":", entry->policy);
    add_if_any(line, ",\"statement\":", entry->statement);
    if (entry->was_absent)
        buf_adds(line, ",\"absent\":true");
    buf_adds(line, ",\"bytes\":");
    buf_add_number(line, entry->bytes);
    add_text(line, ",\"request_id\":", entry->request_id);
    buf_adds(line, "}\n");
}

void access_log_add(const struct access_entry *entry)
{
    if (level == ACCESS_LOG_OFF)
        return;

    struct stream *stream = &streams[entry->stream];
    (void)pthread_mutex_lock(&queue.lock);
    format_line(&queue.line, entry);
    if (stream->used + queue.line.len <= BUFFER_SIZE) {
        memcpy(stream->text[stream->active] + stream->used, queue.line.data, queue.line.len);
        stream->used += queue.line.len;
    } else {
        stream->overflowed++;
        atomic_fetch_add(&stream->dropped, 1);
    }

    queue.is_busy = true;
    queue.is_urgent |= stream->used > BUFFER_SIZE / 4;
    bool wakes = queue.is_asleep || queue.is_urgent;
    (void)pthread_mutex_unlock(&queue.lock);

    if (wakes)
        (void)pthread_cond_signal(&queue.work);
}

enum access_log_level access_log_level(void)
{
    return level;
}

uint64_t access_log_dropped(enum access_stream stream)
{
    return atomic_load(&streams[stream].dropped);
}

/* --- The log's thread --- */

static void report_failure(const char *name, int error)
{
    log_event(LOG_WARN, "access-log",
              "event=dropping-lines path=\"%s/%s\" error=\"%s\" advice=\"requests are still "
              "served; %s, or choose another --access-log-dir\"",
              directory.path, name, error == ENOSPC ? "the disk is nearly full" : strerror(error),
              error == ENOSPC ? "free some space" : "check the directory and its permissions");
}

/* Writes a line that says how many lines were dropped, if any were. Returns false, and sets errno,
 * if that fails. */
static bool report_gap(struct stream *stream)
{
    char line[128], time[ISO_TIME_TEXT];
    if (!stream->unreported)
        return true;

    size_t len = (size_t)snprintf(line, sizeof line, "{\"time\":\"%s\",\"dropped\":%" PRIu64 "}\n",
                                  iso_time_text(loop_wall_ms(), time), stream->unreported);
    if (log_series_append(&directory, &stream->files, line, len) < len)
        return false;

    stream->unreported = 0;
    return true;
}

/*
 * Writes the lines in `text`, and marks the gaps before and after them. `overflowed` is the number
 * of further lines that did not fit into the buffer.
 */
static void write_batch(struct stream *stream, const char *text, size_t len, uint64_t overflowed)
{
    size_t done = 0;
    if (report_gap(stream))
        done = log_series_append(&directory, &stream->files, text, len);
    if (done < len && !stream->is_failing)
        report_failure(stream->files.name, errno);
    stream->is_failing = done < len;

    /* Count the lines that were not written. */
    uint64_t failed = 0;
    for (; done < len; done++)
        failed += text[done] == '\n';
    atomic_fetch_add(&stream->dropped, failed);
    stream->unreported += failed + overflowed;
    if (!failed)
        (void)report_gap(stream);
}

/* Writes out a stream's queued lines. The caller holds the lock, which is released during the
 * I/O. */
static void flush(struct stream *stream)
{
    const char *text = stream->text[stream->active];
    size_t len = stream->used;
    uint64_t overflowed = stream->overflowed;
    if (!len && !overflowed)
        return;

    /* New lines go to the other buffer while this one is written. */
    stream->active = !stream->active;
    stream->used = 0;
    stream->overflowed = 0;

    (void)pthread_mutex_unlock(&queue.lock);
    write_batch(stream, text, len, overflowed);
    (void)pthread_mutex_lock(&queue.lock);
}

/* Runs until the process exits. */
static void *write_lines(void *)
{
    if (!log_directory_open(&directory))
        report_failure("", errno);

    (void)pthread_mutex_lock(&queue.lock);
    for (;;) {
        queue.is_asleep = true;
        while (!queue.is_busy)
            (void)pthread_cond_wait(&queue.work, &queue.lock);

        queue.is_asleep = queue.is_urgent = false;
        flush(&streams[ACCESS_CHANGES]);
        flush(&streams[ACCESS_OTHER]);
        queue.is_busy = streams[ACCESS_CHANGES].used || streams[ACCESS_OTHER].used;
        (void)pthread_cond_signal(&queue.idle);

        /* Pause, so that the next batch can grow. */
        const struct timespec until = thread_deadline(PAUSE_MS);
        while (!queue.is_urgent && thread_wait(&queue.work, &queue.lock, &until))
            continue;
    }
    return NULL;
}

/* --- Starting and finishing --- */

bool access_log_start(const struct config *config)
{
    pthread_t thread;
    if (config->access_log == ACCESS_LOG_OFF)
        return true;

    uint64_t size = config->access_log_bytes / ACCESS_STREAMS;
    uint64_t floor = config->reserve_bytes + MARGIN_BYTES;
    streams[ACCESS_CHANGES].files = (struct log_series){"changes.jsonl", size, floor};
    streams[ACCESS_OTHER].files = (struct log_series){"other.jsonl", size, floor + MARGIN_BYTES};
    (void)snprintf(directory.path, sizeof directory.path, "%s", config->access_log_dir);
    directory.fd = -1;

    thread_condition_init(&queue.work);
    thread_condition_init(&queue.idle);
    if (!thread_start(&thread, write_lines, NULL)) {
        log_event(LOG_ERROR, "access-log", "event=start-failed error=\"cannot create a thread\"");
        return false;
    }
    (void)pthread_detach(thread);

    level = (enum access_log_level)config->access_log;
    return true;
}

void access_log_finish(void)
{
    if (level == ACCESS_LOG_OFF)
        return;

    const struct timespec until = thread_deadline(FINISH_MS);
    SCOPED_LOCK(&queue.lock);
    queue.is_urgent = true;
    (void)pthread_cond_signal(&queue.work);
    while (queue.is_busy && thread_wait(&queue.idle, &queue.lock, &until))
        continue;
}
