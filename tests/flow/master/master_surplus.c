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

#define MD5     "00000000000000000000000000000001"
#define SAME    "200=" MD5
#define OTHER   "200=00000000000000000000000000000002"
#define LIVE    "L1 live 7 larder " MD5 " v1:1,v2:1"
#define SURPLUS "W1;garbage 7 larder v3:1;"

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

static void ended(void *arg UNUSED)
{
    ends++;
}

/* Starts a purge of a key with these index entries. Background work is `careful`, whereas the purge
 * in a client's request is not. */
static void purge(const char *value, const char *work, bool careful)
{
    index_holds(value, work);
    ck_assert_int_eq(read_index(&rec, true), ST_OK);
    ck_assert_int_eq(purge_start(&fake_worker, "test", &fake_key, &rec, careful, ended, NULL),
                     ST_OK);
}

enum outcome { REMOVED, KEPT, TAKEN_BACK };

/* Completes the purge, and checks what has become of the surplus file on v3:1. */
static void finish_and_expect(const char *name, enum outcome outcome)
{
    ck_assert_msg(strstr(trace, outcome == REMOVED ? "DELETE(v3:1@" : "DELETE()"), "%s: %s", name,
                  trace);
    volumes_all_answer("204");
    ck_assert_uint_eq(ends, 1);
    ck_assert_msg(rec.garbage.count == (outcome == KEPT) &&
                      record_has_file(&rec, replica_at("v3:1")) == (outcome == TAKEN_BACK),
                  "%s: the record is wrong", name);
    ck_assert_uint_eq(record_violations(&rec, &fake_key), 0);
}

#define BOTH SAME " " SAME
/* An unlinked object is hidden. Before a surplus file goes, UNLINK marks the replicas as hidden. */
#define UNLINKED "L1 unlinked 7 larder " MD5 " v1:1,v2:1"
/* The object has generation 0, whose name is reused, and which minikeyvalue's naming shares. */
#define FIRST        "L1 live 0 larder " MD5 " v1:1,v2:1"
#define FIRST_NO_MD5 "L1 live 0 larder - v1:1,v2:1"
/* The two namings give the key "/????" different file names, but give "/k" the same name. */
#define OTHER_NAME .key = "/????", .record = FIRST, .work = "W1;garbage 0 mkv v3:1;"

