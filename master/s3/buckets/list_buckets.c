/*
 * Implements ListBuckets. A bucket exists if it has a bucket marker, or keys, or both (see
 * buckets.c). The response is therefore collected in three phases:
 *
 * 1. MARKERS lists the bucket markers.
 * 2. FOLDERS lists the top-level folders.
 * 3. SHORTER_NAMES looks for buckets that the second phase may have missed.
 *
 * The first two phases start at the continuation token, and read only as much as the response
 * needs. The third is necessary because folders sort differently from bucket names: "a-b/" comes
 * before "a/". If the second phase stops at "a-b/", the bucket "a" may still belong in the
 * response.
 *
 * Buckets that only their settings keep visible are added at the end (leftovers.h).
 */
#include "master/s3/buckets/list_buckets.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/format/bucket_name.h"
#include "master/buckets/table.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/objects/catalog.h"
#include "master/s3/allows.h"
#include "master/s3/names.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"

enum {
    PAGE = 1000,
    MAX_BUCKETS_LIMIT = 10000,
    /* The FOLDERS phase reads at most this many pages, because a store may have all its keys at the
     * top level. A bucket that lies beyond these pages may be left out if it has no marker. */
    FOLDER_PAGES_MAX = 110
};

struct listing {
    struct s3 *s3;
    struct buf prefix, after;
    uint64_t max_buckets;
    enum { MARKERS, FOLDERS, SHORTER_NAMES } phase;
    const char *root; /* The text that precedes the bucket name in the keys of this phase. */
    struct catalog page;
    unsigned pages;        /* The number of catalog pages read in this phase. */
    uint64_t bucket_count; /* The number of buckets found in this phase. */
    /* The last bucket name that can matter for this response, or "" if there is no such limit. The
     * FOLDERS phase stops once it has passed this name. */
    char last[KEY_BUCKET_MAX + 1];
    /* The beginning of the first key or folder that the FOLDERS phase did not read. */
    char stop[KEY_BUCKET_MAX + 2];
    struct buf found; /* An unsorted array of struct listed_bucket, with duplicates. */
    s3_buckets_found *done;
};

static void listing_clear(void *state)
{
    struct listing *listing = state;
    catalog_free(&listing->page);
    buf_free(&listing->prefix);
    buf_free(&listing->after);
    buf_free(&listing->found);
}

static bool matches_request(const struct listing *listing, const char *name)
{
    return !strncmp(name, buf_text(&listing->prefix), listing->prefix.len) &&
           strcmp(name, buf_text(&listing->after)) > 0;
}

/* Adds a bucket if its name is valid, matches the request, and is visible to the caller. A slash
 * ends the name. */
static void add_bucket(struct listing *listing, const char *name, uint64_t created_ms)
{
    struct listed_bucket bucket = {.created_ms = created_ms};
    char keys[KEY_BUCKET_MAX + 3];
    size_t len = strcspn(name, "/");
    if (!len || len > KEY_BUCKET_MAX || strspn(name, BUCKET_NAME_LISTED) != len)
        return;

    memcpy(bucket.name, name, len);
    (void)snprintf(keys, sizeof keys, "/%s/", bucket.name);
    if (!account_may_discover(listing->s3->signer.account, keys, len + 2) ||
        !s3_policies_show(listing->s3, keys, len + 2) || !matches_request(listing, bucket.name))
        return;

    buf_add(&listing->found, &bucket, sizeof bucket);
    listing->bucket_count++;

    /* Once the markers alone overflow the response, no later name can matter. */
    if (listing->phase == MARKERS && listing->bucket_count - 1 == listing->max_buckets)
        memcpy(listing->last, bucket.name, sizeof listing->last);
}

/* Sorts by name. If a bucket appears twice, the entry from its marker comes first, because that one
 * has the creation time. */
static int compare_buckets(const void *a, const void *b)
{
    const struct listed_bucket *one = a, *other = b;
    int order = strcmp(one->name, other->name);

    /* An entry without a creation time counts as 1, and so sorts after an entry with one. */
    return order ? order : !one->created_ms - !other->created_ms;
}

