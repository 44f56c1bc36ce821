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

#define MD5 "00000000000000000000000000000001"
#define OLD_CODE                                                                                   \
    "L2 live 7 larder " MD5 " 1of2+1@v1:1,2of2+1@v2:1,3of2+1@v3:1 2+1:100:" MD5 ":" MD5 ":" MD5    \
    ":" MD5

/* An event is the end of a commit or of a request. The requests are a decode per replica, a write
 * per new fragment, the proof, and a seal per fragment. The first three tests run once for each
 * event, and interfere after `_i` events. */
enum { OLD_FILES = 3, REPLICAS = 3, NEW_FILES = 4, COMMITS = 4 };
enum { CALLS = REPLICAS + NEW_FILES + 1 + NEW_FILES, EVENTS = CALLS + COMMITS };

struct fragment_call {
    struct fragment_call_spec spec; /* `done` is set while the call is in progress. */
};

static struct {
    struct fragment_call calls[CALLS];
    unsigned started, ended, succeeded[FRAGMENT_DECODE + 1];
    unsigned files; /* The number of files that may exist. */
    bool is_contended, has_finished;
    uint64_t losses;
    enum conversion_outcome outcome;
} world;

bool keylock_is_contended(struct keylock *locks UNUSED, const struct key *key UNUSED)
{
    return world.is_contended;
}

uint64_t volumes_loss_count(struct volumes *volumes UNUSED)
{
    return world.losses;
}

bool code_fit_is_nearly_full(struct volumes *volumes UNUSED, const char *location UNUSED)
{
    return false;
}

bool code_fit_was_replaced(struct volumes *volumes UNUSED, const char *location)
{
    return volume_at(location)->replaced;
}

bool conversion_repairs_wait(const struct master *master UNUSED)
{
    return true;
}

bool conversion_is_possible(const struct master *master UNUSED, char why[CONVERSION_TEXT])
{
    why[0] = 0;
    return true;
}

bool conversion_is_stopped(const struct conversion *conversion UNUSED)
{
    return false;
}

void conversion_note(struct conversion *conversion UNUSED, const struct key *key UNUSED,
                     const struct conversion_result *result UNUSED)
{
}

bool fragment_headers_fit(const struct meta *meta UNUSED, struct code code UNUSED)
{
    return true;
}

static const char *const tasks[] = {[FRAGMENT_CUT] = "cut",
                                    [FRAGMENT_ENCODE] = "encode",
                                    [FRAGMENT_PROVE] = "prove",
                                    [FRAGMENT_SEAL] = "seal",
                                    [FRAGMENT_DECODE] = "decode"};

/* Traces "TASK:SOURCES>TARGET", with a digit for each volume, as in "encode:123>4". */
enum status fragment_call_start(const struct fragment_call_spec *spec, struct fragment_call **call)
{
    if (memory_is_short())
        return ST_NO_MEMORY;
    ck_assert_uint_lt(world.started, CALLS);
    ck_assert(spec->task != FRAGMENT_SEAL || world.succeeded[FRAGMENT_PROVE]);
    ck_assert(spec->unlinked == (strstr(fake_index.value, "unlinked") != NULL));
    char sources[RECORD_REPLICAS_MAX + 1] = "";
    for (size_t i = 0; i < spec->source_count; i++)
        sources[i] = spec->sources[i].location[1];
    note("%s:%s>%c", tasks[spec->task], sources, spec->location[1]);
    world.files += spec->task != FRAGMENT_PROVE && spec->task != FRAGMENT_SEAL;
    *call = &world.calls[world.started++];
    (*call)->spec = *spec;
    return ST_OK;
}

void fragment_call_cancel(struct fragment_call *call)
{
    if (!call)
        return;
    ck_assert(call->spec.done);
    call->spec.done = NULL;
    world.ended++;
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
    memset(&world, 0, sizeof world);
    world.files = OLD_FILES;
}

static void teardown(void)
{
    ck_assert(!fake_lock.held && !fake_timers && !fake_index.pending);
    ck_assert_uint_eq(world.ended, world.started);
}

