/*
 * Implements the orphan scan. See orphans.h.
 *
 * The scan is a depth-first traversal of each volume, with a stack of the directories that remain
 * to be listed. next_directory() requests one listing, and next_entry() goes through its entries. A
 * listing is held in memory in full; it has up to 65,536 subdirectories or a few hundred files.
 * Only the deepest directories contain replicas.
 */
#include "master/repair/orphans.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/key.h"
#include "common/format/name.h"
#include "common/format/record.h"
#include "common/format/scheme.h"
#include "common/format/version.h"
#include "common/http/http_client.h"
#include "master/config.h"
#include "master/copies/fanout.h"
#include "master/index/clock.h"
#include "master/index/index.h"
#include "master/repair/locked_record.h"
#include "master/shards/map/shards.h"
#include "master/volumes/volumes.h"

enum {
    /* The maximum size of a listing in bytes. A longer one counts as failed. */
    LISTING_MAX = 64 * 1024 * 1024,
    LISTING_MS = 60000,
    DELETE_MS = 10000,
    /* No replica lies deeper. In minikeyvalue's naming (name.h), every second character of a key's
     * base64 can end a directory. */
    DEPTH_MAX = KEY_CAPACITY
};

/* One scan of all volumes. It runs on the worker's event loop, and frees itself when it ends. */
struct orphans {
    struct worker *worker;
    /* The pause between directories. The caller owns it and may change it. */
    const uint64_t *pause_ms;
    struct loop_timer *timer;
    bool stopped;     /* No further requests are started. */
    bool pausing;     /* The scan is waiting only for `timer`. */
    size_t volume;    /* The index of the next volume to scan. */
    const char *name; /* The name of the current volume. */
    struct buf stack; /* The directories that remain to be listed, as NUL-terminated paths. */
    struct buf path;  /* The current directory. */
    struct buf text;  /* The listing of the current directory, as it was received. */
    struct json *listing;
    size_t next; /* The index of the next entry in `listing`. */
    /* The next five members describe the current file. */
    struct locked_record file;
    struct locked_record version; /* The file's version key, which may have the record instead. */
    uint64_t generation;
    enum naming naming;
    char place[VOLUME_NAME_MAX + 16];
    struct orphans_counts counts;
    void (*ended)(void *arg, const struct orphans_counts *counts);
    void *arg;
};

static void next_directory(void *arg);
static void next_entry(struct orphans *orphans);

/* --- files --- */

/* Returns the length of the "/svXX" at the start of a path, or 0 if there is none. */
static size_t disk_length(const char *path)
{
    return strncmp(path, "/sv", 3) == 0 ? 1 + strcspn(path + 1, "/") : 0;
}

/* Parses the path of a file in the current directory, such as "/sv01/aa/bb/NAME", into its replica
 * location, key, generation and naming. Returns false if the file is not a replica. */
static bool find_key(struct orphans *orphans, const char *file)
{
    struct buf path = BUF_INIT;
    buf_addf(&path, "%s%s", buf_text(&orphans->path), file);
    const char *below = buf_text(&path);
    size_t sub = disk_length(below);
    enum status st = ST_NO_MEMORY;
    if (buf_ok(&path))
        st = name_parse(below + sub, path.len - sub, &orphans->file.key, &orphans->generation,
                        &orphans->naming);
    orphans->counts.skipped += st && st != ST_NOT_FOUND;
    (void)snprintf(orphans->place, sizeof orphans->place, "%s%.*s", orphans->name, (int)sub, below);
    buf_free(&path);
    return st == ST_OK;
}

/*
 * Returns true if a master of this store wrote the file and the file is older than --orphan-after.
 *
 * These files are always kept:
 *
 * - Files without a creation time, because no master wrote them.
 * - Files that were written without an epoch. The listing marks them as "loose".
 * - Files on a WebDAV volume, which cannot report who wrote them.
 * - Files created before index_owning_ms(), because they may belong to another store that used the
 *   same volume.
 * - In a store with shards, files created before shards_since_ms(). That time serves the same
 *   purpose as index_owning_ms(), but all shards share it.
 * - All files, while keys are moving between shards.
 */
