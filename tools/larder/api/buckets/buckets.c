/* Lists, creates and removes buckets; see buckets.h. */
#include "tools/larder/api/buckets/buckets.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/json.h"
#include "common/format/xml.h"
#include "tools/larder/api/buckets/bucket_route.h"
#include "tools/larder/api/buckets/object_acls.h"
#include "tools/larder/api/client.h"

/* The number of versions that one call examines, and what the request for a bucket counts as. */
enum { EXAMINED_MAX = 10000, COST_OF_BUCKET = 50 };

const struct bucket_public_reason bucket_public_reasons[BUCKET_PUBLIC_REASONS] = {
    {PUBLIC_BY_POLICY, "policy", "policy"},
    {PUBLIC_BY_ACL, "acl", "ACL"},
    {PUBLIC_BY_ANONYMOUS, "anonymous", "anonymous access key"},
    {PUBLIC_BY_ANONYMOUS_PREFIX, "anonymous-prefix", "anonymous access key, for a prefix"},
    {PUBLIC_BY_OPEN_STORE, "open", "the store has no access keys"},
    {PUBLIC_BY_ADDRESSES, "policy-addresses", "policy, from certain addresses"},
    {PUBLIC_BY_OBJECT_ACL, "object-acl", "ACL of an object"}};

const char *buckets_versioning_name(enum bucket_versioning state)
{
    if (state == BUCKET_VERSIONED)
        return "on";
    if (state == BUCKET_SUSPENDED)
        return "suspended";
    return state == BUCKET_UNVERSIONED ? "off" : NULL;
}

/* --- Listing --- */

/* Collects the buckets of all pages. */
struct listing {
    struct client *client;
    const char *only;              /* The one bucket that is wanted, or NULL. */
    struct buf items;              /* An array of struct bucket_summary. */
    char last[KEY_BUCKET_MAX + 1]; /* The name after which the next page begins. */
    struct buf *why;
};

static uint64_t read_figure(const struct json *json, const char *name)
{
    return json_member(json, name) ? json_unsigned(json, name) : BUCKET_NO_FIGURE;
}

static void read_public(struct bucket_summary *bucket, const struct json *reasons)
{
    bucket->is_public_known = json_is_list(reasons);
    for (size_t i = 0; i < json_count(reasons); i++) {
        const char *name = json_text(json_item(reasons, i));
        for (size_t j = 0; name && j < BUCKET_PUBLIC_REASONS; j++)
            if (!strcmp(name, bucket_public_reasons[j].name))
                bucket->public_by |= bucket_public_reasons[j].bit;
    }

    /* A reason that only a newer master knows must not make the bucket look private. */
    bucket->is_public_known &= bucket->public_by || !json_count(reasons);
}

/* `json` is NULL if only the name is known. */
static void add_bucket(struct listing *listing, const char *name, const struct json *json)
{
    struct bucket_summary bucket = {.objects = read_figure(json, "objects"),
                                    .bytes = read_figure(json, "bytes"),
                                    .version_bytes = read_figure(json, "version_bytes"),
                                    .upload_bytes = read_figure(json, "upload_bytes"),
                                    .quota = read_figure(json, "quota"),
                                    .has_unsized = json_unsigned(json, "unsized") > 0,
                                    .versioning = BUCKET_UNKNOWN,
                                    .public_writes =
                                        json_bool(json_member(json, "public_writes"), false)};

    for (enum bucket_versioning state = BUCKET_UNVERSIONED; state <= BUCKET_SUSPENDED; state++)
        if (!strcmp(string_member(json, "versioning"), buckets_versioning_name(state)))
            bucket.versioning = state;
    read_public(&bucket, json_member(json, "public"));
    bucket.has_unexamined_objects = bucket.is_public_known && !bucket.public_by &&
                                    !json_bool(json_member(json, "ignores_object_acls"), false);

    (void)snprintf(bucket.name, sizeof bucket.name, "%s", name);
    memcpy(listing->last, bucket.name, sizeof listing->last);
    if (!listing->only || !strcmp(name, listing->only))
        buf_add(&listing->items, &bucket, sizeof bucket);
}

/* Sends a GET whose query is `start`, followed by the encoded `name`. Returns whether the response
 * is a 200. The caller must free *root in any case. */
static bool request(struct listing *listing, const char *start, const char *name, struct xml **root)
{
    SCOPED_BUF query = {};
    *root = NULL;
    buf_adds(&query, start);
    key_encode(&query, name, strlen(name));

    enum status st = bucket_route_get(listing->client, "", query.data, root);
    if (!st && client_status(listing->client) == 200)
        return true;
    bucket_route_why(listing->client, st, *root, listing->why);
    return false;
}

/* Uses S3's ListBuckets, which reports only the name of the bucket `listing->only`. */
static bool list_names(struct listing *listing)
{
    SCOPED_XML *root = NULL;
    bool listed = request(listing, "prefix=", listing->only, &root);
    const struct xml *all = xml_child(root, "Buckets");
    if (listed && !all)
        buf_adds(listing->why, ": the master's list of buckets is too long, or is invalid");

    for (const struct xml *item = xml_child(all, "Bucket"); item; item = xml_next(item))
        if (xml_text(item, "Name"))
            add_bucket(listing, xml_text(item, "Name"), NULL);
    return listed && all;
}

