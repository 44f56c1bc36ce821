/*
 * Tests the repair of erasure-coded objects, and the rule for removing their files.
 *
 * The object has 100 bytes and the code 2+1, so any two of its three fragments suffice. A form is
 * either the object's replicas or its fragments. A fragment is sealed once it has the manifest,
 * which lists the MD5s of the object and of all fragments. By the removal rule, a garbage file of
 * the current version is deleted only if the recorded files can do without it. Otherwise it stays,
 * or is taken back into the record.
 *
 * load_record() sets the record and its work entry, "W1;...". There, "suspect" means that the files
 * must be checked, "few N" that N more losses would make the object unreadable, and "corrupt 1"
 * that the first file is corrupt. A disk that the leader has not claimed has the state
 * VOLUME_READ_ONLY.
 */
#include "master/replicas/fragment_calls.h"
#include "master/replicas/place_fragments.h"
#include "master/replicas/purge.h"
#include "tests/flow/fakes/fake_fanout.h"
#include "tests/flow/fakes/fake_index.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_volumes.h"
#include "tests/unit/rows.h"

/* MD5(0) is that of the object, and MD5(1) to MD5(3) are those of its fragments. A record is
 * "FORMAT STATE GENERATION NAMING MD5 FILES MANIFEST", and its generation is always 7. */
#define MD5(digit)   "0000000000000000000000000000000" #digit
#define MANIFEST     "2+1:100:" MD5(0) ":" MD5(1) ":" MD5(2) ":" MD5(3)
#define CODED(files) "L2 live 7 larder " MD5(0) " " files " " MANIFEST

/* FRAGMENT(3, 4) is fragment 3 on the volume v4. */
#define FRAGMENT(number, v) #number "of2+1@v" #v ":1"
#define FIRST_TWO           FRAGMENT(1, 1) "," FRAGMENT(2, 2)
#define ALL_THREE           FIRST_TWO "," FRAGMENT(3, 3)
#define REPLICAS            "replica@v1:1,replica@v2:1"

enum { V1, V2, V3 }; /* The positions of the volumes in fake_volumes. */
enum { OBJECT_SIZE = 100, FRAGMENT_SIZE = OBJECT_SIZE / 2, WRITTEN_MS = 5000 };
enum { NO_WRITE_FAILS = 0, FIRST_WRITE_FAILS = 1, ALL_WRITES_FAIL = 9 };

static struct record rec;
static struct fragment_call_spec pending_write; /* `done` is set while a call is in progress. */
static unsigned ends;

static void setup(void)
{
    master_is_new();
    fake_config.replicas = 2;
    volumes_are(4);
    for (size_t i = 0; i < FAKE_VOLUMES; i++)
        fake_volumes[i].features = FEATURE_FRAGMENTS;
    memset(&questions, 0, sizeof questions);
    ends = 0;
}

static void teardown(void)
{
    ck_assert(!questions.pending);
    ck_assert(!pending_write.done);
    ck_assert_uint_eq(record_violations(&rec, &fake_key), 0);
    record_free(&rec);
}

enum status fragment_call_start(const struct fragment_call_spec *spec, struct fragment_call **)
{
    char file[64];
    (void)snprintf(file, sizeof file, "%uof2+1@%s", spec->number, spec->location);
    /* The index must list a file before it is written. */
    ck_assert_msg(strstr(fake_index.value, file) || strstr(fake_index.work, file), "no intent");
    note("%s:%s", spec->source_count == 1 ? "copy" : "compute", file);
    pending_write = *spec;
    return ST_OK;
}

/* What a HEAD finds. */
enum found {
    END_OF_LIST,
    FRAGMENT_1, /* These three are intact and sealed. */
    FRAGMENT_2,
    FRAGMENT_3,
    REPLICA,
    MISSING, /* The volume responds with 404. */
    TIMEOUT,

