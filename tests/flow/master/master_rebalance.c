/*
 * Tests REBALANCE and the placing of replicas. The intent must be durable before anything is
 * copied, and the new locations before anything is deleted.
 */
#include <stdcountof.h>

#include "common/base/hashes/md5.h"
#include "master/api/api.h"
#include "master/objects/edit.h"
#include "master/repair/erasure/conversion_need.h"
#include "master/repair/erasure/convert_key.h"
#include "master/replicas/copy.h"
#include "master/replicas/fragment_calls.h"
#include "master/replicas/place_fragments.h"
#include "master/replicas/place_replicas.h"
#include "tests/flow/fakes/fake_fanout.h"
#include "tests/flow/fakes/fake_health.h"
#include "tests/flow/fakes/fake_history.h"
#include "tests/flow/fakes/fake_http.h"
#include "tests/flow/fakes/fake_index.h"
#include "tests/flow/fakes/fake_keylock.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_route.h"
#include "tests/flow/fakes/fake_volumes.h"

#define MD5   "00000000000000000000000000000001"
#define OTHER "00000000000000000000000000000002"

/* --- This store has no code, and the replicas are always the best form. --- */

bool conversion_wants(const struct master *, const struct key *, const struct record *)
{
    return false;
}

void convert_key_start(struct worker *, const char *, const struct key *, convert_key_done *,
                       void *)
{
    ck_abort_msg("an object is converted without need");
}

enum status place_fragments_start(struct worker *, const char *, const struct key *,
                                  struct record *, place_replicas_done *,
                                  void (*use_replicas)(void *arg), void *arg)
{
    use_replicas(arg);
    return ST_OK;
}

enum status fragment_call_start(const struct fragment_call_spec *, struct fragment_call **)
{
    ck_abort_msg("no object is large enough to be salvaged");
}

bool place_fragments_would_help(struct worker *, const struct key *, const struct record *)
{
    ck_abort_msg("no record has fragments");
}

/* --- A fake for copying --- */

static struct {
    bool cannot_start, pending;
    size_t targets;
    void (*done)(void *arg, enum status st, const bool *stored, uint64_t bytes);
    void *arg;
} copying;

enum status copy_start(const struct copy_spec *spec)
{
    char text[512] = "";
    size_t len = 0;
    if (copying.cannot_start)
        return ST_INTERNAL;
    for (size_t i = 0; i < spec->source_count; i++)
        len += (size_t)snprintf(text + len, sizeof text - len, "%.2s", spec->sources[i]);
    len += (size_t)snprintf(text + len, sizeof text - len, "->");
    for (size_t i = 0; i < spec->target_count; i++)
        len += (size_t)snprintf(text + len, sizeof text - len, "%.2s", spec->targets[i]);
    note("copy:%s", text);
    ck_assert_str_eq(spec->md5, strstr(fake_index.value, MD5) ? MD5 : "");
    copying.pending = true;
    copying.targets = spec->target_count;
    copying.done = spec->done;
    copying.arg = spec->arg;
    return ST_OK;
}

/* Ends the copy. `results` has one letter per target: Stored or Failed. */
static void copying_ends(enum status st, const char *results)
{
    bool stored[ASKED_MAX];
    ck_assert(copying.pending);
    ck_assert_uint_eq(strlen(results), copying.targets);
    for (size_t i = 0; i < copying.targets; i++)
        stored[i] = results[i] == 'S';
    copying.pending = false;
    copying.done(copying.arg, st, stored, 100);
}

static void setup(void)
{
    master_is_new();
    volumes_are(6);
    memset(&questions, 0, sizeof questions);
    memset(&copying, 0, sizeof copying);
    memset(&fake_lock, 0, sizeof fake_lock);
    fake_now = 1000;
}

static void teardown(void)
{
    ck_assert(!questions.pending && !copying.pending);
    ck_assert_ptr_null(fake_index.pending);
    ck_assert(!fake_lock.held);
    client_free();
}

