/*
 * Finds and creates buckets. delete_bucket.c deletes them.
 *
 * A bucket is the first path component of a key. It exists if it has a bucket marker (names.h) or
 * contains any key, so objects stored through the native API are visible without a CreateBucket.
 * The first successful change through S3 writes the marker, so that the bucket does not vanish with
 * its last key. Most settings keep a bucket visible too (leftovers.h). A bucket exists
 * for as long as it has a deletion mark, because the deletion may still fail.
 *
 * The marker may belong to another shard. In that case, any key of the bucket in the local index
 * also proves that the bucket exists. Such a key is called a witness. It saves a request to the
 * other shard, and keeps the bucket usable while that shard is down.
 */
#include "master/s3/buckets/buckets.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/format/bucket_name.h"
#include "common/format/xml.h"
#include "master/buckets/deletion_mark.h"
#include "master/buckets/settings.h"
#include "master/context.h"
#include "master/index/cache/index_prefetch.h"
#include "master/index/trust.h"
#include "master/objects/catalog.h"
#include "master/objects/put/put.h"
#include "master/objects/stored.h"
#include "master/s3/acls.h"
#include "master/s3/allows.h"
#include "master/s3/buckets/bucket_settings.h"
#include "master/s3/buckets/guarded_change.h"
#include "master/s3/buckets/leftovers.h"
#include "master/s3/document.h"
#include "master/s3/endpoint.h"
#include "master/s3/host.h"
#include "master/s3/minio.h"
#include "master/s3/names.h"
#include "master/s3/objects/properties.h"
#include "master/s3/objects/versions.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"

enum { WITNESSES = 61 }; /* The number of witnesses that each event loop caches. */

void s3_change_marker(struct s3 *s3, bool exists, edit_done *done)
{
    /* All requests can share this struct, because s3_edit() does not modify its `put` argument for
     * an internal key. */
    static struct put_operation empty;
    struct key marker;
    names_bucket_marker(&marker, &s3->key);
    s3_edit(s3, &marker, exists ? &empty : NULL, done, s3);
}

/* --- Checking whether a bucket exists --- */

/* A search for any one key in a bucket. It lists the bucket (catalog.h) with a limit of 0 entries,
 * so the bucket's first key, if there is one, is reported in `page.next`. */
struct search {
    struct s3 *s3;
    struct catalog page;
    /* The request will write a missing marker, so finding a key sets s3->bucket_unmarked. */
    bool will_mark;
    /* Any key in the bucket, with which search_end() looks up the bucket's deletion mark. It is
     * empty for s3_search_contents(), which ignores that mark. */
    struct key bucket;
    enum status marker; /* The result of looking up the bucket marker. */
    void (*found)(struct s3 *s3, enum status st);
};

/* Reports the result, and frees the search. A bucket with a deletion mark still exists. */
static void search_end(struct search *search, enum status st)
{
    if (st == ST_NOT_FOUND && search->bucket.len &&
        deletion_mark_of(bucket_settings_of(search->s3->worker->master, search->bucket.bytes,
                                            search->bucket.len)))
        st = ST_OK;

    search->found(search->s3, st);
    catalog_free(&search->page);
    free(search);
}

/* Handles the result of a search in all shards. If the bucket has no objects, it searches once more
 * for a version or a delete marker, and is then called again. */
static void searched(void *arg, enum status st)
{
    struct search *search = arg;
    struct catalog *page = &search->page;
    const struct bucket_settings *settings =
        bucket_settings_of(search->s3->worker->master, buf_text(&page->prefix), page->prefix.len);

    /* `page->internal` is set only in the second search. A bucket whose settings are known to have
     * the number 0 has never had any, including versioning, and needs no second search. */
    if (!st && !page->next.len && !page->internal && (settings->number || settings->unknown)) {
        struct buf prefix = {};
        buf_addf(&prefix, KEY_HISTORY "%s", buf_text(&page->prefix));
        catalog_free(page);
        *page = (struct catalog){.prefix = prefix, .names_only = true, .internal = true};
        catalog_start(page, search->s3->worker, searched, search);
        return;
    }

    if (!st && search->page.next.len && search->will_mark)
        search->s3->bucket_unmarked = true;
    /* Without any key, the bucket is missing, unless the index may be outdated (ST_LAGGING). */
    search_end(search, st || search->page.next.len ? st : trust_miss(search->s3->worker->master));
}

