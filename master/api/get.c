/*
 * Handles a native GET or HEAD by redirecting the client to a volume server that has a replica.
 *
 * This normally takes one index lookup and no request to a volume server, because the health checks
 * have already established which ones are up. In two cases, the master first asks the volume
 * servers to confirm that they have the object (objects/confirm.h): if the index was restored, and
 * if every available replica may be missing or wrong (see doubtful_replicas()). A request
 * for an object whose MD5 is pending waits for that MD5 (repair/late_md5.h).
 *
 * If no replica is available but fragments are, the client is sent to a server that gathers them.
 */
#include <stdlib.h>
#include <string.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/encryption/cipher_label.h"
#include "common/format/format_marks.h"
#include "common/format/network/scheme.h"
#include "common/format/network/url.h"
#include "common/format/objects/name.h"
#include "common/format/objects/record.h"
#include "common/http/conditions.h"
#include "common/http/server/http_server.h"
#include "common/protocol/encrypted_reads.h"
#include "common/protocol/headers.h"
#include "common/store_key/masked_digests.h"
#include "master/api/api.h"
#include "master/config.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/index/cache/index_prefetch.h"
#include "master/index/cache/record_cache.h"
#include "master/index/index.h"
#include "master/index/index_object.h"
#include "master/index/trust.h"
#include "master/objects/confirm.h"
#include "master/objects/stored.h"
#include "master/repair/flag.h"
#include "master/repair/late_md5.h"
#include "master/replicas/fragment_layout.h"
#include "master/shards/route.h"
#include "master/volumes/gatherers.h"
#include "master/volumes/volumes.h"

/* AVOID_MAX is the size of the buffer for ?avoid=. No confirmation starts once a request is older
 * than CONFIRMING_MAX_MS. */
enum { AVOID_MAX = 2048, CONFIRMING_MAX_MS = 30000 };

/* A snapshot of a live key's record and of the state of its replicas. */
struct found {
    struct record_view view;
    const struct record *coded; /* the full record if it has fragments, or NULL */
    struct replica_status copies[RECORD_REPLICAS_MAX];
    struct record_cache_ticket ticket;
    uint64_t allowed; /* one bit for each replica that the client may be redirected to */
    /* the replica locations as clients address them, separated by commas */
    const struct buf *locations;
    bool balanced; /* The replicas are where placement would put them now, in that order. */
    /* the ?avoid= parameter: locations at which the client has already failed */
    char avoid[AVOID_MAX];
};

/* Returns whether the replica's location is listed in `avoid`. That list holds the addresses that
 * the client was redirected to, so it is compared with the volume's current address rather than
 * with its name. */
static bool is_avoided(const struct found *found, const struct replica_status *replica)
{
    return input_list_has(found->avoid, found->locations->data + replica->offset, replica->len);
}

/* Returns a random replica that is allowed, readable and not avoided, or NULL if there is none. A
 * replica on a volume that may be stalled is the last choice, because the client would hang until
 * its own timeout. */
static const struct replica_status *choose_replica(struct worker *worker, const struct found *found)
{
    /* The first pass considers the responsive replicas, and the second those that may be
     * stalled. */
    for (int late = 0; late < 2; late++) {
        const struct replica_status *usable[RECORD_REPLICAS_MAX];
        size_t count = 0;
        for (size_t i = 0; i < found->view.location_count; i++) {
            const struct replica_status *replica = &found->copies[i];
            bool may_be_stalled = replica->state == VOLUME_SLOW || replica->lagging;
            if (may_be_stalled == late && (found->allowed >> i & 1) &&
                !label_is_fragment(found->view.labels[i]) && volume_readable(replica->state) &&
                !is_avoided(found, replica))
                usable[count++] = replica;
        }

        if (count)
            return usable[worker_random(worker, count)];
    }
    return NULL;
}

/* Returns one bit for each file whose location is listed in `avoid`. */
static uint64_t avoided_files(const struct found *found)
{
    uint64_t files = 0;
    for (size_t i = 0; found->avoid[0] && i < found->view.location_count; i++)
        files |= (uint64_t)is_avoided(found, &found->copies[i]) << i;
    return files;
}

/* Returns one bit for each fragment to whose server the client may be sent, to have the object
 * gathered. An avoided server is the last resort, because the client may only have missed a replica
 * there. The redirects cannot loop, because a server that finds itself in ?avoid responds with its
 * own error. */
