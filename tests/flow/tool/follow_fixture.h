/*
 * A store, an rclone, a watch and a clock for `larder follow`, without processes or threads. The
 * source is the bucket "b". Each key is a letter, and each object's content is a digit.
 */
#pragma once

#include <errno.h>
#include <setjmp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/files/durable.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/base/thread.h"
#include "tests/unit/fake.h"
#include "tests/unit/suite.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/api/watch_stream.h"
#include "tools/larder/follow/rclone_run.h"

enum { KEYS = 8, SHARDS = 3, EPOCHS = 16, HOUR_S = 3600 };

struct object {
    char content; /* 0 if there is no object. */
    time_t stored;
    bool has_store_key;
};

struct fake_shard {
    unsigned index, reconciled, epoch, sequence;
    unsigned reached[EPOCHS]; /* The last sequence number of each earlier epoch, or 0. */
    bool is_restored;
};

struct fake_store {
    unsigned id;
    time_t created;
    char members[SHARDS + 1]; /* The number of each shard, as a digit. */
    struct fake_shard shards[SHARDS];
    struct object objects[KEYS];
};

static struct {
    struct fake_store store;
    struct object target[KEYS], staging[KEYS];
    bool needs_staging;
    unsigned boots;
    uint64_t now_ms;
    char state_name[64]; /* The file in which the command keeps the history. */
    int status;          /* That of the master's last response. */
    unsigned long asked_epoch;
    struct watch_stream *stream; /* NULL unless the command runs. */
} world;

/* The test defines these. has() returns whether a circumstance is in effect, and happened() reports
 * that the command has reached a point. */
static bool has(const char *circumstance);
static void happened(const char *point);

static inline time_t now_s(void)
{
    return (time_t)(world.now_ms / 1000);
}

FAKE(uint64_t, loop_now_ms, void)
{
    return world.now_ms;
}

/* --- The machine --- */

enum status __real_durable_read(int dir_fd, const char *name, struct buf *out);

FAKE(enum status, durable_read, int dir_fd, const char *name, struct buf *out)
{
    if (!strcmp(name, "/proc/sys/kernel/random/boot_id")) {
        buf_addf(out, "boot-%u\n", world.boots);
        return ST_OK;
    }
    (void)snprintf(world.state_name, sizeof world.state_name, "larder/%s", name);
    return __real_durable_read(dir_fd, name, out);
}

FAKE(int, fsync, int)
{
    errno = ENOSPC;
    return has("disk-full") ? -1 : 0;
}

/* --- The master --- */

FAKE(struct client *, client_new, const char *)
{
    return malloc(1);
}

FAKE(void, client_free, struct client *client)
{
    free(client);
}

FAKE(void, client_skip_master, struct client *)
{
}

FAKE(enum status, client_explain, const struct client *, enum status st, const char *,
     const struct key *)
{
    return st;
}

FAKE(int, client_status, const struct client *)
{
    return world.status;
}

FAKE(enum status, client_request, struct client *, const char *, const char *)
{
    world.status = has("index-incomplete") ? 503 : has("get-fails") ? 500 : 404;
    return has("get-times-out") ? ST_PEER_TIMEOUT : ST_OK;
}

FAKE(enum status, client_send, struct client *, const struct http_call_spec *, const char *path)
{
    const char *epoch = strstr(path, "&epoch=");
    world.asked_epoch = epoch ? strtoul(epoch + strlen("&epoch="), NULL, 16) : 0;
    world.status = has("lineage-fails") || (epoch && has("epoch-fails")) ? 503 : 200;
    return ST_OK;
}

FAKE(struct json *, client_json, const struct client *)
{
    SCOPED_BUF text = {};
    buf_adds(&text, "{\"lineage\":[");
    for (const char *at = world.store.members; *at && !has("no-lineage"); at++) {
        const struct fake_shard *shard = &world.store.shards[*at - '1'];
        buf_addf(&text,
                 "{\"shard\":%c,\"store\":\"%u\",\"index\":\"%u\",\"reconciled\":%u,"
                 "\"epoch\":\"%x\",\"sequence\":%u,\"restored\":%s",
                 *at, world.store.id, shard->index, shard->reconciled, shard->epoch,
                 shard->sequence, shard->is_restored ? "true" : "false");
        if (shard->reached[world.asked_epoch])
            buf_addf(&text, ",\"reached\":%u", shard->reached[world.asked_epoch]);
        buf_adds(&text, at[1] ? "}," : "}");
    }
    buf_adds(&text, "]}");
    return json_parse(text.data, text.len, NULL);
}

