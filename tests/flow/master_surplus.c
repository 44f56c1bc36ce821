/* The removal rule, as the purge applies it to garbage of the current version. */
#include "master/copies/purge.h"
#include "tests/flow/fake_fanout.h"
#include "tests/flow/fake_index.h"
#include "tests/flow/fake_loop.h"
#include "tests/flow/fake_master.h"
#include "tests/flow/fake_volumes.h"

#define MD5     "00000000000000000000000000000001"
#define SAME    "200=" MD5
#define OTHER   "200=00000000000000000000000000000002"
#define LIVE    "L1 live 7 larder " MD5 " v1:1,v2:1"
#define SURPLUS "W1;garbage 7 larder v3:1;"

static struct record rec;
static unsigned ends;

static void setup(void)
{
    master_is_new();
    fake_config.replicas = 2;
    volumes_are(3);
    memset(&questions, 0, sizeof questions);
    ends = 0;
}

static void teardown(void)
{
    ck_assert(!questions.pending);
    record_free(&rec);
}

static void ended(void *arg UNUSED)
{
    ends++;
}

static void purge(const char *value, const char *work, bool careful)
{
    index_holds(value, work);
    ck_assert_int_eq(read_index(&rec, true), ST_OK);
    ck_assert_int_eq(purge_start(&fake_worker, "test", &fake_key, &rec, careful, ended, NULL),
                     ST_OK);
}

enum outcome { REMOVED, KEPT, TAKEN_BACK };

static void expect(enum outcome outcome)
{
    ck_assert_ptr_nonnull(strstr(trace, outcome == REMOVED ? "DELETE(v3:1@7)" : "DELETE()"));
    volumes_all_answer("204");
    ck_assert_uint_eq(ends, 1);
    ck_assert_uint_eq(rec.garbage.count, outcome == KEPT);
    ck_assert(record_has_file(&rec, replica_at("v3:1")) == (outcome == TAKEN_BACK));
    ck_assert_uint_eq(record_violations(&rec, &fake_key), 0);
}

static const struct {
    const char *replicas, *file; /* The responses. `file` is NULL if it must not be requested. */
    enum outcome outcome;
    bool suspect;
} cases[] = {{SAME " " SAME, NULL, REMOVED, false}, {"200 200", NULL, REMOVED, false},
             {SAME " -", SAME, KEPT, false},        {SAME " 503", SAME, KEPT, false},
             {SAME " 404", SAME, KEPT, true},       {SAME " " OTHER, SAME, KEPT, true},
             {SAME " -", "404", REMOVED, false},    {"- -", SAME, TAKEN_BACK, true},
             {"404 -", "200", KEPT, true},          {"404 404", "200", TAKEN_BACK, true},
             {"404 404", OTHER, KEPT, true},        {"404 404", "-", KEPT, true},
             {"- -", "404", REMOVED, false}};

START_TEST(the_responses_decide)
{
    purge(LIVE, SURPLUS, true);
    ck_trace("ask:HEAD(v1:1@7,v2:1@7) ");
    volumes_answer(cases[_i].replicas);
    if (cases[_i].file) {
        ck_trace("ask:HEAD(v3:1@7) ");
        volumes_answer(cases[_i].file);
    }
    expect(cases[_i].outcome);
    ck_assert(rec.suspect == cases[_i].suspect);
}
END_TEST

START_TEST(a_corrupt_or_unclaimed_replica_does_not_count)
{
    fake_volumes[0].state = _i ? VOLUME_READ_ONLY : VOLUME_UP;
    purge(LIVE, _i ? SURPLUS : SURPLUS "corrupt 1;", true);
    volumes_answer(SAME " " SAME);
    volumes_answer(SAME);
    expect(KEPT);
}
END_TEST

START_TEST(an_unlinked_key_keeps_a_mark)
{
    static const char *const responses[] = {"- 501", "- 204", "501 501"};
    purge("L1 unlinked 7 larder " MD5 " v1:1,v2:1", SURPLUS, true);
    volumes_answer(SAME " " SAME);
    ck_trace("ask:HEAD(v1:1@7,v2:1@7) ask:UNLINK(v1:1@7,v2:1@7) ");
    volumes_answer(responses[_i]);
    expect(_i ? REMOVED : KEPT);
}
END_TEST

START_TEST(a_request_of_a_client_leaves_the_file_to_the_janitor)
{
    purge(LIVE, SURPLUS, false);
    expect(KEPT);
}
END_TEST

START_TEST(a_replica_on_the_garbage_list_is_not_removed)
{
    purge(LIVE ",v3:1", SURPLUS, true);
    volumes_all_answer("200");
    volumes_answer("200");
    expect(TAKEN_BACK);
}
END_TEST

static void play_without_memory(unsigned k)
{
    setup();
    index_holds(LIVE, SURPLUS);
    ck_assert_int_eq(read_index(&rec, true), ST_OK);
    memory_arm(k);
    enum status st = purge_start(&fake_worker, "test", &fake_key, &rec, true, ended, NULL);
    while (questions.pending)
        volumes_all_answer(questions.items == 1 ? SAME : "404");
    memory.left = 0;
    ck_assert_uint_eq(ends, !st);
    ck_assert_ptr_null(strstr(trace, "DELETE(v"));
    ck_assert_uint_eq(rec.garbage.count + rec.location_count, 3);
    record_free(&rec);
}

START_TEST(memory_may_run_out_anywhere)
{
    memory_sweep(play_without_memory);
}
END_TEST

int main(void)
{
    const struct played tests[] = {{the_responses_decide, sizeof cases / sizeof *cases},
                                   {a_corrupt_or_unclaimed_replica_does_not_count, 2},
                                   {an_unlinked_key_keeps_a_mark, 3},
                                   {a_request_of_a_client_leaves_the_file_to_the_janitor, 1},
                                   {a_replica_on_the_garbage_list_is_not_removed, 1},
                                   {memory_may_run_out_anywhere, 1},
                                   {NULL, 0}};
    return play_all("master_surplus", tests, setup, teardown);
}
