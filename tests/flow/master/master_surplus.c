/*
 * Tests when the purge of a key's garbage may delete a surplus file.
 *
 * A surplus file belongs to an object's current version, but is not among the replicas in its
 * record. Before the purge deletes such a file, it sends a HEAD to the recorded replicas, because
 * they may have been lost. Unless they are all confirmed, it usually sends a HEAD to the surplus
 * file too. The file is then removed, or kept as garbage, or taken back into the record as a
 * replica.
 *
 * The index has two entries for a key. The record is "L1 STATE GENERATION NAMING MD5 LOCATIONS".
 * The work entry is "W1;" followed by lines such as "garbage GENERATION NAMING LOCATION;", or
 * "corrupt 1;" for a corrupt first replica. The naming, "larder" or "mkv" (minikeyvalue), is the
 * scheme for the file's name.
 *
 * The trace shows each batch of requests as "ask:METHOD(LOCATION@GENERATION,...)". volumes_answer()
 * responds with one word per request: a status, "200=MD5", "200/LENGTH", or "-" for a timeout.
 */
#include "master/replicas/purge.h"
#include "tests/flow/fakes/fake_fanout.h"
#include "tests/flow/fakes/fake_index.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_volumes.h"
#include "tests/unit/rows.h"

#define MD5       "00000000000000000000000000000001"
#define SAME_MD5  "200=" MD5
#define OTHER_MD5 "200=00000000000000000000000000000002"
#define LIVE      "L1 live 7 larder " MD5 " v1:1,v2:1"
#define SURPLUS   "W1;garbage 7 larder v3:1;"

static struct record rec;
static unsigned ends; /* How often the purge has reported its end. */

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

static void count_end(void *)
{
    ends++;
}

enum purge_kind { FOR_CLIENT, IN_BACKGROUND };

static void load_record(const char *record, const char *work)
{
    const bool with_work = true;
    index_holds(record, work);
    ck_assert_int_eq(read_index(&rec, with_work), ST_OK);
}

static void start_purge(const char *record, const char *work, enum purge_kind kind)
{
    load_record(record, work);
    bool careful = kind == IN_BACKGROUND;
    ck_assert_int_eq(purge_start(&fake_worker, "test", &fake_key, &rec, careful, count_end, NULL),
                     ST_OK);
}

enum outcome { REMOVED, KEPT, TAKEN_BACK };

/* Completes the purge, and checks what has become of the surplus file on v3:1. */
static void finish_and_expect(const char *name, enum outcome outcome)
{
    const char *deletion = outcome == REMOVED ? "DELETE(v3:1@" : "DELETE()";
    ck_assert_msg(strstr(trace, deletion), "%s: %s", name, trace);

    volumes_all_answer("204");

    size_t expected_garbage = outcome == KEPT ? 1 : 0;
    bool is_replica = record_has_file(&rec, replica_at("v3:1"));
    ck_assert_uint_eq(ends, 1);
    ck_assert_msg(rec.garbage.count == expected_garbage, "%s: the garbage is wrong", name);
    ck_assert_msg(is_replica == (outcome == TAKEN_BACK), "%s: the record is wrong", name);
    ck_assert_uint_eq(record_violations(&rec, &fake_key), 0);
}

#define BOTH_MATCH SAME_MD5 " " SAME_MD5
/* An unlinked object is hidden. Before a surplus file goes, UNLINK marks the replicas as hidden. */
#define UNLINKED "L1 unlinked 7 larder " MD5 " v1:1,v2:1"
/* The object has generation 0, whose name is reused, and which minikeyvalue's naming shares. */
#define GENERATION_0        "L1 live 0 larder " MD5 " v1:1,v2:1"
#define GENERATION_0_NO_MD5 "L1 live 0 larder - v1:1,v2:1"
/* The two namings give the key "/????" different file names, but give "/k" the same name. */
#define OTHER_NAME .key = "/????", .record = GENERATION_0, .work = "W1;garbage 0 mkv v3:1;"