/* Adds the buckets that only their settings keep visible (leftovers.h). */
static void add_kept_buckets(struct listing *listing)
{
    const struct bucket_list *list = listing->s3->worker->master->buckets->list;
    listing->bucket_count = 0;
    for (size_t i = bucket_list_position(list, buf_text(&listing->after), listing->after.len);
         i < list->count && listing->bucket_count <= listing->max_buckets; i++)
        if (bucket_settings_keep_bucket(list->entries[i]))
            add_bucket(listing, list->entries[i]->bucket, 0);
}

static void finish(struct listing *listing)
{
    add_kept_buckets(listing);

    /* Sort the buckets, and remove the duplicates. */
    struct listed_bucket *all = (void *)listing->found.data;
    size_t count = listing->found.len / sizeof *all, distinct = 0;
    if (count)
        qsort(all, count, sizeof *all, compare_buckets);
    for (size_t i = 0; i < count; i++)
        if (!distinct || strcmp(all[distinct - 1].name, all[i].name) != 0)
            all[distinct++] = all[i];

    bool truncated = distinct > listing->max_buckets;
    listing->done(listing->s3, all, truncated ? (size_t)listing->max_buckets : distinct, truncated);
}

static void page_read(void *arg, enum status st);

/* Starts the listing of the current phase. `prefix` and `from` are the beginnings of bucket
 * names. */
static void read_first_page(struct listing *listing, const char *prefix, const char *from)
{
    struct catalog *page = &listing->page;
    bool markers = listing->phase == MARKERS;

    /* Read two extra entries: the bucket that the token names, and one that shows whether the
     * response is truncated. */
    size_t limit = listing->max_buckets < PAGE - 2 ? (size_t)listing->max_buckets + 2 : PAGE;

    catalog_free(page);
    *page = (struct catalog){.limit = limit, .internal = markers, .names_only = !markers};
    listing->root = markers ? NAMES_BUCKETS "/" : "/";
    listing->pages = 0;
    listing->bucket_count = 0;

    buf_addf(&page->prefix, "%s%s", listing->root, prefix);
    buf_addf(&page->start, "%s%s", listing->root, from);
    if (!markers)
        buf_addc(&page->delimiter, '/');
    if (listing->phase == SHORTER_NAMES)
        page->limit = 1;

    catalog_start(page, listing->s3->worker, page_read, listing);
}

/*
 * Looks up the next bucket that the FOLDERS phase may have missed, or finishes if none is left.
 *
 * That phase can miss a bucket whose name is a prefix of `stop`, if the bucket's folder does not
 * sort before `stop`. For example, if `stop` is "a-b/", the phase has read neither "a-b/" nor "a/".
 * The buckets to look up are then "a-b" and "a".
 */
static void read_shorter_name(struct listing *listing)
{
    char *stop = listing->stop, folder[sizeof listing->stop + 1];
    listing->phase = SHORTER_NAMES;
    for (size_t len = strlen(stop); len-- > 1;) {
        bool comes_later = (unsigned char)stop[len] <= '/';
        stop[len] = 0;
        if (comes_later && matches_request(listing, stop)) {
            (void)snprintf(folder, sizeof folder, "%s/", stop);
            read_first_page(listing, stop, folder);
            return;
        }
    }
    finish(listing);
}

