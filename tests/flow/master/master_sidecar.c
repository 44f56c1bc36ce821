/*
 * A version's properties: how its sidecar overrides them, how they change, and when its lock keeps
 * it from being destroyed.
 *
 * An object's file never changes, so a later change of its tags, retention or legal hold is stored
 * in a sidecar. That is an internal object with all properties of one version. It is lost if
 * neither the index nor a volume has its content, and the version's hold then reads as LOST.
 *
 * `larder import` gives each object a stamp. An import may change a property only if the stamp and
 * the old value are still those that it has seen. When a user sets a lock, the stamp is disowned:
 * its second half becomes dashes.
 *
 * A row begins with its name and the version's stored headers. `st` is the expected status, and
 * `bypass` asks to bypass a governance retention.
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
#include "master/shards/old_servers.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"

/* The trusted time is 100, and the system clock is far ahead of it. */
#define GOVERNED       PROPERTY_RETENTION ": GOVERNANCE 101\n"
#define COMPLIANT      PROPERTY_RETENTION ": COMPLIANCE 101\n"
#define ENDED          PROPERTY_RETENTION ": COMPLIANCE 100\n"
#define MALFORMED      PROPERTY_RETENTION ": FOREVER 1\n"
#define HELD           PROPERTY_LEGAL_HOLD ": ON\n"
#define RELEASED       PROPERTY_LEGAL_HOLD ": OFF\n"
#define LOST           PROPERTY_LEGAL_HOLD ": " SIDECAR_LOST "\n"
#define TAGGED         PROPERTY_TAGS ": a=1\n"
#define LOST_TAGS      PROPERTY_TAGS ": " TAGS_LOST "\n"
#define NOT_A_PROPERTY "Cache-Control: no-cache\n"
#define STAMP          "0123456789abcdef0123456789abcdef"
#define NEXT_STAMP     "fedcba9876543210fedcba9876543210"
#define STAMPED        IMPORT_STAMP ": " STAMP "\n"
#define RESTAMPED      IMPORT_STAMP ": " NEXT_STAMP "\n"
#define DISOWNED       IMPORT_STAMP ": 0123456789abcdef----------------\n"

enum { GENERATION = 7 };

static char document[] = "a document";
static const struct bucket_settings locked = {.versioning = VERSIONING_ENABLED,
                                              .parsed[SETTING_OBJECT_LOCK] = document};
static const struct bucket_settings versioned = {.versioning = VERSIONING_ENABLED};
static const struct bucket_settings unknown = {.unknown = true, .versioning = VERSIONING_ENABLED};
static const struct bucket_settings plain;

/* The fakes respond as the current row says. */
static const struct row {
    const char *name;
    const char *headers; /* those of the version */
    struct sidecar_operation change;
    const char *result;                   /* the lines that are stored or read, or NULL for none */
    const struct bucket_settings *bucket; /* `locked` by default */
    const char *import_saw;               /* An import makes the change, and has seen this value. */
    const char *sidecar;                  /* the lines in the version's sidecar */
    enum status st, lookup_error, index_error, settle_error, write_error;
    unsigned failing_reads;
    bool bypass, is_null, is_marker, has_failed_write;
    bool lacks_memory; /* The first allocation after index_get_all() fails. */
    bool only_in_body, is_lost, is_on_its_way; /* These describe the sidecar. */
} * row;

static struct outcome {
    unsigned ends, reads;
    enum status st;
    bool has_lines;
    struct buf lines;
} outcome;

static struct version_id version(void)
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
    SCOPED_BUF body = BUF_INIT;
    properties_select(&body, row->sidecar);
    return (struct meta){.stored_size = body.len, .headers = row->only_in_body ? "" : row->sidecar};
}

static void ended(void *arg UNUSED, enum status st)
{
    outcome.ends++;
    outcome.st = st;
}

/* --- Other modules --- */

const struct edit_flow put_flow;

uint64_t clock_earliest_ms(const struct master *master UNUSED)
{
    return 100;
}

uint64_t clock_latest_ms(const struct master *master UNUSED)
{
    return loop_wall_ms();
}

const struct bucket_settings *bucket_settings_of(const struct master *master UNUSED,
                                                 const char *path UNUSED, size_t len UNUSED)
{
    return row->bucket ? row->bucket : &locked;
}

