/*
 * The repair of coded records, and the removal rule for their files.
 *
 * The object has 100 bytes and the code 2+1, so any two (K) of its three fragments suffice. F(3, 4)
 * is fragment 3 on the volume v4. A form is either the object's replicas or its fragments. A
 * fragment is sealed once it has the manifest, which lists the MD5s of the object and of all
 * fragments. By the removal rule, a garbage file of the current version is deleted only if the
 * recorded files can do without it. Otherwise it stays, or is taken back into the record.
 *
 * load() sets the record and its work entry, "W1;...". There, "suspect" means that the files must
 * be checked, "few N" that N more losses would make the object unreadable, and "corrupt 1" that the
 * first file is corrupt. A disk that the leader has not claimed has the state VOLUME_READ_ONLY.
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

#define MD5(digit)   "0000000000000000000000000000000" #digit
#define MANIFEST     "2+1:100:" MD5(0) ":" MD5(1) ":" MD5(2) ":" MD5(3)
#define CODED(files) "L2 live 7 larder " MD5(0) " " files " " MANIFEST
#define F(number, v) #number "of2+1@v" #v ":1"
#define TWO          F(1, 1) "," F(2, 2)
#define ALL          TWO "," F(3, 3)
#define REPLICAS     "replica@v1:1,replica@v2:1"

static struct record rec;
static struct fragment_call_spec restore; /* `done` is set while a call is in progress. */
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
    ck_assert(!questions.pending && !restore.done);
    ck_assert_uint_eq(record_violations(&rec, &fake_key), 0);
    record_free(&rec);
}

enum status fragment_call_start(const struct fragment_call_spec *spec,
                                struct fragment_call **call UNUSED)
{
    char file[64];
    (void)snprintf(file, sizeof file, "%uof2+1@%s", spec->number, spec->location);
    /* The index must list a file before it is written. */
    ck_assert_msg(strstr(fake_index.value, file) || strstr(fake_index.work, file), "no intent");
    if (memory_is_short())
        return ST_NO_MEMORY;
    note("%s:%s", spec->source_count == 1 ? "copy" : "compute", file);
    restore = *spec;
    return ST_OK;
}

/* Responds with one character for each HEAD: the number of a sealed fragment, 'r' for a replica,
 * 'x' for 404, or '-' for nothing. The other letters are fragment 3 with a flaw:
 *
 *   u  It has no seal.                     o  It belongs to another object.
 *   a  It has lost its attributes.         s  It is short.
 *   m  Its manifest has another MD5 for fragment 1.
 *   c  Its manifest has another code.      t  It was written a second later.
 */
static void respond(const char *files)
{
    struct fanout_response responses[8];
    ck_assert(questions.pending);
    ck_assert_uint_eq(questions.items, strlen(files));
    for (size_t i = 0; files[i]; i++) {
        struct fanout_response *response = &responses[i];
        *response = (struct fanout_response){.st = files[i] == '-' ? ST_PEER_TIMEOUT : ST_OK,
                                             .http = files[i] == 'x' ? 404 : 200,
                                             .length = files[i] == 's' ? 49 : 50,
                                             .time_ms = files[i] == 't' ? 6000 : 5000,
                                             .is_unverified = files[i] == 'a',
                                             .md5 = MD5(3),
                                             .is_sealed_fragment = strchr("123oasmct", files[i])};
        ck_assert(manifest_parse(MANIFEST, strlen(MANIFEST), &response->manifest));
        if (strchr("12r", files[i]))
            response->md5[MD5_HEX - 1] = (char)(files[i] == 'r' ? '0' : files[i]);
        if (files[i] == 'r')
            response->length = 100;
        if (files[i] == 'm')
            response->manifest.fragments[0][0] = 'f';
        if (files[i] == 'c')
            response->manifest.code.parity++;
        if (files[i] == 'o')
            response->md5[0] = response->manifest.fragments[2][0] = response->manifest.md5[0] = 'f';
    }
    questions.pending = false;
    questions.answered(questions.arg, responses, questions.items);
}

