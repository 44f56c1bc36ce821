/*
 * The path: stored_find → and, where the index lacks the metadata, ask_next → answered → keep.
 * For a key of another shard: ask_shard → told.
 *
 * It lacks that of values of minikeyvalue and of older masters, and all after a rebuild. A volume
 * knows it from the file and its attributes.
 */
#include "master/objects/stored.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/table.h"
#include "common/format/stored_headers.h"
#include "common/http/conditions.h"
#include "common/http/http_client.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/index/keylock.h"
#include "master/index/record_cache.h"
#include "master/objects/confirm.h"
#include "master/objects/shard_client.h"
#include "master/shards/map/shards.h"
#include "master/volumes/reach.h"
#include "master/volumes/volumes.h"

enum { ANSWER_MS = 5000 };

struct search {
    struct worker *worker;
    struct stored *value; /* NULL: only whether there is one */
    uint64_t tried;
    bool lacks_meta;
    struct index_change change;
    void (*found)(void *arg, enum status st);
    void *arg;
};

void stored_free(struct stored *value)
{
    record_free(&value->rec);
    buf_free(&value->text);
}

/* What was not found may have left while it was looked for. */
static enum status unless_gone(const struct master *master, const struct key *key, enum status st)
{
    return !st || shards_is_here(master->shards, key) ? st : ST_WRONG_SHARD;
}

enum status stored_exists(struct worker *worker, const struct key *key)
{
    struct record_view view;
    struct record_cache_ticket ticket;
    if (!shards_is_here(worker->master->shards, key))
        return ST_WRONG_SHARD;
    enum status st = index_look(worker->master->index, key, &worker->texts[0], &view, &ticket);
    return unless_gone(worker->master, key, st || view.state == KEY_LIVE ? st : ST_NOT_FOUND);
}

enum status stored_read(const struct master *master, struct stored *value)
{
    stored_free(value);
    if (!shards_is_here(master->shards, &value->key))
        return ST_WRONG_SHARD;
    enum status st = index_get(master->index, &value->key, &value->rec);
    if (st || value->rec.state != KEY_LIVE)
        return unless_gone(master, &value->key, st ? st : ST_NOT_FOUND);
    st = index_get_meta(master->index, &value->key, &value->rec, &value->text, &value->meta);
    return unless_gone(master, &value->key, st == ST_NOT_FOUND ? ST_NO_METADATA : st);
}

bool stored_may_be_outdated(const struct master *master, const struct stored *value)
{
    struct record now;
    enum status st = index_get(master->index, &value->key, &now);
    bool outdated = st == ST_NOT_FOUND || (!st && !stored_is_in(value, &now));
    record_free(&now);
    return outdated || !shards_is_here(master->shards, &value->key);
}

/* Returns the replica whose server ranks highest in a random order that changes every millisecond.
 * Small reads that start together then go to few servers and share batches, while the load still
 * spreads evenly over time. */
static size_t favourite_of_the_moment(const struct record *rec)
{
    uint64_t now = loop_now_ms(), best_rank = 0;
    size_t best = 0;
    for (size_t i = 0; i < rec->place_count; i++) {
        uint64_t rank = hash_bytes(now, rec->places[i], strcspn(rec->places[i], "/"));
        if (rank > best_rank) {
            best_rank = rank;
            best = i;
        }
    }
    return best;
}

const char *stored_next_place(struct worker *worker, const struct stored *value, bool small,
                              uint64_t *tried)
{
    size_t count = value->rec.place_count;
    size_t first =
        small || !count ? favourite_of_the_moment(&value->rec) : worker_random(worker, count);
    for (size_t n = 0; n < 2 * count; n++) { /* the slow ones in the second round */
        size_t i = (first + n) % count;
        enum volume_state state = volumes_state(worker->master->volumes, value->rec.places[i]);
        if (!(*tried >> i & 1) && volume_readable(state) && (state != VOLUME_SLOW || n >= count)) {
            *tried |= (uint64_t)1 << i;
            return value->rec.places[i];
        }
    }
    return NULL;
}

struct http_call *stored_call(struct worker *worker, const struct stored *value, const char *place,
                              const struct http_call_spec *spec)
{
    struct buf path = BUF_INIT;
    struct http_call *call = NULL;
    if (!name_path(&path, &value->key, value->rec.generation, value->rec.naming))
        call = reach_call(worker, place, buf_text(&path), spec);
    buf_free(&path);
    return call;
}

/* The tags of larder's volumes are MD5s; those of nginx have a '-'. */
bool stored_is_answered(const struct stored *value, const struct http_call *call)
{
    const char *tag = http_call_header(call, "ETag");
    bool is_md5 = tag && strlen(tag) == MD5_HEX + 2 && !strchr(tag, '-');
    return !is_md5 || !value->rec.md5[0] || !strncmp(tag + 1, value->rec.md5, MD5_HEX);
}

static void finish(struct search *search, enum status st)
{
    search->found(search->arg, st);
    index_change_free(&search->change);
    free(search);
}

/* --- asking another shard --- */

enum status stored_encode(const struct stored *value, struct buf *out)
{
    if (!record_encode(&value->rec, &value->key, out))
        return ST_INTERNAL;
    buf_addc(out, '\n');
    meta_encode(out, &value->meta, value->rec.generation, value->rec.md5);
    return buf_ok(out) ? ST_OK : ST_NO_MEMORY;
}

