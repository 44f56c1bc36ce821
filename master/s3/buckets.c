/*
 * A bucket is the first part of keys. It exists where it has a mark (names.h), or any key: what the
 * plain API has stored is there without anybody's having made a bucket for it. The first change
 * through S3 gives it its mark, so that it does not vanish with its last key.
 *
 * So where the mark is another shard's, a key of the bucket in this index, a witness, proves as
 * much: it saves the question, and answers it while that shard is down.
 */
#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

#include "master/context.h"
#include "master/copies/stored.h"
#include "master/requests/anywhere.h"
#include "master/requests/catalog.h"
#include "master/requests/input.h"
#include "master/requests/put.h"
#include "master/s3/names.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"
#include "master/shards/map/shards.h"

#define LOWER "abcdefghijklmnopqrstuvwxyz0123456789"

enum {
    WITNESSES = 61, /* that a loop remembers */
    PAGE = 1000,
    PAGES_MAX = 100 /* of marks, and of names at the top: a store may have all its keys there */
};

static void change_mark(struct s3 *s3, bool exists, edit_done *done, void *arg)
{
    static const struct put_order empty = {.overwrite = false};
    const struct edit_order order = {.request = http_request_id(s3->req),
                                     .put = exists ? &empty : NULL,
                                     .done = done,
                                     .arg = arg};
    struct key mark;
    names_bucket(&mark, &s3->key);
    enum status st = anywhere_order(s3->worker, &mark, &order);
    if (st)
        done(arg, st, NULL, NULL);
}

/* --- whether there is one --- */

struct search {
    struct s3 *s3;
    struct catalog page;
    bool marks;
    enum status mark; /* what its shard has said of it */
    void (*found)(struct s3 *s3, enum status st);
};

static void search_end(struct search *search, enum status st)
{
    search->found(search->s3, st);
    catalog_free(&search->page);
    free(search);
}

/* Also where that has failed: keys can be deleted when the disks are full. */
static void marked(void *arg, enum status st UNUSED, const char *why UNUSED, const char *md5 UNUSED)
{
    search_end(arg, ST_OK);
}

static void searched(void *arg, enum status st)
{
    struct search *search = arg;
    if (!st && search->page.next.len && search->marks)
        change_mark(search->s3, true, marked, search);
    else
        search_end(search, st || search->page.next.len ? st : ST_NOT_FOUND);
}

/* Of "/BUCKET/". */
static size_t prefix_len(const char *key)
{
    return strcspn(key + 1, "/") + 2;
}

/* NULL: no memory, which `found` was told. */
static struct search *search_new(struct s3 *s3, const struct key *of, bool marks,
                                 void (*found)(struct s3 *s3, enum status st))
{
    struct search *search = malloc(sizeof *search);
    if (!search) {
        found(s3, ST_NO_MEMORY);
        return NULL;
    }
    *search = (struct search){.s3 = s3, .page.names_only = true, .marks = marks, .found = found};
    buf_add(&search->page.prefix, of->bytes, prefix_len(of->bytes));
    return search;
}

/* Where the witness of a key's bucket is kept; buckets share these. NULL: no memory. */
static struct key *witness_of(struct worker *worker, const char *key)
{
    size_t hash = 0;
    for (size_t i = prefix_len(key); i-- > 0;)
        hash = (hash * 31 + (unsigned char)key[i]) % WITNESSES;
    if (!worker->witnesses)
        worker->witnesses = calloc(WITNESSES, sizeof *worker->witnesses);
    return worker->witnesses ? &worker->witnesses[hash] : NULL;
}

static bool has_witness(struct worker *worker, const struct key *of)
{
    const struct key *witness = witness_of(worker, of->bytes);
    return witness && !strncmp(witness->bytes, of->bytes, prefix_len(of->bytes)) &&
           !stored_exists(worker, witness);
}

/* It is remembered only for a bucket that has its mark: else that would never get one. */
static void witness_sought(void *arg, enum status st)
{
    struct search *search = arg;
    const struct buf *first = &search->page.next;
    struct key key;
    bool found = !st && first->len && !key_from_bytes(&key, first->data, first->len);
    struct key *witness = found && !search->mark ? witness_of(search->s3->worker, key.bytes) : NULL;
    if (witness)
        *witness = key;
    search_end(search, found ? ST_OK : search->mark);
}