static void load(const char *value, const char *work)
{
    index_holds(value, work);
    ck_assert_int_eq(read_index(&rec, true), ST_OK);
}

static void expect_record(const char *expected)
{
    struct buf text = BUF_INIT;
    ck_assert(record_encode(&rec, &fake_key, &text));
    ck_assert_str_eq(buf_text(&text), expected);
    buf_free(&text);
}

/* --- Repair --- */

static void placed(void *arg UNUSED, enum status st, size_t files UNUSED, uint64_t bytes UNUSED)
{
    note("%s", st ? "failed" : "done");
    ends++;
}

static void use_replicas(void *arg UNUSED)
{
    note("replicas");
    ends++;
}

/* The first `failures` fragments that are written turn out wrong. */
static void repair(const char *responses, unsigned failures)
{
    if (place_fragments_start(&fake_worker, "test", &fake_key, &rec, placed, use_replicas, NULL))
        return;
    trace[0] = 0;
    respond(responses);
    if (fake_index.pending) {
        trace[0] = 0;
        index_commits();
    }
    for (unsigned calls = 0; restore.done; calls++) {
        const struct fragment_call_spec call = restore;
        const struct fragment_result wrong = {.outcome = FRAGMENT_WRONG, .st = ST_DIGEST},
                                     right = {.outcome = FRAGMENT_DONE};
        restore.done = NULL;
        call.done(call.arg, calls < failures ? &wrong : &right);
    }
    ck_assert_uint_eq(ends, 1);
}

static const struct {
    const char *before;    /* The record. */
    const char *responses; /* See respond(). */
    const char *steps;     /* The expected writes, and the result. */
    const char *after;
    enum volume_state third; /* The state of the third volume. */
    unsigned failures;       /* See repair(). */
    bool flagged;            /* The record still needs a repair afterwards. */
} repairs[] = {
    /* Nothing is written if all fragments are intact, or if a volume is only down. */
    {CODED(ALL), "123", "done ", CODED(ALL), VOLUME_UP, 0, false},
    {CODED(ALL), "12", "done ", CODED(ALL), VOLUME_DOWN, 0, true},
    /* A wrong or missing fragment is computed again, on another volume if its own is full. */
    {CODED(ALL), "12o", "compute:" F(3, 3) " done ", CODED(ALL), VOLUME_UP, 0, false},
    {CODED(ALL), "12x", "compute:" F(3, 3) " failed ", CODED(ALL), VOLUME_UP, 1, true},
    {CODED(ALL), "12x", "compute:" F(3, 4) " done ", CODED(TWO "," F(3, 4)), VOLUME_FULL, 0, false},
    /* One fragment is too few to compute the others. */
    {CODED(ALL), "1xx", "failed ", CODED(ALL), VOLUME_UP, 0, true},
    /* Unsealed fragments are a last resort. */
    {CODED(ALL), "1xu", "compute:" F(2, 2) " compute:" F(3, 3) " done ", CODED(ALL), VOLUME_UP, 0,
     false},
    /* A fragment that cannot be copied is computed. */
    {CODED(TWO "," F(3, 4)), "123", "copy:" F(3, 3) " compute:" F(3, 3) " done ", CODED(ALL),
     VOLUME_UP, 1, false},
    /* Nothing is dropped because of a file that is unconfirmed, or on an unclaimed disk. */
    {CODED(TWO "," F(3, 4)), "-23", "copy:" F(3, 3) " done ", CODED(TWO "," F(3, 4) "," F(3, 3)),
     VOLUME_UP, 0, true},
    {CODED(ALL "," F(3, 4)), "1233", "done ", CODED(ALL "," F(3, 4)), VOLUME_READ_ONLY, 0, true},
    /* A file that is absent is dropped if it is a duplicate, or belongs to another form. */
    {CODED(ALL "," F(3, 4)), "-23x", "done ", CODED(ALL), VOLUME_UP, 0, true},
    {CODED(REPLICAS "," ALL), "xx12-", "done ", CODED(ALL), VOLUME_UP, 0, true},
    /* Nothing is dropped while the object is unreadable. */
    {CODED(REPLICAS "," ALL), "xx1xu",
     "compute:" F(2, 2) " compute:" F(2, 2) " copy:" F(3, 3) " compute:" F(3, 3) " failed ",
     CODED(REPLICAS "," ALL), VOLUME_UP, 9, true},
    /* A full disk that has only a duplicate does not hold up the repair. */
    {CODED(TWO "," F(2, 3)), "122", "compute:" F(3, 4) " done ", CODED(TWO "," F(3, 4)),
     VOLUME_FULL, 0, false},
    /* The better form wins, and --erasure breaks a tie. A restart changes nothing. */
    {CODED(REPLICAS "," ALL), "rr123", "done ", CODED(ALL), VOLUME_UP, 0, false},
    {CODED(REPLICAS "," ALL), "rr12", "done ", CODED(REPLICAS "," ALL), VOLUME_DOWN, 0, true},
    {CODED(REPLICAS "," ALL), "rr12x", "replicas ", CODED(REPLICAS "," ALL), VOLUME_UP, 0, true},
    /* The fragments supply what the record lacks. */
    {"L2 live 7 larder " MD5(0) " " ALL, "123", "done ", CODED(ALL), VOLUME_UP, 0, false},
    {"L2 live 7 larder - " ALL, "123", "done ", CODED(ALL), VOLUME_UP, 0, false},
    {"L2 live 7 larder - " ALL, "1xo", "failed ", "L2 live 7 larder - " ALL, VOLUME_UP, 0, true}};