static const struct surplus_case {
    const char *name;
    const char *key, *record, *work; /* The defaults are "/k", LIVE and SURPLUS. */

    /* The disk v1, which has the first replica. Its state is VOLUME_UP by default, and
     * VOLUME_READ_ONLY if the master has not claimed it (become its owner). */
    enum volume_state state_before_head, state_after_head;
    bool is_given_up; /* Its replicas no longer count. */
    bool first_is_webdav;

    /* A batch of requests that has no responses here must not be sent. */
    const char *replica_responses; /* to the HEADs of the replicas */
    const char *file_response;     /* to the HEAD of the surplus file */
    const char *unlink_responses;  /* to the UNLINKs */

    enum outcome outcome;
    bool ends_suspect; /* The record must end up flagged for a check of all its replicas. */
} cases[] = {
    {.name = "both match", .replica_responses = BOTH_MATCH, .outcome = REMOVED},
    {.name = "both lack an MD5", .replica_responses = "200 200/100", .outcome = REMOVED},
    {.name = "the record lacks an MD5",
     .record = "L1 live 7 larder - v1:1,v2:1",
     .replica_responses = BOTH_MATCH,
     .outcome = REMOVED},
    {.name = "one times out",
     .replica_responses = SAME_MD5 " -",
     .file_response = SAME_MD5,
     .outcome = KEPT},
    {.name = "one fails",
     .replica_responses = SAME_MD5 " 503",
     .file_response = SAME_MD5,
     .outcome = KEPT},
    {.name = "one is forbidden",
     .replica_responses = SAME_MD5 " 403",
     .file_response = SAME_MD5,
     .outcome = KEPT},
    {.name = "one is missing",
     .replica_responses = SAME_MD5 " 404",
     .file_response = SAME_MD5,
     .outcome = KEPT,
     .ends_suspect = true},
    {.name = "one differs",
     .replica_responses = SAME_MD5 " " OTHER_MD5,
     .file_response = SAME_MD5,
     .outcome = KEPT,
     .ends_suspect = true},
    {.name = "one is empty",
     .replica_responses = SAME_MD5 " 200/0",
     .file_response = SAME_MD5,
     .outcome = KEPT,
     .ends_suspect = true},
    {.name = "one is too long",
     .replica_responses = SAME_MD5 " 200/101",
     .file_response = SAME_MD5,
     .outcome = KEPT,
     .ends_suspect = true},
    {.name = "one is corrupt",
     .work = SURPLUS "corrupt 1;",
     .replica_responses = BOTH_MATCH,
     .file_response = SAME_MD5,
     .outcome = KEPT},
    {.name = "one is down",
     .state_before_head = VOLUME_DOWN,
     .replica_responses = SAME_MD5,
     .file_response = SAME_MD5,
     .outcome = KEPT},
    {.name = "a full disk counts",
     .state_before_head = VOLUME_FULL,
     .state_after_head = VOLUME_FULL,
     .replica_responses = BOTH_MATCH,
     .outcome = REMOVED},
    {.name = "a disk is claimed after the HEAD",
     .state_before_head = VOLUME_READ_ONLY,
     .replica_responses = BOTH_MATCH,
     .file_response = SAME_MD5,
     .outcome = KEPT},
    {.name = "a claim is lost after the HEAD",
     .state_after_head = VOLUME_READ_ONLY,
     .replica_responses = BOTH_MATCH,
     .file_response = SAME_MD5,
     .outcome = KEPT},
    {.name = "an unclaimed disk makes the object readable",
     .state_before_head = VOLUME_READ_ONLY,
     .replica_responses = SAME_MD5 " -",
     .file_response = SAME_MD5,
     .outcome = KEPT},
    {.name = "the file is gone",
     .replica_responses = SAME_MD5 " -",
     .file_response = "404",
     .outcome = REMOVED},
    {.name = "the file is gone, and the rest unknown",
     .replica_responses = "- -",
     .file_response = "404",
     .outcome = REMOVED},
    {.name = "the file differs",
     .replica_responses = SAME_MD5 " -",
     .file_response = OTHER_MD5,
     .outcome = KEPT},
    {.name = "only the file responds",
     .replica_responses = "- -",
     .file_response = SAME_MD5,
     .outcome = TAKEN_BACK,
     .ends_suspect = true},
    {.name = "the last file differs",
     .replica_responses = "404 404",
     .file_response = OTHER_MD5,
     .outcome = KEPT,
     .ends_suspect = true},
    {.name = "the last file is short",
     .replica_responses = "404 404",
     .file_response = "200/99",
     .outcome = KEPT,
     .ends_suspect = true},
    {.name = "the last file times out",
     .replica_responses = "404 404",
     .file_response = "-",
     .outcome = KEPT,
     .ends_suspect = true},
    {.name = "the last file lacks an MD5",
     .replica_responses = "404 404",
     .file_response = "200",
     .outcome = TAKEN_BACK,
     .ends_suspect = true},
    {.name = "it has a reused name, but is listed",
     .record = GENERATION_0_NO_MD5,
     .work = "W1;garbage 0 larder v3:1;",
     .replica_responses = "404 404",
     .file_response = "200",
     .outcome = TAKEN_BACK,
     .ends_suspect = true},
    {.name = "a slow replica may return",
     .is_given_up = true,
     .replica_responses = "- 404",
     .file_response = "200/100",
     .outcome = KEPT,
     .ends_suspect = true},
    {.name = "an offline replica may return",
     .state_before_head = VOLUME_DOWN,
     .replica_responses = "404",
     .file_response = "200",
     .outcome = KEPT,
     .ends_suspect = true},
    {.name = "a lost replica will not return",
     .state_before_head = VOLUME_LOST,
     .is_given_up = true,
     .replica_responses = "404",
     .file_response = "200",
     .outcome = TAKEN_BACK,
     .ends_suspect = true},
    {.name = "a corrupt replica will not return",
     .work = SURPLUS "corrupt 1;",
     .replica_responses = "- 404",
     .file_response = "200",
     .outcome = TAKEN_BACK,
     .ends_suspect = true},
    {.name = "another name needs only one replica",
     OTHER_NAME,
     .replica_responses = SAME_MD5 " -",
     .outcome = REMOVED},
    {.name = "another name needs a claimed replica",
     OTHER_NAME,
     .state_before_head = VOLUME_READ_ONLY,
     .replica_responses = SAME_MD5 " -",
     .file_response = SAME_MD5,
     .outcome = KEPT},
    {.name = "another name cannot be taken back",
     OTHER_NAME,
     .replica_responses = "- -",
     .file_response = SAME_MD5,
     .outcome = KEPT},
    {.name = "both namings give one name",
     .record = GENERATION_0,
     .work = "W1;garbage 0 mkv v3:1;",
     .replica_responses = SAME_MD5 " -",
     .file_response = SAME_MD5,
     .outcome = KEPT},
    {.name = "the first is marked as unlinked",
     .record = UNLINKED,
     .replica_responses = BOTH_MATCH,
     .unlink_responses = "204 -",
     .outcome = REMOVED},
    {.name = "the second is marked",
     .record = UNLINKED,
     .replica_responses = BOTH_MATCH,
     .unlink_responses = "- 204",
     .outcome = REMOVED},
    {.name = "none can be marked",
     .record = UNLINKED,
     .replica_responses = BOTH_MATCH,
     .unlink_responses = "501 501",
     .outcome = REMOVED},
    {.name = "a mark times out",
     .record = UNLINKED,
     .replica_responses = BOTH_MATCH,
     .unlink_responses = "- 501",
     .outcome = KEPT},
    {.name = "the marks fail",
     .record = UNLINKED,
     .replica_responses = BOTH_MATCH,
     .unlink_responses = "500 404",
     .outcome = KEPT},
    {.name = "WebDAV gets no mark",
     .record = UNLINKED,
     .first_is_webdav = true,
     .replica_responses = BOTH_MATCH,
     .unlink_responses = "204",
     .outcome = REMOVED},
    {.name = "a file that is taken back is marked",
     .record = UNLINKED,
     .replica_responses = "- -",
     .file_response = SAME_MD5,
     .unlink_responses = "204",
     .outcome = TAKEN_BACK,
     .ends_suspect = true},
};

