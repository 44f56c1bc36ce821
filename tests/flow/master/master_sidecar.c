/*
 * Tests how a version's properties change, and when its lock keeps it from being destroyed.
 *
 * An object's file never changes, so a later change of its tags, retention or legal hold is stored
 * in a sidecar. That is an internal object with all properties of one version. It is lost if
 * neither the index nor a volume has its content, and the version's hold then reads as LOST.
 *
 * `larder import` gives each object a stamp. An import may change a property only if the stamp and
 * the old value are still those that it has seen. When a user sets a lock, the stamp is disowned:
 * its second half becomes dashes.
 */
#include "common/format/objects/import_stamp.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/tags.h"
#include "master/buckets/settings.h"
#include "master/index/clock.h"
#include "master/index/index_object.h"
#include "master/objects/failed_write.h"
#include "master/objects/put/put.h"
#include "master/objects/reader.h"
#include "master/objects/stored.h"
#include "master/objects/text_source.h"
#include "master/objects/versions/sidecar.h"
#include "master/shards/map/shards.h"
#include "master/volumes/webdav_limits.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/unit/rows.h"

/* The trusted time is 100, and the system clock is far ahead of it. A retention is a mode, followed
 * by the time in milliseconds at which it ends. */
#define GOVERNED        PROPERTY_RETENTION ": GOVERNANCE 101\n"
#define COMPLIANT       PROPERTY_RETENTION ": COMPLIANCE 101\n"
#define RETENTION_ENDED PROPERTY_RETENTION ": COMPLIANCE 100\n"
#define MALFORMED       PROPERTY_RETENTION ": FOREVER 1\n"
#define HELD            PROPERTY_LEGAL_HOLD ": ON\n"
#define RELEASED        PROPERTY_LEGAL_HOLD ": OFF\n"
#define LOST            PROPERTY_LEGAL_HOLD ": " SIDECAR_LOST "\n"
#define TAGGED          PROPERTY_TAGS ": a=1\n"
#define LOST_TAGS       PROPERTY_TAGS ": " TAGS_LOST "\n"
#define NOT_A_PROPERTY  "Cache-Control: no-cache\n"
#define STAMP           "0123456789abcdef0123456789abcdef"
#define NEXT_STAMP      "fedcba9876543210fedcba9876543210"
#define STAMPED         IMPORT_STAMP ": " STAMP "\n"
#define RESTAMPED       IMPORT_STAMP ": " NEXT_STAMP "\n"
#define DISOWNED        IMPORT_STAMP ": 0123456789abcdef----------------\n"

enum { GENERATION = 7 };

static char document[] = "a document";
static const struct bucket_settings locked = {.versioning = VERSIONING_ENABLED,
                                              .parsed[SETTING_OBJECT_LOCK] = document};
static const struct bucket_settings versioned = {.versioning = VERSIONING_ENABLED};
static const struct bucket_settings unknown = {.unknown = true, .versioning = VERSIONING_ENABLED};
static const struct bucket_settings plain;

struct row {
    const char *name;

    /* The version. */
    const char *headers;                  /* Its stored headers. */
    const struct bucket_settings *bucket; /* `locked` by default */
    bool is_null;                         /* It was written while versioning was not enabled. */
    bool is_marker;                       /* It is a delete marker. */

    /* Its sidecar. */
    const char *sidecar;   /* The lines in it, or NULL if there is no sidecar. */
    bool only_in_body;     /* The lines are not among the sidecar's own headers. */
    bool is_lost;          /* Its only replica is corrupt. */
    bool is_on_its_way;    /* Another shard is still handing over the key's versions. */
    bool has_failed_write; /* An earlier write of a sidecar has failed, and may have left files. */

    /* The request. */
    struct sidecar_operation change;
    bool bypass;            /* It asks to bypass a governance retention. */
    const char *import_saw; /* An import makes the change, and has seen this value. */

    /* The failures. */
    enum status lookup_error, index_error, write_error;
    enum status settle_error; /* What an earlier failed write has left cannot be cleared. */
    unsigned failing_reads;   /* This many reads of the sidecar's body fail. */

    /* The expected outcome. */
    enum status st;     /* ST_OK by default */
    const char *result; /* The lines that are stored or read, or NULL for none. */
};

/* The fakes respond as this row says. */
static const struct row *row;