static const struct surplus_case {
    const char *name;
    const char *key, *record, *work; /* The defaults are "/k", LIVE and SURPLUS. */
    /* The responses to the HEADs and UNLINKs. A request without responses must not be sent. */
    const char *replicas, *file, *marks;
    enum volume_state before, after; /* The first disk's state around the HEAD, unless it is up. */
    unsigned webdav;                 /* The number of a volume that is not a larder-volume. */
    unsigned failing_request; /* The batch of requests that cannot be sent, counted from 1. */
    enum outcome outcome;
    bool is_given_up; /* The first disk's replicas no longer count. */
    bool suspect;     /* The record must end up flagged for a check of all its replicas. */
} cases[] = {
    {"both match", .replicas = BOTH, .outcome = REMOVED},
    {"both lack an MD5", .replicas = "200 200/100", .outcome = REMOVED},
    {"the record lacks an MD5", .record = "L1 live 7 larder - v1:1,v2:1", .replicas = BOTH,
     .outcome = REMOVED},
    {"one times out", .replicas = SAME " -", .file = SAME, .outcome = KEPT},
    {"one fails", .replicas = SAME " 503", .file = SAME, .outcome = KEPT},
    {"one is forbidden", .replicas = SAME " 403", .file = SAME, .outcome = KEPT},
    {"one is missing", .replicas = SAME " 404", .file = SAME, .outcome = KEPT, .suspect = true},
    {"one differs", .replicas = SAME " " OTHER, .file = SAME, .outcome = KEPT, .suspect = true},
    {"one is empty", .replicas = SAME " 200/0", .file = SAME, .outcome = KEPT, .suspect = true},
    {"one is too long", .replicas = SAME " 200/101", .file = SAME, .outcome = KEPT,
     .suspect = true},
    {"one is corrupt", .work = SURPLUS "corrupt 1;", .replicas = BOTH, .file = SAME,
     .outcome = KEPT},
    {"one is down", .before = VOLUME_DOWN, .replicas = SAME, .file = SAME, .outcome = KEPT},
    {"a full disk counts", .before = VOLUME_FULL, .after = VOLUME_FULL, .replicas = BOTH,
     .outcome = REMOVED},
    {"a disk is claimed after the HEAD", .before = VOLUME_READ_ONLY, .replicas = BOTH, .file = SAME,
     .outcome = KEPT},
    {"a claim is lost after the HEAD", .after = VOLUME_READ_ONLY, .replicas = BOTH, .file = SAME,
     .outcome = KEPT},
    {"an unclaimed disk makes the object readable", .before = VOLUME_READ_ONLY,
     .replicas = SAME " -", .file = SAME, .outcome = KEPT},
    {"the file is gone", .replicas = SAME " -", .file = "404", .outcome = REMOVED},
    {"the file is gone, and the rest unknown", .replicas = "- -", .file = "404",
     .outcome = REMOVED},
    {"the file differs", .replicas = SAME " -", .file = OTHER, .outcome = KEPT},
    {"the file cannot be checked", .replicas = SAME " -", .failing_request = 2, .outcome = KEPT},
    {"only the file responds", .replicas = "- -", .file = SAME, .outcome = TAKEN_BACK,
     .suspect = true},
    {"the last file differs", .replicas = "404 404", .file = OTHER, .outcome = KEPT,
     .suspect = true},
    {"the last file is short", .replicas = "404 404", .file = "200/99", .outcome = KEPT,
     .suspect = true},
    {"the last file times out", .replicas = "404 404", .file = "-", .outcome = KEPT,
     .suspect = true},
    {"the last file lacks an MD5", .replicas = "404 404", .file = "200", .outcome = TAKEN_BACK,
     .suspect = true},
    {"it has a reused name, but is listed", .record = FIRST_NO_MD5,
     .work = "W1;garbage 0 larder v3:1;", .replicas = "404 404", .file = "200",
     .outcome = TAKEN_BACK, .suspect = true},
    {"a slow replica may return", .is_given_up = true, .replicas = "- 404", .file = "200/100",
     .outcome = KEPT, .suspect = true},
    {"an offline replica may return", .before = VOLUME_DOWN, .replicas = "404", .file = "200",
     .outcome = KEPT, .suspect = true},
    {"a lost replica will not return", .before = VOLUME_LOST, .is_given_up = true,
     .replicas = "404", .file = "200", .outcome = TAKEN_BACK, .suspect = true},
    {"nor will a corrupt one", .work = SURPLUS "corrupt 1;", .replicas = "- 404", .file = "200",
     .outcome = TAKEN_BACK, .suspect = true},
    {"another name needs only one replica", OTHER_NAME, .replicas = SAME " -", .outcome = REMOVED},
    {"that replica must be claimed", OTHER_NAME, .before = VOLUME_READ_ONLY, .replicas = SAME " -",
     .file = SAME, .outcome = KEPT},
    {"another name cannot be taken back", OTHER_NAME, .replicas = "- -", .file = SAME,
     .outcome = KEPT},
    {"both namings give one name", .record = FIRST, .work = "W1;garbage 0 mkv v3:1;",
     .replicas = SAME " -", .file = SAME, .outcome = KEPT},
    {"the first is marked as unlinked", .record = UNLINKED, .replicas = BOTH, .marks = "204 -",
     .outcome = REMOVED},
    {"the second is marked", .record = UNLINKED, .replicas = BOTH, .marks = "- 204",
     .outcome = REMOVED},
    {"none can be marked", .record = UNLINKED, .replicas = BOTH, .marks = "501 501",
     .outcome = REMOVED},
    {"a mark times out", .record = UNLINKED, .replicas = BOTH, .marks = "- 501", .outcome = KEPT},
    {"the marks fail", .record = UNLINKED, .replicas = BOTH, .marks = "500 404", .outcome = KEPT},
    {"the marks cannot be sent", .record = UNLINKED, .replicas = BOTH, .failing_request = 2,
     .outcome = KEPT},
    {"WebDAV gets no mark", .record = UNLINKED, .webdav = 1, .replicas = BOTH, .marks = "204",
     .outcome = REMOVED},
    {"a file that is taken back is marked", .record = UNLINKED, .replicas = "- -", .file = SAME,
     .marks = "204", .outcome = TAKEN_BACK, .suspect = true},
};

/* Checks that the trace has `request`, and responds to that batch. */
static void respond(const char *name, const char *request, const char *responses)
{
    if (!responses)
        return;
    ck_assert_msg(strstr(trace, request), "%s: %s", name, trace);
    trace[0] = 0;
    volumes_answer(responses);
}

