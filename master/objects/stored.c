/*
 * Looks up objects for the code that reads them through the master.
 *
 * Most lookups need only the local index. If the key belongs to another shard, the lookup is sent
 * to that shard. If the index was restored, the volumes must confirm the object first (confirm.h).
 *
 * The index has no metadata for objects that minikeyvalue or an older master stored, or after a
 * rebuild from older volume servers. The master then sends a HEAD for each file, compares the
 * responses (common/format/objects/meta_vote.h), and saves the result in the index.
 */
#include "master/objects/stored.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/log.h"
#include "common/base/table.h"
#include "common/base/text.h"
#include "common/encryption/cipher_label.h"
#include "common/format/objects/guard_keys.h"
#include "common/format/objects/lost_label.h"
#include "common/format/objects/meta_vote.h"
#include "common/format/objects/stored_headers.h"
#include "common/http/client/http_client.h"
#include "common/http/client/last_modified.h"
#include "common/protocol/encrypted_reads.h"
#include "common/protocol/headers.h"
#include "master/buckets/settings.h"
#include "master/context.h"
#include "master/index/cache/index_prefetch.h"
#include "master/index/cache/record_cache.h"
#include "master/index/index.h"
#include "master/index/index_object.h"
#include "master/index/trust.h"
#include "master/objects/confirm.h"
#include "master/objects/shard_client.h"
#include "master/objects/versions/sidecar.h"
#include "master/repair/late_md5.h"
#include "master/repair/locked_record.h"
#include "master/shards/map/shards.h"
#include "master/volumes/volume_request.h"
#include "master/volumes/volumes.h"

#define IN_HISTORY "history\n"
/* This line keeps another shard from copying ciphertext as a plain object. */
#define IS_ENCRYPTED "encrypted\n"

enum { TIMEOUT_MS = 5000, VERSION_READS = 5 };

struct lookup {
    struct worker *worker;
    struct stored *object; /* NULL if the caller only asks whether the object exists */
    uint64_t tried;        /* For stored_next_file(). */
    struct label label;    /* That of the file which is being asked. */
    bool lacks_meta;       /* The index has the record, but no metadata. */
    struct meta_votes votes;
    size_t responses;       /* The number of volumes that have said whether they have the file. */
    size_t with_attributes; /* The number of votes from files that have their attributes. */
    bool on_larder;         /* A file that was asked is on a larder-volume. */
    bool unverified;        /* A volume could not confirm the size of its file. */
    struct meta empty;      /* It has headers if a file was empty, and therefore got no vote. */
    struct locked_record entry; /* Used only while the metadata is saved. */
    void (*found)(void *arg, enum status st);
    void *arg;
};

void stored_free(struct stored *object)
{
    record_free(&object->rec);
    buf_free(&object->text);
    object->meta.headers = NULL;
    object->is_marker = object->in_history = false;
}

/* Turns an error into ST_WRONG_SHARD if the key moved to another shard during the lookup. */
static enum status unless_moved(const struct master *master, const struct key *key, enum status st)
{
    return !st || shards_is_here(master->shards, key) ? st : ST_WRONG_SHARD;
}

enum status stored_exists(struct worker *worker, const struct key *key)
{
    struct record_view view;
    struct record_cache_ticket ticket;
    if (!shards_is_here(worker->master->shards, key))
        return ST_WRONG_SHARD;

    enum status st =
        index_get_view(worker->master->index, key, &worker->scratch[0], &view, &ticket);
    return unless_moved(worker->master, key, st || view.state == KEY_LIVE ? st : ST_NOT_FOUND);
}

static bool has_record(enum status st)
{
    return !st || st == ST_NO_METADATA;
}

/* Reads the record and metadata of the wanted version from the object's key or from its version
 * key. Returns ST_NO_METADATA if it has found only the record. */