/* Returns the length of the "/BUCKET/" at the start of a key. */
static size_t prefix_len(const char *key)
{
    return strcspn(key + 1, "/") + 2;
}

/* Prepares a search for any key in the bucket of `key`. */
static struct search *search_new(struct s3 *s3, const struct key *key, bool will_mark,
                                 void (*found)(struct s3 *s3, enum status st))
{
    struct search *search = xmalloc(sizeof *search);
    *search =
        (struct search){.s3 = s3, .page.names_only = true, .will_mark = will_mark, .found = found};
    buf_add(&search->page.prefix, key->bytes, prefix_len(key->bytes));
    return search;
}

/* Returns the cache slot for the witness of a key's bucket. Several buckets may share a slot. */
static struct key *witness_of(struct worker *worker, const char *key)
{
    size_t hash = 0;
    for (size_t i = prefix_len(key); i-- > 0;)
        hash = (hash * 31 + (unsigned char)key[i]) % WITNESSES;
    if (!worker->witnesses)
        worker->witnesses = xcalloc(WITNESSES, sizeof *worker->witnesses);
    return &worker->witnesses[hash];
}

/* Returns true if the cached witness belongs to the key's bucket, and still exists. stored_exists()
 * returns a status, so its negation means that the key exists. */
static bool has_witness(struct worker *worker, const struct key *key)
{
    const struct key *witness = witness_of(worker, key->bytes);
    return !strncmp(witness->bytes, key->bytes, prefix_len(key->bytes)) &&
           !stored_exists(worker, witness);
}

/* Handles the result of a search in the local shard. The key that was found is cached as a witness
 * only if the bucket is known to have a marker. The reason is that a cached witness makes later
 * requests skip the marker lookup. If the marker were missing, they would not notice, and would not
 * write it. */
static void witness_searched(void *arg, enum status st)
{
    struct search *search = arg;
    const struct buf *first = &search->page.next;
    struct key key;
    bool found = !st && first->len && !key_from_bytes(&key, first->data, first->len);

    /* `search->marker` is ST_OK if the marker exists, and otherwise the error of its lookup. */
    if (found && !search->marker)
        *witness_of(search->s3->worker, key.bytes) = key;

    search_end(search, found ? ST_OK : search->marker);
}

/*
 * Continues after the marker was looked up. If the marker is missing, searches all shards for any
 * key of the bucket.
 *
 * If the marker exists, or its lookup failed, searches only the local shard for a witness. A
 * witness saves later lookups, and proves that the bucket exists even if this lookup failed.
 */
static void marker_checked(void *arg, enum status st)
{
    struct search *search = arg;
    search->marker = st;
    search->page.local = st != ST_NOT_FOUND;
    catalog_start(&search->page, search->s3->worker,
                  search->page.local ? witness_searched : searched, search);
}

static void find_bucket(struct s3 *s3, const struct key *key, const struct key *marker,
                        bool will_mark, void (*found)(struct s3 *s3, enum status st))
{
    enum status st = stored_exists(s3->worker, marker);

    /* Without a marker in this index, the result depends on the bucket's other keys. */
    if ((st == ST_NOT_FOUND || st == ST_WRONG_SHARD) && s3_start_over_if_partial(s3))
        return;

    /* A cached witness replaces the lookup of the marker on another shard. The exception is a
     * change that is addressed to the bucket itself, such as CreateBucket, which must make sure
     * that the marker exists. */
    if (st == ST_WRONG_SHARD && (!will_mark || key->len > s3->bucket_len) &&
        has_witness(s3->worker, key))
        st = ST_OK;
    if (st != ST_NOT_FOUND && st != ST_WRONG_SHARD) {
        found(s3, st);
        return;
    }

    struct search *search = search_new(s3, key, will_mark, found);
    search->bucket = *key;
    if (st == ST_WRONG_SHARD)
        stored_check_eager(s3->worker, marker, marker_checked, search);
    else
        marker_checked(search, st);
}

