/*
 * A lookup asks the replicas for metadata that the index lacks, and never loses a version's lock.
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
    enum bucket bucket;
    enum status status;
    bool is_unversioned;
    /* The result has a legal hold, has a retention, and is to be saved in the index. */
    bool is_held, is_retained, is_saved;
} rows[] = {
    {"one replica has the lock", {BARE, COMPLIANCE, BARE}, .is_retained = true, .is_saved = true},
    {"all replicas are bare", {BARE, BARE, BARE}, .is_held = true, .is_saved = true},
    {"the last replica is bare", {BARE, MISSING, MISSING}, .is_held = true, .is_saved = true},
    {"the locks differ",
     {COMPLIANCE, GOVERNANCE, MISSING},
     .is_held = true,
     .is_retained = true,
     .is_saved = true},
    {"a failing replica may have the lock", {BARE, BARE, FAILING}, .status = ST_UNAVAILABLE},
    {"the settings are unknown", {BARE, BARE, BARE}, UNKNOWN, .status = ST_UNAVAILABLE},
    {"a certain lock needs no settings",
     {COMPLIANCE},
     UNKNOWN,
     .is_retained = true,
     .is_saved = true},
    {"the bucket has no object lock", {BARE, BARE, BARE}, PLAIN, .is_saved = true},
    {"the object is no version", {BARE, BARE, BARE}, .is_unversioned = true, .is_saved = true},
    {"one vote is not final", {COMPLIANCE, BARE, FAILING}, .is_retained = true},
    {"two votes are final",
     {COMPLIANCE, COMPLIANCE, FAILING},
     .is_retained = true,
     .is_saved = true},
    {"a dispute is not final", {COMPLIANCE, GOVERNANCE, FAILING}, PLAIN, .is_retained = true},
    {"the file may be truncated", {UNVERIFIED}, .bucket = PLAIN},
    {"no replica responds", {FAILING, FAILING, FAILING}, .status = ST_UNAVAILABLE},
};

static const struct row *current;
static struct http_call_spec pending;
static enum replica asked;
static bool has_tried_to_save;

/* --- The master --- */

FAKE(enum status, index_get_object, struct index *index UNUSED, const struct key *key UNUSED,
     struct record *rec, struct buf *text UNUSED, struct meta *meta UNUSED)
{
    static const char *const locations[] = {"a:1", "b:1", "c:1"};
    *rec = (struct record){.state = KEY_LIVE,
                           .generation = 5,
                           .naming = current->is_unversioned ? NAMING_LARDER : NAMING_VERSION};
    FOR_EACH (location, locations)
        ck_assert(!record_add_file(rec, replica_at(*location)));
    return ST_NO_METADATA;
}

FAKE(const struct bucket_settings *, bucket_settings_of, const struct master *master UNUSED,
     const char *path UNUSED, size_t len UNUSED)
{
    static char lock[] = "<ObjectLockConfiguration/>";
    static const struct bucket_settings buckets[] = {
        [LOCKING] = {.bucket = "b", .text[SETTING_OBJECT_LOCK] = lock},
        [PLAIN] = {.bucket = "b"},
        [UNKNOWN] = {.bucket = "b", .unknown = true}};
    return &buckets[current->bucket];
}

FAKE(bool, index_should_prefetch, struct index *index UNUSED,
     const struct index_lookup *lookup UNUSED)
{
    return false;
}

FAKE(bool, shards_is_here, struct shards *shards UNUSED, const struct key *key UNUSED)
{
    return true;
}

FAKE(bool, trust_must_confirm, const struct master *master UNUSED)
{
    return false;
}

FAKE(void, sidecar_apply_eager, struct worker *worker UNUSED, struct stored *object UNUSED,
     void (*done)(void *, enum status), void *arg)
{
    done(arg, ST_OK);
}

/* This is the first step of saving the metadata. It fails, so that the save ends there. */
FAKE(enum status, locked_record_open, struct locked_record *entry UNUSED)
{
    has_tried_to_save = true;
    return ST_BUSY;
}

/* --- The volumes --- */

FAKE(enum volume_state, volumes_state, struct volumes *volumes UNUSED, const char *location UNUSED)
{
    return VOLUME_UP;
}

FAKE(enum volume_kind, volumes_kind, struct volumes *volumes UNUSED, const char *location UNUSED)
{
    return VOLUME_LARDER;
}

FAKE(struct http_call *, volume_request, struct worker *worker UNUSED, const char *location,
     const char *path UNUSED, const struct http_call_spec *spec)
{
    asked = current->replicas[*location - 'a'];
    pending = *spec;
    return (void *)&pending;
}

FAKE(int, http_call_status, const struct http_call *call UNUSED)
{
    return asked == MISSING ? 404 : asked == FAILING ? 500 : 200;
}

FAKE(const char *, http_call_header, const struct http_call *call UNUSED, const char *name)
{
    if (!strcmp(name, "Content-MD5") && asked >= COMPLIANCE)
        return "336311a016184326ddbdd61edd4eeb52";
    if (!strcmp(name, HEADER_UNVERIFIED) && asked == UNVERIFIED)
        return "1";
    return !strcmp(name, "Content-Length") ? "10" : NULL;
}

FAKE(void, http_call_each_header, const struct http_call *call UNUSED,
     void (*fn)(void *, const char *, const char *), void *arg)
{
    if (asked >= COMPLIANCE)
        fn(arg, "Larder-Retention",
           asked == COMPLIANCE ? "COMPLIANCE 99999999999999" : "GOVERNANCE 99999999999999");
}

/* --- The test --- */

static void found(void *result, enum status st)
{
    *(enum status *)result = st;
}

static bool has_header(const struct stored *object, const char *text)
{
    return object->meta.headers && strstr(object->meta.headers, text);
}

START_TEST(a_version_whose_lock_is_uncertain_gets_a_legal_hold)
{
    struct master master = {0};
    struct worker worker = {.master = &master};
    FOR_EACH (row, rows) {
        struct stored object = {0};
        enum status st = ST_INTERNAL;
        current = row;
        has_tried_to_save = false;
        ck_row(!key_from_bytes(&object.key, "/b/k", strlen("/b/k")));

        stored_find_eager(&worker, &object, found, &st);
        /* Respond to each HEAD. The callback may send the next one. */
        while (pending.done) {
            const struct http_call_spec call = pending;
            pending.done = NULL;
            call.done(call.arg, (void *)&pending, ST_OK);
        }

        ck_row(st == row->status);
        ck_row(has_header(&object, "Larder-Legal-Hold: ON") == row->is_held);
        ck_row(has_header(&object, "Larder-Retention") == row->is_retained);
        ck_row(has_tried_to_save == row->is_saved);
        stored_free(&object);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_version_whose_lock_is_uncertain_gets_a_legal_hold, NULL};
    Suite *suite = suite_create("stored");
    suite_case(suite, "stored", tests);
    return suite_run(suite);
}