    /* The rest are fragment 3 with a flaw. */
    UNSEALED,
    NO_ATTRIBUTES, /* The volume reports the file as unverified. */
    TOO_SHORT,
    OF_OTHER_OBJECT,
    OTHER_MANIFEST, /* Its manifest has another MD5 for fragment 1. */
    OTHER_CODE,     /* Its manifest has the code 2+2. */
    WRITTEN_LATER,  /* It was written a second after the other files. */
};

enum { HEADS_MAX = 8 };

static struct fanout_response response_for(enum found found)
{
    struct fanout_response response = {.st = ST_OK,
                                       .http = 200,
                                       .length = FRAGMENT_SIZE,
                                       .time_ms = WRITTEN_MS,
                                       .md5 = MD5(3),
                                       .is_sealed_fragment = true};
    ck_assert(manifest_parse(MANIFEST, strlen(MANIFEST), &response.manifest));

    switch (found) {
    case END_OF_LIST:
    case FRAGMENT_3:
        break;
    case FRAGMENT_1:
        memcpy(response.md5, MD5(1), MD5_HEX);
        break;
    case FRAGMENT_2:
        memcpy(response.md5, MD5(2), MD5_HEX);
        break;
    case REPLICA:
        memcpy(response.md5, MD5(0), MD5_HEX);
        response.length = OBJECT_SIZE;
        response.is_sealed_fragment = false;
        break;
    case MISSING:
        response.http = 404;
        response.is_sealed_fragment = false;
        break;
    case TIMEOUT:
        response.st = ST_PEER_TIMEOUT;
        response.is_sealed_fragment = false;
        break;
    case UNSEALED:
        response.is_sealed_fragment = false;
        break;
    case NO_ATTRIBUTES:
        response.is_unverified = true;
        break;
    case TOO_SHORT:
        response.length = FRAGMENT_SIZE - 1;
        break;
    case OF_OTHER_OBJECT:
        response.md5[0] = 'f';
        response.manifest.fragments[2][0] = 'f';
        response.manifest.md5[0] = 'f';
        break;
    case OTHER_MANIFEST:
        response.manifest.fragments[0][0] = 'f';
        break;
    case OTHER_CODE:
        response.manifest.code.parity++;
        break;
    case WRITTEN_LATER:
        response.time_ms = WRITTEN_MS + 1000;
        break;
    }
    return response;
}

/* Responds to the HEADs in progress. `files` has one element for each, followed by END_OF_LIST. */
static void respond(const enum found *files)
{
    struct fanout_response responses[HEADS_MAX];
    size_t count = 0;
    for (; files[count] != END_OF_LIST; count++)
        responses[count] = response_for(files[count]);

    ck_assert(questions.pending);
    ck_assert_uint_eq(questions.items, count);
    questions.pending = false;
    questions.answered(questions.arg, responses, count);
}

#define FOUND(...) ((const enum found[]){__VA_ARGS__, END_OF_LIST})

static void load_record(const char *value, const char *work)
{
    const bool with_work = true;
    index_holds(value, work);
    ck_assert_int_eq(read_index(&rec, with_work), ST_OK);
}

static void expect_record(const char *expected)
{
    struct buf text = {};
    ck_assert(record_encode(&rec, &fake_key, &text));
    ck_assert_str_eq(buf_text(&text), expected);
    buf_free(&text);
}

/* --- Repair --- */

static void placed(void *, enum status st, size_t, uint64_t)
{
    note("%s", st ? "failed" : "done");
    ends++;
}

static void use_replicas(void *)
{
    note("replicas");
    ends++;
}

/* Runs a complete repair, whose HEADs find `responses`. The first `failures` fragments that are
 * written turn out wrong. The trace then has the writes and the result. */
