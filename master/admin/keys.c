/*
 * Serves GET /admin/keys and GET /KEY?record, which give the tools complete index records as JSON.
 * Keys are percent-encoded, so that any byte can be represented.
 *
 * /admin/keys returns one page of records. The pager (pager.h) calls keys_read() to read the page
 * from the local index, or merges it from all shards. keys_send() then sends the complete page.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/format/json_key.h"
#include "common/format/objects/key.h"
#include "common/format/objects/lost_label.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/record.h"
#include "common/http/server/http_server.h"
#include "common/http/server/http_text.h"
#include "common/protocol/routes.h"
#include "common/store_key/masked_digests.h"
#include "master/admin/admin.h"
#include "master/config.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/index/index.h"
#include "master/index/keylock.h"
#include "master/repair/census/replica_counts.h"
#include "master/repair/erasure/conversion_need.h"
#include "master/repair/late_md5.h"
#include "master/replicas/fragment_layout.h"
#include "master/shards/pager.h"
#include "master/shards/route.h"
#include "master/volumes/volumes.h"

/* The default and maximum number of records in a page. A page is held in memory. */
enum { LIMIT = 1000, LIMIT_MAX = 10000 };

/* The state of one request. The thread pool owns it while a page is being read or merged. */
struct keys {
    struct http_request *req;
    struct pager pager;
    /* Another master requested the page in order to merge it, so it is sent as rows (merge.h). */
    bool rows;
    bool only_work; /* The request has ?work, and lists only the keys that have pending work. */
    uint64_t limit;
    uint64_t count;   /* The number of keys in the page so far. */
    struct buf names; /* The keys of the page, each followed by a NUL. Keys never contain a NUL. */
    struct buf start; /* The key at which the page begins. */
    struct buf next; /* The key at which the next page begins, or empty if this page is the last. */
    struct buf text; /* The records, as comma-separated JSON or as rows. */
};

static void keys_send(void *arg, enum status st, const char *why);

/* --- Formatting a record as JSON --- */

static void add_strings(struct buf *out, const char *name, char *const *list, size_t count)
{
    json_open_array(out, name);
    for (size_t i = 0; i < count; i++)
        json_put_text(out, NULL, list[i]);
    json_close_array(out);
}

static void add_labels(struct buf *out, const struct record *rec)
{
    char label[LABEL_TEXT];
    json_open_array(out, "labels");
    for (size_t i = 0; i < rec->location_count; i++)
        json_put_text(out, NULL, label_text(rec->labels[i], label));
    json_close_array(out);
}

static void add_manifests(struct buf *out, const struct record *rec)
{
    json_open_array(out, "manifests");
    for (size_t i = 0; i < rec->manifest_count; i++) {
        SCOPED_BUF text = {};
        manifest_encode(&text, &rec->manifests[i]);
        json_put_text(out, NULL, buf_text(&text));
    }
    json_close_array(out);
}

/* Appends the locations that the placement algorithm would choose now for a form with this code.
 * The tools compare them with the actual locations, in order. The order of fragments does not
 * matter, so theirs is kept if they are in the right places. */
static enum status add_wanted(const struct master *master, struct buf *out, const struct key *key,
                              const struct record *rec, struct code code)
{
    if (code.data && fragments_are_placed(master->volumes, key, rec)) {
        add_strings(out, "wanted", rec->locations, rec->location_count);
        return ST_OK;
    }

    struct ranked *ranked;
    size_t count = code.data ? code_fragments(code) : master->config->replicas;
    enum status st = volumes_wanted(master->volumes, key, count, &ranked, &count);
    if (st)
        return st;

    json_open_array(out, "wanted");
    for (size_t i = 0; i < count; i++)
        json_put_text(out, NULL, ranked[i].location);
    json_close_array(out);
    free(ranked);
    return ST_OK;
}

/* Appends the garbage list. Due times are omitted, because only the janitor needs them. */
static void add_garbage(struct buf *out, const struct garbage_list *garbage)
{
    char label[LABEL_TEXT];
    json_open_array(out, "garbage");
    for (size_t i = 0; i < garbage->count; i++) {
        const struct garbage_entry *copy = &garbage->list[i];
        json_open_object(out, NULL);
        json_put_uint(out, "generation", copy->generation);
        json_put_text(out, "naming", naming_text(copy->naming));
        json_put_text(out, "volume", copy->location);
        if (label_is_fragment(copy->label))
            json_put_text(out, "label", label_text(copy->label, label));
        json_close_object(out);
    }
    json_close_array(out);
}