START_TEST(a_repair_completes_the_best_form)
{
    fake_config.converts = true;
    fake_config.erasure = (struct code){2, 1};
    fake_volumes[2].state = repairs[_i].third;
    load(repairs[_i].before, "W1;suspect;");
    repair(repairs[_i].responses, repairs[_i].failures);
    ck_trace(repairs[_i].steps);
    expect_record(repairs[_i].after);
    ck_assert((rec.suspect || rec.under_replicated) == repairs[_i].flagged);
}
END_TEST

START_TEST(the_only_free_volume_gets_the_missing_fragment)
{
    volumes_are(3);
    fake_volumes[0] = (struct fake_volume){.state = VOLUME_DRAINING, .discounted = true};
    load(CODED(TWO), "W1;few 1;");

    /* volumes_are() has reset the features, so v3 cannot store fragments at first. */
    ck_assert(!place_fragments_would_help(&fake_worker, &fake_key, &rec));
    fake_volumes[2].features = FEATURE_FRAGMENTS;
    ck_assert(place_fragments_would_help(&fake_worker, &fake_key, &rec));
    repair("12", 0);
    expect_record(CODED(ALL));
    ck_assert(rec.under_replicated);
}
END_TEST

START_TEST(a_missing_fragment_makes_the_repair_urgent)
{
    load(CODED(ALL), "W1;few 2;");
    repair("12x", 1);
    ck_assert_ptr_nonnull(strstr(fake_index.work, "few 1;"));
}
END_TEST

START_TEST(a_corrupt_fragment_does_not_replace_its_duplicate)
{
    load(CODED(F(3, 3) "," TWO "," F(3, 4)), "W1;suspect;corrupt 1;");
    repair("3123", 9);
    ck_assert(record_has_file(&rec, (struct object_file){"v4:1", {.code = {2, 1}, .number = 3}}));
    ck_assert_uint_eq(rec.bad.corrupt, 1 << 2); /* The record is sorted by number now. */
}
END_TEST

START_TEST(a_moved_fragment_stays_for_the_grace_period)
{
    load(CODED(TWO "," F(3, 4)), "");
    repair("123", 0);
    ck_assert_uint_eq(rec.garbage.count, 1);
    ck_assert_str_eq(rec.garbage.list->location, "v4:1");
    ck_assert_uint_eq(rec.garbage.list->due, WALL_MS + fake_config.grace_ms);
}
END_TEST