static uint64_t find_gatherers(struct volumes *volumes, const struct found *found)
{
    const struct record *rec = found->coded;
    if (!rec)
        return 0;

    uint64_t failed = avoided_files(found);
    uint64_t gatherers = gatherers_find(volumes, rec, failed);
    if (gatherers)
        return gatherers;

    gatherers = gatherers_find(volumes, rec, 0);
    return gatherers & failed ? gatherers & failed : gatherers;
}

void get_refuse(struct worker *worker, struct http_request *req, enum status st)
{
    char why[TRUST_WHY];
    if (st == ST_LAGGING)
        http_reply_status(req, st, trust_why(worker->master, why));
    else
        http_reply_status(req, st, st == ST_UNAVAILABLE ? STORED_UNAVAILABLE : NULL);
}

static void redirect(struct http_request *req, const struct buf *url)
{
    http_reply_header(req, "Location", buf_text(url));
    http_reply(req, 302, NULL, 0);
}

/* Responds for a key that has no visible object. The client is redirected if the key has moved to
 * another shard, or if there is a --fallback and the index can be trusted to lack the key. */
static void reply_missing(struct worker *worker, struct http_request *req, const struct key *key)
{
    const char *fallback = worker->master->config->fallback_url;
    if (route_if_gone(worker, req, key))
        return;

    enum status st = trust_miss(worker->master);
    if (!*fallback || st != ST_NOT_FOUND) {
        get_refuse(worker, req, st);
        return;
    }

    SCOPED_BUF url = {};
    buf_adds(&url, fallback);
    key_encode(&url, key->bytes, key->len);
    redirect(req, &url);
}

/* Replaces the contents of `text` with the URL of the replica. The file name of generation 0 is
 * used again after a DELETE, even by a PUT that fails. `md5` keeps a client that follows the
 * redirect late from reading such a file. */
static enum status write_location(struct buf *text, const struct found *found,
                                  const struct replica_status *replica, const struct key *key)
{
    buf_clear(text);
    buf_adds(text, url_scheme());
    buf_add(text, found->locations->data + replica->offset, replica->len);

    const struct record_view *view = &found->view;
    enum status st = ST_OK;
    if (view->has_dirs)
        name_path_in(text, view->dirs, key, view->generation, view->naming, REPLICA_LABEL);
    else
        st = name_path(text, key, view->generation, view->naming, REPLICA_LABEL);

    if (found->avoid[0])
        url_put_text(text, "avoid", found->avoid);
    if (!view->generation && view->md5[0] && replica->is_larder)
        url_put_bytes(text, "md5", view->md5, MD5_HEX);
    return st;
}

/* Replaces the contents of `text` with the URL at which one of `gatherers` serves the request. */
static enum status write_gatherer(struct buf *text, struct worker *worker, struct http_request *req,
                                  const struct key *key, const struct found *found,
                                  uint64_t gatherers)
{
    const struct record *rec = found->coded;
    const struct conditions range = {.range = http_request_header(req, "Range")};
    uint64_t size = rec->manifests[0].size, offset = 0, length = 0;
    if (conditions_status(&range, "", 0, size, &offset, &length) != 206)
        length = size;
    size_t i = gatherers_choose(worker, rec, gatherers, offset, length);

    buf_clear(text);
    buf_adds(text, url_scheme());
    buf_add(text, found->locations->data + found->copies[i].offset, found->copies[i].len);
    enum status st = gatherers_add_path(text, worker->master->volumes, key, rec,
                                        record_manifest(rec, rec->labels[i].code));

    if (found->avoid[0])
        url_put_text(text, "avoid", found->avoid);
    return st;
}

static const char *why_unavailable(const struct found *found)
{
    if (found->coded)
        return STORED_NOT_GATHERED;
    return avoided_files(found)
               ? "a replica of this object is missing, corrupt or on an unavailable disk, and no "
                 "other replica is available"
               : "all volumes that have a replica of this object are down. Try again later";
}