static void repair(const enum found *responses, unsigned failures)
{
    enum status st =
        place_fragments_start(&fake_worker, "test", &fake_key, &rec, placed, use_replicas, NULL);
    ck_assert_int_eq(st, ST_OK);

    trace[0] = 0;
    respond(responses);
    if (fake_index.pending) {
        trace[0] = 0;
        index_commits();
    }
    for (unsigned calls = 0; pending_write.done; calls++) {
        const struct fragment_call_spec call = pending_write;
        const struct fragment_result wrong = {.outcome = FRAGMENT_WRONG, .st = ST_DIGEST},
                                     right = {.outcome = FRAGMENT_DONE};
        pending_write.done = NULL;
        call.done(call.arg, calls < failures ? &wrong : &right);
    }
    ck_assert_uint_eq(ends, 1);
}

static const struct repair_case {
    const char *name;
    const char *before;          /* The record. */
    enum found found[HEADS_MAX]; /* What the HEADs find on the volumes that are not down. */
    enum volume_state v3_state;
    unsigned failing_writes;
    /* The expected writes, followed by the result: "done", "failed", or "replicas" if the repair
     * leaves the object to the repair of replicas. */
    const char *steps;
    const char *after; /* The expected record. */
    bool still_needs_repair;
} repairs[] = {
    /* Nothing is written if all fragments are intact, or if a volume is only down. */
    {.name = "all fragments are intact",
     .before = CODED(ALL_THREE),
     .found = {FRAGMENT_1, FRAGMENT_2, FRAGMENT_3},
     .steps = "done ",
     .after = CODED(ALL_THREE),
     .v3_state = VOLUME_UP},
    {.name = "a volume is down",
     .before = CODED(ALL_THREE),
     .found = {FRAGMENT_1, FRAGMENT_2},
     .steps = "done ",
     .after = CODED(ALL_THREE),
     .v3_state = VOLUME_DOWN,
     .still_needs_repair = true},
    /* A wrong or missing fragment is computed again, on another volume if its own is full. */
    {.name = "a fragment belongs to another object",
     .before = CODED(ALL_THREE),
     .found = {FRAGMENT_1, FRAGMENT_2, OF_OTHER_OBJECT},
     .steps = "compute:" FRAGMENT(3, 3) " done ",
     .after = CODED(ALL_THREE),
     .v3_state = VOLUME_UP},
    {.name = "a missing fragment cannot be written",
     .before = CODED(ALL_THREE),
     .found = {FRAGMENT_1, FRAGMENT_2, MISSING},
     .steps = "compute:" FRAGMENT(3, 3) " failed ",
     .after = CODED(ALL_THREE),
     .v3_state = VOLUME_UP,
     .failing_writes = FIRST_WRITE_FAILS,
     .still_needs_repair = true},
    {.name = "the volume of a missing fragment is full",
     .before = CODED(ALL_THREE),
     .found = {FRAGMENT_1, FRAGMENT_2, MISSING},
     .steps = "compute:" FRAGMENT(3, 4) " done ",
     .after = CODED(FIRST_TWO "," FRAGMENT(3, 4)),
     .v3_state = VOLUME_FULL},
    /* One fragment is too few to compute the others. */
    {.name = "only one fragment is left",
     .before = CODED(ALL_THREE),
     .found = {FRAGMENT_1, MISSING, MISSING},
     .steps = "failed ",
     .after = CODED(ALL_THREE),
     .v3_state = VOLUME_UP,
     .still_needs_repair = true},
    /* Unsealed fragments are a last resort. */
    {.name = "one sealed and one unsealed fragment are left",
     .before = CODED(ALL_THREE),
     .found = {FRAGMENT_1, MISSING, UNSEALED},
     .steps = "compute:" FRAGMENT(2, 2) " compute:" FRAGMENT(3, 3) " done ",
     .after = CODED(ALL_THREE),
     .v3_state = VOLUME_UP},
    /* A fragment that cannot be copied is computed. */
    {.name = "a misplaced fragment cannot be copied",
     .before = CODED(FIRST_TWO "," FRAGMENT(3, 4)),
     .found = {FRAGMENT_1, FRAGMENT_2, FRAGMENT_3},
     .steps = "copy:" FRAGMENT(3, 3) " compute:" FRAGMENT(3, 3) " done ",
     .after = CODED(ALL_THREE),
     .v3_state = VOLUME_UP,
     .failing_writes = FIRST_WRITE_FAILS},
    /* Nothing is dropped because of a file that is unconfirmed, or on an unclaimed disk. */
    {.name = "a fragment is unconfirmed",
     .before = CODED(FIRST_TWO "," FRAGMENT(3, 4)),
     .found = {TIMEOUT, FRAGMENT_2, FRAGMENT_3},
     .steps = "copy:" FRAGMENT(3, 3) " done ",
     .after = CODED(FIRST_TWO "," FRAGMENT(3, 4) "," FRAGMENT(3, 3)),
     .v3_state = VOLUME_UP,
     .still_needs_repair = true},
    {.name = "a fragment is on an unclaimed disk",
     .before = CODED(ALL_THREE "," FRAGMENT(3, 4)),
     .found = {FRAGMENT_1, FRAGMENT_2, FRAGMENT_3, FRAGMENT_3},
     .steps = "done ",
     .after = CODED(ALL_THREE "," FRAGMENT(3, 4)),
     .v3_state = VOLUME_READ_ONLY,
     .still_needs_repair = true},
    /* A file that is absent is dropped if it is a duplicate, or belongs to another form. */
    {.name = "a duplicate is missing",
     .before = CODED(ALL_THREE "," FRAGMENT(3, 4)),
     .found = {TIMEOUT, FRAGMENT_2, FRAGMENT_3, MISSING},
     .steps = "done ",
     .after = CODED(ALL_THREE),
     .v3_state = VOLUME_UP,
     .still_needs_repair = true},
    {.name = "the replicas are missing",
     .before = CODED(REPLICAS "," ALL_THREE),
     .found = {MISSING, MISSING, FRAGMENT_1, FRAGMENT_2, TIMEOUT},
     .steps = "done ",
     .after = CODED(ALL_THREE),
     .v3_state = VOLUME_UP,
     .still_needs_repair = true},
    /* Nothing is dropped while the object is unreadable. */
    {.name = "the object is unreadable",
     .before = CODED(REPLICAS "," ALL_THREE),
     .found = {MISSING, MISSING, FRAGMENT_1, MISSING, UNSEALED},
     .steps = "compute:" FRAGMENT(2, 2) " compute:" FRAGMENT(2, 2) " copy:" FRAGMENT(
         3, 3) " compute:" FRAGMENT(3, 3) " failed ",
     .after = CODED(REPLICAS "," ALL_THREE),
     .v3_state = VOLUME_UP,
     .failing_writes = ALL_WRITES_FAIL,
     .still_needs_repair = true},
    /* A full disk that has only a duplicate does not hold up the repair. */
    {.name = "a full disk has only a duplicate",
     .before = CODED(FIRST_TWO "," FRAGMENT(2, 3)),
     .found = {FRAGMENT_1, FRAGMENT_2, FRAGMENT_2},
     .steps = "compute:" FRAGMENT(3, 4) " done ",
     .after = CODED(FIRST_TWO "," FRAGMENT(3, 4)),
     .v3_state = VOLUME_FULL},
    /* The better form wins, and --erasure breaks a tie. A restart changes nothing. */
    {.name = "both forms are complete",
     .before = CODED(REPLICAS "," ALL_THREE),
     .found = {REPLICA, REPLICA, FRAGMENT_1, FRAGMENT_2, FRAGMENT_3},
     .steps = "done ",
     .after = CODED(ALL_THREE),
     .v3_state = VOLUME_UP},
    {.name = "both forms exist, and a volume is down",
     .before = CODED(REPLICAS "," ALL_THREE),
     .found = {REPLICA, REPLICA, FRAGMENT_1, FRAGMENT_2},
     .steps = "done ",
     .after = CODED(REPLICAS "," ALL_THREE),
     .v3_state = VOLUME_DOWN,
     .still_needs_repair = true},
    {.name = "only the replicas are complete",
     .before = CODED(REPLICAS "," ALL_THREE),
     .found = {REPLICA, REPLICA, FRAGMENT_1, FRAGMENT_2, MISSING},
     .steps = "replicas ",
     .after = CODED(REPLICAS "," ALL_THREE),
     .v3_state = VOLUME_UP,
     .still_needs_repair = true},
    /* The fragments supply what the record lacks. */
    {.name = "the record lacks the manifest",
     .before = "L2 live 7 larder " MD5(0) " " ALL_THREE,
     .found = {FRAGMENT_1, FRAGMENT_2, FRAGMENT_3},
     .steps = "done ",
     .after = CODED(ALL_THREE),
     .v3_state = VOLUME_UP},
    {.name = "the record lacks the manifest and the MD5",
     .before = "L2 live 7 larder - " ALL_THREE,
     .found = {FRAGMENT_1, FRAGMENT_2, FRAGMENT_3},
     .steps = "done ",
     .after = CODED(ALL_THREE),
     .v3_state = VOLUME_UP},
    {.name = "the fragments disagree about the MD5",
     .before = "L2 live 7 larder - " ALL_THREE,
     .found = {FRAGMENT_1, MISSING, OF_OTHER_OBJECT},
     .steps = "failed ",
     .after = "L2 live 7 larder - " ALL_THREE,
     .v3_state = VOLUME_UP,
     .still_needs_repair = true},
};