/* Appends the files whose bits are set, if there are any. A fragment is LABEL@LOCATION. */
static void add_bad_replicas(struct buf *out, const char *name, const struct record *rec,
                             uint64_t bits)
{
    if (!bits)
        return;

    json_open_array(out, name);
    for (size_t i = 0; i < rec->location_count; i++) {
        if (!(bits >> i & 1))
            continue;

        SCOPED_BUF text = {};
        char label[LABEL_TEXT];
        if (label_is_fragment(rec->labels[i]))
            buf_addf(&text, "%s@", label_text(rec->labels[i], label));
        buf_adds(&text, rec->locations[i]);
        json_put_text(out, NULL, buf_text(&text));
    }
    json_close_array(out);
}

/* Says if an encrypted object has lost its label (lost_label.h), or if the store lacks its key.
 * With the store's key, it adds the MD5 that clients see. */
static void add_encryption(struct index *index, struct buf *out, const struct key *key,
                           const struct record *rec)
{
    SCOPED_BUF text = {};
    struct meta meta;
    if (!rec->location_count || !index_has_encrypted(index) ||
        index_get_meta(index, key, rec, &text, &meta))
        return;

    if (lost_label_is_in(meta.headers))
        json_put_bool(out, "lost_label", true);
    if (store_key_why_missing(&meta))
        json_put_bool(out, "missing_key", true);

    if (meta_has_store_key(&meta)) {
        SCOPED_CLIENT_META shown = client_meta_of(&meta, rec->md5);
        json_put_text(out, "plain_md5", shown.md5);
    }
}

/* Appends a record as a JSON object. Optional fields are omitted if they are empty or false. See
 * larder-protocol(7), 'Master requests'. */
[[nodiscard]] static enum status add_record(const struct master *master, struct buf *out,
                                            const struct key *key, const struct record *rec)
{
    json_begin(out);
    json_put_key(out, "key", key->bytes, key->len);
    json_put_text(out, "state", key_state_text(rec->state));
    json_put_uint(out, "generation", rec->generation);
    json_put_text(out, "naming", naming_text(rec->naming));
    json_put_text(out, "md5", rec->md5);
    add_strings(out, "volumes", rec->locations, rec->location_count);
    if (record_has_fragments(rec)) {
        add_labels(out, rec);
        add_manifests(out, rec);
    }

    const struct object_count count =
        count_object(master->volumes, FILES_OF(rec), rec, master->config->replicas);
    enum status st = add_wanted(master, out, key, rec, count.code);
    if (st)
        return st;

    if (rec->state == KEY_LIVE && count.lacking)
        json_put_uint(out, "available", count.available);
    if (record_is_acknowledged_loss(rec))
        json_put_bool(out, "loss_acknowledged", true);
    if (rec->location_count && !count.available)
        json_put_bool(out, "unreadable", true);

    if (conversion_wants(master, key, rec))
        json_put_bool(out, "awaits_conversion", true);
    if (rec->under_replicated)
        json_put_bool(out, "few", true);
    if (rec->md5_pending)
        json_put_uint(out, "md5_pending", rec->md5_pending);
    add_encryption(master->index, out, key, rec);
    if (rec->suspect)
        json_put_bool(out, "suspect", true);

    add_bad_replicas(out, "missing", rec, rec->bad.missing);
    add_bad_replicas(out, "corrupt", rec, rec->bad.corrupt);
    if (rec->has_tombstone)
        json_put_uint(out, "tombstone", rec->tombstone);
    if (rec->garbage.count)
        add_garbage(out, &rec->garbage);
    if (rec->holder_count)
        add_strings(out, "holders", rec->holders, rec->holder_count);
    if (rec->maybe_count)
        add_strings(out, "maybes", rec->maybes, rec->maybe_count);
    json_close_object(out);
    return ST_OK;
}

/* --- Reading a page --- */