static void finished(void *arg UNUSED, const struct conversion_result *result)
{
    ck_assert(!world.has_finished && !fake_lock.held);
    world.has_finished = true;
    world.outcome = result->outcome;
}

static bool start(void)
{
    return convert_key_start(&fake_worker, "test", &fake_key, finished, NULL);
}

/* Ends the pending commit, or otherwise the oldest request. */
static void next_event(bool fails)
{
    if (fake_index.pending) {
        fake_index.fail_at = fails ? fake_index.commits + 1 : 0;
        fake_index.fail_with = ST_IO;
        index_commits();
        return;
    }
    ck_assert_uint_lt(world.ended, world.started);
    const struct fragment_call_spec spec = world.calls[world.ended].spec;
    const struct fragment_result result = {
        .outcome = fails ? FRAGMENT_FAILED : FRAGMENT_DONE, .md5 = MD5, .why = ""};
    world.calls[world.ended++].spec.done = NULL;
    world.succeeded[spec.task] += !fails;
    spec.done(spec.arg, &result);
}

static void start_and_advance(int events)
{
    ck_assert(start());
    while (events-- > 0)
        next_event(false);
}

/* The index must know of every file, and list only a form that is complete. */
static void finish_and_check(void)
{
    struct record rec;
    while (!world.has_finished)
        next_event(false);
    memory.left = 0;
    ck_assert_int_eq(read_index(&rec, true), ST_OK);
    ck_assert_uint_ge(rec.location_count + rec.garbage.count, world.files);
    if (rec.location_count == NEW_FILES)
        ck_assert_uint_eq(world.succeeded[FRAGMENT_SEAL], NEW_FILES);
    else if (record_has_fragments(&rec))
        ck_assert_str_eq(fake_index.value, OLD_CODE);
    else
        ck_assert_uint_eq(world.succeeded[FRAGMENT_DECODE], REPLICAS);
    ck_assert((world.outcome == CONVERSION_DONE) == (rec.location_count == NEW_FILES));
    record_free(&rec);
}

START_TEST(any_step_may_fail)
{
    start_and_advance(_i);
    next_event(true);
    finish_and_check();
    ck_assert_int_eq(world.outcome, CONVERSION_FAILED);
}
END_TEST

START_TEST(an_edit_waits_only_for_a_commit_in_progress)
{
    start_and_advance(_i);
    world.is_contended = true; /* An edit wants the key's lock. */
    if (fake_index.pending)
        index_commits();
    time_passes(100);
    ck_assert(world.has_finished);
    finish_and_check();
}
END_TEST

START_TEST(after_the_loss_of_a_volume_new_files_are_suspect)
{
    start_and_advance(_i);

    /* Only the second and the fourth commit change the object's files. If neither is in progress,
     * the conversion stops, and the record stays as long as it was. */
    bool may_change = fake_index.pending && fake_index.commits % 2;
    size_t before = strlen(fake_index.value);
    world.losses++;
    finish_and_check();
    ck_assert(may_change ? strstr(fake_index.work, "suspect") != NULL
                         : strlen(fake_index.value) == before);
}
END_TEST

START_TEST(a_replaced_disk_is_left_to_repairs)
{
    fake_volumes[_i].replaced = true;
    ck_assert(start());
    finish_and_check();
    ck_assert_int_eq(world.outcome, CONVERSION_REFUSED);
    ck_assert_uint_eq(world.succeeded[FRAGMENT_CUT], 0);
}
END_TEST

/* memory_sweep() calls this with k = 1, 2 and so on, and the k-th allocation fails. */
static void play_without_memory(unsigned k)
{
    setup();
    memory_arm(k);
    if (start())
        finish_and_check();
    ck_assert(memory.failed || world.outcome == CONVERSION_DONE);
    teardown();
}

START_TEST(memory_may_run_out_anywhere)
{
    memory_sweep(play_without_memory);
}
END_TEST