/* The fakes record here what has happened. */
static struct outcome {
    unsigned ends, reads;
    enum status st;
    bool has_lines;
    struct buf lines;
} outcome;

static struct version_id version_of_row(void)
{
    return version_id_of(GENERATION, row->is_null ? NAMING_LARDER : NAMING_VERSION);
}

static bool is_sidecar(const struct key *key)
{
    struct key sidecar;
    return !version_sidecar_key(&sidecar, &fake_key, GENERATION) &&
           !strcmp(key->bytes, sidecar.bytes);
}

static struct meta sidecar_meta(void)
{
    SCOPED_BUF body = {};
    properties_select(&body, row->sidecar);
    return (struct meta){.stored_size = body.len, .headers = row->only_in_body ? "" : row->sidecar};
}

static void record_end(void *, enum status st)
{
    outcome.ends++;
    outcome.st = st;
}

/* --- Other modules --- */

const struct edit_flow put_flow;

uint64_t clock_earliest_ms(const struct master *)
{
    return 100;
}

uint64_t clock_latest_ms(const struct master *)
{
    return loop_wall_ms();
}

const struct bucket_settings *bucket_settings_of(const struct master *, const char *, size_t)
{
    return row->bucket ? row->bucket : &locked;
}

void stored_find_eager(struct worker *, struct stored *object,
                       void (*found)(void *arg, enum status st), void *arg)
{
    if (is_sidecar(&object->key)) {
        object->meta = sidecar_meta();
    } else {
        ck_assert_str_eq(object->key.bytes, fake_key.bytes);
        ck_assert(version_id_equal(object->version, version_of_row()));
        object->rec = (struct record){.generation = GENERATION,
                                      .naming = row->is_null ? NAMING_LARDER : NAMING_VERSION};
        object->meta.headers = row->headers;
    }
    found(arg, row->lookup_error);
}

void stored_free(struct stored *object)
{
    buf_free(&object->text);
}

bool stored_may_be_outdated(const struct master *, const struct stored *)
{
    return true;
}

enum status index_get_object(struct index *, const struct key *key, struct record *rec,
                             struct buf *, struct meta *meta)
{
    record_init(rec);
    if (!row->sidecar || !is_sidecar(key))
        return ST_NOT_FOUND;
    *meta = sidecar_meta();
    return row->index_error;
}

enum status index_get_all(struct index *, const struct key *key, struct record *rec)
{
    ck_assert(is_sidecar(key));
    *rec = (struct record){.state = KEY_LIVE, .suspect = row->is_lost};
    ck_assert_int_eq(record_add_file(rec, replica_at("v1:1")), ST_OK);
    rec->bad.corrupt = row->is_lost;
    return row->index_error == ST_IO ? ST_IO : ST_OK;
}

bool index_may_have_history(const struct index *, const struct key *)
{
    return true;
}

bool index_has_versions(const struct index *)
{
    return true;
}

enum status webdav_check_versions(struct volumes *, char[VOLUMES_WHY])
{
    return ST_CONFLICT;
}

bool shards_awaits_history(struct shards *, const struct key *)
{
    return row->is_on_its_way;
}

bool shards_is_here(struct shards *, const struct key *key)
{
    return !is_sidecar(key) || row->sidecar;
}

void failed_write_settle_eager(struct edit *edit,
                               void (*done)(void *edit, enum status st, const char *why))
{
    done(edit, row->settle_error, NULL);
}

bool failed_write_outranks(const struct record *)
{
    return row->has_failed_write;
}

static struct http_source fake_source;
static void (*body_read)(void *arg, enum status st);
static void *body_reader;

struct http_source *reader_collect(struct worker *, const char *, const struct stored *,
                                   struct buf *into, void (*done)(void *arg, enum status st),
                                   void *arg)
{
    outcome.reads++;
    if (outcome.reads > row->failing_reads)
        buf_adds(into, row->sidecar);
    body_read = done;
    body_reader = arg;
    return &fake_source;
}

void reader_free(struct http_source *)
{
}

struct http_source *text_source_new(struct loop *, const char *text, size_t len)
{
    buf_add(&outcome.lines, text, len);
    return &fake_source;
}

void text_source_free(struct http_source *)
{
}