static enum status decode(struct stored *value, const char *text)
{
    const char *end = strchr(text, '\n');
    stored_free(value);
    enum status st =
        end ? record_decode(&value->rec, text, (size_t)(end - text), NULL, 0) : ST_CORRUPT;
    if (st)
        return st;
    buf_adds(&value->text, end + 1);
    if (!buf_ok(&value->text))
        return ST_NO_MEMORY;
    bool sound =
        meta_look(&value->meta, buf_text(&value->text), value->rec.generation, value->rec.md5);
    return sound ? ST_OK : ST_CORRUPT;
}

static void told(void *arg, enum status st, const char *text)
{
    struct search *search = arg;
    if (search->value)
        finish(search, st ? st : decode(search->value, text));
    else
        finish(search, st == ST_UNAVAILABLE ? ST_OK : st); /* it has a record */
}

static void ask_shard(struct search *search, const struct key *key)
{
    if (shard_client_request(search->worker, "GET", key, "", told, search))
        finish(search, ST_NO_MEMORY);
}

/* --- asking the volumes --- */

static void kept(void *arg, enum status st UNUSED)
{
    struct search *search = arg;
    keylock_release(search->worker->master->locks, &search->value->key);
    finish(search, ST_OK);
}

/* For the next reader, if nothing is in the way: else he asks again. */
static void keep(struct search *search)
{
    struct master *master = search->worker->master;
    const struct stored *value = search->value;
    struct buf text = BUF_INIT;
    struct record now;
    struct meta meta;
    if (!master_may_write(master) || !keylock_try_quietly(master->locks, &value->key)) {
        finish(search, ST_OK);
        return;
    }
    if (!index_get_all(master->index, &value->key, &now) && stored_is_in(value, &now) &&
        index_get_meta(master->index, &value->key, &now, &text, &meta) == ST_NOT_FOUND) {
        index_change_begin(&search->change, search->worker->loop, kept, search);
        index_change_meta(&search->change, &value->key, &now, &value->meta);
        search->change.lazy = true;
        index_commit(master->index, &search->change);
    } else {
        kept(search, ST_OK);
    }
    record_free(&now);
    buf_free(&text);
}

static bool read_answer(struct stored *value, const struct http_call *call)
{
    const char *length = http_call_header(call, "Content-Length");
    const char *modified = http_call_header(call, "Last-Modified");
    time_t when = 0;
    if (http_call_status(call) != 200 || !length || !stored_is_answered(value, call))
        return false;
    buf_clear(&value->text);
    http_call_each_header(call, stored_headers_collect, &value->text);
    meta_add_type(&value->text, http_call_header(call, "Content-Type"));
    value->meta = (struct meta){
        .size = strtoull(length, NULL, 10),
        .time_ms = modified && date_parse(modified, &when) && when > 0 ? (uint64_t)when * 1000 : 0,
        .fields = buf_text(&value->text)};
    /* A crash leaves empty files on servers that do not sync. */
    return buf_ok(&value->text) && (value->meta.size || !strcmp(value->rec.md5, MD5_OF_NOTHING));
}

static void ask_next(struct search *search);

static void answered(void *arg, struct http_call *call, enum status st)
{
    struct search *search = arg;
    if (st || !read_answer(search->value, call))
        ask_next(search);
    else if (http_call_header(call, "Larder-Unverified"))
        finish(search, ST_OK); /* The file may be truncated, so its size is not recorded. */
    else
        keep(search);
}

static void ask_next(struct search *search)
{
    const struct http_call_spec spec = {
        .method = "HEAD", .done = answered, .arg = search, .timeout_ms = ANSWER_MS};
    const char *place = stored_next_place(search->worker, search->value, false, &search->tried);
    if (place && stored_call(search->worker, search->value, place, &spec))
        return;
    enum status st = stored_read(search->worker->master, search->value); /* it may be gone */
    if (st == ST_WRONG_SHARD)
        ask_shard(search, &search->value->key);
    else
        finish(search, st == ST_NO_METADATA ? ST_UNAVAILABLE : st);
}

static void confirmed(void *arg, enum status st, uint64_t replicas UNUSED)
{
    struct search *search = arg;
    if (!st && search->lacks_meta)
        ask_next(search);
    else
        finish(search, st);
}

static void find(struct worker *worker, const struct key *key, struct stored *value,
                 void (*found)(void *arg, enum status st), void *arg)
{
    enum status st = value ? stored_read(worker->master, value) : stored_exists(worker, key);
    if (st == ST_NOT_FOUND)
        st = shards_miss(worker->master->shards);
    bool lacks_meta = value && st == ST_NO_METADATA;
    bool doubtful = (!st || lacks_meta) && index_restored(worker->master->index);
    bool asks = st == ST_WRONG_SHARD || lacks_meta || doubtful;
    struct search *search = asks ? malloc(sizeof *search) : NULL;
    if (!search) {
        found(arg, asks ? ST_NO_MEMORY : st);
        return;
    }
    *search = (struct search){
        .worker = worker, .value = value, .lacks_meta = lacks_meta, .found = found, .arg = arg};
    if (st == ST_WRONG_SHARD)
        ask_shard(search, key);
    else if (!doubtful)
        ask_next(search);
    else if (confirm_start(worker, key, confirmed, search))
        finish(search, ST_NO_MEMORY);
}

void stored_check(struct worker *worker, const struct key *key,
                  void (*found)(void *arg, enum status st), void *arg)
{
    find(worker, key, NULL, found, arg);
}

void stored_find(struct worker *worker, struct stored *value,
                 void (*found)(void *arg, enum status st), void *arg)
{
    find(worker, &value->key, value, found, arg);
}