/* A request that waits for its bucket's marker to be read from a slow disk. */
struct prefetching {
    struct s3 *s3;
    struct key key, marker;
    bool will_mark;
    void (*found)(struct s3 *s3, enum status st);
};

static void marker_prefetched(void *arg)
{
    struct prefetching *waiting = arg;
    find_bucket(waiting->s3, &waiting->key, &waiting->marker, waiting->will_mark, waiting->found);
    free(waiting);
}

void s3_find_bucket_eager(struct s3 *s3, const struct key *key, bool will_mark,
                          void (*found)(struct s3 *s3, enum status st))
{
    struct index *index = s3->worker->master->index;
    struct key marker;
    names_bucket_marker(&marker, key);

    const struct index_lookup lookup = {.key = &marker, .kind = INDEX_LOOKUP_RECORD};
    if (!index_should_prefetch(index, &lookup)) {
        find_bucket(s3, key, &marker, will_mark, found);
        return;
    }

    struct prefetching *waiting = xmalloc(sizeof *waiting);
    *waiting = (struct prefetching){s3, *key, marker, will_mark, found};
    if (!index_prefetch(index, &lookup, s3->worker->loop, marker_prefetched, waiting))
        marker_prefetched(waiting);
}

void s3_search_contents(struct s3 *s3, void (*found)(struct s3 *s3, enum status st))
{
    struct search *search = search_new(s3, &s3->key, false, found);
    catalog_start(&search->page, s3->worker, searched, search);
}

static void refuse_missing(struct s3 *s3, enum status st)
{
    s3_refuse(s3, st == ST_NOT_FOUND ? S3_NoSuchBucket : S3_NoSuchKey, NULL);
}

void s3_fail_reading(struct s3 *s3, const struct key *key, enum status st)
{
    if (st == ST_NOT_FOUND)
        s3_find_bucket_eager(s3, key, false, refuse_missing);
    else
        s3_fail(s3, st, st == ST_UNAVAILABLE ? STORED_UNAVAILABLE : NULL);
}

/* Sends the response. A failure to write the marker is ignored, so that deletes still work on a
 * full store. */
static void marker_written(void *arg, enum status, const char *, const char *)
{
    struct s3 *s3 = arg;
    s3_respond(s3, s3->status);
}

void s3_respond_to_change(struct s3 *s3, int status)
{
    s3->status = status;
    s3_changed_headers(s3);
    if (s3->bucket_unmarked)
        s3_change_marker(s3, true, marker_written);
    else
        s3_respond(s3, status);
}

void s3_keep_bucket_eager(struct s3 *s3, edit_done *done)
{
    bool unmarked = s3->bucket_unmarked;
    s3->bucket_unmarked = false;
    if (unmarked)
        s3_change_marker(s3, true, done);
    else
        done(s3, ST_OK, NULL, NULL);
}

void s3_head_bucket(struct s3 *s3)
{
    http_reply_header(s3->req, "x-amz-bucket-region", "us-east-1");
    s3_respond(s3, 200);
}

/* --- CreateBucket --- */

void s3_bucket_name(const struct s3 *s3, char name[KEY_BUCKET_MAX + 1])
{
    (void)snprintf(name, KEY_BUCKET_MAX + 1, "%.*s", (int)s3->bucket_len - 2, s3->key.bytes + 1);
}

bool s3_is_valid_bucket_name(const struct s3 *s3)
{
    char name[KEY_BUCKET_MAX + 1];
    s3_bucket_name(s3, name);
    return !bucket_name_check(name);
}