static void mark_sought(void *arg, enum status st)
{
    struct search *search = arg;
    search->mark = st;
    search->page.here = st != ST_NOT_FOUND;
    catalog_start(&search->page, search->s3->worker, search->page.here ? witness_sought : searched,
                  search);
}

void s3_find_bucket(struct s3 *s3, const struct key *of, bool marks,
                    void (*found)(struct s3 *s3, enum status st))
{
    struct key mark;
    names_bucket(&mark, of);
    enum status st = stored_exists(s3->worker, &mark);
    /* CreateBucket must make sure of the mark. */
    if (st == ST_SHARD && (!marks || of->len > s3->bucket_len) && has_witness(s3->worker, of))
        st = ST_OK;
    if (st != ST_NOT_FOUND && st != ST_SHARD) {
        found(s3, st);
        return;
    }
    struct search *search = search_new(s3, of, marks, found);
    if (search && st == ST_SHARD)
        stored_check(s3->worker, &mark, mark_sought, search);
    else if (search)
        mark_sought(search, st);
}

static void tell_missing(struct s3 *s3, enum status st)
{
    s3_refuse(s3, st == ST_NOT_FOUND ? S3_NoSuchBucket : S3_NoSuchKey, NULL);
}

void s3_fail_reading(struct s3 *s3, const struct key *key, enum status st)
{
    if (st == ST_NOT_FOUND)
        s3_find_bucket(s3, key, false, tell_missing);
    else
        s3_fail(s3, st, st == ST_UNAVAILABLE ? STORED_OUT_OF_REACH : NULL);
}

void s3_head_bucket(struct s3 *s3)
{
    http_reply_field(s3->req, "x-amz-bucket-region", "us-east-1");
    s3_answer(s3, 200);
}

/* --- CreateBucket, DeleteBucket --- */

/* It can be a part of a host's name. */
static bool is_good_name(const struct s3 *s3)
{
    char name[KEY_BUCKET_MAX + 1] = "";
    struct in_addr address;
    size_t len = s3->bucket_len - 2;
    memcpy(name, s3->key.bytes + 1, len);
    return len >= 3 && strspn(name, LOWER ".-") == len && strchr(LOWER, name[0]) &&
           strchr(LOWER, name[len - 1]) && !strstr(name, "..") && !strstr(name, ".-") &&
           !strstr(name, "-.") && inet_pton(AF_INET, name, &address) != 1;
}

static void created(void *arg, enum status st, const char *why, const char *md5 UNUSED)
{
    struct s3 *s3 = arg;
    if (st && st != ST_EXISTS) {
        s3_fail(s3, st, why);
        return;
    }
    http_reply_fieldf(s3->req, "Location", "%.*s", (int)s3->bucket_len - 1, s3->key.bytes);
    s3_answer(s3, 200);
}

/* rclone makes the bucket before it uploads, also with rights to a part of it only. */
static void create_missing(struct s3 *s3, enum status st)
{
    if (st != ST_NOT_FOUND)
        created(s3, st, NULL, NULL);
    else if (!s3_may(s3, RIGHT_WRITE, &s3->key))
        s3_fail(s3, ST_DENIED, NULL);
    else if (!is_good_name(s3))
        s3_refuse(s3, S3_InvalidBucketName, NULL);
    else
        change_mark(s3, true, created, s3);
}

void s3_create_bucket(struct s3 *s3)
{
    s3_find_bucket(s3, &s3->key, s3_may(s3, RIGHT_WRITE, &s3->key), create_missing);
}

static void delete_empty(struct s3 *s3, enum status st)
{
    if (st == ST_NOT_FOUND)
        change_mark(s3, false, s3_deleted, s3);
    else if (st)
        s3_fail(s3, st, NULL);
    else
        s3_refuse(s3, S3_BucketNotEmpty, NULL);
}

void s3_delete_bucket(struct s3 *s3)
{
    struct search *search = search_new(s3, &s3->key, false, delete_empty);
    if (search)
        catalog_start(&search->page, s3->worker, searched, search);
}

/* --- ListBuckets: the marks, then the folders at the top --- */

struct bucket {
    char name[KEY_BUCKET_MAX + 1];
    uint64_t made_ms; /* 0: it has no mark */
};