START_TEST(unreadable_metadata_does_not_pass_for_a_small_object)
{
    const struct record rec = {
        .state = KEY_LIVE, .md5 = MD5, .locations = (char *[]){NULL}, .location_count = 1};

    /* If reading the metadata fails, the object stays a candidate. Without any metadata, it does
     * not. */
    memory_arm(1);
    ck_assert(conversion_wants(&fake_master, &fake_key, &rec));
    fake_index.meta = NULL;
    ck_assert(!conversion_wants(&fake_master, &fake_key, &rec));
}
END_TEST

/* The proof must need the parity, and no source may be corrupt. */
START_TEST(replicas_become_garbage_only_after_the_proof_and_the_seals)
{
    const struct meta *meta = fake_index.meta;
    /* The object has two replicas, and the first is corrupt. */
    index_holds("L1 live 7 larder " MD5 " v1:1,v2:1", "W1;corrupt 1;");
    fake_index.meta = meta;
    world.files = 2;
    ck_assert(start());
    finish_and_check();
    ck_trace("lock commit cut:2>1 cut:2>2 cut:2>3 encode:123>4 prove:234>4 "
             "seal:>1 seal:>2 seal:>3 seal:>4 commit unlock ");

    /* The replicas stay for the grace period, which ends 3000 ms from now. */
    ck_assert_str_eq(fake_index.work,
                     "W1;due 1700003000;garbage 7 larder v1:1;garbage 7 larder v2:1;");
}
END_TEST

START_TEST(nothing_is_converted_without_a_current_record_and_a_complete_form)
{
    static const struct {
        const char *name;
        struct fake_volume last; /* The fourth volume, without which 3+1 does not fit. */
        bool is_outdated;
        enum conversion_outcome outcome;
    } rows[] = {{"an outdated record",
                 {VOLUME_UP, .features = FEATURE_FRAGMENTS},
                 true,
                 CONVERSION_YIELDED},
                {"an unclaimed disk",
                 {VOLUME_READ_ONLY, .features = FEATURE_FRAGMENTS},
                 false,
                 CONVERSION_WAITS},
                {"a disk that leaves",
                 {VOLUME_UP, .features = FEATURE_FRAGMENTS, .discounted = true},
                 false,
                 CONVERSION_WAITS},
                {"an old volume server", {VOLUME_UP, .features = 0}, false, CONVERSION_WAITS}};

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        setup();
        (void)snprintf(fake_index.value, sizeof fake_index.value, "L1 live 7 larder " MD5 " v1:1");
        fake_index.has_hidden_write = rows[i].is_outdated;
        fake_volumes[NEW_FILES - 1] = rows[i].last;

        ck_assert(start());
        ck_assert_msg(world.has_finished && world.outcome == rows[i].outcome, "%s: %s",
                      rows[i].name, trace);
    }
}
END_TEST

/* An unlinked object is soft-deleted. The fake fragment_call_start() checks the mark in each
 * request. The conversion ends after the first half. */
START_TEST(the_replicas_of_an_unlinked_object_are_marked_unlinked)
{
    (void)snprintf(fake_index.value, sizeof fake_index.value, "L2 unlinked %s",
                   strchr(OLD_CODE, '7'));
    start_and_advance(1 + REPLICAS + 1);
    ck_trace("lock commit decode:123>1 decode:123>2 decode:123>3 commit unlock ");
}
END_TEST

int main(void)
{
    const struct played tests[] = {
        {any_step_may_fail, EVENTS},
        {an_edit_waits_only_for_a_commit_in_progress, EVENTS},
        {after_the_loss_of_a_volume_new_files_are_suspect, EVENTS},
        {a_replaced_disk_is_left_to_repairs, NEW_FILES},
        {memory_may_run_out_anywhere, 1},
        {unreadable_metadata_does_not_pass_for_a_small_object, 1},
        {replicas_become_garbage_only_after_the_proof_and_the_seals, 1},
        {nothing_is_converted_without_a_current_record_and_a_complete_form, 1},
        {the_replicas_of_an_unlinked_object_are_marked_unlinked, 1},
        {NULL, 0}};
    return play_all("master_convert_key", tests, setup, teardown);
}