static enum status read_record_at(struct index *index, struct stored *object, struct version_id id,
                                  bool in_history)
{
    struct key key;
    stored_free(object);
    object->in_history = in_history;
    if (in_history && version_key(&key, &object->key, id))
        return ST_NOT_FOUND;

    enum status st = index_get_object(index, in_history ? &key : &object->key, &object->rec,
                                      &object->text, &object->meta);
    if (!has_record(st))
        return st;

    bool wanted = !id.kind || version_id_equal(id, stored_version(object));
    return wanted && object->rec.state == stored_state(object) ? st : ST_NOT_FOUND;
}

/* Reads the named version, alternately from the object's key and from its version key. A record may
 * move between the two while they are read, so each is read several times. To be missed, it would
 * have to move between every two reads, and each move takes a commit. */
static enum status read_version(const struct master *master, struct stored *object)
{
    enum status st = ST_NOT_FOUND;

    /* A version that is not found may still exist while the key's history arrives from another
     * shard. */
    bool complete = shards_has_history(master->shards, &object->key);
    for (int i = 0; i < VERSION_READS && st == ST_NOT_FOUND; i++)
        st = read_record_at(master->index, object, object->version, i % 2);
    complete = complete && shards_has_history(master->shards, &object->key);
    return st == ST_NOT_FOUND && !complete ? ST_SHARD_UNAVAILABLE : st;
}

/* Reads the newest version of a key without a current version, if that is a delete marker. */
static enum status read_marker(struct index *index, struct stored *object)
{
    struct version_id newest = {VERSION_NONE, 0};
    enum status st = index_version_before(index, &object->key, UINT64_MAX, &newest);
    if (!st || st == ST_NOT_FOUND)
        st = read_record_at(index, object, (struct version_id){VERSION_NULL, 0}, true);

    /* The null version's key does not show its generation, so it is compared with the newest of the
     * others. */
    if (newest.kind &&
        (st == ST_NOT_FOUND || (has_record(st) && object->rec.generation < newest.generation)))
        st = read_record_at(index, object, newest, true);
    return !has_record(st) || naming_is_marker(object->rec.naming) ? st : ST_NOT_FOUND;
}

static enum status read_record(const struct master *master, struct stored *object)
{
    if (object->version.kind)
        return read_version(master, object);

    enum status st = read_record_at(master->index, object, object->version, false);
    if (st == ST_NOT_FOUND && object->find_marker && index_has_versions(master->index) &&
        index_may_have_history(master->index, &object->key))
        st = read_marker(master->index, object);
    return st;
}

enum status stored_read(const struct master *master, struct stored *object)
{
    stored_free(object);
    if (!shards_is_here(master->shards, &object->key))
        return ST_WRONG_SHARD;

    enum status st = read_record(master, object);
    if (has_record(st) && naming_is_marker(object->rec.naming)) {
        if (st) /* A marker's generation is the time at which it was written. */
            object->meta = (struct meta){.time_ms = object->rec.generation, .headers = ""};
        object->is_marker = true;
        return ST_NOT_FOUND;
    }

    if (st) /* The ACL and tags of a record that was rejected must not decide about access. */
        object->meta = (struct meta){.headers = NULL};
    return unless_moved(master, &object->key, st);
}

bool stored_may_be_outdated(const struct master *master, const struct stored *object)
{
    SCOPED_RECORD current = {};
    struct key buffer;
    enum status st = index_get(master->index, stored_record_key(object, &buffer), &current);
    bool outdated = st == ST_NOT_FOUND || (!st && !stored_is_current(object, &current));
    return outdated || !shards_is_here(master->shards, &object->key);
}

/* Returns the replica whose server ranks highest in a random order that changes every millisecond.
 * Small reads that start together then go to few servers and share batches, while the load still
 * spreads evenly over time. */
static size_t preferred_replica(const struct record *rec)
{
    uint64_t now = loop_now_ms(), best_rank = 0;
    size_t best = 0;
    for (size_t i = 0; i < rec->location_count; i++) {
        uint64_t rank = hash_bytes(now, rec->locations[i], strcspn(rec->locations[i], "/"));
        if (rank > best_rank) {
            best_rank = rank;
            best = i;
        }
    }
    return best;
}