void edit_submit(struct worker *, const struct key *key, const struct edit_flow *flow,
                 const struct edit_operation *op)
{
    ck_assert(is_sidecar(key));
    ck_assert(flow == &put_flow);
    ck_assert(op->nested);
    ck_assert(op->put->overwrite);
    ck_assert_str_eq(op->put->headers ? op->put->headers : "", buf_text(&outcome.lines));
    op->put->add_index_headers(op->arg, &outcome.lines);
    outcome.has_lines = true;
    op->done(op->arg, row->write_error, NULL, "");
}

void edit_end(struct edit *edit, enum status st, const char *)
{
    record_end(edit, st);
}

/* --- Tests --- */

static void check_and_reset_outcome(void)
{
    const char *lines = outcome.has_lines ? buf_text(&outcome.lines) : "nothing";
    const char *expected_lines = row->result ? row->result : "nothing";
    ck_row(outcome.ends == 1);
    ck_assert_msg(outcome.st == row->st, "%s: %s", row->name, status_text(outcome.st));
    ck_assert_msg(strcmp(lines, expected_lines) == 0, "%s: %s", row->name, lines);

    buf_free(&outcome.lines);
    outcome = (struct outcome){};
}

static struct edit new_edit(void)
{
    static struct edit_version named = {.rec = {.state = KEY_LIVE, .generation = GENERATION}};
    if (row->is_marker)
        named.rec.naming = NAMING_MARKER;
    else if (row->is_null)
        named.rec.naming = NAMING_LARDER;
    else
        named.rec.naming = NAMING_VERSION;
    return (struct edit){.worker = &fake_worker,
                         .key = fake_key,
                         .named = &named,
                         .op = {.version = version_of_row(), .bypass_governance = row->bypass}};
}

static void lock_checked(void *edit, enum status st, const char *why)
{
    ck_row((st != ST_OK) == (why != NULL)); /* A refusal has a reason, and a success has none. */
    record_end(edit, st);
}

TEST(a_version_is_destroyed_only_if_its_lock_allows)
{
    static const struct row rows[] = {
        {.name = "no lock", .headers = TAGGED, .st = ST_OK},
        {.name = "governance", .headers = GOVERNED, .st = ST_OBJECT_LOCKED},
        {.name = "governance with a bypass", .headers = GOVERNED, .bypass = true},
        {.name = "compliance with a bypass",
         .headers = COMPLIANT,
         .bypass = true,
         .st = ST_OBJECT_LOCKED},
        {.name = "the retention has ended", .headers = RETENTION_ENDED RELEASED, .st = ST_OK},
        {.name = "a hold outlasts the retention",
         .headers = RETENTION_ENDED HELD,
         .bypass = true,
         .st = ST_OBJECT_LOCKED},
        {.name = "a hold outranks a bypass",
         .headers = GOVERNED HELD,
         .bypass = true,
         .st = ST_OBJECT_LOCKED},
        {.name = "a retention outlasts the hold",
         .headers = COMPLIANT RELEASED,
         .st = ST_OBJECT_LOCKED},
        {.name = "a locked null version", .headers = HELD, .is_null = true, .st = ST_OBJECT_LOCKED},
        {.name = "a lock outlasts the bucket's setting",
         .headers = HELD,
         .bucket = &versioned,
         .st = ST_OBJECT_LOCKED},

        /* If the lock cannot be read, the version stays, unless it cannot have a lock. */
        {.name = "a delete marker", .headers = "", .is_marker = true, .lookup_error = ST_NOT_FOUND},
        {.name = "a malformed lock", .headers = MALFORMED, .bypass = true, .st = ST_UNAVAILABLE},
        {.name = "the volumes are down",
         .headers = "",
         .lookup_error = ST_IO,
         .st = ST_UNAVAILABLE},
        {.name = "the volumes are down, without object lock",
         .headers = "",
         .lookup_error = ST_IO,
         .bucket = &versioned},
        {.name = "lost", .headers = LOST, .bypass = true, .st = ST_UNAVAILABLE},
        {.name = "lost, for the null version",
         .headers = LOST,
         .is_null = true,
         .st = ST_UNAVAILABLE},
        {.name = "lost, without object lock", .headers = LOST, .bucket = &versioned},
        {.name = "lost, with unknown settings",
         .headers = LOST,
         .bucket = &unknown,
         .st = ST_UNAVAILABLE},
        {.name = "lost, and so are the settings",
         .headers = LOST,
         .bucket = &plain,
         .st = ST_UNAVAILABLE},
        {.name = "lost, without versioning", .headers = LOST, .bucket = &plain, .is_null = true},
    };

    FOR_EACH (next, rows) {
        row = next;
        struct edit edit = new_edit();

        sidecar_check_lock_eager(&edit, lock_checked);

        check_and_reset_outcome();
    }
}