static void start(const char *value, const char *work)
{
    index_holds(value, work);
    edit_request_start(&fake_worker, client_asks(), &fake_key, &rebalance_flow);
}

/* Runs the steps after the volumes' responses. It commits the intent, and compares the trace with
 * `as` unless that is NULL. Then it ends the copies with `results`, and commits their locations. */
static void copies_are_made(const char *as, const char *results)
{
    index_commits();
    if (as)
        ck_trace(as);
    copying_ends(ST_OK, results);
    index_commits();
}

/* --- What happens to the replicas --- */

TEST(copies_go_where_placement_wants_them)
{
    const char *old = "HASH" MD5 "v4:1,v2:1,v5:1";

    /* The existing replicas are checked first. */
    start(old, "");
    ck_trace("lock ask:HEAD(v2:1@0mkv,v4:1@0mkv,v5:1@0mkv) ");
    volumes_answer("200 200=" MD5 " 200=" MD5);

    /* That kind of lock makes a client wait, instead of giving it 409. */
    ck_assert(fake_lock.is_for_maintenance);

    /* The two missing replicas are then copied from them. */
    ck_trace("commit ");
    index_commits();
    ck_index(old, "W1;garbage 0 mkv v1:1;garbage 0 mkv v3:1;"); /* The intent precedes any write. */
    ck_trace("copy:v2v4v5->v1v3 ");
    copying_ends(ST_OK, "SS");

    /* The new locations are committed, and the old locations become garbage after a grace
     * period. */
    ck_trace("commit ");
    index_commits();
    ck_index("HASH" MD5 "v1:1,v2:1,v3:1",
             "W1;due 1700003000;garbage 0 mkv v4:1;garbage 0 mkv v5:1;");

    /* The response says how much was moved. */
    ck_trace("unlock reply:204 ");
    ck_assert(answer_has("Larder-Moved: 200"));
    ck_assert(answer_has("Larder-Moved-Replicas: 2"));
}

TEST(what_stands_right_stays)
{
    start("HASH" MD5 "v1:1,v2:1,v3:1", "");
    volumes_all_answer("200");
    index_commits();
    ck_trace("lock ask:HEAD(v1:1@0mkv,v2:1@0mkv,v3:1@0mkv) commit unlock reply:204 ");
    ck_index("HASH" MD5 "v1:1,v2:1,v3:1", "");
    ck_assert(answer_has("Larder-Moved: 0"));
    ck_assert(answer_has("Larder-Moved-Replicas: 0"));
}

TEST(only_the_order_is_mended)
{
    start("L1 live 5 larder " MD5 " v3:1,v1:1,v2:1", "W1;garbage 4 larder v1:1;");
    volumes_all_answer("200");
    index_commits();
    ck_index("L1 live 5 larder " MD5 " v1:1,v2:1,v3:1", "W1;garbage 4 larder v1:1;");
}

TEST(some_targets_fail)
{
    start("HASH" MD5 "v4:1,v2:1,v5:1", "");
    volumes_all_answer("200");
    copies_are_made(NULL, "FS");
    /* No replica is dropped while a wanted location is empty. The failed copy's file is garbage. */
    ck_index("HASH" MD5 "v2:1,v3:1,v4:1,v5:1", "W1;garbage 0 mkv v1:1;");
    ck_assert_int_eq(client.status, 204);
}

TEST(lost_and_damaged_copies_are_made_anew)
{
    start("HASH" MD5 "v1:1,v2:1,v3:1", "");
    volumes_answer("404 200=" OTHER " 200");
    ck_assert_str_eq(fake_index.work, "");
    index_commits();
    /* They count as missing until they are copied. */
    ck_index("HASH" MD5 "v1:1,v2:1,v3:1", "W1;missing 3;");
    ck_assert(strstr(trace, "copy:v3->v1v2 ") != NULL);
    copying_ends(ST_OK, "SS");
    index_commits();
    ck_index("HASH" MD5 "v1:1,v2:1,v3:1", "");
}