/* memory_sweep() calls this with k = 1, 2 and so on, and the k-th allocation fails. */
static void play_without_memory(unsigned k)
{
    setup();
    load(CODED(TWO "," F(3, 4)), "");
    memory_arm(k);
    repair("123", 0);
    memory.left = 0;
    ck_assert_uint_eq(form_strength(rec.labels, rec.location_count, ALL_FILES), 2);
    if (strstr(trace, F(3, 3)))
        ck_assert_uint_eq(rec.location_count + rec.garbage.count, 4);
    teardown();
}

START_TEST(memory_may_run_out_anywhere)
{
    memory_sweep(play_without_memory);
}
END_TEST

/* --- Removal --- */

/* A_REPLICA and A_FRAGMENT are work entries with one garbage file of the current version, on v4. */
#define REPLICATED "L1 live 7 larder " MD5(0) " v1:1,v2:1"
#define A_REPLICA  "W1;garbage 7 larder v4:1;"
#define A_FRAGMENT "W2;garbage 7 larder " F(3, 4) ";"

#define NO_MD5 "L1 live 7 larder - v1:1,v2:1"

static const struct removal {
    const char *name, *record, *work;
    const char *recorded, *surplus; /* The responses for the record's files, and for the garbage. */
    const char *after;              /* The record, if the file is taken back. */
    uint64_t size;                  /* The object's size in the index, unless it is 100. */
    bool is_unclaimed;              /* That applies to the first disk. */
    bool removed;
} removals[] = {
    {"all fragments", CODED(ALL), A_REPLICA, "123", .removed = true},
    {"one times out", CODED(ALL), A_REPLICA, "12-", "r", .after = CODED(ALL ",replica@v4:1")},
    {"one is unsealed", CODED(ALL), A_REPLICA, "12u", "r", .after = CODED(ALL ",replica@v4:1")},
    {"one is another object's", CODED(ALL), A_REPLICA, "12o", .surplus = "-"},
    {"one has another number", CODED(ALL), A_REPLICA, "122", .surplus = "-"},
    {"one is short", CODED(ALL), A_REPLICA, "12s", .surplus = "-"},
    {"one has another manifest", CODED(ALL), A_REPLICA, "12m", .surplus = "-"},
    {"the last lacks attributes", CODED(ALL), A_REPLICA, "12a", .removed = false},
    {"the first lacks attributes", CODED(F(3, 3) "," TWO), A_REPLICA, "a12", .removed = false},
    {"one is corrupt", CODED(ALL), A_REPLICA "corrupt 1;", "123", .surplus = "-"},
    {"two share a volume", CODED(TWO "," F(3, 2)), A_REPLICA, "123", .surplus = "-"},
    {"the record has no manifest", "L2 live 7 larder " MD5(0) " " ALL, A_REPLICA, "123",
     .surplus = "-"},
    {"a wrong replica, and K fragments", CODED(ALL), A_REPLICA, "12x", "o", .removed = true},
    {"a wrong replica, and fewer", CODED(ALL), A_REPLICA, "1xx", .surplus = "o"},
    {"all replicas", REPLICATED, A_FRAGMENT, "rr", .removed = true},
    {"one replica", REPLICATED, A_FRAGMENT, "rx", "3", .after = CODED(REPLICAS "," F(3, 4))},
    {"no replica", REPLICATED, A_FRAGMENT, "xx", "3", .after = CODED(REPLICAS "," F(3, 4))},
    {"unsealed, and readable", REPLICATED, A_FRAGMENT, "rx", "u", .removed = true},
    {"unsealed, and unreadable", REPLICATED, A_FRAGMENT, "-x", .surplus = "u"},
    {"unsealed, and unclaimed", REPLICATED, A_FRAGMENT, "rx", "u", .is_unclaimed = true},
    {"another object's fragment", REPLICATED, A_FRAGMENT, "xx", .surplus = "o"},
    {"another code's seal", REPLICATED, A_FRAGMENT, "rx", "c", .removed = true},
    {"another number's content", REPLICATED, A_FRAGMENT, "xx", .surplus = "2"},
    {"no MD5, but the size and time", NO_MD5, A_FRAGMENT, "--", "3",
     .after = "L2 live 7 larder - " REPLICAS "," F(3, 4)},
    {"no MD5, and another time", NO_MD5, A_FRAGMENT, "--", .surplus = "t"},
    {"no MD5, another time, and readable", NO_MD5, A_FRAGMENT, "rx", .surplus = "t"},
    {"no MD5, and another size", NO_MD5, A_FRAGMENT, "xx", "3", .size = 99}};