/* Checks that the trace has `request`, and responds to that batch. */
static void respond(const char *name, const char *request, const char *responses)
{
    ck_assert_msg(strstr(trace, request), "%s: %s", name, trace);
    trace[0] = 0;
    volumes_answer(responses);
}

LOOP_TEST(the_responses_decide_what_becomes_of_a_surplus_file, ROW_COUNT(cases))
{
    const struct surplus_case *row = &cases[_i];
    static const struct meta meta = {.stored_size = 100}; /* The rows' lengths refer to this. */
    if (row->key)
        ck_assert(!key_from_bytes(&fake_key, row->key, strlen(row->key)));
    if (row->first_is_webdav)
        fake_volumes[0].kind = VOLUME_WEBDAV;
    fake_volumes[0].discounted = row->is_given_up;
    fake_volumes[0].state = row->state_before_head ? row->state_before_head : VOLUME_UP;
    const char *record = row->record ? row->record : LIVE;
    const char *work = row->work ? row->work : SURPLUS;

    start_purge(record, work, IN_BACKGROUND);
    fake_index.meta = &meta;
    fake_volumes[0].state = row->state_after_head ? row->state_after_head : VOLUME_UP;

    /* The HEADs of the replicas end with that for v2, which is always up. */
    const char *last_replica_head = rec.generation ? "v2:1@7)" : "v2:1@0)";
    const char *file_head = strstr(fake_index.work, "mkv") ? "HEAD(v3:1@0mkv)" : "HEAD(v3:1@";
    respond(row->name, last_replica_head, row->replica_responses);
    if (row->file_response)
        respond(row->name, file_head, row->file_response);
    if (row->unlink_responses)
        respond(row->name, "UNLINK(", row->unlink_responses);

    finish_and_expect(row->name, row->outcome);
    ck_row(rec.suspect == row->ends_suspect);
    ck_row(rec.since == (row->ends_suspect ? WALL_MS : 0)); /* The time at which it was flagged. */
}

