/*
 * The path: orphans_start → next_directory → listing_arrived → next_entry … → removed →
 * next_directory …
 *
 * The directories that are still to be listed are a stack of paths; a listing is held whole (a
 * directory of 65,536 others, or of a few hundred files). Only the last level, the names' own
 * directories, has files that matter.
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
#include "common/http/http_client.h"
#include "master/config.h"
#include "master/copies/fanout.h"
#include "master/index/index.h"
#include "master/repair/locked_record.h"
#include "master/shards/map/shards.h"
#include "master/volumes/volumes.h"

enum {
    LISTING_MAX = 64 * 1024 * 1024, /* bytes; a longer one is not looked at */
    LISTING_MS = 60000,
    DELETE_MS = 10000,
    DEPTH_MAX = 12 /* of directories below the volume: names of 1,024 bytes are cut five times */
};

/* One walk over all volumes, one directory at a time; owns itself, on the worker's loop. */
struct orphans {
    struct worker *worker;
    const uint64_t *pause_ms; /* between two directories; the owner's, and may change meanwhile */
    struct loop_timer *timer;
    bool stopped;     /* begins nothing more; what is under way ends */
    bool pausing;     /* nothing is under way but the timer */
    size_t volume;    /* the next one */
    const char *name; /* of the one that is walked */
    struct buf stack; /* its directories still to be listed: paths "/…/", each with a NUL behind */
    struct buf path;  /* the directory at hand, */
    struct buf text;  /* and its listing, */
    struct json *listing;
    size_t next; /* entry of it */
    /* The file at hand: */
    struct locked_record file;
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

/* Splits the path of a file into its place and what is below: "/sv01/aa/bb/NAME". */
static bool find_key(struct orphans *orphans, const char *file)
{
    struct buf path = BUF_INIT;
    buf_addf(&path, "%s%s", buf_text(&orphans->path), file);
    const char *below = buf_text(&path);
    size_t sub = strncmp(below, "/sv", 3) == 0 ? 1 + strcspn(below + 1, "/") : 0;
    enum status st = ST_NO_MEMORY;
    if (buf_ok(&path))
        st = name_parse(below + sub, path.len - sub, &orphans->file.key, &orphans->generation,
                        &orphans->naming);
    if (st && st != ST_NOT_FOUND)
        orphans->counts.whole = false;
    (void)snprintf(orphans->place, sizeof orphans->place, "%s%.*s", orphans->name, (int)sub, below);
    buf_free(&path);
    return st == ST_OK;
}

/* True where a master of this store has written the file, and it is old enough to have been
 * forgotten. Only what a store has written bears the time; plain servers cannot say whose a file
 * is, so nothing is removed there; and before volumes had owners two stores may have shared one. */
static bool may_be_orphan(const struct orphans *orphans, const struct json *entry)
{
    const struct master *master = orphans->worker->master;
    uint64_t created = (uint64_t)json_int(json_member(entry, "created"), 0);
    return created && !json_bool(json_member(entry, "loose"), false) &&
           volumes_kind(master->volumes, orphans->place) == VOLUME_LARDER &&
           created >= index_owning_ms(master->index) &&
           created >= shards_since_ms(master->shards) &&
           created + master->config->orphan_after_ms <= loop_wall_ms();
}

/* Then a copy that the record does not know may be the last: on a volume that was given up as lost,
 * and has come back under another name. */
static bool lacks_replicas(struct volumes *volumes, const struct record *rec)
{
    if (rec->few_copies || rec->suspect)
        return true;
    for (size_t i = 0; i < rec->place_count; i++)
        if (volume_readable(volumes_state(volumes, rec->places[i])))
            return false;
    return true;
}

/* Naming is not compared: where two namings of a first version give two files, the one that the
 * record does not mean stays, which is better than the other way round. */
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

/* Whatever the answer was: a file that is still there is met again in the next round. */
static void removed(void *arg, const struct fanout_answer *responses UNUSED, size_t count UNUSED)
{
    struct orphans *orphans = arg;
    locked_record_close(&orphans->file);
    next_entry(orphans);
}

/* True where it is being removed: removed() follows, and lets the key go. */
static bool remove_orphan(struct orphans *orphans)
{
    const struct fanout_item item = {
        .place = orphans->place, .generation = orphans->generation, .naming = orphans->naming};
    /* A walk takes hours: by now the volume may be another one, or out of the store. */
    if (!volume_erasable(volumes_state(orphans->worker->master->volumes, orphans->place)))
        return false;
    /* A write of the key under way may be about to put it into the record. */
    bool removing = locked_record_open(&orphans->file) == ST_OK &&
                    !must_keep(orphans, &orphans->file.rec) &&
                    fanout_start(orphans->worker, "audit", "DELETE", &orphans->file.key, &item, 1,
                                 DELETE_MS, removed, orphans) == ST_OK;
    if (removing) {
        orphans->counts.orphans++;
        log_event(LOG_WARN, "audit", "event=orphan place=%s generation=%" PRIu64, orphans->place,
                  orphans->generation);
    } else {
        locked_record_close(&orphans->file);
    }
    return removing;
}

/* --- directories --- */

/* Also between the last directory and the end: so `ended` never runs inside of the owner's call. */
static void pause_walk(struct orphans *orphans)
{
    orphans->pausing = true;
    loop_timer_set(orphans->timer, orphans->stopped ? 0 : *orphans->pause_ms);
}

/* Paths as they are, not encoded; they end in '/', so that names can be put behind them. */
static void push_directory(struct orphans *orphans, const char *directory)
{
    size_t depth = 0;
    for (const char *at = buf_text(&orphans->path); *at; at++)
        depth += *at == '/';
    if (depth < DEPTH_MAX)
        buf_addf(&orphans->stack, "%s%s/%c", buf_text(&orphans->path), directory, 0);
}

/* True where the entry is being removed. */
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

/* One file at a time: removing is rare, and the key's lock is held for it. A loop, as a directory
 * may have thousands of entries. */
static void next_entry(struct orphans *orphans)
{
    while (!orphans->stopped && orphans->next < json_count(orphans->listing))
        if (visit_entry(orphans, json_item(orphans->listing, orphans->next++)))
            return;
    json_free(orphans->listing);
    orphans->listing = NULL;
    pause_walk(orphans);
}

/* The walk goes on, and does not count as a whole one. */
static void log_skipped(struct orphans *orphans)
{
    orphans->counts.whole = false;
    log_event(LOG_WARN, "audit",
              "error=\"skipped a directory: out of memory, or its listing is invalid\"");
}

/* A directory that vanished or cannot be read is looked at in the next round. */
static void listing_arrived(void *arg, struct http_call *call, enum status st)
{
    struct orphans *orphans = arg;
    bool listed = !st && http_call_status(call) == 200;
    if (listed)
        orphans->listing = json_parse_names(buf_text(&orphans->text), orphans->text.len, NULL);
    if (!buf_ok(&orphans->text) || (listed && !orphans->listing))
        log_skipped(orphans);
    orphans->next = 0;
    next_entry(orphans);
}

/* False breaks the call off: a listing without an end would take all memory. */
static bool listing_data(void *arg, const char *data, size_t len)
{
    struct orphans *orphans = arg;
    if (orphans->text.len + len > LISTING_MAX)
        return false;
    buf_add(&orphans->text, data, len);
    return buf_ok(&orphans->text);
}

/* By the volume's address, with the path below it; ?meta for the time at which a file was stored.
 */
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
        .fields = headers,
        .write = listing_data,
        .done = listing_arrived,
        .arg = orphans,
        .timeout_ms = LISTING_MS,
    };
    bool started = buf_ok(&url) && buf_ok(&orphans->path) && http_call_start(worker->client, &spec);
    buf_free(&url);
    return started;
}