static bool may_be_orphan(const struct orphans *orphans, const struct json *entry)
{
    const struct master *master = orphans->worker->master;
    uint64_t created = (uint64_t)json_int(json_member(entry, "created"), 0);
    return created && !json_bool(json_member(entry, "loose"), false) &&
           volumes_kind(master->volumes, orphans->place) == VOLUME_LARDER &&
           created >= index_owning_ms(master->index) &&
           created >= shards_since_ms(master->shards) &&
           created + master->config->orphan_after_ms <= clock_earliest_ms(master);
}

/* Returns true if the key is under-replicated or suspect, or has no readable replica. A file that
 * is not in the record may then be the last good replica, for example on a lost volume that has
 * returned under a different name. */
static bool lacks_replicas(struct volumes *volumes, const struct record *rec)
{
    if (rec->under_replicated || rec->suspect)
        return true;
    for (size_t i = 0; i < rec->place_count; i++)
        if (volume_readable(volumes_state(volumes, rec->places[i])))
            return false;
    return true;
}

/*
 * Returns true if the record refers to the current file or may need it.
 *
 * The file's naming (name.h) is not compared with the record's. Generation 0 may have two files,
 * one with minikeyvalue's naming and one with larder's. Both are then kept, which is safer than
 * deleting the wrong one.
 */
static bool must_keep(const struct orphans *orphans, const struct record *rec)
{
    bool visible = rec->state == KEY_LIVE || rec->state == KEY_UNLINKED;
    if (visible && rec->generation == orphans->generation &&
        (record_has_place(rec, orphans->place) ||
         lacks_replicas(orphans->worker->master->volumes, rec)))
        return true;
    for (size_t i = 0; i < rec->garbage.count; i++)
        if (rec->garbage.list[i].generation == orphans->generation &&
            strcmp(rec->garbage.list[i].place, orphans->place) == 0)
            return true;
    return false;
}

/* Locks a key. Returns true only if its record could be read and does not need the current file. */
static bool lock_if_unneeded(const struct orphans *orphans, struct locked_record *entry)
{
    return locked_record_open(entry) == ST_OK && !must_keep(orphans, &entry->rec);
}

/* Locks both keys that can refer to the current file, because a write or a repair in progress may
 * be about to add the file to a record. Returns true if neither needs it. */
static bool lock_orphan(struct orphans *orphans)
{
    const struct key *key = &orphans->file.key;
    if (!lock_if_unneeded(orphans, &orphans->file))
        return false;
    if (key_is_internal(key->bytes, key->len) ||
        !index_may_have_history(orphans->worker->master->index, key))
        return true;
    return version_key(&orphans->version.key, key,
                       version_id_of(orphans->generation, orphans->naming)) == ST_OK &&
           lock_if_unneeded(orphans, &orphans->version);
}

static void unlock_file(struct orphans *orphans)
{
    locked_record_close(&orphans->version);
    locked_record_close(&orphans->file);
}

/* Ignores the response. If the file still exists, the next scan finds it again. */
static void removed(void *arg, const struct fanout_response *responses UNUSED, size_t count UNUSED)
{
    struct orphans *orphans = arg;
    unlock_file(orphans);
    next_entry(orphans);
}

/* Deletes the current file unless its record needs it. Returns true if a DELETE was started, in
 * which case removed() unlocks the key later. */
static bool remove_orphan(struct orphans *orphans)
{
    const struct fanout_item item = {
        .place = orphans->place, .generation = orphans->generation, .naming = orphans->naming};
    /* A scan takes hours, so the volume may have been replaced or removed since it was listed. */
    if (!volume_erasable(volumes_state(orphans->worker->master->volumes, orphans->place)))
        return false;
    bool removing =
        lock_orphan(orphans) && fanout_start(orphans->worker, "audit", "DELETE", &orphans->file.key,
                                             &item, 1, DELETE_MS, removed, orphans) == ST_OK;
    if (removing) {
        orphans->counts.orphans++;
        log_event(LOG_WARN, "audit", "event=orphan place=%s generation=%" PRIu64, orphans->place,
                  orphans->generation);
    } else {
        unlock_file(orphans);
    }
    return removing;
}