/* Redirects the client to a replica, or otherwise to a server that gathers the fragments. */
static void reply_found(struct worker *worker, struct http_request *req, const struct key *key,
                        const struct found *found)
{
    const struct replica_status *replica = choose_replica(worker, found);
    uint64_t gatherers = replica ? 0 : find_gatherers(worker->master->volumes, found);

    char id[VERSION_ID_TEXT];
    if (found->view.md5[0])
        http_reply_header(req, "Content-Md5", found->view.md5);
    if (found->view.naming == NAMING_VERSION)
        http_reply_header(
            req, HEADER_VERSION,
            version_id_text(version_id_of(found->view.generation, NAMING_VERSION), id));
    http_reply_header(req, "Key-Volumes", buf_text(found->locations));
    http_reply_header(req, "Key-Balance", found->balanced ? "balanced" : "unbalanced");

    if (!replica && !gatherers) {
        http_reply_status(req, ST_UNAVAILABLE, why_unavailable(found));
        return;
    }

    /* Reusing this buffer overwrites the strings of found->view.locations, which are no longer
     * needed. */
    struct buf *url = &worker->scratch[0];
    enum status st = replica ? write_location(url, found, replica, key)
                             : write_gatherer(url, worker, req, key, found, gatherers);

    if ((!replica || replica->is_larder) && http_request_has(req, REDIRECT_PARAMETER))
        url_put_flag(url, REDIRECT_PARAMETER);
    if (!st && worker->master->config->secret &&
        !secret_add_ticket(url, TICKET_FOR_VOLUME, http_request_head(req)))
        st = ST_INTERNAL;

    if (st)
        http_reply_status(req, st, NULL);
    else
        redirect(req, url);
}

/* Fills in the addresses and states of the replicas, and updates the record cache. The addresses go
 * into one of the worker's two scratch buffers, so that an ordinary GET allocates no memory outside
 * LevelDB. */
static void locate_replicas(struct worker *worker, struct http_request *req, const struct key *key,
                            struct found *found)
{
    struct buf *locations = &worker->scratch[1];
    size_t query_len;
    const char *query = http_request_query(req, &query_len);
    char md5[MD5_HEX + 1];
    if (!query_len || key_query(query, query_len, "avoid", found->avoid, AVOID_MAX) < 0)
        found->avoid[0] = 0;

    /* The client has looked for an earlier object, so its failure says nothing about this one. */
    if (found->avoid[0] && key_query(query, query_len, "md5", md5, sizeof md5) == MD5_HEX &&
        strcmp(md5, found->view.md5) != 0)
        found->avoid[0] = 0;

    buf_clear(locations);
    uint64_t memo = found->ticket.memo;
    found->balanced = volumes_lookup(worker->master->volumes, key, worker->master->config->replicas,
                                     found->view.locations, found->view.location_count, locations,
                                     found->copies, &found->ticket.memo);
    if (found->coded)
        found->balanced = fragments_are_placed(worker->master->volumes, key, found->coded);
    found->locations = locations;

    if (!found->view.has_dirs) /* The record cache keeps the result for later requests. */
        found->view.has_dirs = name_dirs(key, found->view.dirs) == ST_OK;
    if (!found->ticket.found || found->ticket.memo != memo)
        index_cache_view(worker->master->index, key, &found->view, &found->ticket);
}

static bool has_same_replicas(const struct record *rec, const struct record_view *view)
{
    bool same = rec->generation == view->generation && strcmp(rec->md5, view->md5) == 0 &&
                rec->location_count == view->location_count;
    for (size_t i = 0; same && i < rec->location_count; i++)
        same = strcmp(rec->locations[i], view->locations[i]) == 0 &&
               label_equal(rec->labels[i], view->labels[i]);
    return same;
}

/*
 * Returns one bit for each replica that may be missing or may hold something other than the object.
 * When a disk is replaced, a scan of the index (the sweep, see disks.h) flags the disk's keys as
 * suspect. A replica is doubtful in any of these cases:
 *
 * - Its disk was replaced, and the sweep has not ended.
 * - Its disk was replaced, and the key is still flagged from before the sweep ended.
 * - The key's record marks it as bad, or the record cannot be read.
 *
 * The caller must read the disks' states before this function reads the record, because a sweep
 * flags the keys before it marks the disk as swept. In the other order, a sweep could end between
 * the two reads. The key would then appear unflagged and the disk swept, which would hide a
 * doubtful replica.
 */
static uint64_t doubtful_replicas(struct master *master, const struct key *key,
                                  const struct found *found)
{
    uint64_t bits = 0;
    for (size_t i = 0; i < found->view.location_count; i++)
        bits |= (uint64_t)found->copies[i].unswept << i;
    if (!index_may_be_suspect(master->index, key))
        return bits;

    SCOPED_RECORD rec = {};
    if (index_get_all(master->index, key, &rec))
        bits = UINT64_MAX;

    /* The record may have changed since it was first read, so replicas are matched by name. */
    for (size_t i = 0; i < found->view.location_count; i++) {
        const char *location = found->view.locations[i];
        bool is_bad = record_bad_bits(&rec) & record_file_bit(&rec, replica_at(location));
        if (is_bad || (rec.suspect &&
                       volumes_in_doubt(master->volumes, location, record_suspect_since(&rec))))
            bits |= (uint64_t)1 << i;
    }
    return bits;
}