LOOP_TEST(a_repair_completes_the_best_form, ROW_COUNT(repairs))
{
    const struct repair_case *row = &repairs[_i];
    fake_config.converts = true;
    fake_config.erasure = (struct code){.data = 2, .parity = 1};
    fake_volumes[V3].state = row->v3_state;
    load_record(row->before, "W1;suspect;");

    repair(row->found, row->failing_writes);

    ck_assert_msg(strcmp(trace, row->steps) == 0, "%s: %s", row->name, trace);
    expect_record(row->after);
    bool needs_repair = rec.suspect || rec.under_replicated;
    ck_row(needs_repair == row->still_needs_repair);
}

TEST(the_only_free_volume_gets_the_missing_fragment)
{
    volumes_are(3);
    fake_volumes[V1] = (struct fake_volume){.state = VOLUME_DRAINING, .discounted = true};
    load_record(CODED(FIRST_TWO), "W1;few 1;");

    /* volumes_are() has reset the features, so v3 cannot store fragments at first. */
    ck_assert(!place_fragments_would_help(&fake_worker, &fake_key, &rec));
    fake_volumes[V3].features = FEATURE_FRAGMENTS;
    ck_assert(place_fragments_would_help(&fake_worker, &fake_key, &rec));

    repair(FOUND(FRAGMENT_1, FRAGMENT_2), NO_WRITE_FAILS);

    expect_record(CODED(ALL_THREE));
    ck_assert(rec.under_replicated); /* The fragment on the draining v1 does not count. */
}