/* Adds a key to the page. If the page is full, saves the key as the start of the next page, and
 * returns false to end the scan. */
static bool collect_key(void *arg, const char *bytes, size_t len, const struct record *)
{
    struct keys *keys = arg;
    struct key key;
    if (keys->count == keys->limit) {
        buf_add(&keys->next, bytes, len);
        return false;
    }
    if (key_from_bytes(&key, bytes, len))
        return true; /* Skip an invalid key. */

    buf_add(&keys->names, key.bytes, len + 1);
    keys->count++;
    return true;
}

/* Adds a key that has pending work. A finding of `larder verify` does not count as work, because it
 * remains until someone requests a repair. Nor does an acknowledged loss. */
static bool collect_work(void *arg, const char *bytes, size_t len, const struct record *rec)
{
    bool is_report = record_bad_bits(rec) && !rec->under_replicated && !rec->suspect;
    bool only_report = (is_report || rec->loss_acknowledged) && !rec->has_tombstone &&
                       !rec->garbage.count && !rec->holder_count && !rec->maybe_count &&
                       !rec->md5_pending;
    if (only_report)
        return true;
    return collect_key(arg, bytes, len, rec);
}

/* Appends a row, which is a key with its record as JSON, in the format of the response. */
static void add_row(struct keys *keys, const struct entry_op *row)
{
    if (keys->rows) {
        entry_add_op(&keys->text, "", row->key, row->key_len, row->value, row->value_len);
    } else {
        json_break(&keys->text);
        json_put_raw(&keys->text, NULL, ""); /* The row is JSON, but does not end in a NUL. */
        buf_add(&keys->text, row->value, row->value_len);
    }
}

/*
 * Adds a row that the merge of the shards' pages has produced. If the page is full, saves the row's
 * key as the start of the next page, and returns false to end the merge.
 */
static bool add_merged_row(void *arg, const struct entry_op *row)
{
    struct keys *keys = arg;
    bool fits = keys->count++ < keys->limit;
    if (fits)
        add_row(keys, row);
    else
        buf_add(&keys->next, row->key, row->key_len);
    return fits;
}

/* Reads a key's record, but hides that of a DELETE which has responded before its last commit. The
 * state is checked too, because another leader may have stored the key again since. */
static enum status read_record(const struct master *master, const struct key *key,
                               struct record *rec)
{
    bool is_deleted = keylock_is_deleted(master->locks, key);
    enum status st = index_get_all(master->index, key, rec);
    if (!st && is_deleted && rec->state == KEY_DELETED)
        record_free(rec);
    return st;
}

static enum status add_records(struct keys *keys, const struct master *master)
{
    const char *end = buf_text(&keys->names) + keys->names.len;
    SCOPED_BUF json = {};
    enum status st = ST_OK;
    for (const char *name = buf_text(&keys->names); name < end && !st; name += strlen(name) + 1) {
        struct key key;
        SCOPED_RECORD rec = {};
        st = key_from_bytes(&key, name, strlen(name));
        if (!st)
            st = read_record(master, &key, &rec);
        if (st)
            continue;

        if (rec.state != KEY_ABSENT) { /* The key may have been deleted since the scan. */
            buf_clear(&json);
            st = add_record(master, &json, &key, &rec);
            if (!st)
                add_row(keys, &(struct entry_op){key.bytes, key.len, buf_text(&json), json.len});
        }
    }
    return st;
}

/* Reads a page from the local index, on the thread pool. It first scans for the keys and then reads
 * each record. The records cannot be read during the scan, because the scan holds the index lock
 * and a read would take that lock again. A record may change between the two steps, but each record
 * is read consistently. */
static enum status keys_read(void *arg)
{
    struct keys *keys = arg;
    const struct master *master = keys->pager.merge.worker->master;
    struct buf all = {};
    enum status st;
    if (keys->only_work)
        st = index_scan_work(master->index, &keys->start, collect_work, keys);
    else
        st = index_scan(master->index, &all, &keys->start, collect_key, keys);
    if (st)
        return st;

    return add_records(keys, master);
}

/*
 * Empties the page before the shards' pages are merged into it, and sets the path that requests
 * those pages.
 */