FAKE(enum status, object_list_next, struct object_list *list, struct listed_object *object)
{
    *object = (struct listed_object){.size = 1};
    while (list->index < KEYS) {
        size_t i = list->index++;
        const char key[] = {'/', 'b', '/', (char)('a' + i)};
        object->stored_size = object->size + world.store.objects[i].has_store_key;
        if (has("master-lists-a") ? !i : world.store.objects[i].content || has("master-lists-all"))
            return key_from_bytes(&object->key, key, sizeof key);
    }
    if (list->index++ == KEYS && has("impossible-key"))
        return key_from_bytes(&object->key, "/b/x//y", strlen("/b/x//y"));
    return has("survey-fails") ? ST_PEER : ST_NOT_FOUND;
}

/* --- The watch. Its thread's function runs only until the stream is open. --- */

static struct {
    void *(*run)(void *arg);
    void *arg;
    bool has_missed;
    jmp_buf opened;
} watcher;

FAKE(enum watch_end, watch_stream_run, struct watch_stream *stream)
{
    if (watcher.has_missed) {
        watcher.has_missed = false;
        return WATCH_MISSED;
    }
    world.stream = stream;
    stream->on_heartbeat(stream->arg);
    longjmp(watcher.opened, 1);
}

static inline void open_watch(bool has_missed)
{
    world.stream = NULL;
    watcher.has_missed = has_missed;
    if (!setjmp(watcher.opened))
        (void)watcher.run(watcher.arg);
}

FAKE(bool, thread_start, pthread_t *thread, void *(*run)(void *arg), void *arg)
{
    *thread = pthread_self();
    watcher.run = run;
    watcher.arg = arg;
    open_watch(false);
    return true;
}

FAKE(int, pthread_join, pthread_t, void **)
{
    world.stream = NULL;
    return 0;
}

static inline void send_event(const char *event, const char *path)
{
    if (!world.stream || has("events-lost"))
        return;
    SCOPED_BUF text = {};
    buf_addf(&text, "{\"key\":\"%s\",\"size\":1}", path);
    SCOPED_JSON *json = json_parse(text.data, text.len, NULL);
    buf_clear(&world.stream->event);
    buf_adds(&world.stream->event, event);
    ck_assert(world.stream->on_change(world.stream->arg, json));
}

/* --- rclone --- */

static inline const char *const *find_word(const char *const *words, const char *word)
{
    while (*words && strcmp(*words, word) != 0)
        words++;
    return *words ? words : NULL;
}

static inline struct object *objects_of(const char *remote)
{
    if (strstr(remote, "staging"))
        return world.staging;
    return strstr(remote, "store:") ? world.store.objects : world.target;
}

static inline bool is_named(const struct rclone_run *run, int i)
{
    return !run->names || memchr(run->names, 'a' + i, run->names_len);
}

static inline void print_line(struct rclone_run *run, const char *line)
{
    if (run->on_line)
        run->on_line(run->arg, line);
    else
        buf_addf(run->output, "%s\n", line);
}

static inline void print_time(struct rclone_run *run, int name, time_t stored)
{
    char date[32], line[96];
    struct tm parts;
    (void)strftime(date, sizeof date, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&stored, &parts));
    (void)snprintf(line, sizeof line, "{\"Path\":\"%c\",\"ModTime\":\"%s\"},", name,
                   has("no-times") ? "" : date);
    print_line(run, line);
}