struct listing {
    struct s3 *s3;
    struct catalog page;
    unsigned pages;
    struct buf prefix, after;
    uint64_t most;
    struct buf found; /* of struct bucket */
};

static void listing_clear(void *state)
{
    struct listing *listing = state;
    catalog_free(&listing->page);
    buf_free(&listing->prefix);
    buf_free(&listing->after);
    buf_free(&listing->found);
}

static void note(struct listing *listing, const struct catalog_entry *entry)
{
    struct bucket bucket = {.made_ms = entry->time_ms};
    char keys[KEY_BUCKET_MAX + 3];
    const char *name = entry->key + listing->page.prefix.len;
    size_t len = strcspn(name, "/");
    if (!len || len > KEY_BUCKET_MAX || strspn(name, LOWER "ABCDEFGHIJKLMNOPQRSTUVWXYZ.-_") != len)
        return;
    memcpy(bucket.name, name, len);
    (void)snprintf(keys, sizeof keys, "/%s/", bucket.name);
    if (account_sees(listing->s3->signer.account, keys, len + 2) &&
        !strncmp(bucket.name, buf_text(&listing->prefix), listing->prefix.len) &&
        strcmp(bucket.name, buf_text(&listing->after)) > 0)
        buf_add(&listing->found, &bucket, sizeof bucket);
}

static int by_name_marked_first(const void *a, const void *b)
{
    const struct bucket *one = a, *other = b;
    int order = strcmp(one->name, other->name);
    return order ? order : !one->made_ms - !other->made_ms;
}

static void answer_buckets(struct listing *listing)
{
    struct s3 *s3 = listing->s3;
    struct bucket *all = (void *)listing->found.data;
    size_t count = listing->found.len / sizeof *all, i = 0;
    if (count)
        qsort(all, count, sizeof *all, by_name_marked_first);
    s3_xml_begin(s3, "ListAllMyBucketsResult");
    s3_xml_account(s3, "Owner");
    buf_adds(&s3->xml, "<Buckets>");
    for (uint64_t told = 0; i < count && told < listing->most; told++) {
        buf_adds(&s3->xml, "<Bucket>");
        s3_xml(s3, "Name", all[i].name);
        s3_xml_time(s3, "CreationDate",
                    all[i].made_ms ? all[i].made_ms : index_born_ms(s3->worker->master->index));
        buf_adds(&s3->xml, "</Bucket>");
        i += i + 1 < count && !strcmp(all[i].name, all[i + 1].name) ? 2 : 1;
    }
    buf_adds(&s3->xml, "</Buckets>");
    if (i && i < count)
        s3_xml(s3, "ContinuationToken", all[i - 1].name);
    s3->xml.failed |= !buf_ok(&listing->found);
    s3_answer(s3, 200);
}

static void page_read(void *arg, enum status st)
{
    struct listing *listing = arg;
    struct catalog *page = &listing->page;
    if (st) {
        s3_fail(listing->s3, st, catalog_why(page));
        return;
    }
    for (size_t i = 0; i < page->count; i++)
        if (page->entries[i].kind != CATALOG_NAME)
            note(listing, &page->entries[i]);
    if (page->next.len && ++listing->pages < PAGES_MAX) {
        buf_clear(&page->start);
        buf_add(&page->start, page->next.data, page->next.len);
    } else if (page->own) {
        catalog_free(page);
        *page = (struct catalog){.limit = PAGE, .names_only = true};
        buf_addc(&page->prefix, '/');
        buf_addc(&page->delimiter, '/');
        listing->pages = 0;
    } else {
        answer_buckets(listing);
        return;
    }
    catalog_start(page, listing->s3->worker, page_read, listing);
}

void s3_list_buckets(struct s3 *s3)
{
    struct listing *listing = s3_state(s3, sizeof *listing, listing_clear);
    if (!listing)
        return;
    listing->most = UINT64_MAX;
    listing->page = (struct catalog){.limit = PAGE, .own = true};
    buf_adds(&listing->page.prefix, NAMES_BUCKETS "/");
    if (s3_text(s3, "prefix", &listing->prefix) &&
        s3_text(s3, "continuation-token", &listing->after) &&
        input_number(s3->req, "max-buckets", &listing->most))
        catalog_start(&listing->page, s3->worker, page_read, listing);
    else
        s3_refuse(s3, S3_InvalidArgument, NULL);
}