TEST(a_missing_fragment_makes_the_repair_urgent)
{
    load_record(CODED(ALL_THREE), "W1;few 2;");

    repair(FOUND(FRAGMENT_1, FRAGMENT_2, MISSING), FIRST_WRITE_FAILS);

    ck_assert_ptr_nonnull(strstr(fake_index.work, "few 1;"));
}

TEST(a_corrupt_fragment_does_not_replace_its_duplicate)
{
    load_record(CODED(FRAGMENT(3, 3) "," FIRST_TWO "," FRAGMENT(3, 4)), "W1;suspect;corrupt 1;");

    repair(FOUND(FRAGMENT_3, FRAGMENT_1, FRAGMENT_2, FRAGMENT_3), ALL_WRITES_FAIL);

    const struct label fragment_3 = {.code = {.data = 2, .parity = 1}, .number = 3};
    ck_assert(record_has_file(&rec, (struct object_file){"v4:1", fragment_3}));
    /* The files are sorted by number now, so the third bit of the mask stands for the file on v3.
     */
    ck_assert_uint_eq(rec.bad.corrupt, 1 << 2);
}

/* Fragment 3 belongs on v3, so the repair moves it there. Readers may still use the old file. */
TEST(a_moved_fragment_stays_for_the_grace_period)
{
    load_record(CODED(FIRST_TWO "," FRAGMENT(3, 4)), "");

    repair(FOUND(FRAGMENT_1, FRAGMENT_2, FRAGMENT_3), NO_WRITE_FAILS);

    ck_assert_uint_eq(rec.garbage.count, 1);
    ck_assert_str_eq(rec.garbage.list->location, "v4:1");
    ck_assert_uint_eq(rec.garbage.list->due, WALL_MS + fake_config.grace_ms);
}