struct object_file stored_next_file(struct worker *worker, const struct stored *object, bool small,
                                    uint64_t *tried)
{
    size_t count = object->rec.location_count;
    size_t first = small || !count ? preferred_replica(&object->rec) : worker_random(worker, count);
    for (size_t n = 0; n < 2 * count; n++) { /* Slow volumes are chosen only in the second round. */
        size_t i = (first + n) % count;
        enum volume_state state = volumes_state(worker->master->volumes, object->rec.locations[i]);
        if (!(*tried >> i & 1) && volume_readable(state) && (state != VOLUME_SLOW || n >= count)) {
            *tried |= (uint64_t)1 << i;
            return record_file(&object->rec, i);
        }
    }
    return replica_at(NULL);
}

struct http_call *stored_call(struct worker *worker, const struct stored *object,
                              struct object_file file, const struct http_call_spec *spec)
{
    SCOPED_BUF path = {};
    struct http_call *call = NULL;
    if (!name_path(&path, &object->key, object->rec.generation, object->rec.naming, file.label))
        call = volume_request(worker, file.location, buf_text(&path), spec);
    return call;
}

/* Compares the multipart uploads that created the object and the file in the response. That
 * identifies an object whose MD5 is pending. `has_md5` says whether the response has an MD5. */
static bool matches_upload(const struct stored *object, const struct http_call *call, bool has_md5)
{
    size_t len = 0;
    if (!object->meta.headers)
        return true;

    const char *ours = stored_headers_find(object->meta.headers, STORED_MULTIPART, &len);
    const char *theirs = http_call_header(call, STORED_MULTIPART);
    if (!theirs) /* A server that reports no MD5 may not store headers either. */
        return !ours || !has_md5;
    return ours && strlen(theirs) == len && !memcmp(ours, theirs, len);
}

/* A larder volume's ETag is an MD5, unless that is pending. Any other ETag contains a '-', and
 * cannot be compared. */
bool stored_matches_response(const struct stored *object, const struct http_call *call)
{
    const char *tag = http_call_header(call, "ETag");
    bool is_md5 = tag && strlen(tag) == MD5_HEX + 2 && !strchr(tag, '-');
    if (is_md5 && object->rec.md5[0])
        return !strncmp(tag + 1, object->rec.md5, MD5_HEX);
    return matches_upload(object, call, is_md5);
}

struct joined_content stored_content_of(const struct http_call *call)
{
    return joined_content_parse(http_call_header(call, STORED_MULTIPART),
                                http_call_header(call, "ETag"),
                                http_call_header(call, HEADER_DIGEST));
}

bool stored_identifies_response(const struct stored *object, const struct http_call *call)
{
    if (object->rec.md5[0])
        return true;

    const struct joined_content file = stored_content_of(call);
    return joined_content_matches(&file, &object->meta);
}

/* Ends a lookup, after applying the object's sidecar. If another shard has described the object,
 * that shard has applied the sidecar already. */
static void report(struct worker *worker, struct stored *object, enum status st,
                   void (*found)(void *arg, enum status st), void *arg)
{
    if (!st && object && shards_is_here(worker->master->shards, &object->key))
        sidecar_apply_eager(worker, object, found, arg);
    else
        found(arg, st);
}

static void finish(struct lookup *lookup, enum status st)
{
    report(lookup->worker, lookup->object, st, lookup->found, lookup->arg);
    meta_votes_free(&lookup->votes);
    free(lookup);
}

/* --- Querying another shard --- */

enum status stored_encode(const struct stored *object, struct buf *out)
{
    if (meta_is_encrypted(&object->meta))
        buf_adds(out, IS_ENCRYPTED);
    if (object->in_history)
        buf_adds(out, IN_HISTORY);

    if (!record_encode(&object->rec, &object->key, out))
        return ST_INTERNAL;
    buf_addc(out, '\n');
    meta_encode(out, &object->meta, object->rec.generation, object->rec.md5);
    return ST_OK;
}