TEST(a_volume_that_is_away_is_believed)
{
    fake_volumes[1].state = VOLUME_DOWN;
    start("HASH" MD5 "v1:1,v2:1", "W1;few 2;since 1700000000;");
    ck_trace("lock ask:HEAD(v1:1@0mkv) ");
    volumes_answer("200");
    copies_are_made("commit copy:v1->v3 ", "S");
    ck_index("HASH" MD5 "v1:1,v2:1,v3:1", "");
}

/* Neither a timeout nor an error proves that a replica is gone. */
TEST(a_volume_that_fails_is_believed)
{
    start("HASH" MD5 "v1:1,v2:1,v3:1", "");
    volumes_answer("200 - 500");
    index_commits();
    ck_trace("lock ask:HEAD(v1:1@0mkv,v2:1@0mkv,v3:1@0mkv) commit unlock reply:204 ");
    ck_index("HASH" MD5 "v1:1,v2:1,v3:1", "");
}

TEST(too_few_volumes_for_all_copies)
{
    volumes_are(2);
    start("HASH" MD5 "v1:1", "W1;few 2;since 1700000000;");
    volumes_answer("200");
    copies_are_made(NULL, "S");
    ck_index("HASH" MD5 "v1:1,v2:1", "W1;few 2;since 1700000000;");
}

/* Two replicas are gone, and only one can be restored. The other volume fetches its copy itself, so
 * that file may still appear, and the record must remember it. */
TEST(a_location_without_its_copy_is_not_forgotten)
{
    start("HASH" MD5 "v1:1,v2:1,v3:1", "");
    volumes_answer("404 404 200");
    copies_are_made(NULL, "FS");
    ck_index("HASH" MD5 "v2:1,v3:1",
             "W1;few 2;since 1700000000;due 1700003000;garbage 0 mkv v1:1;");
}

/* The record has all wanted locations, but only a replica elsewhere has responded. That replica is
 * surplus once the others respond, so the key is checked again. */
TEST(the_only_copy_that_was_seen_stays)
{
    start("HASH" MD5 "v1:1,v2:1,v3:1,v4:1", "");
    volumes_answer("500 500 500 200");
    index_commits();
    ck_index("HASH" MD5 "v1:1,v2:1,v3:1,v4:1", "W1;suspect;since 1700000000;");
}

TEST(unlinked_stays_unlinked)
{
    start("DELETEDHASH" MD5 "v1:1,v2:1,v4:1", "");
    volumes_all_answer("200");
    index_commits();
    copying_ends(ST_OK, "S");
    ck_assert(strstr(trace, "copy:v1v2v4->v3 ask:UNLINK(v3:1@0mkv) ") != NULL);
    volumes_answer("-"); /* Only the index's state counts. */
    index_commits();
    ck_index("DELETEDHASH" MD5 "v1:1,v2:1,v3:1", "W1;due 1700003000;garbage 0 mkv v4:1;");
}

/* --- Replicas that do not count, such as those on a draining volume --- */

static void drain(size_t i)
{
    fake_volumes[i].discounted = true;
    fake_volumes[i].state = VOLUME_READ_ONLY;
}

TEST(a_drained_volume_is_not_asked)
{
    drain(0);
    start("HASH" MD5 "v1:1,v2:1,v3:1", "W1;few 3;since 1700000000;");
    ck_trace("lock ask:HEAD(v2:1@0mkv,v3:1@0mkv) ");
    volumes_all_answer("200");
    /* The drained volume is the last source, in case the other replicas turn out to be corrupt. */
    copies_are_made("commit copy:v2v3v1->v4 ", "S");
    ck_index("HASH" MD5 "v2:1,v3:1,v4:1", "W1;due 1700003000;garbage 0 mkv v1:1;");
}

