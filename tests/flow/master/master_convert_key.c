/*
 * The conversion of one object, with a failure or an interruption at each step.
 *
 * The object begins with the erasure code 2+1 (two data fragments and one parity fragment), and
 * must end with 3+1. It is first decoded to three replicas. The new data fragments are then cut
 * from a replica, and the parity is encoded. A proof reads the object from the new fragments, and a
 * seal gives each fragment the manifest, which lists the MD5s. Both halves commit twice: first to
 * list the new files as garbage, and then to make them the object's files.
 *
 * A record is "FORMAT STATE GENERATION NAMING MD5 FILES [MANIFEST]", where "1of2+1@v1:1" is
 * fragment 1 on the volume v1. Its work entry, "W1;...", lists garbage and needed repairs.
 */
#include "master/repair/erasure/conversion_need.h"
#include "master/repair/erasure/convert_key.h"
#include "master/replicas/fragment_calls.h"
#include "tests/flow/fakes/fake_fanout.h"
#include "tests/flow/fakes/fake_index.h"
#include "tests/flow/fakes/fake_keylock.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_no_history.h"
#include "tests/flow/fakes/fake_volumes.h"
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"

#define MD5 "00000000000000000000000000000001"
#define OLD_CODE                                                                                   \
    "L2 live 7 larder " MD5 " 1of2+1@v1:1,2of2+1@v2:1,3of2+1@v3:1 2+1:100:" MD5 ":" MD5 ":" MD5    \
    ":" MD5

/* An event is the end of a commit or of a request. The requests are a decode per replica, a write
 * per new fragment, the proof, and a seal per fragment. The first three tests run once for each
 * event, and interfere while that event is pending. */
enum { OLD_FILES = 3, REPLICAS = 3, NEW_FILES = 4, COMMITS = 4 };
enum { CALLS = REPLICAS + NEW_FILES + 1 + NEW_FILES, EVENTS = CALLS + COMMITS };

struct fragment_call {
    struct fragment_call_spec spec; /* `done` is set while the call is in progress. */
};

/* What the conversion has done so far, and what the fakes report to it. */
static struct {
    struct fragment_call calls[CALLS];
    unsigned started, ended;                 /* These count the requests. */
    unsigned succeeded[FRAGMENT_DECODE + 1]; /* The successful requests, by task. */
    unsigned files;                          /* The number of files that may exist. */
    bool is_contended;                       /* An edit waits for the key's lock. */
    uint64_t losses;        /* A test raises this to report that a volume was lost. */
    enum status meta_error; /* The result of reading the metadata from the index. */
    bool has_finished;
    enum conversion_outcome outcome;
} progress;

bool keylock_is_contended(struct keylock *, const struct key *)
{
    return progress.is_contended;
}

uint64_t volumes_loss_count(struct volumes *)
{
    return progress.losses;
}

bool code_fit_is_nearly_full(struct volumes *, const char *)
{
    return false;
}

bool code_fit_was_replaced(struct volumes *, const char *location)
{
    return volume_at(location)->replaced;
}

bool conversion_repairs_wait(const struct master *)
{
    return true;
}

bool conversion_is_possible(const struct master *, char why[CONVERSION_TEXT])
{
    why[0] = 0;
    return true;
}

bool conversion_is_stopped(const struct conversion *)
{
    return false;
}

void conversion_note(struct conversion *, const struct key *, const struct conversion_result *)
{
}

bool fragment_headers_fit(const struct meta *, struct code)
{
    return true;
}

FAKE(enum status, index_get_meta, struct index *, const struct key *, const struct record *,
     struct buf *, struct meta *meta)
{
    if (progress.meta_error)
        return progress.meta_error;
    if (!fake_index.meta)
        return ST_NOT_FOUND;

    *meta = *fake_index.meta;
    return ST_OK;
}

static const char *const tasks[] = {[FRAGMENT_CUT] = "cut",
                                    [FRAGMENT_ENCODE] = "encode",
                                    [FRAGMENT_PROVE] = "prove",
                                    [FRAGMENT_SEAL] = "seal",
                                    [FRAGMENT_DECODE] = "decode"};

/* Traces "TASK:SOURCES>TARGET", with a digit for each volume, as in "encode:123>4". */
enum status fragment_call_start(const struct fragment_call_spec *spec, struct fragment_call **call)
{
    ck_assert_uint_lt(progress.started, CALLS);
    if (spec->task == FRAGMENT_SEAL)
        ck_assert_uint_gt(progress.succeeded[FRAGMENT_PROVE], 0);
    ck_assert(spec->unlinked == (strstr(fake_index.value, "unlinked") != NULL));
    char sources[RECORD_REPLICAS_MAX + 1] = "";
    for (size_t i = 0; i < spec->source_count; i++)
        sources[i] = spec->sources[i].location[1];
    note("%s:%s>%c", tasks[spec->task], sources, spec->location[1]);