static void prepare_merge(void *arg, struct buf *path)
{
    struct keys *keys = arg;
    buf_adds(path, keys->only_work ? ROUTE_KEYS "?work" : ROUTE_KEYS "?all");
    buf_clear(&keys->text);
    buf_clear(&keys->next);
    keys->count = 0;
    keys->pager.merge.expected = keys->limit;
}

/* Parses the query. An empty ?start= means the first key. A start with an invalid escape is
 * rejected, because guessing its meaning could skip keys. */
static enum status parse(struct keys *keys)
{
    keys->limit = LIMIT;
    keys->only_work = http_request_has(keys->req, "work");
    keys->pager.local = http_request_has(keys->req, "own");
    keys->rows = keys->pager.local && http_request_has(keys->req, "rows");
    if (!input_number(keys->req, "limit", &keys->limit) || keys->limit < 1 ||
        keys->limit > LIMIT_MAX)
        return ST_BAD_REQUEST;
    return input_text(keys->req, "start", &keys->start);
}

void keys_start(struct worker *worker, struct http_request *req)
{
    struct keys *keys = xcalloc(1, sizeof *keys);
    keys->req = req;
    keys->pager = (struct pager){.merge = {.worker = worker,
                                           .start = &keys->start,
                                           .add_row = add_merged_row,
                                           .done = keys_send,
                                           .arg = keys},
                                 .incomplete_ok = true,
                                 .read = keys_read,
                                 .prepare_merge = prepare_merge};

    enum status st = parse(keys);
    if (st) {
        keys_send(keys, st, NULL);
        return;
    }
    if (!keys->pager.local || !http_request_has(req, "restored")) {
        pager_start(&keys->pager);
        return;
    }

    /* With ?own&restored, the caller reads a restored index in order to repair it. Submit the job
     * directly, because on a shard, pager_start() does not read an index that is marked as
     * restored. */
    if (!pool_submit(worker->master->pool, pager_job(&keys->pager)))
        keys_send(keys, ST_BUSY, NULL);
}

static void keys_send(void *arg, enum status st, const char *why)
{
    struct keys *keys = arg;
    if (st) {
        http_reply_status(keys->req, st, why);
    } else if (keys->rows) {
        merge_end_rows(&keys->text, &keys->next);
        http_text_reply(keys->req, 200, MERGE_ROWS, &keys->text);
    } else {
        SCOPED_BUF page = {};
        json_begin(&page);
        json_put_key(&page, "next", buf_text(&keys->next), keys->next.len);
        json_open_array(&page, "records");
        buf_add(&page, buf_text(&keys->text), keys->text.len);
        json_close_array(&page);
        json_close_object(&page);
        json_break(&page);
        http_text_reply(keys->req, 200, HTTP_TEXT_JSON, &page);
    }

    buf_free(&keys->names);
    buf_free(&keys->start);
    buf_free(&keys->next);
    buf_free(&keys->text);
    free(keys);
}

/* Sends the record of one key. Like a GET, this runs on the event loop, because it needs only a few
 * index lookups. */
static void send_record(struct worker *worker, struct http_request *req, const struct key *key)
{
    SCOPED_RECORD rec = {};
    SCOPED_BUF text = {};
    enum status st = read_record(worker->master, key, &rec);
    if (route_if_gone(worker, req, key))
        return;

    if (!st && rec.state == KEY_ABSENT)
        st = ST_NOT_FOUND;
    if (!st)
        st = add_record(worker->master, &text, key, &rec);

    if (st) {
        http_reply_status(req, st, NULL);
    } else {
        json_break(&text);
        http_text_reply(req, 200, HTTP_TEXT_JSON, &text);
    }
}

/* A request for one record, which may have to wait for the object's MD5. */
struct record_request {
    struct worker *worker;
    struct http_request *req;
    struct key key;
};

/* The record is sent even without its MD5, because it is needed to find out what is wrong. */
static void md5_awaited(void *arg, enum status)
{
    struct record_request *request = arg;
    send_record(request->worker, request->req, &request->key);
    free(request);
}

void keys_record(struct worker *worker, struct http_request *req, const struct key *key)
{
    struct record_request *request = xmalloc(sizeof *request);
    *request = (struct record_request){worker, req, *key};
    late_md5_wait_eager(worker, key, md5_awaited, request);
}