static enum status decode(struct stored *object, const char *text)
{
    stored_free(object);
    if (!strncmp(text, IS_ENCRYPTED, strlen(IS_ENCRYPTED)))
        text += strlen(IS_ENCRYPTED);
    object->in_history = !strncmp(text, IN_HISTORY, strlen(IN_HISTORY));
    text += object->in_history ? strlen(IN_HISTORY) : 0;

    const char *end = strchr(text, '\n');
    if (!end)
        return ST_CORRUPT;
    enum status st = record_decode(&object->rec, text, (size_t)(end - text), NULL, 0);
    if (st)
        return st;

    buf_adds(&object->text, end + 1);
    bool valid = meta_decode(&object->meta, buf_text(&object->text), object->rec.generation,
                             object->rec.md5);
    if (!valid)
        return ST_CORRUPT;

    /* A shard of a release without versioning always describes the current version. */
    if (object->version.kind && !version_id_equal(object->version, stored_version(object)))
        return ST_NOT_FOUND;
    object->is_marker = naming_is_marker(object->rec.naming);
    return object->is_marker ? ST_NOT_FOUND : ST_OK;
}

static void shard_responded(void *arg, enum status st, const char *text)
{
    struct lookup *lookup = arg;
    if (lookup->object && !st)
        st = decode(lookup->object, text);
    /* ST_UNAVAILABLE means that the other shard's index lists the object, but its volumes could not
     * supply the metadata or confirm the object. */
    if (!lookup->object && st == ST_UNAVAILABLE)
        st = ST_OK;
    finish(lookup, st);
}

static void query_shard(struct lookup *lookup, const struct key *key)
{
    const struct stored *object = lookup->object;
    char lines[128] = "", id[VERSION_ID_TEXT], *end = lines;
    if (object && object->needs_md5)
        end = stpcpy(end, HEADER_NEEDS_MD5 ": 1\n");
    if (object && object->find_marker)
        end = stpcpy(end, HEADER_FIND_MARKER ": 1\n");
    if (object && object->version.kind)
        (void)snprintf(end, sizeof lines - (size_t)(end - lines), HEADER_VERSION ": %s\n",
                       version_id_text(object->version, id));

    shard_client_request(lookup->worker, "GET", key, lines, shard_responded, lookup);
}

/* --- Querying the volumes --- */

static void meta_saved(void *arg, enum status)
{
    struct lookup *lookup = arg;
    locked_record_close(&lookup->entry);
    finish(lookup, ST_OK);
}

/* Saves the metadata in the index for later lookups. This is skipped if the master may not write,
 * the key is locked, or the object has changed. The next lookup then queries the volumes again. */
static void save_meta(struct lookup *lookup)
{
    struct master *master = lookup->worker->master;
    const struct stored *object = lookup->object;
    struct locked_record *entry = &lookup->entry;
    SCOPED_BUF text = {};
    struct meta meta;
    struct key buffer;

    entry->worker = lookup->worker;
    entry->key = *stored_record_key(object, &buffer);
    bool unchanged = false;
    if (master_may_write(master)) {
        enum status st = locked_record_open(entry);
        unchanged = !st && stored_is_current(object, &entry->rec);
    }

    if (unchanged &&
        index_get_meta(master->index, &entry->key, &entry->rec, &text, &meta) == ST_NOT_FOUND) {
        index_change_begin(&entry->change, entry->worker->loop, meta_saved, lookup);
        index_change_meta(&entry->change, &entry->key, &entry->rec, &object->meta);
        entry->change.lazy = true;
        index_commit(master->index, &entry->change);
    } else {
        meta_saved(lookup, ST_OK);
    }
}

/* Sets the object's size. Returns false if the response is about a different object. */
static bool read_size(const struct lookup *lookup, const struct http_call *call, uint64_t *size)
{
    const struct record *rec = &lookup->object->rec;
    if (!label_is_fragment(lookup->label))
        return decimal_parse(http_call_header(call, "Content-Length"), size) &&
               stored_matches_response(lookup->object, call);

    const struct manifest *manifest = record_manifest(rec, lookup->label.code);
    const char *md5 = http_call_header(call, "Content-MD5");
    if (!manifest)
        return false;
    *size = manifest->size;
    return !md5 || !strcmp(md5, record_file_md5(rec, lookup->label));
}

