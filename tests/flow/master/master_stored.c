/*
 * Tests that a lookup which gets the metadata from the replicas never loses a version's lock.
 *
 * The index has the record of an object with three replicas, but not its metadata. Each replica
 * votes with the headers of its response to a HEAD. If the replicas may have lost the lock of a
 * version, the lookup reports a legal hold instead. The lookup saves its result in the index only
 * if that result is final.
 */
#include <string.h>

#include "common/http/client/http_client.h"
#include "common/protocol/headers.h"
#include "master/buckets/settings.h"
#include "master/context.h"
#include "master/index/cache/index_prefetch.h"
#include "master/index/index_object.h"
#include "master/index/trust.h"
#include "master/objects/stored.h"
#include "master/objects/versions/sidecar.h"
#include "master/repair/locked_record.h"
#include "master/shards/map/shards.h"
#include "master/volumes/volume_request.h"
#include "master/volumes/volumes.h"
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"

enum replica {
    MISSING,    /* The volume responds with 404. A row's omitted replicas are missing. */
    FAILING,    /* The volume responds with 500. */
    BARE,       /* The file has lost its attributes, which hold its MD5 and its lock. */
    UNVERIFIED, /* The file is bare, and the volume cannot confirm its size. */
    COMPLIANCE, /* The file has its MD5, and a retention in this mode. */
    GOVERNANCE
};
/* The bucket has object lock, or has none, or the master does not know its settings. */
enum bucket { LOCKING, PLAIN, UNKNOWN };

static const struct row {
    const char *name;
    enum replica replicas[3];
    enum bucket bucket; /* LOCKING by default. */
    bool is_unversioned;

    /* The expected result of the lookup. */
    enum status status;
    bool has_legal_hold;
    bool has_retention;
    bool is_saved; /* The lookup tries to save the result in the index. */
} rows[] = {
    {.name = "one replica has the lock",
     .replicas = {BARE, COMPLIANCE, BARE},
     .has_retention = true,
     .is_saved = true},
    {.name = "all replicas are bare",
     .replicas = {BARE, BARE, BARE},
     .has_legal_hold = true,
     .is_saved = true},
    {.name = "the last replica is bare",
     .replicas = {BARE, MISSING, MISSING},
     .has_legal_hold = true,
     .is_saved = true},
    {.name = "the locks differ",
     .replicas = {COMPLIANCE, GOVERNANCE, MISSING},
     .has_legal_hold = true,
     .has_retention = true,
     .is_saved = true},
    {.name = "a failing replica may have the lock",
     .replicas = {BARE, BARE, FAILING},
     .status = ST_UNAVAILABLE},
    {.name = "the settings are unknown",
     .replicas = {BARE, BARE, BARE},
     .bucket = UNKNOWN,
     .status = ST_UNAVAILABLE},
    {.name = "a certain lock needs no settings",
     .replicas = {COMPLIANCE},
     .bucket = UNKNOWN,
     .has_retention = true,
     .is_saved = true},
    {.name = "the bucket has no object lock",
     .replicas = {BARE, BARE, BARE},
     .bucket = PLAIN,
     .is_saved = true},
    {.name = "the object is no version",
     .replicas = {BARE, BARE, BARE},
     .is_unversioned = true,
     .is_saved = true},
    {.name = "one vote is not final",
     .replicas = {COMPLIANCE, BARE, FAILING},
     .has_retention = true},
    {.name = "two votes are final",
     .replicas = {COMPLIANCE, COMPLIANCE, FAILING},
     .has_retention = true,
     .is_saved = true},
    {.name = "a dispute is not final",
     .replicas = {COMPLIANCE, GOVERNANCE, FAILING},
     .bucket = PLAIN,
     .has_retention = true},
    {.name = "the file may be truncated", .replicas = {UNVERIFIED}, .bucket = PLAIN},
    {.name = "no replica responds",
     .replicas = {FAILING, FAILING, FAILING},
     .status = ST_UNAVAILABLE},
};

static const struct row *current; /* The fakes respond as this row says. */
static struct http_call_spec pending_head;
static enum replica asked_replica;
static bool has_tried_to_save;

/* --- The master --- */

FAKE(enum status, index_get_object, struct index *, const struct key *, struct record *rec,
     struct buf *, struct meta *)
{
    static const char *const locations[] = {"a:1", "b:1", "c:1"};
    *rec = (struct record){.state = KEY_LIVE,
                           .generation = 5,
                           .naming = current->is_unversioned ? NAMING_LARDER : NAMING_VERSION};
    FOR_EACH (location, locations)
        ck_assert(!record_add_file(rec, replica_at(*location)));
    return ST_NO_METADATA;
}