/* --- Removal --- */

/* GARBAGE_REPLICA and GARBAGE_FRAGMENT are work entries with one garbage file of the current
 * version, on v4. */
#define REPLICATED       "L1 live 7 larder " MD5(0) " v1:1,v2:1"
#define GARBAGE_REPLICA  "W1;garbage 7 larder v4:1;"
#define GARBAGE_FRAGMENT "W2;garbage 7 larder " FRAGMENT(3, 4) ";"

#define NO_MD5 "L1 live 7 larder - v1:1,v2:1"

static const struct removal {
    const char *name;
    const char *record, *work;
    uint64_t size; /* The object's size in the index, unless it is OBJECT_SIZE. */
    bool v1_is_unclaimed;
    enum found recorded[HEADS_MAX]; /* What the HEADs of the record's files find. */
    enum found surplus; /* What the HEAD of the garbage file finds. If unset, none may be sent. */

    /* The file is expected to stay as garbage, unless one of these is set. */
    bool removed;
    const char *taken_back_as; /* The record that lists the file again. */
} removals[] = {
    {.name = "all fragments",
     .record = CODED(ALL_THREE),
     .work = GARBAGE_REPLICA,
     .recorded = {FRAGMENT_1, FRAGMENT_2, FRAGMENT_3},
     .removed = true},
    {.name = "one times out",
     .record = CODED(ALL_THREE),
     .work = GARBAGE_REPLICA,
     .recorded = {FRAGMENT_1, FRAGMENT_2, TIMEOUT},
     .surplus = REPLICA,
     .taken_back_as = CODED(ALL_THREE ",replica@v4:1")},
    {.name = "one is unsealed",
     .record = CODED(ALL_THREE),
     .work = GARBAGE_REPLICA,
     .recorded = {FRAGMENT_1, FRAGMENT_2, UNSEALED},
     .surplus = REPLICA,
     .taken_back_as = CODED(ALL_THREE ",replica@v4:1")},
    {.name = "one is another object's",
     .record = CODED(ALL_THREE),
     .work = GARBAGE_REPLICA,
     .recorded = {FRAGMENT_1, FRAGMENT_2, OF_OTHER_OBJECT},
     .surplus = TIMEOUT},
    {.name = "one has another number",
     .record = CODED(ALL_THREE),
     .work = GARBAGE_REPLICA,
     .recorded = {FRAGMENT_1, FRAGMENT_2, FRAGMENT_2},
     .surplus = TIMEOUT},
    {.name = "one is short",
     .record = CODED(ALL_THREE),
     .work = GARBAGE_REPLICA,
     .recorded = {FRAGMENT_1, FRAGMENT_2, TOO_SHORT},
     .surplus = TIMEOUT},
    {.name = "one has another manifest",
     .record = CODED(ALL_THREE),
     .work = GARBAGE_REPLICA,
     .recorded = {FRAGMENT_1, FRAGMENT_2, OTHER_MANIFEST},
     .surplus = TIMEOUT},
    {.name = "the last lacks attributes",
     .record = CODED(ALL_THREE),
     .work = GARBAGE_REPLICA,
     .recorded = {FRAGMENT_1, FRAGMENT_2, NO_ATTRIBUTES},
     .removed = false},
    {.name = "the first lacks attributes",
     .record = CODED(FRAGMENT(3, 3) "," FIRST_TWO),
     .work = GARBAGE_REPLICA,
     .recorded = {NO_ATTRIBUTES, FRAGMENT_1, FRAGMENT_2},
     .removed = false},
    {.name = "one is corrupt",
     .record = CODED(ALL_THREE),
     .work = GARBAGE_REPLICA "corrupt 1;",
     .recorded = {FRAGMENT_1, FRAGMENT_2, FRAGMENT_3},
     .surplus = TIMEOUT},
    {.name = "two share a volume",
     .record = CODED(FIRST_TWO "," FRAGMENT(3, 2)),
     .work = GARBAGE_REPLICA,
     .recorded = {FRAGMENT_1, FRAGMENT_2, FRAGMENT_3},
     .surplus = TIMEOUT},
    {.name = "the record has no manifest",
     .record = "L2 live 7 larder " MD5(0) " " ALL_THREE,
     .work = GARBAGE_REPLICA,
     .recorded = {FRAGMENT_1, FRAGMENT_2, FRAGMENT_3},
     .surplus = TIMEOUT},
    {.name = "a wrong replica, and two fragments",
     .record = CODED(ALL_THREE),
     .work = GARBAGE_REPLICA,
     .recorded = {FRAGMENT_1, FRAGMENT_2, MISSING},
     .surplus = OF_OTHER_OBJECT,
     .removed = true},
    {.name = "a wrong replica, and one fragment",
     .record = CODED(ALL_THREE),
     .work = GARBAGE_REPLICA,
     .recorded = {FRAGMENT_1, MISSING, MISSING},
     .surplus = OF_OTHER_OBJECT},
    {.name = "all replicas",
     .record = REPLICATED,
     .work = GARBAGE_FRAGMENT,
     .recorded = {REPLICA, REPLICA},
     .removed = true},
    {.name = "one replica",
     .record = REPLICATED,
     .work = GARBAGE_FRAGMENT,
     .recorded = {REPLICA, MISSING},
     .surplus = FRAGMENT_3,
     .taken_back_as = CODED(REPLICAS "," FRAGMENT(3, 4))},
    {.name = "no replica",
     .record = REPLICATED,
     .work = GARBAGE_FRAGMENT,
     .recorded = {MISSING, MISSING},
     .surplus = FRAGMENT_3,
     .taken_back_as = CODED(REPLICAS "," FRAGMENT(3, 4))},
    {.name = "unsealed, and readable",
     .record = REPLICATED,
     .work = GARBAGE_FRAGMENT,
     .recorded = {REPLICA, MISSING},
     .surplus = UNSEALED,
     .removed = true},
    {.name = "unsealed, and unreadable",
     .record = REPLICATED,
     .work = GARBAGE_FRAGMENT,
     .recorded = {TIMEOUT, MISSING},
     .surplus = UNSEALED},
    {.name = "unsealed, and unclaimed",
     .record = REPLICATED,
     .work = GARBAGE_FRAGMENT,
     .recorded = {REPLICA, MISSING},
     .surplus = UNSEALED,
     .v1_is_unclaimed = true},
    {.name = "another object's fragment",
     .record = REPLICATED,
     .work = GARBAGE_FRAGMENT,
     .recorded = {MISSING, MISSING},
     .surplus = OF_OTHER_OBJECT},
    {.name = "another code's seal",
     .record = REPLICATED,
     .work = GARBAGE_FRAGMENT,
     .recorded = {REPLICA, MISSING},
     .surplus = OTHER_CODE,
     .removed = true},
    {.name = "another number's content",
     .record = REPLICATED,
     .work = GARBAGE_FRAGMENT,
     .recorded = {MISSING, MISSING},
     .surplus = FRAGMENT_2},
    {.name = "no MD5, but the size and time",
     .record = NO_MD5,
     .work = GARBAGE_FRAGMENT,
     .recorded = {TIMEOUT, TIMEOUT},
     .surplus = FRAGMENT_3,
     .taken_back_as = "L2 live 7 larder - " REPLICAS "," FRAGMENT(3, 4)},
    {.name = "no MD5, and another time",
     .record = NO_MD5,
     .work = GARBAGE_FRAGMENT,
     .recorded = {TIMEOUT, TIMEOUT},
     .surplus = WRITTEN_LATER},
    {.name = "no MD5, another time, and readable",
     .record = NO_MD5,
     .work = GARBAGE_FRAGMENT,
     .recorded = {REPLICA, MISSING},
     .surplus = WRITTEN_LATER},
    {.name = "no MD5, and another size",
     .record = NO_MD5,
     .work = GARBAGE_FRAGMENT,
     .recorded = {MISSING, MISSING},
     .surplus = FRAGMENT_3,
     .size = OBJECT_SIZE - 1},
};