/* Adds a file's response to the votes, unless it is about a different object. */
static void add_vote(struct lookup *lookup, const struct http_call *call)
{
    const char *md5 = http_call_header(call, "Content-MD5");
    struct meta meta = {.time_ms = last_modified_ms(call)};
    if (!read_size(lookup, call, &meta.stored_size))
        return;
    /* Accept an empty file only if an MD5 shows that the object is empty. A crash can leave an
     * empty file on a server that does not sync. */
    if (!meta.stored_size && strcmp(md5 ? md5 : lookup->object->rec.md5, MD5_OF_EMPTY) != 0) {
        lookup->empty = (struct meta){.time_ms = meta.time_ms, .headers = ""};
        return;
    }

    bool unverified = http_call_header(call, HEADER_UNVERIFIED);
    bool has_attributes = !unverified && (md5 || http_call_header(call, HEADER_DIGEST));
    SCOPED_BUF lines = {};
    http_call_each_header(call, stored_headers_collect, &lines);
    if (!lines.len && http_call_header(call, HEADER_LOST_LABEL))
        buf_adds(&lines, LOST_LABEL_LINE);
    meta_add_type(&lines, http_call_header(call, "Content-Type"));
    meta.headers = buf_text(&lines);
    meta_votes_add(&lookup->votes, &meta, has_attributes);
    lookup->with_attributes += has_attributes;
    lookup->unverified |= unverified;
}

/* Puts a legal hold on a version whose lock the replicas may have lost. Returns ST_UNAVAILABLE if
 * it is too early to tell, because the bucket's settings are unknown or a replica has not
 * responded. */
static enum status protect(struct lookup *lookup)
{
    struct stored *object = lookup->object;
    if (object->rec.naming != NAMING_VERSION)
        return ST_OK;

    const struct bucket_settings *settings =
        bucket_settings_of(lookup->worker->master, object->key.bytes, object->key.len);
    if (!settings->unknown && !settings->text[SETTING_OBJECT_LOCK])
        return ST_OK;
    if (settings->unknown || lookup->responses < object->rec.location_count)
        return ST_UNAVAILABLE;

    log_event(LOG_ERROR, "index",
              "event=lock-unknown bucket=\"%s\" version=%" PRIu64
              "v advice=\"the replicas have lost this version's lock, so it has a legal hold "
              "now; set its retention again, and then lift the hold\"",
              settings->bucket, object->rec.generation);
    meta_add_hold(&object->meta, &object->text);
    return ST_OK;
}

/* Returns whether a rebuild has made the record from files without attributes. It leaves their
 * metadata to this lookup if it cannot read them. minikeyvalue's records can look the same, but
 * they have generation 0, and are in the store's first index. */
static bool is_rebuilt_without_attributes(const struct master *master, const struct record *rec)
{
    if (rec->md5[0] || rec->md5_pending)
        return false;
    if (rec->generation)
        return true;

    char store[IDENTITY_SIZE + 1], index[IDENTITY_SIZE + 1];
    index_store(master->index, store);
    index_id(master->index, index);
    return strcmp(store, index) != 0;
}

/* Marks the tags of an object without attributes as lost, so that a Deny on them still applies. */
static void mark_lost_tags(struct lookup *lookup)
{
    struct stored *object = lookup->object;
    if (lookup->on_larder && key_is_client_object(&object->key) &&
        !lost_label_is_in(object->meta.headers) &&
        is_rebuilt_without_attributes(lookup->worker->master, &object->rec))
        meta_mark_tags_lost(&object->meta, &object->text);
}

/* Derives the metadata from the responses, and ends the lookup. The result is saved only if no
 * replica that did not respond is likely to know better. */