/* --- directories --- */

/* Schedules next_directory(). This is needed even after a stop, because that function is the one
 * that ends the scan. */
static void pause_walk(struct orphans *orphans)
{
    orphans->pausing = true;
    loop_timer_set(orphans->timer, orphans->stopped ? 0 : *orphans->pause_ms);
}

/* Adds a subdirectory of the current directory to the stack. Paths are stored without URL encoding,
 * and end in '/' so that a name can be appended. */
static void push_directory(struct orphans *orphans, const char *directory)
{
    const char *path = buf_text(&orphans->path);
    size_t depth = 0;
    for (const char *at = path; *at; at++)
        depth += *at == '/';
    /* Other directories at the top of a disk, such as lost+found, hold no replicas. */
    bool wanted = orphans->path.len > disk_length(path) + 1 || strlen(directory) == 2 ||
                  (depth == 1 && strncmp(directory, "sv", 2) == 0);
    if (wanted && depth < DEPTH_MAX)
        buf_addf(&orphans->stack, "%s%s/%c", path, directory, 0);
}

/* Handles one entry of a listing. Returns true if a DELETE was started. */
static bool visit_entry(struct orphans *orphans, const struct json *entry)
{
    const char *name = json_text(json_member(entry, "name"));
    const char *type = json_text(json_member(entry, "type"));
    if (!name || !type || strchr(name, '/'))
        return false;
    if (strcmp(type, "directory") == 0) {
        push_directory(orphans, name);
        return false;
    }
    if (!find_key(orphans, name) ||
        !shards_is_here(orphans->worker->master->shards, &orphans->file.key))
        return false;
    orphans->counts.files++;
    return may_be_orphan(orphans, entry) && remove_orphan(orphans);
}

/* Goes through the rest of the listing. Orphans are rare, so they are deleted one at a time, and
 * removed() calls this function again after each. */
static void next_entry(struct orphans *orphans)
{
    while (!orphans->stopped && orphans->next < json_count(orphans->listing))
        if (visit_entry(orphans, json_item(orphans->listing, orphans->next++)))
            return;
    json_free(orphans->listing);
    orphans->listing = NULL;
    pause_walk(orphans);
}

/* Records that a directory was skipped. The scan continues, but does not count as complete. */
static void log_skipped(struct orphans *orphans, const char *why)
{
    struct buf path = BUF_INIT;
    key_encode(&path, buf_text(&orphans->path), orphans->path.len);
    orphans->counts.skipped++;
    log_event(LOG_WARN, "audit", "event=skipped volume=%s directory=%s error=\"%s\"", orphans->name,
              buf_text(&path), why);
    buf_free(&path);
}

/* Returns false if the current directory is on a WebDAV volume, which need not support listings, or
 * on a disk that is known to be offline. */
static bool should_be_listable(const struct orphans *orphans)
{
    struct volumes *volumes = orphans->worker->master->volumes;
    const char *path = buf_text(&orphans->path);
    char place[sizeof orphans->place];
    (void)snprintf(place, sizeof place, "%s%.*s", orphans->name, (int)disk_length(path), path);
    return volumes_kind(volumes, place) == VOLUME_LARDER &&
           volume_readable(volumes_state(volumes, place));
}

/* A 404 means that the directory has disappeared, so nothing was missed. */
static void listing_arrived(void *arg, struct http_call *call, enum status st)
{
    struct orphans *orphans = arg;
    int status = st ? 0 : http_call_status(call);
    if (status == 200)
        orphans->listing = json_parse_names(buf_text(&orphans->text), orphans->text.len, NULL);
    if (!buf_ok(&orphans->text))
        log_skipped(orphans, "out of memory");
    else if (!orphans->listing && status != 404 && should_be_listable(orphans))
        log_skipped(orphans, status ? "the volume could not list it; see the volume's log"
                                    : "its listing did not arrive, or is too long");
    orphans->next = 0;
    next_entry(orphans);
}