/* An empty value removes the property. */
#define SET_RETENTION(text) .name = PROPERTY_RETENTION, .value = (text)
#define SET_HOLD(text)      .name = PROPERTY_LEGAL_HOLD, .value = (text)
#define SET_TAGS(text)      .name = PROPERTY_TAGS, .value = (text)

TEST(a_property_changes_only_as_the_lock_allows)
{
    static const struct row rows[] = {
        {.name = "add a retention",
         .headers = NOT_A_PROPERTY TAGGED HELD,
         .change = {SET_RETENTION("COMPLIANCE 101")},
         .result = TAGGED HELD COMPLIANT},
        {.name = "extend compliance",
         .headers = COMPLIANT,
         .change = {SET_RETENTION("COMPLIANCE 102")},
         .result = PROPERTY_RETENTION ": COMPLIANCE 102\n"},
        {.name = "shorten compliance",
         .headers = COMPLIANT,
         .change = {SET_RETENTION("COMPLIANCE 100")},
         .bypass = true,
         .st = ST_OBJECT_LOCKED},
        {.name = "weaken compliance to governance",
         .headers = COMPLIANT,
         .change = {SET_RETENTION("GOVERNANCE 200")},
         .bypass = true,
         .st = ST_OBJECT_LOCKED},
        {.name = "remove compliance",
         .headers = COMPLIANT,
         .change = {SET_RETENTION("")},
         .bypass = true,
         .st = ST_OBJECT_LOCKED},
        {.name = "replace what has ended",
         .headers = RETENTION_ENDED,
         .change = {SET_RETENTION("GOVERNANCE 101")},
         .result = GOVERNED},
        {.name = "shorten governance",
         .headers = GOVERNED,
         .change = {SET_RETENTION("GOVERNANCE 100")},
         .st = ST_OBJECT_LOCKED},
        {.name = "remove governance",
         .headers = GOVERNED,
         .change = {SET_RETENTION("")},
         .st = ST_OBJECT_LOCKED},
        {.name = "remove with a bypass",
         .headers = GOVERNED,
         .change = {SET_RETENTION("")},
         .result = "",
         .bypass = true},
        {.name = "change the mode",
         .headers = GOVERNED,
         .change = {SET_RETENTION("COMPLIANCE 101")},
         .st = ST_OBJECT_LOCKED},
        {.name = "change the mode with a bypass",
         .headers = GOVERNED,
         .change = {SET_RETENTION("COMPLIANCE 101")},
         .result = COMPLIANT,
         .bypass = true},
        {.name = "replace a malformed lock",
         .headers = MALFORMED,
         .change = {SET_RETENTION("GOVERNANCE 101")},
         .st = ST_UNAVAILABLE},
        {.name = "release a hold",
         .headers = COMPLIANT HELD,
         .change = {SET_HOLD("OFF")},
         .result = COMPLIANT RELEASED},
        {.name = "remove tags",
         .headers = COMPLIANT TAGGED HELD,
         .change = {SET_TAGS("")},
         .result = COMPLIANT HELD},
        {.name = "tag without object lock",
         .headers = HELD,
         .change = {SET_TAGS("a=1")},
         .result = HELD TAGGED,
         .bucket = &versioned},

        /* A change without effect stores nothing, unless a failed write may have left another
         * sidecar. */
        {.name = "repeat the retention",
         .headers = COMPLIANT,
         .change = {SET_RETENTION("COMPLIANCE 101")},
         .result = NULL},
        {.name = "repeat after a failed write",
         .headers = HELD,
         .change = {SET_HOLD("ON")},
         .result = HELD,
         .has_failed_write = true},
        {.name = "repeat with a failing index",
         .headers = HELD,
         .change = {SET_HOLD("ON")},
         .result = HELD,
         .index_error = ST_IO},
        {.name = "a failed write remains",
         .headers = "",
         .change = {SET_HOLD("ON")},
         .settle_error = ST_UNAVAILABLE,
         .st = ST_UNAVAILABLE},
        {.name = "the lookup fails",
         .headers = "",
         .change = {SET_HOLD("ON")},
         .lookup_error = ST_IO,
         .st = ST_IO},
        {.name = "the write fails",
         .headers = "",
         .change = {SET_HOLD("ON")},
         .result = HELD,
         .write_error = ST_IO,
         .st = ST_IO},

        {.name = "lost: tags do not unlock",
         .headers = LOST,
         .change = {SET_TAGS("a=1")},
         .result = LOST TAGGED},
        {.name = "lost: tags without object lock",
         .headers = LOST,
         .change = {SET_TAGS("a=1")},
         .result = TAGGED,
         .bucket = &versioned},
        {.name = "lost: the tags stay lost",
         .headers = LOST LOST_TAGS,
         .change = {SET_HOLD("OFF")},
         .result = LOST_TAGS RELEASED},
        {.name = "lost: delete the tags",
         .headers = LOST LOST_TAGS,
         .change = {SET_TAGS("")},
         .result = LOST},
        {.name = "lost: set the hold",
         .headers = COMPLIANT LOST,
         .change = {SET_HOLD("OFF")},
         .result = COMPLIANT RELEASED},
        {.name = "lost: repeat the retention",
         .headers = COMPLIANT LOST,
         .change = {SET_RETENTION("COMPLIANCE 101")},
         .result = COMPLIANT},
        {.name = "lost: remove the retention",
         .headers = COMPLIANT LOST,
         .change = {SET_RETENTION("")},
         .st = ST_OBJECT_LOCKED},

        {.name = "imported: tag",
         .headers = STAMPED,
         .change = {SET_TAGS("a=1")},
         .result = TAGGED STAMPED},
        {.name = "imported: release",
         .headers = STAMPED HELD,
         .change = {SET_HOLD("OFF")},
         .result = RELEASED STAMPED},
        {.name = "imported: remove the retention",
         .headers = STAMPED RETENTION_ENDED,
         .change = {SET_RETENTION("")},
         .result = STAMPED},
        {.name = "imported: retain",
         .headers = STAMPED,
         .change = {SET_RETENTION("GOVERNANCE 101")},
         .result = GOVERNED DISOWNED},
        {.name = "imported: repeat the hold",
         .headers = STAMPED HELD,
         .change = {SET_HOLD("ON")},
         .result = HELD DISOWNED},
        {.name = "imported: repeat it again",
         .headers = DISOWNED HELD,
         .change = {SET_HOLD("ON")},
         .result = NULL},
        {.name = "an import releases",
         .headers = STAMPED HELD,
         .change = {SET_HOLD("OFF")},
         .result = RELEASED RESTAMPED,
         .import_saw = "ON"},
        {.name = "an import missed a new stamp",
         .headers = DISOWNED HELD,
         .change = {SET_HOLD("ON")},
         .import_saw = "ON",
         .st = ST_CONDITION},
        {.name = "an import only stamps",
         .headers = STAMPED HELD,
         .change = {SET_HOLD("ON")},
         .result = HELD RESTAMPED,
         .import_saw = "ON"},
        {.name = "an import tags",
         .headers = STAMPED,
         .change = {SET_TAGS("a=1")},
         .result = TAGGED RESTAMPED,
         .import_saw = ""},
        {.name = "to an import, OFF is no hold",
         .headers = STAMPED RELEASED,
         .change = {SET_HOLD("ON")},
         .result = HELD RESTAMPED,
         .import_saw = ""},
        {.name = "an import missed a hold",
         .headers = STAMPED HELD,
         .change = {SET_HOLD("OFF")},
         .import_saw = "",
         .st = ST_CONDITION},
        {.name = "an import meets a user's object",
         .headers = HELD,
         .change = {SET_HOLD("OFF")},
         .import_saw = "ON",
         .st = ST_CONDITION},
        {.name = "an import cannot shorten",
         .headers = STAMPED COMPLIANT,
         .change = {SET_RETENTION("")},
         .import_saw = "COMPLIANCE 101",
         .st = ST_OBJECT_LOCKED},
    };

    FOR_EACH (next, rows) {
        row = next;
        struct edit *edit = calloc(1, sidecar_flow.size);
        struct sidecar_operation change = row->change;
        SCOPED_BUF import = {};
        /* An import's header has the new stamp, and a hash of the stamp and value that it saw. */
        if (row->import_saw)
            buf_addf(&import, NEXT_STAMP "%016" PRIx64,
                     import_stamp_condition(STAMP, row->import_saw, strlen(row->import_saw)));
        change.import = import.data;
        *edit = new_edit();
        edit->op.sidecar = &change;

        ck_assert_int_eq(sidecar_flow.check(edit), ST_OK);
        sidecar_flow.begin(edit);

        check_and_reset_outcome();
        if (row->st == ST_OK)
            ck_row(version_id_equal(edit->result.id, version_of_row()));
        sidecar_flow.free(edit);
        free(edit);
    }
}