static void count_votes(struct lookup *lookup)
{
    struct stored *object = lookup->object;
    enum meta_verdict verdict;
    enum status st =
        meta_votes_count(&lookup->votes, &object->rec, &object->text, &object->meta, &verdict);
    if (!st && verdict == META_NO_ATTRIBUTES)
        mark_lost_tags(lookup);
    if (!st && verdict != META_CERTAIN)
        st = protect(lookup);

    bool may_be_truncated = lookup->unverified && !lookup->with_attributes;
    bool is_final = lookup->responses == object->rec.location_count ||
                    (lookup->with_attributes > 1 && !st && verdict == META_CERTAIN);
    if (!st && is_final && !may_be_truncated)
        save_meta(lookup);
    else
        finish(lookup, st);
}

static void head_next_replica(struct lookup *lookup);

static void head_done(void *arg, struct http_call *call, enum status st)
{
    struct lookup *lookup = arg;
    int http = st ? 0 : http_call_status(call);
    lookup->responses += http == 200 || http == 404;
    if (http == 200)
        add_vote(lookup, call);
    head_next_replica(lookup);
}

/* Returns whether a listing may show the object as empty, because all its files are empty or
 * missing. An empty object that has lost its attributes must not keep its bucket from being
 * listed. */
static bool may_list_as_empty(const struct lookup *lookup)
{
    const struct stored *object = lookup->object;
    return object->is_for_listing && lookup->empty.headers && !object->rec.md5[0] &&
           lookup->responses == object->rec.location_count;
}

/* Asks every file in turn. A slow volume is asked only if it is needed. */
static void head_next_replica(struct lookup *lookup)
{
    const struct http_call_spec spec = {
        .method = "HEAD", .done = head_done, .arg = lookup, .timeout_ms = TIMEOUT_MS};
    struct object_file file =
        stored_next_file(lookup->worker, lookup->object, false, &lookup->tried);
    if (file.location && lookup->votes.count &&
        volumes_state(lookup->worker->master->volumes, file.location) == VOLUME_SLOW)
        file.location = NULL;

    lookup->label = file.label;
    lookup->on_larder |= file.location && volumes_kind(lookup->worker->master->volumes,
                                                       file.location) == VOLUME_LARDER;
    if (file.location) {
        struct http_call *call = stored_call(lookup->worker, lookup->object, file, &spec);
        if (call)
            return;
    }

    if (lookup->votes.count) {
        count_votes(lookup);
        return;
    }
    if (may_list_as_empty(lookup)) {
        lookup->object->meta = lookup->empty; /* This is not saved, or reads would believe it. */
        finish(lookup, ST_OK);
        return;
    }

    /* No replica gave the metadata. The object may have been deleted or moved meanwhile. */
    enum status st = stored_read(lookup->worker->master, lookup->object);
    if (st == ST_WRONG_SHARD)
        query_shard(lookup, &lookup->object->key);
    else
        finish(lookup, st == ST_NO_METADATA ? ST_UNAVAILABLE : st);
}

static void confirmed(void *arg, enum status st, uint64_t)
{
    struct lookup *lookup = arg;
    if (!st && lookup->lacks_meta)
        head_next_replica(lookup);
    else
        finish(lookup, st);
}

/* Looks the key up in the index, and asks another shard or the volumes if that does not suffice.
 * `object` is NULL if the caller only asks whether the object exists. */
static void find_now(struct worker *worker, const struct key *key, struct stored *object,
                     void (*found)(void *arg, enum status st), void *arg)
{
    enum status st = object ? stored_read(worker->master, object) : stored_exists(worker, key);
    struct key buffer;
    if (st == ST_NOT_FOUND)
        st = trust_miss(worker->master);

    bool lacks_meta = object && st == ST_NO_METADATA;
    bool must_confirm = (!st || lacks_meta) && trust_must_confirm(worker->master);
    bool needs_request = st == ST_WRONG_SHARD || lacks_meta || must_confirm;
    if (!needs_request) {
        report(worker, object, st, found, arg);
        return;
    }

    struct lookup *lookup = xmalloc(sizeof *lookup);
    *lookup = (struct lookup){
        .worker = worker, .object = object, .lacks_meta = lacks_meta, .found = found, .arg = arg};
    if (st == ST_WRONG_SHARD)
        query_shard(lookup, key);
    else if (!must_confirm)
        head_next_replica(lookup);
    else
        confirm_start(worker, object ? stored_record_key(object, &buffer) : key, confirmed, lookup);
}