void stored_find_eager(struct worker *worker UNUSED, struct stored *object,
                       void (*found)(void *arg, enum status st), void *arg)
{
    if (is_sidecar(&object->key)) {
        object->meta = sidecar_meta();
    } else {
        ck_assert(!strcmp(object->key.bytes, fake_key.bytes) &&
                  version_id_equal(object->version, version()));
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

bool stored_may_be_outdated(const struct master *master UNUSED, const struct stored *object UNUSED)
{
    return true;
}

enum status index_get_object(struct index *index UNUSED, const struct key *key, struct record *rec,
                             struct buf *text UNUSED, struct meta *meta)
{
    record_init(rec);
    if (!row->sidecar || !is_sidecar(key))
        return ST_NOT_FOUND;
    *meta = sidecar_meta();
    return row->index_error;
}

enum status index_get_all(struct index *index UNUSED, const struct key *key, struct record *rec)
{
    ck_assert(is_sidecar(key));
    *rec = (struct record){.state = KEY_LIVE, .suspect = row->is_lost};
    ck_assert_int_eq(record_add_file(rec, replica_at("v1:1")), ST_OK);
    rec->bad.corrupt = row->is_lost;
    if (row->lacks_memory)
        memory_arm(1);
    return row->index_error == ST_IO ? ST_IO : ST_OK;
}

bool index_may_have_history(const struct index *index UNUSED, const struct key *key UNUSED)
{
    return true;
}

bool index_has_versions(const struct index *index UNUSED)
{
    return true;
}

enum status old_servers_check(struct master *master UNUSED, char why[OLD_SERVERS_WHY] UNUSED)
{
    return ST_CONFLICT;
}

bool shards_awaits_history(struct shards *shards UNUSED, const struct key *key UNUSED)
{
    return row->is_on_its_way;
}

bool shards_is_here(struct shards *shards UNUSED, const struct key *key)
{
    return !is_sidecar(key) || row->sidecar;
}

void failed_write_settle_eager(struct edit *edit,
                               void (*done)(void *edit, enum status st, const char *why))
{
    done(edit, row->settle_error, NULL);
}

bool failed_write_outranks(const struct record *rec UNUSED)
{
    return row->has_failed_write;
}

static struct http_source fake_source;
static void (*body_read)(void *arg, enum status st);
static void *body_reader;

struct http_source *reader_collect(struct worker *worker UNUSED, const char *request_id UNUSED,
                                   const struct stored *object UNUSED, struct buf *into,
                                   void (*done)(void *arg, enum status st), void *arg)
{
    if (++outcome.reads > row->failing_reads)
        buf_adds(into, row->sidecar);
    body_read = done;
    body_reader = arg;
    return &fake_source;
}

void reader_free(struct http_source *source UNUSED)
{
}

struct http_source *text_source_new(struct loop *loop UNUSED, const char *text, size_t len)
{
    buf_add(&outcome.lines, text, len);
    return &fake_source;
}

void text_source_free(struct http_source *source UNUSED)
{
}

enum status edit_submit(struct worker *worker UNUSED, const struct key *key,
                        const struct edit_flow *flow, const struct edit_operation *op)
{
    ck_assert(is_sidecar(key) && flow == &put_flow && op->nested && op->put->overwrite);
    ck_assert_str_eq(op->put->headers ? op->put->headers : "", buf_text(&outcome.lines));
    op->put->add_index_headers(op->arg, &outcome.lines);
    outcome.has_lines = true;
    op->done(op->arg, row->write_error, NULL, "");
    return ST_OK;
}

void edit_end(struct edit *edit, enum status st, const char *why UNUSED)
{
    ended(edit, st);
}

/* --- Tests --- */

static void check_outcome(void)
{
    const char *lines = outcome.has_lines ? buf_text(&outcome.lines) : "nothing";
    ck_assert_msg(outcome.ends == 1 && outcome.st == row->st, "%s: %s", row->name,
                  status_text(outcome.st));
    ck_assert_msg(!strcmp(lines, row->result ? row->result : "nothing"), "%s: %s", row->name,
                  lines);
    buf_free(&outcome.lines);
    outcome = (struct outcome){0};
}

static struct edit new_edit(void)
{
    static struct edit_version named = {.rec = {.state = KEY_LIVE, .generation = GENERATION}};
    named.rec.naming = row->is_marker ? NAMING_MARKER
                       : row->is_null ? NAMING_LARDER
                                      : NAMING_VERSION;
    return (struct edit){.worker = &fake_worker,
                         .key = fake_key,
                         .named = &named,
                         .op = {.version = version(), .bypass_governance = row->bypass}};
}

static void lock_checked(void *edit, enum status st, const char *why)
{
    ck_assert_msg(!st == !why, "%s", row->name);
    ended(edit, st);
}

START_TEST(a_version_is_destroyed_only_if_its_lock_allows)
{
    static const struct row rows[] = {
        {"no lock", TAGGED, .st = ST_OK},
        {"governance", GOVERNED, .st = ST_OBJECT_LOCKED},
        {"governance with a bypass", GOVERNED, .bypass = true},
        {"compliance with a bypass", COMPLIANT, .bypass = true, .st = ST_OBJECT_LOCKED},
        {"the retention has ended", ENDED RELEASED, .st = ST_OK},
        {"a hold outlasts the retention", ENDED HELD, .bypass = true, .st = ST_OBJECT_LOCKED},
        {"a hold outranks a bypass", GOVERNED HELD, .bypass = true, .st = ST_OBJECT_LOCKED},
        {"a retention outlasts the hold", COMPLIANT RELEASED, .st = ST_OBJECT_LOCKED},
        {"a locked null version", HELD, .is_null = true, .st = ST_OBJECT_LOCKED},
        {"a lock outlasts the bucket's setting", HELD, .bucket = &versioned,
         .st = ST_OBJECT_LOCKED},

        /* If the lock cannot be read, the version stays, unless it cannot have a lock. */
        {"a delete marker", "", .is_marker = true, .lookup_error = ST_NOT_FOUND},
        {"a malformed lock", MALFORMED, .bypass = true, .st = ST_UNAVAILABLE},
        {"the volumes are down", "", .lookup_error = ST_IO, .st = ST_UNAVAILABLE},
        {"down, without object lock", "", .lookup_error = ST_IO, .bucket = &versioned},
        {"lost", LOST, .bypass = true, .st = ST_UNAVAILABLE},
        {"lost, for the null version", LOST, .is_null = true, .st = ST_UNAVAILABLE},
        {"lost, without object lock", LOST, .bucket = &versioned},
        {"lost, with unknown settings", LOST, .bucket = &unknown, .st = ST_UNAVAILABLE},
        {"lost, and so are the settings", LOST, .bucket = &plain, .st = ST_UNAVAILABLE},
        {"lost, without versioning", LOST, .bucket = &plain, .is_null = true},
    };

    for (row = rows; row < rows + sizeof rows / sizeof *rows; row++) {
        struct edit edit = new_edit();
        sidecar_check_lock_eager(&edit, lock_checked);
        check_outcome();
    }
}
END_TEST

#define RETAIN(value)                                                                              \
    {                                                                                              \
        PROPERTY_RETENTION, value, NULL                                                            \
    }
#define HOLD(value)                                                                                \
    {                                                                                              \
        PROPERTY_LEGAL_HOLD, value, NULL                                                           \
    }
#define TAG(value)                                                                                 \
    {                                                                                              \
        PROPERTY_TAGS, value, NULL                                                                 \
    }

START_TEST(a_property_changes_only_as_the_lock_allows)
{
    static const struct row rows[] = {
        {"lock", NOT_A_PROPERTY TAGGED HELD, RETAIN("COMPLIANCE 101"),
         .result = TAGGED HELD COMPLIANT},
        {"extend", COMPLIANT, RETAIN("COMPLIANCE 102"),
         .result = PROPERTY_RETENTION ": COMPLIANCE 102\n"},
        {"shorten", COMPLIANT, RETAIN("COMPLIANCE 100"), .bypass = true, .st = ST_OBJECT_LOCKED},
        {"weaken", COMPLIANT, RETAIN("GOVERNANCE 200"), .bypass = true, .st = ST_OBJECT_LOCKED},
        {"remove compliance", COMPLIANT, RETAIN(""), .bypass = true, .st = ST_OBJECT_LOCKED},
        {"replace what has ended", ENDED, RETAIN("GOVERNANCE 101"), .result = GOVERNED},
        {"shorten governance", GOVERNED, RETAIN("GOVERNANCE 100"), .st = ST_OBJECT_LOCKED},
        {"remove governance", GOVERNED, RETAIN(""), .st = ST_OBJECT_LOCKED},
        {"remove with a bypass", GOVERNED, RETAIN(""), "", .bypass = true},
        {"change the mode", GOVERNED, RETAIN("COMPLIANCE 101"), .st = ST_OBJECT_LOCKED},
        {"change it with a bypass", GOVERNED, RETAIN("COMPLIANCE 101"), COMPLIANT, .bypass = true},
        {"replace a malformed lock", MALFORMED, RETAIN("GOVERNANCE 101"), .st = ST_UNAVAILABLE},
        {"release a hold", COMPLIANT HELD, HOLD("OFF"), .result = COMPLIANT RELEASED},
        {"remove tags", COMPLIANT TAGGED HELD, TAG(""), .result = COMPLIANT HELD},
        {"tag without object lock", HELD, TAG("a=1"), HELD TAGGED, .bucket = &versioned},

        /* A change without effect stores nothing, unless a failed write may have left another
         * sidecar. */
        {"repeat", COMPLIANT, RETAIN("COMPLIANCE 101"), .result = NULL},
        {"repeat after a failed write", HELD, HOLD("ON"), HELD, .has_failed_write = true},
        {"repeat with a failing index", HELD, HOLD("ON"), HELD, .index_error = ST_IO},
        {"a failed write remains", "", HOLD("ON"), .settle_error = ST_UNAVAILABLE,
         .st = ST_UNAVAILABLE},
        {"the lookup fails", "", HOLD("ON"), .lookup_error = ST_IO, .st = ST_IO},
        {"the write fails", "", HOLD("ON"), HELD, .write_error = ST_IO, .st = ST_IO},

        {"lost: tags do not unlock", LOST, TAG("a=1"), .result = LOST TAGGED},
        {"lost: tags without object lock", LOST, TAG("a=1"), TAGGED, .bucket = &versioned},
        {"lost: the tags stay lost", LOST LOST_TAGS, HOLD("OFF"), .result = LOST_TAGS RELEASED},
        {"lost: delete the tags", LOST LOST_TAGS, TAG(""), .result = LOST},
        {"lost: set the hold", COMPLIANT LOST, HOLD("OFF"), .result = COMPLIANT RELEASED},
        {"lost: repeat the retention", COMPLIANT LOST, RETAIN("COMPLIANCE 101"),
         .result = COMPLIANT},
        {"lost: remove the retention", COMPLIANT LOST, RETAIN(""), .st = ST_OBJECT_LOCKED},

        {"imported: tag", STAMPED, TAG("a=1"), .result = TAGGED STAMPED},
        {"imported: release", STAMPED HELD, HOLD("OFF"), .result = RELEASED STAMPED},
        {"imported: remove the retention", STAMPED ENDED, RETAIN(""), .result = STAMPED},
        {"imported: retain", STAMPED, RETAIN("GOVERNANCE 101"), .result = GOVERNED DISOWNED},
        {"imported: repeat the hold", STAMPED HELD, HOLD("ON"), .result = HELD DISOWNED},
        {"imported: repeat it again", DISOWNED HELD, HOLD("ON"), .result = NULL},
        {"an import releases", STAMPED HELD, HOLD("OFF"), RELEASED RESTAMPED, .import_saw = "ON"},
        {"an import missed a new stamp", DISOWNED HELD, HOLD("ON"), .import_saw = "ON",
         .st = ST_CONDITION},
        {"an import only stamps", STAMPED HELD, HOLD("ON"), HELD RESTAMPED, .import_saw = "ON"},
        {"an import tags", STAMPED, TAG("a=1"), TAGGED RESTAMPED, .import_saw = ""},
        {"to an import, OFF is no hold", STAMPED RELEASED, HOLD("ON"), HELD RESTAMPED,
         .import_saw = ""},
        {"an import missed a hold", STAMPED HELD, HOLD("OFF"), .import_saw = "",
         .st = ST_CONDITION},
        {"an import meets a user's object", HELD, HOLD("OFF"), .import_saw = "ON",
         .st = ST_CONDITION},
        {"an import cannot shorten", STAMPED COMPLIANT, RETAIN(""), .import_saw = "COMPLIANCE 101",
         .st = ST_OBJECT_LOCKED},
    };
    for (row = rows; row < rows + sizeof rows / sizeof *rows; row++) {
        struct edit *edit = calloc(1, sidecar_flow.size);
        struct sidecar_operation change = row->change;
        SCOPED_BUF import = BUF_INIT;
        if (row->import_saw)
            buf_addf(&import, NEXT_STAMP "%016" PRIx64,
                     import_stamp_condition(STAMP, row->import_saw, strlen(row->import_saw)));
        change.import = import.data;
        *edit = new_edit();
        edit->op.sidecar = &change;
        ck_assert_int_eq(sidecar_flow.check(edit), ST_OK);
        sidecar_flow.begin(edit);
        check_outcome();
        ck_assert(row->st || version_id_equal(edit->result.id, version()));
        sidecar_flow.free(edit);
        free(edit);
    }
}
END_TEST

START_TEST(the_sidecar_for_large_tags_keeps_the_lock)
{
    static const struct row tagged = {"large tags", .result = COMPLIANT HELD TAGGED};
    row = &tagged;
    struct edit edit = new_edit();
    edit.rec.generation = GENERATION;
    sidecar_add_and_end(&edit, NOT_A_PROPERTY COMPLIANT HELD, "a=1");
    check_outcome();
}
END_TEST

START_TEST(a_sidecar_overrides_the_version)
{
    static const struct row rows[] = {
        {"no sidecar", NOT_A_PROPERTY HELD, .result = NOT_A_PROPERTY HELD},
        {"in the index", NOT_A_PROPERTY HELD, .sidecar = COMPLIANT,
         .result = NOT_A_PROPERTY COMPLIANT},
        {"empty", NOT_A_PROPERTY GOVERNED, .sidecar = "", .result = NOT_A_PROPERTY},
        {"with a stamp", STAMPED, .sidecar = HELD DISOWNED, .result = DISOWNED HELD},
        {"the index fails", "", .sidecar = HELD, .index_error = ST_IO, .st = ST_IO},
        {"in a volume's headers", "", .sidecar = HELD, .index_error = ST_NO_METADATA,
         .result = HELD},
        {"no memory to ask a volume", "", .sidecar = HELD, .index_error = ST_NO_METADATA,
         .lacks_memory = true, .st = ST_NO_MEMORY},

        /* A sidecar that must be read from its body gets three attempts. */
        {"in the body", NOT_A_PROPERTY TAGGED, .sidecar = HELD, .only_in_body = true,
         .result = NOT_A_PROPERTY HELD},
        {"replaced twice", "", .sidecar = HELD, .only_in_body = true, .failing_reads = 2,
         .result = HELD},
        {"unreadable", "", .sidecar = HELD, .only_in_body = true, .failing_reads = 3, .st = ST_IO},
        {"just vanished", "", .sidecar = HELD, .only_in_body = true, .lookup_error = ST_NOT_FOUND,
         .st = ST_UNAVAILABLE},

        /* A sidecar may be lost, or on its way from another shard. */
        {"lost, but in the index", "", .sidecar = HELD, .is_lost = true, .result = HELD},
        {"lost", NOT_A_PROPERTY TAGGED COMPLIANT RELEASED, .sidecar = HELD, .only_in_body = true,
         .is_lost = true, .result = NOT_A_PROPERTY COMPLIANT LOST LOST_TAGS},
        {"still on another shard", "", .is_on_its_way = true, .st = ST_SHARD_UNAVAILABLE},
        {"arrived from another shard", "", .sidecar = HELD, .is_on_its_way = true, .result = HELD},
    };

    for (row = rows; row < rows + sizeof rows / sizeof *rows; row++) {
        struct stored object = {
            .key = fake_key, .rec.generation = GENERATION, .meta.headers = row->headers};
        sidecar_apply_eager(&fake_worker, &object, ended, NULL);
        while (!outcome.ends)
            body_read(body_reader, outcome.reads > row->failing_reads ? ST_OK : ST_IO);

        outcome.has_lines = !outcome.st;
        buf_adds(&outcome.lines, object.meta.headers);
        check_outcome();
        stored_free(&object);
    }
}
END_TEST

int main(void)
{
    const struct played tests[] = {{a_version_is_destroyed_only_if_its_lock_allows, 1},
                                   {a_property_changes_only_as_the_lock_allows, 1},
                                   {the_sidecar_for_large_tags_keeps_the_lock, 1},
                                   {a_sidecar_overrides_the_version, 1},
                                   {NULL, 0}};
    return play_all("master_sidecar", tests, master_is_new, NULL);
}