struct creation {
    struct leftovers leftovers;
    bool unsupported;                /* The configuration asks for a directory bucket. */
    struct settings_change settings; /* The settings that the new bucket starts with. */
    struct buf tag, tags;            /* The XML of the current tag, and of all tags so far. */
    struct buf acl;
};

static void creation_clear(void *state)
{
    struct creation *creation = state;
    buf_free(&creation->tag);
    buf_free(&creation->tags);
    buf_free(&creation->acl);
}

/* Responds to CreateBucket. A marker that exists already (ST_EXISTS) counts as a success. */
static void created(void *arg, enum status st, const char *why, const char *)
{
    struct s3 *s3 = arg;
    if (st != ST_EXISTS && !s3_check(s3, st, why))
        return;
    http_reply_headerf(s3->req, "Location", "%.*s", (int)s3->bucket_len - 1, s3->key.bytes);
    s3_respond_to_change(s3, 200);
}

static void settings_confirmed(struct s3 *s3)
{
    created(s3, ST_OK, NULL, NULL);
}

/*
 * Runs when the marker has been written. If the bucket was created with settings, it first checks
 * that no other request has removed them meanwhile.
 */
static void marked(void *arg, enum status st, const char *why, const char *md5)
{
    struct s3 *s3 = arg;
    const struct creation *creation = s3->state;
    if ((!st || st == ST_EXISTS) && settings_change_stores(&creation->settings))
        s3_confirm_settings(s3, &creation->settings, settings_confirmed);
    else
        created(s3, st, why, md5);
}

static void mark_created(struct s3 *s3)
{
    s3_change_marker(s3, true, marked);
}

/*
 * Stores the new bucket's settings, after its leftovers have been removed. They are written before
 * the marker, so that the bucket never exists without them.
 *
 * Even a change without any setting is passed on. An earlier write of the settings may have failed
 * and left files, which a rebuild would use unless a newer write follows (failed_write.h).
 */
static void store_settings(struct s3 *s3, enum status st)
{
    const struct creation *creation = s3->state;
    if (st == ST_NOT_FOUND || st == ST_LAGGING || s3_check(s3, st, NULL))
        s3_change_settings_then(s3, &creation->settings, mark_created);
}

static void create(struct s3 *s3)
{
    s3_remove_leftovers(s3, store_settings);
}

/*
 * Creates the bucket, unless the first label of the host name is an existing bucket. `st` is the
 * result of looking up that other bucket.
 */
static void create_unless_in_host(struct s3 *s3, enum status st)
{
    if (st == ST_NOT_FOUND || st == ST_LAGGING)
        create(s3);
    else if (s3_check(s3, st, NULL))
        s3_refuse(
            s3, S3_InvalidRequest,
            "The host name starts with the name of a bucket, so this could be an empty upload "
            "or a CreateBucket. " S3_HOST_ADVICE ". Otherwise, start the master with "
            "--s3-domain set to the whole host name, or send the CreateBucket to the master's IP "
            "address");
}

/* Creates the bucket if it is missing. If the bucket exists, the request succeeds even if the
 * account may not write to the whole bucket. rclone needs that, because it sends CreateBucket
 * before it uploads.
 *
 * mc is refused instead, as on MinIO. Start scripts rely on that: `mc mb X && mc anonymous set
 * download X` must not reopen a bucket that has since been made private. */