TEST(each_file_is_judged_separately)
{
    start_purge(LIVE, SURPLUS "garbage 6 larder v1:1;garbage 7 larder v4:1;garbage 7 larder v5:1;",
                IN_BACKGROUND);

    /* Both replicas time out. The file on v3 times out and is kept, that on v4 is gone, and that on
     * v5 matches and is taken back. Generation 6 is not current, so its file needs no check. */
    volumes_answer("- -");
    volumes_answer("- 404 " SAME_MD5);
    ck_trace("ask:HEAD(v1:1@7,v2:1@7) ask:HEAD(v3:1@7,v4:1@7,v5:1@7) ask:DELETE(v4:1@7,v1:1@6) ");
    volumes_all_answer("204");

    ck_assert(rec.location_count == 3);
    ck_assert(record_has_file(&rec, replica_at("v5:1")));
    ck_assert_uint_eq(rec.garbage.count, 1);
}

TEST(a_replica_does_not_protect_another_name_on_its_disk)
{
    ck_assert(!key_from_bytes(&fake_key, "/????", strlen("/????")));

    start_purge(GENERATION_0, "W1;garbage 0 mkv v1:1;", IN_BACKGROUND);

    volumes_answer(BOTH_MATCH);
    ck_trace("ask:HEAD(v1:1@0,v2:1@0) ask:DELETE(v1:1@0mkv) ");
    volumes_answer("204");
}

TEST(a_request_of_a_client_leaves_the_file_to_the_janitor)
{
    start_purge(LIVE, SURPLUS, FOR_CLIENT);

    finish_and_expect("a client's request", KEPT);
}

/* In this test and the next, the record lists v3:1 both as a replica and as garbage. */
TEST(a_replica_on_the_garbage_list_stays_a_replica)
{
    start_purge(LIVE ",v3:1", SURPLUS, IN_BACKGROUND);

    volumes_all_answer("200"); /* The HEADs of the replicas. */
    volumes_answer("200");     /* The HEAD of the garbage file. */

    finish_and_expect("a listed replica", TAKEN_BACK);
}

TEST(a_replica_on_the_garbage_list_stays_even_if_the_second_head_misses_it)
{
    start_purge(LIVE ",v3:1", SURPLUS, IN_BACKGROUND);

    volumes_all_answer("200"); /* The HEADs of the replicas. */
    volumes_answer("404");     /* The HEAD of the garbage file. */

    finish_and_expect("a listed replica", TAKEN_BACK);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