/* An upload with large tags puts them in a sidecar, because a rebuild of the index would otherwise
 * lose them. */
TEST(the_sidecar_for_large_tags_keeps_the_lock)
{
    static const struct row tagged = {.name = "large tags", .result = COMPLIANT HELD TAGGED};
    row = &tagged;
    struct edit edit = new_edit();
    edit.rec.generation = GENERATION;

    sidecar_add_and_end(&edit, NOT_A_PROPERTY COMPLIANT HELD, "a=1");

    check_and_reset_outcome();
}

TEST(a_sidecar_overrides_the_version)
{
    static const struct row rows[] = {
        {.name = "no sidecar", .headers = NOT_A_PROPERTY HELD, .result = NOT_A_PROPERTY HELD},
        {.name = "in the index",
         .headers = NOT_A_PROPERTY HELD,
         .sidecar = COMPLIANT,
         .result = NOT_A_PROPERTY COMPLIANT},
        {.name = "empty",
         .headers = NOT_A_PROPERTY GOVERNED,
         .sidecar = "",
         .result = NOT_A_PROPERTY},
        {.name = "with a stamp",
         .headers = STAMPED,
         .sidecar = HELD DISOWNED,
         .result = DISOWNED HELD},
        {.name = "the index fails",
         .headers = "",
         .sidecar = HELD,
         .index_error = ST_IO,
         .st = ST_IO},
        {.name = "in a volume's headers",
         .headers = "",
         .sidecar = HELD,
         .index_error = ST_NO_METADATA,
         .result = HELD},

        /* A sidecar that must be read from its body gets three attempts. */
        {.name = "in the body",
         .headers = NOT_A_PROPERTY TAGGED,
         .sidecar = HELD,
         .only_in_body = true,
         .result = NOT_A_PROPERTY HELD},
        {.name = "the third read succeeds",
         .headers = "",
         .sidecar = HELD,
         .only_in_body = true,
         .failing_reads = 2,
         .result = HELD},
        {.name = "all three reads fail",
         .headers = "",
         .sidecar = HELD,
         .only_in_body = true,
         .failing_reads = 3,
         .st = ST_IO},
        {.name = "just vanished",
         .headers = "",
         .sidecar = HELD,
         .only_in_body = true,
         .lookup_error = ST_NOT_FOUND,
         .st = ST_UNAVAILABLE},

        /* A sidecar may be lost, or on its way from another shard. */
        {.name = "lost, but in the index",
         .headers = "",
         .sidecar = HELD,
         .is_lost = true,
         .result = HELD},
        {.name = "lost",
         .headers = NOT_A_PROPERTY TAGGED COMPLIANT RELEASED,
         .sidecar = HELD,
         .only_in_body = true,
         .is_lost = true,
         .result = NOT_A_PROPERTY COMPLIANT LOST LOST_TAGS},
        {.name = "still on another shard",
         .headers = "",
         .is_on_its_way = true,
         .st = ST_SHARD_UNAVAILABLE},
        {.name = "arrived from another shard",
         .headers = "",
         .sidecar = HELD,
         .is_on_its_way = true,
         .result = HELD},
    };

    FOR_EACH (next, rows) {
        row = next;
        struct stored object = {
            .key = fake_key, .rec.generation = GENERATION, .meta.headers = row->headers};

        sidecar_apply_eager(&fake_worker, &object, record_end, NULL);
        while (!outcome.ends) {
            bool read_fails = outcome.reads <= row->failing_reads;
            body_read(body_reader, read_fails ? ST_IO : ST_OK);
        }

        outcome.has_lines = outcome.st == ST_OK;
        buf_adds(&outcome.lines, object.meta.headers);
        check_and_reset_outcome();
        stored_free(&object);
    }
}

int main(void)
{
    return run_tests_with_fixture(master_is_new, NULL);
}