/* The job has put the volume last, and only another round can restore the order. */
TEST(a_volume_that_counts_again_meanwhile_leaves_work)
{
    volumes_are(3);
    volume_at("v1:1")->state = VOLUME_FOREIGN;
    volume_at("v1:1")->discounted = true;
    start("HASH" MD5 "v1:1,v2:1,v3:1", "W1;few 3;since 1700000000;");
    volume_at("v1:1")->state = VOLUME_UP;
    volume_at("v1:1")->discounted = false;
    volumes_all_answer("200");
    index_commits();
    ck_index("HASH" MD5 "v2:1,v3:1,v1:1", "W1;few 3;since 1700000000;");
}

LOOP_TEST(a_drained_volume_has_the_only_copy, 3)
{
    static const char *const answers[] = {"404", "-", ("200=" OTHER)};
    static const char *const again[] = {"404 200=" MD5, "- 200=" MD5, "200=" OTHER " 200=" MD5};

    drain(0);
    start("HASH" MD5 "v1:1,v2:1", "W1;few 1;since 1700000000;");

    /* The drained volume is asked only after the other replica has proved unusable. */
    ck_trace("lock ask:HEAD(v2:1@0mkv) ");
    volumes_answer(answers[_i]);
    ck_trace("ask:HEAD(v2:1@0mkv,v1:1@0mkv) ");
    volumes_answer(again[_i]);

    /* A volume that does not respond keeps its replica, but is not used as a source. */
    copies_are_made(_i == 1 ? "commit copy:v1->v3v4 " : "commit copy:v1->v2v3v4 ",
                    _i == 1 ? "SF" : "FSS");

    /* No replica is dropped while a wanted location is empty. */
    ck_index(_i == 1 ? "HASH" MD5 "v2:1,v3:1,v1:1" : "HASH" MD5 "v3:1,v4:1,v1:1",
             _i == 1 ? "W1;few 3;since 1700000000;garbage 0 mkv v4:1;"
                     : "W1;few 3;since 1700000000;due 1700003000;garbage 0 mkv v2:1;");
}

TEST(a_key_with_only_drained_copies)
{
    drain(0);
    drain(1);
    start("HASH" MD5 "v1:1,v2:1", "W1;few 1;since 1700000000;");
    ck_trace("lock ask:HEAD(v1:1@0mkv,v2:1@0mkv) ");
    volumes_answer("404 404");
    ck_assert(strstr(trace, "unlock reply:503 ") != NULL); /* No volume is asked twice. */
}

/* Every replica of a suspect key is checked, and one that contradicts the index is not copied. */
TEST(a_suspect_on_a_drained_volume)
{
    drain(0);
    start("HASH" MD5 "v1:1,v2:1", "W1;few 2;suspect;since 1700000000;");
    ck_trace("lock ask:HEAD(v2:1@0mkv,v1:1@0mkv) ");
    volumes_answer("200=" MD5 " 200=" OTHER);
    copies_are_made("commit copy:v2->v3v4 ", "SS");
    ck_index("HASH" MD5 "v2:1,v3:1,v4:1", "W1;due 1700003000;garbage 0 mkv v1:1;");
}

/* --- Refusals and failures --- */

LOOP_TEST(refuses_what_is_not_there, 4)
{
    static const char *const values[] = {"", "", "", "L1 garbled"};
    static const char *const works[] = {"", "W1;garbage 0 larder v1:1;", "W1;tombstone 1;", ""};
    start(values[_i], works[_i]);
    ck_trace(_i < 3 ? "lock unlock reply:404 " : "lock unlock reply:500 ");
    ck_index(values[_i], works[_i]);
}

LOOP_TEST(no_copy_can_be_found, 2)
{
    start("HASH" MD5 "v1:1,v2:1,v3:1", "");
    volumes_answer(_i ? "404 404 404" : "- - -");
    ck_assert(strstr(trace, " unlock reply:503 ") != NULL); /* The key exists, so this is no 404. */
    ck_index("HASH" MD5 "v1:1,v2:1,v3:1", "");
}