/* A lookup that waits for its entries to be read from a slow disk. */
struct prefetching {
    struct worker *worker;
    struct key key;
    struct stored *object;
    void (*found)(void *arg, enum status st);
    void *arg;
};

static void prefetched(void *arg)
{
    struct prefetching *waiting = arg;
    find_now(waiting->worker, &waiting->key, waiting->object, waiting->found, waiting->arg);
    free(waiting);
}

static void find(struct worker *worker, const struct key *key, struct stored *object,
                 void (*found)(void *arg, enum status st), void *arg)
{
    const struct master *master = worker->master;
    const struct index_lookup lookup = {.key = key,
                                        .kind = object ? INDEX_LOOKUP_OBJECT : INDEX_LOOKUP_RECORD,
                                        .version = object ? object->version
                                                          : (struct version_id){VERSION_NONE, 0}};
    bool slow =
        index_should_prefetch(master->index, &lookup) && shards_is_here(master->shards, key);
    if (!slow) {
        find_now(worker, key, object, found, arg);
        return;
    }

    struct prefetching *waiting = xmalloc(sizeof *waiting);
    *waiting = (struct prefetching){worker, *key, object, found, arg};
    if (!index_prefetch(master->index, &lookup, worker->loop, prefetched, waiting))
        prefetched(waiting);
}

void stored_check_eager(struct worker *worker, const struct key *key,
                        void (*found)(void *arg, enum status st), void *arg)
{
    find(worker, key, NULL, found, arg);
}

/* --- Waiting for a pending MD5 --- */

/* A lookup that is repeated while the object's MD5 is pending. */
struct md5_lookup {
    struct worker *worker;
    struct stored *object;
    struct loop_timer *timer;
    uint64_t started_ms;
    void (*found)(void *arg, enum status st);
    void *arg;
};

bool stored_awaits_md5(struct master *master, const struct stored *object)
{
    struct key buffer;
    bool may_be_pending = !object->rec.md5[0] && object->meta.stored_size >= LATE_MD5_SIZE_MIN;
    if (!may_be_pending || !shards_is_here(master->shards, &object->key))
        return false;

    if (late_md5_demand(master, stored_record_key(object, &buffer)))
        return true;
    /* The MD5 may have arrived since the lookup. */
    return stored_may_be_outdated(master, object);
}

static void find_md5(void *arg);

/* ST_BUSY comes from another shard that is computing the MD5. */
static void md5_looked_up(void *arg, enum status st)
{
    struct md5_lookup *lookup = arg;
    if (!st && stored_awaits_md5(lookup->worker->master, lookup->object))
        st = ST_BUSY;

    bool waits = st == ST_BUSY && loop_now_ms() - lookup->started_ms < LATE_MD5_WAIT_MS;
    if (waits) {
        if (!lookup->timer)
            lookup->timer = loop_timer_new(lookup->worker->loop, find_md5, lookup);
        loop_timer_set(lookup->timer, LATE_MD5_POLL_MS);
        return;
    }

    lookup->found(lookup->arg, st);
    loop_timer_free(lookup->timer);
    free(lookup);
}

static void find_md5(void *arg)
{
    struct md5_lookup *lookup = arg;
    find(lookup->worker, &lookup->object->key, lookup->object, md5_looked_up, lookup);
}

void stored_find_eager(struct worker *worker, struct stored *object,
                       void (*found)(void *arg, enum status st), void *arg)
{
    if (!object->needs_md5) {
        find(worker, &object->key, object, found, arg);
        return;
    }

    struct md5_lookup *lookup = xmalloc(sizeof *lookup);
    *lookup = (struct md5_lookup){worker, object, NULL, loop_now_ms(), found, arg};
    find_md5(lookup);
}