static void purged(void *arg UNUSED)
{
    ends++;
}

static void play_removal(const struct removal *row)
{
    /* The index dates the object in the same second as respond() does, except for 't'. */
    static struct meta meta = {.time_ms = 5999};
    meta.stored_size = row->size ? row->size : 100;
    load(row->record, row->work);
    fake_index.meta = &meta;
    fake_volumes[0].state = row->is_unclaimed ? VOLUME_READ_ONLY : VOLUME_UP;
    struct label label = rec.garbage.list->label;
    ck_assert_int_eq(purge_start(&fake_worker, "test", &fake_key, &rec, true, purged, NULL), ST_OK);
    ck_assert(label_equal(questions.label, rec.labels[0]));
    respond(row->recorded);
    if (row->surplus) {
        ck_assert_msg(strstr(trace, "HEAD(v4:1@7)") && label_equal(questions.label, label),
                      "%s: %s", row->name, trace);
        respond(row->surplus);
    }
    ck_assert_msg(strstr(trace, row->removed ? "DELETE(v4:1@7" : "DELETE()"), "%s: %s", row->name,
                  trace);
    ck_assert(!row->removed || label_equal(questions.label, label));
    volumes_all_answer("204");
    ck_assert_uint_eq(ends, 1);
    ck_assert_msg(rec.garbage.count == (!row->removed && !row->after), "%s: the garbage is wrong",
                  row->name);
    expect_record(row->after ? row->after : row->record);
    ck_assert(rec.suspect || !row->after);
}

START_TEST(a_file_goes_only_if_a_form_can_do_without_it)
{
    for (size_t i = 0; i < sizeof removals / sizeof *removals; i++) {
        setup();
        play_removal(&removals[i]);
        teardown();
    }
}
END_TEST

/* A deposed leader may have deleted the fragment between the HEAD and the claim. */
START_TEST(a_disk_counts_only_if_it_was_claimed_before_the_head)
{
    load(CODED(ALL), A_REPLICA);
    fake_volumes[2].state = VOLUME_READ_ONLY;
    ck_assert_int_eq(purge_start(&fake_worker, "test", &fake_key, &rec, true, purged, NULL), ST_OK);
    fake_volumes[2].state = VOLUME_UP;
    respond("123");
    ck_assert_ptr_null(strstr(trace, "DELETE"));
    respond("r");
    volumes_all_answer("204");
    expect_record(CODED(ALL ",replica@v4:1"));
}
END_TEST

int main(void)
{
    const struct played tests[] = {{a_repair_completes_the_best_form, ROW_COUNT(repairs)},
                                   {the_only_free_volume_gets_the_missing_fragment, 1},
                                   {a_missing_fragment_makes_the_repair_urgent, 1},
                                   {a_corrupt_fragment_does_not_replace_its_duplicate, 1},
                                   {a_moved_fragment_stays_for_the_grace_period, 1},
                                   {memory_may_run_out_anywhere, 1},
                                   {a_file_goes_only_if_a_form_can_do_without_it, 1},
                                   {a_disk_counts_only_if_it_was_claimed_before_the_head, 1},
                                   {NULL, 0}};
    return play_all("master_place_fragments", tests, setup, teardown);
}