/* The next one of this volume, or the root of the next volume that can be asked, into `path`. */
static bool pop_directory(struct orphans *orphans)
{
    struct volumes *volumes = orphans->worker->master->volumes;
    struct buf *stack = &orphans->stack;
    buf_clear(&orphans->path);
    if (!buf_ok(stack)) {
        log_skipped(orphans); /* what is left of this volume */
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

/* --- begin and end --- */

/* A timer's function, so that the stack does not grow with the directories. */
static void next_directory(void *arg)
{
    struct orphans *orphans = arg;
    orphans->pausing = false;
    if (orphans->stopped || !pop_directory(orphans)) {
        orphans->counts.whole = orphans->counts.whole && !orphans->stopped;
        orphans->ended(orphans->arg, &orphans->counts);
        buf_free(&orphans->stack);
        buf_free(&orphans->path);
        buf_free(&orphans->text);
        loop_timer_free(orphans->timer);
        free(orphans);
    } else if (!list_directory(orphans)) {
        log_skipped(orphans);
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
    orphans->worker = orphans->file.worker = worker;
    orphans->pause_ms = pause_ms;
    orphans->counts.whole = true;
    orphans->ended = ended;
    orphans->arg = arg;
    pause_walk(orphans);
    return orphans;
}

/* What is under way ends by its own deadline; `ended` is called then. */
void orphans_stop(struct orphans *orphans)
{
    orphans->stopped = true;
    if (orphans->pausing)
        loop_timer_set(orphans->timer, 0);
}