FAKE(const struct bucket_settings *, bucket_settings_of, const struct master *, const char *,
     size_t)
{
    static char lock[] = "<ObjectLockConfiguration/>";
    static const struct bucket_settings buckets[] = {
        [LOCKING] = {.bucket = "b", .text[SETTING_OBJECT_LOCK] = lock},
        [PLAIN] = {.bucket = "b"},
        [UNKNOWN] = {.bucket = "b", .unknown = true}};
    return &buckets[current->bucket];
}

FAKE(bool, index_should_prefetch, struct index *, const struct index_lookup *)
{
    return false;
}

FAKE(bool, shards_is_here, struct shards *, const struct key *)
{
    return true;
}

FAKE(bool, trust_must_confirm, const struct master *)
{
    return false;
}

FAKE(void, sidecar_apply_eager, struct worker *, struct stored *, void (*done)(void *, enum status),
     void *arg)
{
    done(arg, ST_OK);
}

/* This is the first step of saving the metadata. It fails, so that the save ends there. */
FAKE(enum status, locked_record_open, struct locked_record *)
{
    has_tried_to_save = true;
    return ST_BUSY;
}

/* --- The volumes --- */

FAKE(enum volume_state, volumes_state, struct volumes *, const char *)
{
    return VOLUME_UP;
}

FAKE(enum volume_kind, volumes_kind, struct volumes *, const char *)
{
    return VOLUME_LARDER;
}

FAKE(struct http_call *, volume_request, struct worker *, const char *location, const char *,
     const struct http_call_spec *spec)
{
    asked_replica = current->replicas[*location - 'a']; /* "a:1" is the first replica. */
    pending_head = *spec;
    return (void *)&pending_head;
}

FAKE(int, http_call_status, const struct http_call *)
{
    if (asked_replica == MISSING)
        return 404;
    if (asked_replica == FAILING)
        return 500;
    return 200;
}

static bool has_attributes(enum replica replica)
{
    return replica == COMPLIANCE || replica == GOVERNANCE;
}

FAKE(const char *, http_call_header, const struct http_call *, const char *name)
{
    if (!strcmp(name, "Content-MD5") && has_attributes(asked_replica))
        return "336311a016184326ddbdd61edd4eeb52";
    if (!strcmp(name, HEADER_UNVERIFIED) && asked_replica == UNVERIFIED)
        return "1";
    return !strcmp(name, "Content-Length") ? "10" : NULL;
}

FAKE(void, http_call_each_header, const struct http_call *,
     void (*fn)(void *, const char *, const char *), void *arg)
{
    if (asked_replica == COMPLIANCE)
        fn(arg, "Larder-Retention", "COMPLIANCE 99999999999999");
    if (asked_replica == GOVERNANCE)
        fn(arg, "Larder-Retention", "GOVERNANCE 99999999999999");
}

/* --- The test --- */

static void store_status(void *result, enum status st)
{
    *(enum status *)result = st;
}

static bool has_header(const struct stored *object, const char *text)
{
    return object->meta.headers && strstr(object->meta.headers, text);
}

/* The lookup may send the next HEAD from the callback of the previous HEAD. */
static void respond_to_all_heads(void)
{
    while (pending_head.done) {
        const struct http_call_spec call = pending_head;
        pending_head.done = NULL;
        call.done(call.arg, (void *)&pending_head, ST_OK);
    }
}

TEST(a_version_whose_lock_is_uncertain_gets_a_legal_hold)
{
    struct master master = {};
    struct worker worker = {.master = &master};
    FOR_EACH (row, rows) {
        struct stored object = {};
        enum status st = ST_INTERNAL;
        current = row;
        has_tried_to_save = false;
        ck_row(!key_from_bytes(&object.key, "/b/k", strlen("/b/k")));

        stored_find_eager(&worker, &object, store_status, &st);
        respond_to_all_heads();

        ck_row(st == row->status);
        ck_row(has_header(&object, "Larder-Legal-Hold: ON") == row->has_legal_hold);
        ck_row(has_header(&object, "Larder-Retention") == row->has_retention);
        ck_row(has_tried_to_save == row->is_saved);
        stored_free(&object);
    }
}

int main(void)
{
    return run_tests();
}