static void confirm_first(struct worker *worker, struct http_request *req, const struct key *key);
static void await_md5(struct worker *worker, struct http_request *req, const struct key *key);

/* Reads the full record, which has the manifests. The key may have changed since the view was read,
 * so the view is replaced too. It then points into `rec`. */
static enum status read_coded(struct index *index, const struct key *key, struct record *rec,
                              struct found *found)
{
    enum status st = index_get_all(index, key, rec);
    struct record_view *view = &found->view;
    *view = (struct record_view){.state = rec->state,
                                 .generation = rec->generation,
                                 .naming = rec->naming,
                                 .location_count = rec->location_count};
    memcpy(view->md5, rec->md5, sizeof view->md5);

    for (size_t i = 0; i < rec->location_count; i++) {
        view->locations[i] = rec->locations[i];
        view->labels[i] = rec->labels[i];
    }
    found->coded = record_has_fragments(rec) ? rec : NULL;
    return st;
}

/* Chooses the replicas that may serve a live key, and then responds or starts a confirmation.
 * `checked` and `replicas` are as for serve(). */
static void serve_live(struct worker *worker, struct http_request *req, const struct key *key,
                       struct found *found, const struct record *checked, uint64_t replicas)
{
    locate_replicas(worker, req, key, found);

    /* A volume server could not serve the object, and has redirected the client back here. */
    if (avoided_files(found))
        flag_start(worker, key, FLAG_SUSPECT, NULL, NULL);

    /* A confirmation says nothing about a record that has changed since. */
    bool changed = checked && !has_same_replicas(checked, &found->view);
    bool must_confirm = changed && trust_must_confirm(worker->master);
    uint64_t doubtful = checked && !changed ? 0 : doubtful_replicas(worker->master, key, found);
    found->allowed = (changed ? UINT64_MAX : replicas) & ~doubtful;

    /* If only doubtful replicas are available, their volumes must confirm them first. */
    if (doubtful && !choose_replica(worker, found)) {
        found->allowed = doubtful;
        must_confirm = choose_replica(worker, found) != NULL;
    }

    if (must_confirm)
        confirm_first(worker, req, key);
    else
        reply_found(worker, req, key, found);
}

/* Returns whether the object has the store's key, and then reads its metadata into the worker's
 * scratch space. A store that has no such object is spared the lookup. */
static bool needs_decryption(struct worker *worker, const struct key *key, struct meta *meta)
{
    struct index *index = worker->master->index;
    if (!(index_format_marks(index) & FORMAT_STORE_KEY))
        return false;

    SCOPED_RECORD rec = {};
    return !index_get_object(index, key, &rec, &worker->scratch[1], meta) &&
           meta_has_store_key(meta);
}

/* Only the master can decrypt. A client that insists on a redirect is sent back to it. */
static void serve_decrypted(struct worker *worker, struct http_request *req, const struct key *key,
                            const struct meta *meta)
{
    if (!http_request_has(req, "redirect") && !http_request_has(req, "avoid")) {
        get_relayed(worker, req, key);
        return;
    }

    SCOPED_BUF url = {};
    SCOPED_CLIENT_META shown = client_meta_of(meta, "");
    if (shown.md5[0])
        http_reply_header(req, "Content-Md5", shown.md5);
    key_encode(&url, key->bytes, key->len);
    url_put_flag(&url, "relay");
    redirect(req, &url);
}

/* Looks up the key and responds, or starts a confirmation first. If a confirmation has just ended,
 * `checked` is the record that it examined and `replicas` has a bit for each confirmed replica.
 * Otherwise they are NULL and UINT64_MAX. If `may_wait` is set, a pending MD5 is awaited. */