/* Returns whether this phase needs another page. It also counts the pages of the FOLDERS phase. */
static bool advance_page(struct listing *listing)
{
    const struct buf *next = &listing->page.next;
    if (!next->len || listing->bucket_count > listing->max_buckets ||
        listing->phase == SHORTER_NAMES)
        return false;
    if (listing->phase == MARKERS)
        return true;

    listing->pages++;
    if (listing->pages >= FOLDER_PAGES_MAX)
        return false;
    return !listing->last[0] || strcmp(next->data + strlen(listing->root), listing->last) <= 0;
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
            add_bucket(listing, page->entries[i].key + strlen(listing->root),
                       page->entries[i].time_ms);

    if (advance_page(listing)) {
        buf_assign(&page->start, &page->next);
        page->limit = page->limit < PAGE / 2 ? 2 * page->limit : PAGE;
        catalog_start(page, listing->s3->worker, page_read, listing);
    } else if (listing->phase == MARKERS) {
        listing->phase = FOLDERS;
        read_first_page(listing, buf_text(&listing->prefix), buf_text(&listing->after));
    } else {
        if (listing->phase == FOLDERS && page->next.len)
            (void)snprintf(listing->stop, sizeof listing->stop, "%s", page->next.data + 1);
        read_shorter_name(listing);
    }
}

void s3_find_buckets_eager(struct s3 *s3, const char *prefix, const char *after, uint64_t max,
                           s3_buckets_found *found)
{
    struct listing *listing = s3_state(s3, sizeof *listing, listing_clear);
    listing->max_buckets = max;
    listing->done = found;

    if (!s3_parameter(s3, prefix, &listing->prefix) || !s3_parameter(s3, after, &listing->after))
        s3_refuse(s3, S3_InvalidArgument, NULL);
    else if (listing->prefix.len > KEY_BUCKET_MAX || strchr(buf_text(&listing->prefix), '/'))
        finish(listing); /* No bucket name can have this prefix. */
    else
        read_first_page(listing, buf_text(&listing->prefix), buf_text(&listing->after));
}

/* --- ListBuckets --- */

static bool has_parameters(const struct s3 *s3)
{
    return s3_has_parameter(s3, "prefix") || s3_has_parameter(s3, "max-buckets") ||
           s3_has_parameter(s3, "continuation-token") || s3_has_parameter(s3, "bucket-region");
}

static void send_buckets(struct s3 *s3, const struct listed_bucket *buckets, size_t count,
                         bool truncated)
{
    const struct buf *prefix = &((const struct listing *)s3->state)->prefix;
    bool with_regions = has_parameters(s3); /* As in S3. */
    /*
     * An empty list is denied unless the policies allow listing all buckets. "//" stands for no
     * particular bucket.
     */
    if (!count && !with_regions && account_has_policies(s3->signer.account) &&
        !s3_policies_show(s3, "//", 2)) {
        s3_fail(s3, ST_DENIED,
                "the policies of this access key allow neither s3:ListAllMyBuckets nor listing any "
                "bucket");
        return;
    }

    s3_xml_begin(s3, "ListAllMyBucketsResult");
    s3_xml_account(s3, "Owner");

    buf_adds(&s3->xml, "<Buckets>");
    for (size_t i = 0; i < count; i++) {
        buf_adds(&s3->xml, "<Bucket>");
        s3_xml(s3, "Name", buckets[i].name);
        s3_xml_time(s3, "CreationDate",
                    buckets[i].created_ms ? buckets[i].created_ms
                                          : index_created_ms(s3->worker->master->index));
        if (with_regions)
            s3_xml(s3, "BucketRegion", "us-east-1");
        buf_adds(&s3->xml, "</Bucket>");
    }
    buf_adds(&s3->xml, "</Buckets>");

    if (truncated)
        s3_xml(s3, "ContinuationToken", buckets[count - 1].name);
    if (s3_has_parameter(s3, "prefix") && !s3_xml_forbids(buf_text(prefix), prefix->len))
        s3_xml(s3, "Prefix", buf_text(prefix));
    s3_respond(s3, 200);
}

void s3_list_buckets(struct s3 *s3)
{
    uint64_t max = UINT64_MAX; /* This value means that the request sets no limit. */
    if (!input_number(s3->req, "max-buckets", &max))
        s3_refuse(s3, S3_InvalidArgument, NULL);
    else if (!max || (max > MAX_BUCKETS_LIMIT && max != UINT64_MAX))
        s3_refuse(s3, S3_InvalidArgument, "max-buckets must be 1 to 10000");
    else
        s3_find_buckets_eager(s3, "prefix", "continuation-token", max, send_buckets);
}