static inline bool list_objects(struct rclone_run *run, const struct object *objects,
                                bool with_times)
{
    bool is_source = objects == world.store.objects;
    bool is_comparison = run->on_line && !with_times;
    if (is_comparison && has(is_source ? "source-list-fails" : "target-list-fails"))
        return false;
    if (with_times && has(is_source ? "source-times-fail" : "target-times-fail"))
        return false;
    for (int i = 0; i < KEYS; i++) {
        if (!objects[i].content || !is_named(run, i))
            continue;
        if (with_times)
            print_time(run, 'a' + i, objects[i].stored);
        else
            print_line(run, (char[]){(char)('a' + i), 0});
    }
    if (is_comparison)
        happened(is_source ? "source-list" : "target-list");
    return true;
}

static inline bool needs_transfer(const char *const *words, char from, char to)
{
    if (!from || !to || find_word(words, "--ignore-times"))
        return from;
    return from != to && !find_word(words, "--ignore-existing") &&
           !has(find_word(words, "--checksum") ? "no-md5s" : "equal-times");
}

static inline bool list_transfers(struct rclone_run *run, const char *const *words)
{
    if (has("dry-run-fails"))
        return false;
    for (int i = 0; i < KEYS; i++) {
        char line[64];
        (void)snprintf(line, sizeof line, "{\"object\":\"%c\",\"skipped\":\"copy\"}", 'a' + i);
        if (needs_transfer(words, world.store.objects[i].content, world.target[i].content))
            print_line(run, line);
    }
    if (find_word(words, "--checksum"))
        happened("dry-run");
    return true;
}

/* Only a slow run lasts long enough to ask again. The source refuses other epochs at once. */
static inline bool may_transfer(const struct rclone_remotes *remotes)
{
    char epoch[16];
    happened("transfer-start");
    if (has("slow-rclone") && !remotes->may_change(remotes->arg, true))
        return false;
    (void)snprintf(epoch, sizeof epoch, " %x",
                   world.store.shards[*world.store.members - '1'].epoch);
    return !remotes->epochs.len || strstr(remotes->epochs.data, epoch);
}

static inline bool transfer(const struct rclone_run *run, const char *const *words,
                            struct object *from, struct object *to)
{
    bool deletes = !strcmp(*words, "sync"), good = true;
    if ((run->changes && !may_transfer(run->changes)) ||
        has(deletes ? "delete-fails" : "copy-fails"))
        return false;
    for (int i = 0; i < KEYS; i++) {
        bool changes =
            from[i].content ? needs_transfer(words, from[i].content, to[i].content) : deletes;
        if (!changes || !is_named(run, i))
            continue;

        bool is_declined = from[i].has_store_key && !run->changes->allows_unencrypted;
        if (is_declined || (to[i].content && run->is_immutable))
            good = false;
        else
            to[i] = (struct object){from[i].content,
                                    .stored = now_s() + (has("clock-ahead") ? HOUR_S : 0)};
    }
    return good;
}

bool rclone_run(struct rclone_run *run, const char *const *words)
{
    const char *const *dashes = find_word(words, "--");
    if (!dashes) {
        print_line(run, "rclone v1.60.1");
        return true;
    }
    if (run->changes && !run->changes->may_change(run->changes->arg, false))
        return false;
    if (!strcmp(*words, "cat"))
        return true; /* Neither side has the marker of a backup. */

    struct object *objects = objects_of(dashes[1]);
    if (!strcmp(*words, "backend"))
        buf_addf(run->output, "{\"Name\":\"%s\",\"Root\":\"b\",\"Features\":{\"%s\":true}}",
                 dashes[1],
                 objects == world.target && world.needs_staging ? "Move" : "BucketBased");
    else if (!strcmp(*words, "purge"))
        memset(objects, 0, KEYS * sizeof *objects);
    else if (find_word(words, "--dirs-only"))
        print_time(run, 'b', has("new-bucket") ? now_s() : world.store.created);
    else if (!strcmp(*words, "lsjson") && find_word(words, "--metadata"))
        buf_adds(run->output, "[]"); /* No object has a label. */
    else if (!strncmp(*words, "ls", 2))
        return list_objects(run, objects, !strcmp(*words, "lsjson"));
    else if (find_word(words, "--dry-run"))
        return list_transfers(run, words);
    else if (strcmp(*words, "check") != 0) /* A failed transfer has staged nothing to check. */
        return transfer(run, words, objects, objects_of(dashes[2]));
    return true;
}