static void create_missing(struct s3 *s3, enum status st)
{
    struct creation *creation = s3->state;

    /* Clients send these two with every CreateBucket, and must not change an existing bucket. */
    if (!st)
        creation->settings.text[SETTING_ACL] = creation->settings.text[SETTING_OWNERSHIP] = NULL;
    bool has_settings = !settings_change_is_void(&creation->settings, s3_settings(s3));
    struct key in_host;

    /*
     * An existing bucket is refused if the request would change its settings. The second branch
     * responds without creating anything: with success for an existing bucket, or else with the
     * error of the lookup.
     *
     * ST_LAGGING is usually no error here. It means that the master cannot confirm that the bucket
     * is missing, for example in a new store, and writing the marker is safe either way. But it is
     * an error if the request would change settings, and the bucket has had settings before.
     */
    if (!st && (has_settings || s3_is_from_mc(s3)))
        s3_refuse(s3, S3_BucketAlreadyOwnedByYou, NULL);
    else if (st != ST_NOT_FOUND && (st != ST_LAGGING || (has_settings && s3_settings(s3)->number)))
        created(s3, st, NULL, NULL);
    else if (!s3_may(s3, RIGHT_WRITE, &s3->key))
        s3_fail(s3, ST_DENIED, NULL);
    else if (!s3_is_valid_bucket_name(s3))
        s3_refuse(s3, S3_InvalidBucketName, NULL);
    else if (s3_bucket_suspected_in_host(s3, &in_host))
        s3_find_bucket_eager(s3, &in_host, false, create_unless_in_host);
    else
        create(s3);
}

/* Accepts any region, and collects the tags. The other elements ask for a directory bucket, which
 * is not supported. */
static bool configuration_element(void *state, const char *name, const char *text)
{
    struct creation *creation = state;
    if (!strcmp(name, "Key") || !strcmp(name, "Value")) {
        xml_add_element(&creation->tag, &(struct xml){.name = name, .text = text});
    } else if (!strcmp(name, "Tag")) {
        buf_addf(&creation->tags, "%s<Tag>%s</Tag>", creation->tags.len ? "" : "<Tagging><TagSet>",
                 buf_text(&creation->tag));
        buf_clear(&creation->tag);
    } else if (strcmp(name, "CreateBucketConfiguration") != 0 &&
               strcmp(name, "LocationConstraint") != 0 && text[strspn(text, " \t\r\n")]) {
        creation->unsupported = true;
    }
    return true;
}

static void configuration_read(void *state)
{
    struct creation *creation = state;
    struct s3 *s3 = creation->leftovers.s3;
    if (creation->tags.len) {
        buf_adds(&creation->tags, "</TagSet></Tagging>");
        creation->settings.text[SETTING_TAGS] = creation->tags.data;
    }

    if (creation->unsupported)
        s3_refuse(s3, S3_NotImplemented,
                  "larder has no directory buckets; leave out <Location> and <Bucket>");
    else if (creation->tags.len &&
             !s3_allows(s3, ACTION_PutBucketTagging, s3->key.bytes, s3->key.len))
        s3_deny_extra(s3, ACTION_PutBucketTagging,
                      "creating a bucket with tags needs the admin permission");
    else
        s3_find_bucket_eager(s3, &s3->key, s3_may(s3, RIGHT_WRITE, &s3->key), create_missing);
}

void s3_create_bucket(struct s3 *s3)
{
    static const char *const elements[] = {
        "LocationConstraint",    "Location",       "Location/Type",
        "Location/Name",         "Bucket",         "Bucket/Type",
        "Bucket/DataRedundancy", "Tags",           "Tags/Tag",
        "Tags/Tag/Key",          "Tags/Tag/Value", NULL};
    static const struct s3_document document = {
        .root = "CreateBucketConfiguration",
        .expected =
            "this request names only a bucket, so it is a CreateBucket, but its body is not "
            "a valid <CreateBucketConfiguration>. If you meant to upload an object and the "
            "bucket is in the host name, set the client to path style or start the master "
            "with --s3-domain",
        .elements = elements,
        .may_be_empty = true,
        .checksums = true,
        .element = configuration_element,
        .done = configuration_read};

    struct creation *creation = s3_state(s3, sizeof *creation, creation_clear);
    if (!s3_collect_bucket_access(s3, &creation->settings, &creation->acl))
        return;
    if (!s3_initial_lock(s3, &creation->settings))
        return;

    if (http_request_has_body(s3->req))
        s3_read_document(s3, &document);
    else
        configuration_read(creation);
}