static void play(const struct surplus_case *row)
{
    static const struct meta meta = {.stored_size = 100}; /* The rows' lengths refer to this. */
    if (row->key)
        ck_assert(!key_from_bytes(&fake_key, row->key, strlen(row->key)));
    if (row->webdav)
        fake_volumes[row->webdav - 1].kind = VOLUME_WEBDAV;
    questions.fail_at = row->failing_request;
    fake_volumes[0].discounted = row->is_given_up;
    fake_volumes[0].state = row->before ? row->before : VOLUME_UP;
    purge(row->record ? row->record : LIVE, row->work ? row->work : SURPLUS, true);
    fake_index.meta = &meta;
    fake_volumes[0].state = row->after ? row->after : VOLUME_UP;
    respond(row->name, rec.generation ? "v2:1@7)" : "v2:1@0)", row->replicas);
    respond(row->name, strstr(fake_index.work, "mkv") ? "HEAD(v3:1@0mkv)" : "HEAD(v3:1@",
            row->file);
    respond(row->name, "UNLINK(", row->marks);
    finish_and_expect(row->name, row->outcome);
    ck_assert_msg(rec.suspect == row->suspect && rec.since == (row->suspect ? WALL_MS : 0),
                  "%s: the suspicion is wrong", row->name);
}

START_TEST(the_responses_decide_what_becomes_of_a_surplus_file)
{
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        setup();
        play(&cases[i]);
        teardown();
    }
}
END_TEST

START_TEST(each_file_is_judged_separately)
{
    purge(LIVE, SURPLUS "garbage 6 larder v1:1;garbage 7 larder v4:1;garbage 7 larder v5:1;", true);
    /* Both replicas time out. The file on v3 times out and is kept, that on v4 is gone, and that on
     * v5 matches and is taken back. Generation 6 is not current, so its file needs no check. */
    volumes_answer("- -");
    volumes_answer("- 404 " SAME);
    ck_trace("ask:HEAD(v1:1@7,v2:1@7) ask:HEAD(v3:1@7,v4:1@7,v5:1@7) ask:DELETE(v4:1@7,v1:1@6) ");
    volumes_all_answer("204");
    ck_assert(rec.location_count == 3 && record_has_file(&rec, replica_at("v5:1")));
    ck_assert_uint_eq(rec.garbage.count, 1);
}
END_TEST

START_TEST(a_replica_does_not_protect_another_name_on_its_disk)
{
    ck_assert(!key_from_bytes(&fake_key, "/????", 5));
    purge(FIRST, "W1;garbage 0 mkv v1:1;", true);
    volumes_answer(BOTH);
    ck_trace("ask:HEAD(v1:1@0,v2:1@0) ask:DELETE(v1:1@0mkv) ");
    volumes_answer("204");
}
END_TEST

START_TEST(a_request_of_a_client_leaves_the_file_to_the_janitor)
{
    purge(LIVE, SURPLUS, false);
    finish_and_expect("a client's request", KEPT);
}
END_TEST

/* The record lists v3:1 both as a replica and as garbage. The file stays a replica, whether the
 * second HEAD finds it or not. */
START_TEST(a_replica_on_the_garbage_list_is_not_removed)
{
    purge(LIVE ",v3:1", SURPLUS, true);
    volumes_all_answer("200");
    volumes_answer(_i ? "404" : "200");
    finish_and_expect("a listed replica", TAKEN_BACK);
}
END_TEST

static void play_without_memory(unsigned k)
{
    setup();
    index_holds(LIVE, SURPLUS);
    ck_assert_int_eq(read_index(&rec, true), ST_OK);
    memory_arm(k);
    enum status st = purge_start(&fake_worker, "test", &fake_key, &rec, true, ended, NULL);
    /* Both replicas are missing, so the surplus file is the last one, and must never be deleted. */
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
    const struct played tests[] = {{the_responses_decide_what_becomes_of_a_surplus_file, 1},
                                   {each_file_is_judged_separately, 1},
                                   {a_replica_does_not_protect_another_name_on_its_disk, 1},
                                   {a_request_of_a_client_leaves_the_file_to_the_janitor, 1},
                                   {a_replica_on_the_garbage_list_is_not_removed, 2},
                                   {memory_may_run_out_anywhere, 1},
                                   {NULL, 0}};
    return play_all("master_surplus", tests, setup, teardown);
}