    bool writes_a_file = spec->task != FRAGMENT_PROVE && spec->task != FRAGMENT_SEAL;
    if (writes_a_file)
        progress.files++;
    *call = &progress.calls[progress.started++];
    (*call)->spec = *spec;
    return ST_OK;
}

void fragment_call_cancel(struct fragment_call *call)
{
    if (!call)
        return;
    ck_assert(call->spec.done);
    call->spec.done = NULL;
    progress.ended++;
}

static void setup(void)
{
    static const struct meta meta = {.stored_size = 100, .headers = ""};
    master_is_new();
    fake_config.converts = true;
    fake_config.erasure = (struct code){3, 1};
    volumes_are(NEW_FILES);
    for (size_t i = 0; i < FAKE_VOLUMES; i++)
        fake_volumes[i].features = FEATURE_FRAGMENTS;
    index_holds(OLD_CODE, "");
    fake_index.meta = &meta;
    memset(&progress, 0, sizeof progress);
    progress.files = OLD_FILES;
}

static void teardown(void)
{
    ck_assert(!fake_lock.held);
    ck_assert(!fake_timers);
    ck_assert(!fake_index.pending);
    ck_assert_uint_eq(progress.ended, progress.started);
}

static void finished(void *, const struct conversion_result *result)
{
    ck_assert(!progress.has_finished);
    ck_assert(!fake_lock.held);
    progress.has_finished = true;
    progress.outcome = result->outcome;
}

static void start_conversion(void)
{
    convert_key_start(&fake_worker, "test", &fake_key, finished, NULL);
}

enum event_result { SUCCEEDS, FAILS };

/* Ends the pending commit, or otherwise the oldest request. */
static void end_next_event(enum event_result event_result)
{
    bool fails = event_result == FAILS;
    if (fake_index.pending) {
        fake_index.fail_at = fails ? fake_index.commits + 1 : 0;
        fake_index.fail_with = ST_IO;
        index_commits();
        return;
    }
    ck_assert_uint_lt(progress.ended, progress.started);
    const struct fragment_call_spec spec = progress.calls[progress.ended].spec;
    const struct fragment_result result = {
        .outcome = fails ? FRAGMENT_FAILED : FRAGMENT_DONE, .md5 = MD5, .why = ""};
    progress.calls[progress.ended++].spec.done = NULL;
    if (!fails)
        progress.succeeded[spec.task]++;
    spec.done(spec.arg, &result);
}

static void start_and_advance(int events)
{
    start_conversion();
    for (int i = 0; i < events; i++)
        end_next_event(SUCCEEDS);
}

/* Lets all remaining events succeed, and checks that the index is consistent with the files. */
static void finish_and_check_the_index(void)
{
    while (!progress.has_finished)
        end_next_event(SUCCEEDS);

    /* The index must know of every file that may exist. */
    struct record rec;
    const bool with_work_entry = true;
    ck_assert_int_eq(read_index(&rec, with_work_entry), ST_OK);
    ck_assert_uint_ge(rec.location_count + rec.garbage.count, progress.files);

    /* The record must list a complete set of new fragments, old fragments or replicas. */
    bool has_new_code = rec.location_count == NEW_FILES;
    if (has_new_code)
        ck_assert_uint_eq(progress.succeeded[FRAGMENT_SEAL], NEW_FILES);
    else if (record_has_fragments(&rec))
        ck_assert_str_eq(fake_index.value, OLD_CODE);
    else
        ck_assert_uint_eq(progress.succeeded[FRAGMENT_DECODE], REPLICAS);
    ck_assert((progress.outcome == CONVERSION_DONE) == has_new_code);
    record_free(&rec);
}

LOOP_TEST(a_failure_at_any_step_leaves_a_complete_object, EVENTS)
{
    const int events_before = _i;
    start_and_advance(events_before);

    end_next_event(FAILS);
    finish_and_check_the_index();
    ck_assert_int_eq(progress.outcome, CONVERSION_FAILED);
}

LOOP_TEST(an_edit_waits_only_for_a_commit_in_progress, EVENTS)
{
    const int events_before = _i;
    start_and_advance(events_before);

    progress.is_contended = true; /* An edit wants the key's lock. */
    if (fake_index.pending)
        index_commits();
    time_passes(100);
    ck_assert(progress.has_finished);
    finish_and_check_the_index();
}