LOOP_TEST(a_step_fails, 4)
{
    const char *old = "HASH" MD5 "v1:1,v2:1,v4:1";
    const char *intent = "W1;garbage 0 mkv v3:1;";

    /* The step that fails is the intent's commit (0), the start of the copy (1), the copy (2) or
     * the final commit (3). */
    fake_index.fail_at = 0;
    copying.cannot_start = _i == 1;
    start(old, "");
    fake_index.fail_at = _i == 0 ? 1 : _i == 3 ? 2 : 0;
    fake_index.fail_with = ST_NO_SPACE;
    volumes_all_answer("200");
    index_commits();
    if (copying.pending)
        copying_ends(_i == 2 ? ST_UNAVAILABLE : ST_OK, _i == 2 ? "F" : "S");
    if (fake_index.pending)
        index_commits();

    static const int statuses[] = {507, 500, 503, 507};
    ck_assert_int_eq(client.status, statuses[_i]);
    ck_assert_uint_eq(count_words(trace, "unlock"), 1);
    ck_index(old, _i == 0 ? "" : intent); /* The object's locations are unchanged. */
}

/* The destination notices the corruption, because the source volume has not checked the file. */
TEST(a_corrupt_source_is_unavailable)
{
    start("HASH" MD5 "v1:1,v2:1,v4:1", "");
    volumes_all_answer("200");
    index_commits();
    copying_ends(ST_CORRUPT, "F");
    ck_assert_int_eq(client.status, 503);
}

/* --- place_replicas_would_help --- */

static bool would_help(const char *value)
{
    struct record rec;
    record_init(&rec);
    ck_assert_int_eq(record_decode(&rec, value, strlen(value), NULL, 0), ST_OK);
    bool helps = place_replicas_would_help(&fake_worker, &fake_key, &rec);
    record_free(&rec);
    return helps;
}

TEST(knows_when_it_would_help)
{
    volumes_are(3);
    ck_assert(would_help("v1:1,v2:1"));
    fake_volumes[2].state = VOLUME_FULL;
    ck_assert(!would_help("v1:1,v2:1"));
    ck_assert(would_help("v1:1,v2:1,v3:1")); /* The key's flag can be cleared. */
    fake_volumes[2].discounted = true;
    ck_assert(!would_help("v1:1,v2:1,v3:1"));
}

/* The caller may save the record after a failure. That record must list no replica as garbage too,
 * and must not forget any file that may exist. */
static unsigned spreads;
static enum status place_replicas_status;

static void has_spread(void *, enum status st, size_t, uint64_t)
{
    spreads++;
    place_replicas_status = st;
}

#define LIVE(files) "L1 live 7 larder " MD5 " " files
#define THREE       "v1:1,v2:1,v3:1"
#define MIXED       "L2 live 7 larder " MD5 " replica@v1:1,replica@v2:1,replica@v3:1,1of2+1@v4:1"