/* Returns false to abort the request if the listing is too long, so that it cannot exhaust
 * memory. */
static bool listing_data(void *arg, const char *data, size_t len)
{
    struct orphans *orphans = arg;
    if (orphans->text.len + len > LISTING_MAX)
        return false;
    buf_add(&orphans->text, data, len);
    return buf_ok(&orphans->text);
}

/* Requests the listing of the current directory. "?meta" adds the creation time of each file. */
static bool list_directory(struct orphans *orphans)
{
    static const char *const headers[] = {"Larder-Internal: 1", NULL};
    struct worker *worker = orphans->worker;
    struct buf url = BUF_INIT;
    buf_adds(&url, url_scheme());
    volumes_add_address(worker->master->volumes, orphans->name, &url);
    key_encode(&url, buf_text(&orphans->path), orphans->path.len);
    buf_adds(&url, "?meta");
    buf_clear(&orphans->text);
    const struct http_call_spec spec = {
        .method = "GET",
        .url = buf_text(&url),
        .headers = headers,
        .write = listing_data,
        .done = listing_arrived,
        .arg = orphans,
        .timeout_ms = LISTING_MS,
    };
    bool started = buf_ok(&url) && buf_ok(&orphans->path) && http_call_start(worker->client, &spec);
    buf_free(&url);
    return started;
}

/* Sets `path` to the next directory of this volume, or else to the root of the next available
 * volume. Returns false if none is left. */
static bool pop_directory(struct orphans *orphans)
{
    struct volumes *volumes = orphans->worker->master->volumes;
    struct buf *stack = &orphans->stack;
    buf_clear(&orphans->path);
    if (!buf_ok(stack)) {
        log_skipped(orphans, "out of memory"); /* The rest of this volume is skipped. */
        buf_clear(stack);
    }
    if (stack->len) {
        const char *end = memrchr(stack->data, 0, stack->len - 1);
        size_t at = end ? (size_t)(end + 1 - stack->data) : 0;
        buf_adds(&orphans->path, stack->data + at);
        buf_truncate(stack, at);
        return true;
    }
    while (orphans->volume < volumes_count(volumes)) {
        orphans->name = volumes_name(volumes, orphans->volume++);
        if (volumes_state(volumes, orphans->name) <= VOLUME_FULL) {
            buf_adds(&orphans->path, "/");
            return true;
        }
    }
    return false;
}

/* --- starting and stopping --- */

/* Lists the next directory, or ends the scan. It always runs from the timer, so the call stack does
 * not grow with the number of directories. */
static void next_directory(void *arg)
{
    struct orphans *orphans = arg;
    orphans->pausing = false;
    if (orphans->stopped || !pop_directory(orphans)) {
        orphans->counts.complete = !orphans->counts.skipped && !orphans->stopped;
        orphans->ended(orphans->arg, &orphans->counts);
        buf_free(&orphans->stack);
        buf_free(&orphans->path);
        buf_free(&orphans->text);
        loop_timer_free(orphans->timer);
        free(orphans);
    } else if (!list_directory(orphans)) {
        log_skipped(orphans, "out of memory");
        pause_walk(orphans);
    }
}

struct orphans *orphans_start(struct worker *worker, const uint64_t *pause_ms,
                              void (*ended)(void *arg, const struct orphans_counts *counts),
                              void *arg)
{
    struct orphans *orphans = calloc(1, sizeof *orphans);
    if (!orphans || !(orphans->timer = loop_timer_new(worker->loop, next_directory, orphans))) {
        free(orphans);
        return NULL;
    }
    orphans->worker = orphans->file.worker = orphans->version.worker = worker;
    orphans->pause_ms = pause_ms;
    orphans->ended = ended;
    orphans->arg = arg;
    pause_walk(orphans);
    return orphans;
}

/* A request in progress is not cancelled. The scan ends when that request completes or times
 * out. */
void orphans_stop(struct orphans *orphans)
{
    orphans->stopped = true;
    if (orphans->pausing)
        loop_timer_set(orphans->timer, 0);
}