static void purged(void *)
{
    ends++;
}

static void start_background_purge(void)
{
    const bool careful = true;
    ck_assert_int_eq(purge_start(&fake_worker, "test", &fake_key, &rec, careful, purged, NULL),
                     ST_OK);
}

LOOP_TEST(a_garbage_file_is_removed_only_if_the_record_can_do_without_it, ROW_COUNT(removals))
{
    const struct removal *row = &removals[_i];
    /* The index dates the object at the end of the second in which its files were written. */
    static struct meta meta = {.time_ms = WRITTEN_MS + 999};
    meta.stored_size = row->size ? row->size : OBJECT_SIZE;
    load_record(row->record, row->work);
    fake_index.meta = &meta;
    if (row->v1_is_unclaimed)
        fake_volumes[V1].state = VOLUME_READ_ONLY;
    /* A label says which fragment a file is, or that it is a replica. */
    struct label garbage_label = rec.garbage.list->label;

    /* The purge checks the recorded files first, and then the garbage file if it has to. */
    start_background_purge();
    ck_row(label_equal(questions.label, rec.labels[0]));
    respond(row->recorded);
    if (row->surplus) {
        ck_assert_msg(strstr(trace, "HEAD(v4:1@7)"), "%s: %s", row->name, trace);
        ck_row(label_equal(questions.label, garbage_label));
        respond(FOUND(row->surplus));
    }

    /* Its batch of deletions is empty unless the file is to be removed. */
    if (row->removed) {
        ck_assert_msg(strstr(trace, "DELETE(v4:1@7"), "%s: %s", row->name, trace);
        ck_row(label_equal(questions.label, garbage_label));
    } else {
        ck_assert_msg(strstr(trace, "DELETE()"), "%s: %s", row->name, trace);
    }
    volumes_all_answer("204");
    ck_row(ends == 1);

    bool stays_garbage = !row->removed && !row->taken_back_as;
    ck_row(rec.garbage.count == (stays_garbage ? 1 : 0));
    if (row->taken_back_as) {
        expect_record(row->taken_back_as);
        ck_row(rec.suspect);
    } else {
        expect_record(row->record);
    }
}

/* A deposed leader may have deleted the fragment between the HEAD and the claim. */
TEST(a_disk_counts_only_if_it_was_claimed_before_the_head)
{
    load_record(CODED(ALL_THREE), GARBAGE_REPLICA);
    fake_volumes[V3].state = VOLUME_READ_ONLY;

    start_background_purge();
    fake_volumes[V3].state = VOLUME_UP;
    respond(FOUND(FRAGMENT_1, FRAGMENT_2, FRAGMENT_3));

    /* The fragments do not suffice, so the purge checks the replica, and takes it back. */
    ck_assert_ptr_null(strstr(trace, "DELETE"));
    respond(FOUND(REPLICA));
    volumes_all_answer("204");
    expect_record(CODED(ALL_THREE ",replica@v4:1"));
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