/* Sets *more if another page follows. */
static bool read_page(struct listing *listing, struct bucket_list *list, bool *more)
{
    SCOPED_XML *error = NULL;
    bool fetched;
    if (listing->only)
        fetched = request(listing, "summary&name=", listing->only, &error);
    else
        fetched = request(listing, "summary&after=", listing->last, &error);

    SCOPED_JSON *json = fetched ? client_json(listing->client) : NULL;
    const struct json *buckets = json_member(json, "buckets");
    bool valid = json_is_list(buckets);
    if (fetched && !valid)
        buf_addf(listing->why, ": %s sent an invalid response", client_responder(listing->client));

    for (size_t i = 0; i < json_count(buckets); i++)
        add_bucket(listing, string_member(json_item(buckets, i), "name"), json_item(buckets, i));

    list->is_counted &= json_bool(json_member(json, "whole"), false);
    list->is_current &= json_bool(json_member(json, "current"), false);
    if (list->age_seconds < json_unsigned(json, "age_seconds"))
        list->age_seconds = json_unsigned(json, "age_seconds");
    *more =
        !listing->only && json_count(buckets) && json_bool(json_member(json, "truncated"), false);
    return valid;
}

bool buckets_summarize(struct client *client, const char *name, struct bucket_list *list,
                       struct buf *why)
{
    struct listing listing = {.client = client, .only = name, .why = why};
    bool listed = true;
    *list = (struct bucket_list){.is_counted = true, .is_current = true};
    buf_clear(why);

    for (bool more = true; listed && more;)
        listed = read_page(&listing, list, &more);

    list->items = (void *)listing.items.data;
    list->count = listing.items.len / sizeof *list->items;
    return listed;
}

void buckets_examine_objects(struct client *client, struct bucket_list *list)
{
    uint64_t budget = EXAMINED_MAX;
    for (size_t i = 0; i < list->count && budget / 2 >= COST_OF_BUCKET; i++) {
        struct bucket_summary *bucket = &list->items[i];

        /* A bucket leaves half of the budget to the later ones, even if its count is outdated. */
        uint64_t reserved = i + 1 < list->count ? budget / 2 : 0;
        uint64_t share = budget - reserved;
        bool is_too_large =
            list->count > 1 && bucket->objects != BUCKET_NO_FIGURE && bucket->objects > share;
        if (!bucket->has_unexamined_objects || is_too_large)
            continue;

        share -= COST_OF_BUCKET;
        enum object_exposure exposure = object_acls_examine(client, bucket->name, &share);
        budget = reserved + share;
        bucket->has_unexamined_objects = exposure == OBJECTS_UNKNOWN;
        if (exposure == OBJECTS_PUBLIC)
            bucket->public_by |= PUBLIC_BY_OBJECT_ACL;
    }
}

void buckets_free(struct bucket_list *list)
{
    free(list->items);
    *list = (struct bucket_list){};
}

/* --- Describing a list --- */

void buckets_add_public(struct buf *out, const struct bucket_summary *bucket)
{
    if (!bucket->is_public_known)
        buf_adds(out, "?");
    else if (bucket->has_unexamined_objects)
        buf_adds(out, "not by its settings");
    else if (!bucket->public_by)
        buf_adds(out, "no");
    else
        buf_adds(out, bucket->public_writes ? "yes, writable" : "yes");

    const char *before = " (";
    for (size_t i = 0; i < BUCKET_PUBLIC_REASONS; i++) {
        if (bucket->public_by & bucket_public_reasons[i].bit) {
            buf_addf(out, "%s%s", before, bucket_public_reasons[i].title);
            before = "; ";
        }
    }
    if (bucket->public_by)
        buf_addc(out, ')');
}

static void add_caveat_of_sizes(struct buf *out, const struct bucket_list *list)
{
    size_t start = out->len;
    bool missing = false, unsized = false;
    for (size_t i = 0; i < list->count; i++) {
        missing |= list->items[i].bytes == BUCKET_NO_FIGURE;
        unsized |= list->items[i].has_unsized;
    }

    if (list->count && !list->is_counted) {
        buf_adds(out, "The sizes are not known yet, because objects are being counted or moved, or "
                      "a shard does not respond.");
        return;
    }

    if (list->count && !list->is_current)
        buf_addf(out, "The sizes were counted %" PRIu64 " s ago, and the store has changed since. ",
                 list->age_seconds);
    if (missing)
        buf_addf(out, "A bucket has no size if %sthis access key may not list all of it. ",
                 list->is_current ? "" : "it had no objects then, or if ");
    if (unsized)
        buf_adds(out, "Objects whose size is not in the index are left out of the sizes. ");

    /* Remove the space after the last sentence. */
    if (out->len > start)
        buf_truncate(out, out->len - 1);
}

void buckets_add_caveat(struct buf *out, const struct bucket_list *list)
{
    size_t start = out->len;
    add_caveat_of_sizes(out, list);

    bool has_unexamined = false;
    for (size_t i = 0; i < list->count; i++)
        has_unexamined |= list->items[i].has_unexamined_objects;
    if (has_unexamined)
        buf_addf(out, "%s" BUCKETS_UNEXAMINED, out->len > start ? " " : "");
}

/* --- Single buckets --- */

bool buckets_exists(struct client *client, const char *name, bool *exists, struct buf *why)
{
    struct listing listing = {.client = client, .only = name, .why = why};
    buf_clear(why);
    bool listed = list_names(&listing);

    *exists = listing.items.len > 0;
    buf_free(&listing.items);
    return listed;
}

bool buckets_make(struct client *client, const char *name, struct buf *why)
{
    return bucket_route_change(client, "PUT", name, NULL, NULL, why);
}

bool buckets_give_up_settings(struct client *client, const char *name, struct buf *why)
{
    return bucket_route_change(client, "PUT", name, "give-up-lost-settings", NULL, why);
}

bool buckets_remove(struct client *client, const char *name, struct buf *why)
{
    return bucket_route_change(client, "DELETE", name, NULL, NULL, why);
}