LOOP_TEST(after_the_loss_of_a_volume_new_files_are_suspect, EVENTS)
{
    const int events_before = _i;
    start_and_advance(events_before);

    /* Only the second and the fourth commit change the object's files. If neither is in progress,
     * the conversion stops, and the record stays as long as it was. */
    bool is_switching_files = fake_index.pending && fake_index.commits % 2 == 1;
    size_t record_length = strlen(fake_index.value);

    progress.losses++;
    finish_and_check_the_index();

    if (is_switching_files)
        ck_assert_ptr_nonnull(strstr(fake_index.work, "suspect"));
    else
        ck_assert_uint_eq(strlen(fake_index.value), record_length);
}

LOOP_TEST(a_replaced_disk_is_left_to_repairs, NEW_FILES)
{
    const int volume = _i; /* The test runs once for each volume. */
    fake_volumes[volume].replaced = true;

    start_conversion();
    finish_and_check_the_index();
    ck_assert_int_eq(progress.outcome, CONVERSION_REFUSED);
    ck_assert_uint_eq(progress.succeeded[FRAGMENT_CUT], 0);
}

/* The index has this object's size only in its metadata. */
static const struct record one_replica = {
    .state = KEY_LIVE, .md5 = MD5, .locations = (char *[]){NULL}, .location_count = 1};

TEST(an_object_stays_a_candidate_if_its_metadata_cannot_be_read)
{
    progress.meta_error = ST_IO;

    ck_assert(conversion_wants(&fake_master, &fake_key, &one_replica));
}

TEST(an_object_without_metadata_is_no_candidate)
{
    fake_index.meta = NULL;

    ck_assert(!conversion_wants(&fake_master, &fake_key, &one_replica));
}

/* The proof must need the parity, and no source may be corrupt. */
TEST(replicas_become_garbage_only_after_the_proof_and_the_seals)
{
    const struct meta *meta = fake_index.meta;
    /* The object has two replicas, and the first is corrupt. */
    index_holds("L1 live 7 larder " MD5 " v1:1,v2:1", "W1;corrupt 1;");
    fake_index.meta = meta; /* index_holds() has reset it. */
    progress.files = 2;
    start_conversion();
    finish_and_check_the_index();
    ck_trace("lock commit cut:2>1 cut:2>2 cut:2>3 encode:123>4 prove:234>4 "
             "seal:>1 seal:>2 seal:>3 seal:>4 commit unlock ");

    /* The replicas stay for the grace period, which ends 3000 ms from now. */
    ck_assert_str_eq(fake_index.work,
                     "W1;due 1700003000;garbage 7 larder v1:1;garbage 7 larder v2:1;");
}

TEST(nothing_is_converted_without_a_current_record_and_a_complete_form)
{
    static const struct {
        const char *name;
        struct fake_volume fourth_volume; /* The code 3+1 does not fit without it. */
        bool is_outdated;
        enum conversion_outcome outcome;
    } rows[] = {
        {.name = "an outdated record",
         .fourth_volume = {.state = VOLUME_UP, .features = FEATURE_FRAGMENTS},
         .is_outdated = true,
         .outcome = CONVERSION_YIELDED},
        {.name = "an unclaimed disk",
         .fourth_volume = {.state = VOLUME_READ_ONLY, .features = FEATURE_FRAGMENTS},
         .outcome = CONVERSION_WAITS},
        {.name = "a disk that leaves",
         .fourth_volume = {.state = VOLUME_UP, .features = FEATURE_FRAGMENTS, .discounted = true},
         .outcome = CONVERSION_WAITS},
        {.name = "an old volume server",
         .fourth_volume = {.state = VOLUME_UP, .features = 0},
         .outcome = CONVERSION_WAITS}};

    FOR_EACH (row, rows) {
        setup();
        (void)snprintf(fake_index.value, sizeof fake_index.value, "L1 live 7 larder " MD5 " v1:1");
        fake_index.has_hidden_write = row->is_outdated;
        fake_volumes[NEW_FILES - 1] = row->fourth_volume;

        start_conversion();

        ck_row(progress.has_finished);
        ck_assert_msg(progress.outcome == row->outcome, "%s: %s", row->name, trace);
    }
}

/* An unlinked object is soft-deleted. The fake fragment_call_start() checks the mark in each
 * request. The conversion ends after the first half. */
TEST(the_replicas_of_an_unlinked_object_are_marked_unlinked)
{
    const char *after_the_state = &OLD_CODE[strlen("L2 live ")];
    (void)snprintf(fake_index.value, sizeof fake_index.value, "L2 unlinked %s", after_the_state);

    const int events_of_first_half = COMMITS / 2 + REPLICAS;
    start_and_advance(events_of_first_half);

    ck_trace("lock commit decode:123>1 decode:123>2 decode:123>3 commit unlock ");
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