static const struct move {
    const char *name, *before, *work;
    const char *responses, *copy, *results; /* For the HEADs, and for the copy if there is one. */
    const char *again;                      /* The responses to a second round of HEADs. */
    const char *after;                      /* The record, unless it stays as it is. */
    size_t volumes;                         /* The number of volumes, unless it is 6. */
    uint64_t size;                          /* The size in the index, if it has one. */
    enum volume_state first;                /* The state of the first volume, unless it is up. */
    bool flagged;
} moves[] = {
    {"all are confirmed", LIVE(THREE ",v4:1"), "", "200 200 200 200", .after = LIVE(THREE)},
    {"one times out", LIVE(THREE ",v4:1"), "", "200 - 200 200", .flagged = true},
    {"one is down", LIVE(THREE ",v4:1"), "", "200 200 200", .first = VOLUME_DOWN, .flagged = true},
    {"a corrupt one is not confirmed", LIVE(THREE ",v4:1"), "W1;suspect;corrupt 1;",
     "200 404 200 200", "v3v4->v1v2", "FS", .flagged = true},
    {"a corrupt one is replaced", LIVE(THREE ",v4:1"), "W1;suspect;corrupt 1;", "200 200 200 200",
     "v2v3v4->v1", "S", .after = LIVE(THREE)},
    {"it is not replaced without an MD5", "L1 live 7 larder - " THREE, "W1;suspect;corrupt 1;",
     "200 200 200", .flagged = true},
    {"the only source is not overwritten", LIVE("v1:1"), "W1;suspect;corrupt 1;", "200", "v1->v2v3",
     "SS", .after = LIVE(THREE), .flagged = true},
    {"a quarantined one stays listed", LIVE(THREE), "", "404q 404 200", "v3->v1v2", "FS",
     .flagged = true},
    {"a drain has too few volumes", LIVE("v2:1,v3:1,v1:1"), "", "200 200", .volumes = 3,
     .first = VOLUME_DRAINING, .flagged = true},
    {"a copy confirms its only source", LIVE(THREE), "", "200", "v2->v4", "S",
     .after = LIVE("v2:1,v3:1,v4:1"), .size = 1, .first = VOLUME_DRAINING},
    {"a failed copy confirms nothing", LIVE("v2:1,v3:1,v4:1,v1:1"), "", "200 404", "v2->v4", "F",
     "- 200 200", .size = 1, .first = VOLUME_DRAINING, .flagged = true},
    {"no copy confirms nothing", LIVE("v2:1,v3:1,v4:1,v1:1"), "", "200 200", .again = "- 200 200",
     .size = 1, .first = VOLUME_DRAINING, .flagged = true},
    {"a copy without an MD5 confirms nothing", "L1 live 7 larder - " THREE, "", "200 200",
     "v2v3v1->v4", "S", .after = "L1 live 7 larder - v2:1,v3:1,v4:1", .size = 1,
     .first = VOLUME_DRAINING},
    {"a suspect's source is checked", LIVE(THREE), "W1;suspect;", "200 200 200", "v2v3v1->v4", "S",
     .after = LIVE("v2:1,v3:1,v4:1"), .size = 1, .first = VOLUME_DRAINING},
    {"replicas replace a fragment", MIXED, "", "200 200 200", .after = LIVE(THREE),
     .first = VOLUME_FULL},
    {"an unclaimed replica does not", MIXED, "", "200 200 200", .first = VOLUME_READ_ONLY,
     .flagged = true},
};

static void play_move(const struct move *row)
{
    static struct meta meta = {.headers = ""};
    SCOPED_RECORD rec = {};
    SCOPED_BUF text = {};
    volumes_are(row->volumes ? row->volumes : FAKE_VOLUMES);
    fake_volumes[0].state = row->first ? row->first : VOLUME_UP;
    fake_volumes[0].discounted = row->first == VOLUME_DRAINING;
    index_holds(row->before, row->work);
    meta.stored_size = row->size;
    fake_index.meta = row->size ? &meta : NULL;
    spreads = 0;
    ck_assert(!read_index(&rec, true));
    ck_assert(!place_replicas_start(&fake_worker, "test", &fake_key, &rec, has_spread, NULL));
    volumes_answer(row->responses);
    if (fake_index.pending)
        index_commits();
    if (row->copy) {
        ck_assert_msg(strstr(trace, row->copy), "%s: %s", row->name, trace);
        copying_ends(strchr(row->results, 'S') ? ST_OK : ST_UNAVAILABLE, row->results);
    }
    if (row->again)
        volumes_answer(row->again);
    ck_assert_msg(spreads == 1 && !place_replicas_status, "%s: %s", row->name, trace);
    ck_assert(record_encode(&rec, &fake_key, &text));
    ck_assert_msg(!strcmp(text.data, row->after ? row->after : row->before), "%s: %s", row->name,
                  text.data);
    ck_assert_msg((rec.suspect || rec.under_replicated) == row->flagged, "%s: the flags are wrong",
                  row->name);
}

TEST(a_file_is_dropped_only_for_confirmed_replicas)
{
    for (size_t i = 0; i < countof(moves); i++) {
        setup();
        play_move(&moves[i]);
    }
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