static void serve(struct worker *worker, struct http_request *req, const struct key *key,
                  const struct record *checked, uint64_t replicas, bool may_wait)
{
    struct found found;
    struct record rec;
    struct meta meta;
    struct index *index = worker->master->index;
    enum status st = index_get_view(index, key, &worker->scratch[0], &found.view, &found.ticket);

    bool is_coded = !st && form_has_fragments(found.view.labels, found.view.location_count);
    found.coded = NULL;
    if (is_coded)
        st = read_coded(index, key, &rec, &found);

    if (st == ST_NOT_FOUND || (!st && found.view.state != KEY_LIVE))
        reply_missing(worker, req, key);
    else if (st)
        http_reply_status(req, st, NULL);
    else if (needs_decryption(worker, key, &meta))
        serve_decrypted(worker, req, key, &meta);
    else if (!found.view.md5[0] && may_wait && index_may_be_suspect(index, key))
        await_md5(worker, req, key);
    else
        serve_live(worker, req, key, &found, checked, replicas);

    if (is_coded)
        record_free(&rec);
}

/* A request that waits for a prefetch, or for the volumes to confirm its object or compute its
 * MD5. */
struct pending_get {
    struct worker *worker;
    struct http_request *req;
    struct key key;
    struct record rec; /* the key's record when the confirmation began */
};

/* Returns whether the key has lost its object, or has other files, since the confirmation began. */
static bool has_changed(const struct pending_get *get)
{
    struct record_view view;
    struct record_cache_ticket ticket;
    struct worker *worker = get->worker;
    enum status st =
        index_get_view(worker->master->index, &get->key, &worker->scratch[0], &view, &ticket);
    return st == ST_NOT_FOUND ||
           (!st && (view.state != KEY_LIVE || !has_same_replicas(&get->rec, &view)));
}

/* Continues after a confirmation. If the index is trusted, and the confirmation may have failed
 * only because the key changed meanwhile, the request starts over. */
static void confirmed(void *arg, enum status st, uint64_t replicas)
{
    struct pending_get *get = arg;
    bool looks_up_again = !trust_must_confirm(get->worker->master) &&
                          (st == ST_LAGGING || (st == ST_UNAVAILABLE && has_changed(get)));
    if (looks_up_again)
        serve(get->worker, get->req, &get->key, NULL, UINT64_MAX, false);
    else if (st)
        get_refuse(get->worker, get->req, st);
    else
        serve(get->worker, get->req, &get->key, &get->rec, replicas, false);

    record_free(&get->rec);
    free(get);
}

static void confirm_first(struct worker *worker, struct http_request *req, const struct key *key)
{
    if (loop_now_ms() - http_request_started_ms(req) > CONFIRMING_MAX_MS) {
        http_reply_status(
            req, ST_UNAVAILABLE,
            "the object kept changing while its replicas were being checked. Try again");
        return;
    }

    struct pending_get *get = xmalloc(sizeof *get);
    *get = (struct pending_get){.worker = worker, .req = req, .key = *key};

    enum status st = index_get(worker->master->index, key, &get->rec);
    if (!st || st == ST_NOT_FOUND)
        confirm_start(worker, key, confirmed, get);
    else
        confirmed(get, st, 0);
}

static void md5_awaited(void *arg, enum status st)
{
    struct pending_get *get = arg;
    if (st)
        http_reply_status(get->req, st, st == ST_BUSY ? LATE_MD5_TIMEOUT : NULL);
    else if (trust_must_confirm(get->worker->master))
        confirm_first(get->worker, get->req, &get->key);
    else
        serve(get->worker, get->req, &get->key, NULL, UINT64_MAX, false);
    free(get);
}

static void await_md5(struct worker *worker, struct http_request *req, const struct key *key)
{
    struct pending_get *get = xmalloc(sizeof *get);
    *get = (struct pending_get){.worker = worker, .req = req, .key = *key};
    late_md5_wait_eager(worker, key, md5_awaited, get);
}

static void look_up(struct worker *worker, struct http_request *req, const struct key *key)
{
    if (trust_must_confirm(worker->master))
        confirm_first(worker, req, key);
    else
        serve(worker, req, key, NULL, UINT64_MAX, true);
}

static void prefetched(void *arg)
{
    struct pending_get *get = arg;
    look_up(get->worker, get->req, &get->key);
    free(get);
}

void get_start(struct worker *worker, struct http_request *req, const struct key *key)
{
    struct index *index = worker->master->index;
    const struct index_lookup lookup = {.key = key, .kind = INDEX_LOOKUP_REDIRECT};
    if (!index_should_prefetch(index, &lookup)) {
        look_up(worker, req, key);
        return;
    }

    struct pending_get *get = xmalloc(sizeof *get);
    *get = (struct pending_get){.worker = worker, .req = req, .key = *key};
    if (!index_prefetch(index, &lookup, worker->loop, prefetched, get))
        prefetched(get);
}
