/* Tests that the files which no record lists are found and removed, and that all others stay. */
#include <stdcountof.h>

#include "master/repair/audit/orphans.h"
#include "master/shards/map/state.h"
#include "tests/flow/fakes/fake_client.h"
#include "tests/flow/fakes/fake_fanout.h"
#include "tests/flow/fakes/fake_index.h"
#include "tests/flow/fakes/fake_keylock.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_volumes.h"
#include "tests/unit/rows.h"

enum { AFTER_MS = 10000, BORN_MS = WALL_MS - 100000, STORED_MS = WALL_MS - 50000, PAUSE_MS = 200 };

/* The files of key "/k" are in this directory. */
#define NAME  "L2s="
#define VALUE "L1 live 7 larder 00000000000000000000000000000001 v2:1"

#define ONE_FILE        "[{\"name\":\"" NAME "\",\"type\":\"file\",\"created\":1699950000}]"
#define DIRECTORY(name) "[{\"name\":\"" name "\",\"type\":\"directory\"}]"

/* The header that makes a DELETE set the file aside. It has the time at which the search began. */
#define ASIDE "[Larder-Set-Aside: 1700000000]"

static struct orphans *orphans; /* The search in progress. */
static unsigned ends;
static struct orphans_progress counts;

uint64_t index_owning_ms(const struct index *)
{
    return BORN_MS;
}

bool index_may_have_history(const struct index *, const struct key *)
{
    return fake_index.version != NULL;
}

static uint64_t clock_ahead_ms;

uint64_t __wrap_clock_earliest_ms(const struct master *master);
uint64_t __wrap_clock_earliest_ms(const struct master *)
{
    return loop_wall_ms() - clock_ahead_ms;
}

size_t volumes_count(struct volumes *)
{
    return fake_volume_count;
}

const char *volumes_name(struct volumes *, size_t i)
{
    static const char *const names[] = {"v1:1", "v2:1", "v3:1", "v4:1", "v5:1", "v6:1"};
    ck_assert_uint_lt(i, fake_volume_count);
    return names[i];
}

static void has_ended(void *arg)
{
    ck_assert_ptr_eq(arg, &ends);
    counts = orphans_progress(orphans);
    ends++;
    orphans = NULL;
}

/* Resets the store to `count` volumes that can set files aside. */
static void volumes_with_feature(size_t count)
{
    volumes_are(count);
    for (size_t i = 0; i < count; i++)
        fake_volumes[i].features = FEATURE_SET_ASIDE;
}

static void setup(void)
{
    master_is_new();
    fake_config.orphan_after_ms = AFTER_MS;
    fake_config.replicas = 1;
    index_holds("", "");
    volumes_with_feature(1);
    memset(&fake_lock, 0, sizeof fake_lock);
    memset(&questions, 0, sizeof questions);
    calls_forget();
    ends = 0;
    counts = (struct orphans_progress){};
}

static void teardown(void)
{
    ck_assert_ptr_null(orphans);
    ck_assert_ptr_null(fake_timers);
    ck_assert_ptr_null(calls.first);
    ck_assert(!questions.pending);
    ck_assert(!fake_lock.held && !fake_lock.version_held);
}

static bool is_complete(void)
{
    return counts.slice == ORPHANS_SLICES && !counts.skipped;
}

/* Allows one more listing. */
static void step(void)
{
    time_passes(PAUSE_MS);
    if (orphans)
        orphans_allow(orphans, 1);
    loop_turns();
}

static void walk(void)
{
    orphans = orphans_start(&fake_worker, 0, has_ended, &ends);
    ck_assert_ptr_nonnull(orphans);
    ck_assert_uint_eq(ends, 0);
    step();
}

/* Checks that the pending request is for `path`, and responds with this listing. */
static void listing_is(const char *path, const char *text)
{
    struct http_call *call = calls.first;
    ck_assert_ptr_nonnull(call);
    char expected[64];
    (void)snprintf(expected, sizeof expected, "%s&unsorted&fragments&client-keys", path);
    ck_assert_str_eq(call->url + strlen("http://v1:1"), expected);
    bool taken = call_brings(call, text);
    call_ends(call, taken ? ST_OK : ST_CLOSED, taken ? 200 : 0);
}

/* Runs the search until it asks for the key's directory. */
static void walk_to_directory(void)
{
    walk();
    listing_is("/?meta", DIRECTORY("54"));
    step();
    listing_is("/54/?meta", DIRECTORY("a9"));
    step();
    trace[0] = 0;
}

/* Does the same, and responds with the listing `text`. */
static void walk_to_listing(const char *text)
{
    walk_to_directory();
    listing_is("/54/a9/?meta", text);
}

/* Does the same, with a listing of one file. */
static void walk_to_file(const char *name, uint64_t created)
{
    char text[256];
    (void)snprintf(text, sizeof text, "[{\"name\":\"%s\",\"type\":\"file\",\"created\":%llu}]",
                   name, (unsigned long long)created);
    walk_to_listing(text);
}

static void walk_is_over(uint64_t files, uint64_t removed)
{
    step();
    ck_assert_uint_eq(ends, 1);
    ck_assert_uint_eq(counts.files, files);
    ck_assert_uint_eq(counts.orphans, removed);
}

LOOP_TEST(a_file_in_no_record_is_removed, 6)
{
    static const char *const records[][2] = {
        {"", ""},
        {VALUE, ""},                       /* Another location. */
        {"L1 live 8 larder - v1:1", ""},   /* Another version. */
        {"", "W1;garbage 8 larder v1:1;"}, /* Another version. */
        {"", "W1;garbage 7 larder v2:1;"}, /* Another location. */
        /* The key is deleted, but this file is not listed as garbage. */
        {"", "W1;tombstone 9;garbage 8 larder v1:1;"}};

    index_holds(records[_i][0], records[_i][1]);
    walk_to_file(NAME ".7", STORED_MS);

    /* If the key is live, its listed replica is checked first. */
    bool is_live = *records[_i][0] != 0;
    if (is_live) {
        loop_turns();
        ck_trace(_i == 1 ? "lock ask:HEAD(v2:1@7) " : "lock ask:HEAD(v1:1@8) ");
        volumes_answer("200");
    }

    /* The file is removed under the key's lock, and the record stays unchanged. */
    bool is_surplus = _i == 1;
    if (is_surplus)
        ck_trace("ask:DELETE(v1:1@7) ");
    else
        ck_trace(is_live ? "ask:DELETE(v1:1@7" ASIDE ") " : "lock ask:DELETE(v1:1@7" ASIDE ") ");
    volumes_answer(_i ? "204" : "-");
    ck_trace("unlock ");
    ck_index(records[_i][0], records[_i][1]);
    walk_is_over(1, 1);
}

/* The key is this shard's in each case. While keys move, a rebuilt sender may have left it out. */
LOOP_TEST(a_shard_removes_nothing_while_keys_move, 3)
{
    struct shard_map *map = shard_map_new(2);
    struct shards shards = {
        .master = &fake_master, .active = true, .lock = PTHREAD_RWLOCK_INITIALIZER, .map = map};
    *map = (struct shard_map){.number = 2, .count = 2, .since_ms = _i == 2 ? STORED_MS + 1 : 0};
    map->shards[0].name = 1;
    map->shards[1].name = 2;
    map->self = shard_map_route(map, "/k", 2).to;
    map->leaves = _i == 1 ? 3 - map->self : 0;
    fake_master.shards = &shards;

    /* The file is removed only in a settled store (0). */
    walk_to_file(NAME ".7", STORED_MS);
    if (!_i)
        volumes_answer("204");
    walk_is_over(1, !_i);

    fake_master.shards = NULL;
    free(map);
}

LOOP_TEST(what_a_record_knows_stays, 6)
{
    static const char *const records[][2] = {
        {"L1 live 7 larder - v1:1", ""},      {"L1 live 7 larder - v2:1,v1:1", "W1;few;"},
        {"L1 unlinked 7 larder - v1:1", ""},  {"", "W1;garbage 7 larder v1:1;"},
        {VALUE, "W1;garbage 7 larder v1:1;"}, {"", "W1;tombstone 9;garbage 7 larder v1:1;"}};

    struct record rec;
    index_holds(records[_i][0], records[_i][1]);
    /* The record must be valid for the test to count. */
    ck_assert_int_eq(read_index(&rec, true), ST_OK);
    record_free(&rec);

    walk_to_file(NAME ".7", STORED_MS);
    ck_trace(*records[_i][0] ? "" : "lock unlock "); /* A version that lists it needs no lock. */
    walk_is_over(1, 0);
}

LOOP_TEST(a_copy_that_may_be_needed_stays, 5)
{
    static const char *const work[] = {"W1;few;", "W1;suspect;", "", "", "W1;corrupt 1;"};
    static const enum volume_state other[] = {VOLUME_UP, VOLUME_UP, VOLUME_DOWN, VOLUME_FOREIGN,
                                              VOLUME_UP};

    index_holds(VALUE, work[_i]);
    fake_volumes[1].state = other[_i];

    walk_to_file(NAME ".7", STORED_MS);
    loop_turns();
    while (questions.pending)
        volumes_all_answer("200");
    if (fake_index.pending)
        index_commits();

    ck_assert_ptr_null(strstr(trace, "DELETE"));
    walk_is_over(1, 0);
}

static const struct surplus {
    const char *name;
    uint64_t stored_ms;   /* A young file cannot be an orphan yet. */
    const char *response; /* The response for the listed replica. */
} surpluses[] = {
    {"old, missing", STORED_MS, "404"},
    {"old, no response", STORED_MS, "-"},
    {"old, an error", STORED_MS, "500"},
    {"old, another MD5", STORED_MS, "200=00000000000000000000000000000002"},
    {"young, missing", WALL_MS, "404"},
    {"young, no response", WALL_MS, "-"},
    {"young, an error", WALL_MS, "500"},
    {"young, another MD5", WALL_MS, "200=00000000000000000000000000000002"},
};

enum { SURPLUSES = countof(surpluses) };

/* Nothing has flagged the key yet, and the key is locked at first. */
LOOP_TEST(a_surplus_copy_is_taken_back_if_the_others_are_bad, SURPLUSES)
{
    const struct surplus *row = &surpluses[_i];
    index_holds(VALUE, "");
    fake_lock.taken = true;

    walk_to_file(NAME ".7", row->stored_ms);
    loop_turns();
    fake_lock.taken = false;
    time_passes(PAUSE_MS);

    /* The listed replica is bad, so the surplus file is checked. */
    volumes_answer(row->response);
    ck_trace("lock ask:HEAD(v2:1@7) ask:HEAD(v1:1@7) ");
    volumes_answer("200=00000000000000000000000000000001");

    /* The file is intact, so it joins the record, and the key is flagged. */
    index_commits();
    ck_assert_str_eq(fake_index.value, VALUE ",v1:1");
    ck_row(strstr(fake_index.work, "suspect"));
    walk_is_over(1, 0);
}

/* The file may hold an object that was deleted before the key was written again. */
TEST(a_reused_name_is_not_taken_back_without_an_md5)
{
    index_holds("v2:1", "");
    walk_to_file(NAME, STORED_MS);
    loop_turns();
    volumes_answer("404");
    volumes_answer("200");
    index_commits();
    ck_assert_str_eq(fake_index.value, "v2:1");
    walk_is_over(1, 0);
}

TEST(a_young_surplus_copy_stays)
{
    index_holds(VALUE, "");
    walk_to_file(NAME ".7", WALL_MS);
    loop_turns();
    volumes_answer("200");
    ck_trace("lock ask:HEAD(v2:1@7) unlock ");
    walk_is_over(1, 0);
}

TEST(a_scan_resumes_at_a_slice)
{
    orphans = orphans_start(&fake_worker, 0x54, has_ended, &ends);
    step();
    listing_is("/?meta", "[{\"name\":\"f0\",\"type\":\"directory\"},"
                         "{\"name\":\"53\",\"type\":\"directory\"},"
                         "{\"name\":\"54\",\"type\":\"directory\"}]");

    /* The scan skips the directory 53, and lists nothing until it may take a step. */
    time_passes(PAUSE_MS);
    ck_assert_ptr_null(calls.first);
    step();
    ck_assert_uint_eq(orphans_progress(orphans).slice, 0x54);
    listing_is("/54/?meta", "[]");

    /* The next slice is the next directory that exists. */
    step();
    ck_assert_uint_eq(orphans_progress(orphans).slice, 0xf0);
    listing_is("/f0/?meta", "[]");
    walk_is_over(0, 0);
    ck_assert(is_complete());
}

/* Both volumes have an orphan of the same key. */
TEST(volumes_are_listed_together_and_checked_in_turn)
{
    volumes_with_feature(2);
    walk();
    listing_is("/?meta", DIRECTORY("54"));
    step();
    listing_is("/?meta", DIRECTORY("54"));

    /* Both volumes are listed at the same time. */
    orphans_allow(orphans, UINT64_MAX);
    loop_turns();
    ck_assert(call_to("v1:1") && call_to("v2:1"));
    for (int i = 0; i < 2; i++)
        listing_is("/54/?meta", DIRECTORY("a9"));
    loop_turns();

    /* The two files are removed one after the other, because they need the same lock. */
    trace[0] = 0;
    for (int i = 0; i < 2; i++)
        listing_is("/54/a9/?meta", ONE_FILE);
    for (int i = 0; i < 2; i++)
        volumes_answer("204");
    ck_trace("lock ask:DELETE(v1:1@0" ASIDE ") unlock lock ask:DELETE(v2:1@0" ASIDE ") unlock ");
    walk_is_over(2, 2);
}

LOOP_TEST(too_young_or_older_than_the_index, 8)
{
    static const struct {
        uint64_t stored;
        bool removed;
    } cases[] = {{0, false},
                 {1, false},
                 {BORN_MS - 1, false},
                 {BORN_MS, true},
                 /* The file is checked three pauses after the start. */
                 {WALL_MS + 3 * PAUSE_MS - AFTER_MS, true},
                 {WALL_MS + 3 * PAUSE_MS - AFTER_MS + 1, false},
                 {WALL_MS + 5000000, false},
                 {INT64_MAX, false}};

    walk_to_file(NAME ".7", cases[_i].stored);
    if (cases[_i].removed) {
        ck_trace("lock ask:DELETE(v1:1@7" ASIDE ") ");
        volumes_answer("204");
    }
    ck_trace(cases[_i].removed ? "unlock " : "");
    walk_is_over(1, cases[_i].removed);
}

/* Files on nginx, and files that were written without an epoch, may belong to any store. */
LOOP_TEST(files_of_nobody_stay, 3)
{
    char text[256] = "[{\"name\":\"" NAME "\",\"type\":\"file\","
                     "\"mtime\":\"Tue, 20 Jan 1970 16:12:30 GMT\"}]"; /* 50 s before WALL_MS */
    if (_i > 0)
        (void)snprintf(text, sizeof text,
                       "[{\"name\":\"" NAME "\",\"type\":\"file\",\"created\":%d,\"loose\":%s}]",
                       (int)STORED_MS, _i == 1 ? "true" : "false");

    walk_to_listing(text);
    if (_i == 2) { /* The store's own file is removed. */
        ck_trace("lock ask:DELETE(v1:1@0" ASIDE ") ");
        volumes_answer("204");
    }
    ck_trace(_i == 2 ? "unlock " : "");
    walk_is_over(1, _i == 2);
}

TEST(somebody_works_on_the_key)
{
    fake_lock.taken = true;
    walk_to_file(NAME ".7", STORED_MS);
    ck_trace("");
    walk_is_over(1, 0);
}

LOOP_TEST(the_record_cannot_be_read, 2)
{
    fake_index.read_fails = _i ? ST_IO : ST_CORRUPT;
    walk_to_file(NAME ".7", STORED_MS);
    ck_trace("lock unlock ");
    walk_is_over(1, 0);
}

LOOP_TEST(stray_files_stay, 6)
{
    static const char *const names[] = {"README", "L2w=", "L2s=.x", "L2s", "a/L2s=", "L2s=.07"};
    walk_to_file(names[_i], STORED_MS);
    ck_trace("");
    walk_is_over(0, 0);
}

LOOP_TEST(a_listing_that_cannot_be_parsed, 5)
{
    static const char *const texts[] = {
        "", "<html>", "[{\"name\":\"" NAME "\",\"type\":\"file\",\"created\":1699950000}",
        "{\"name\":\"" NAME "\",\"type\":\"file\",\"created\":1699950000}",
        "[{\"name\":7,\"type\":\"file\",\"created\":1699950000}, 7, null,"
        "{\"name\":\"" NAME "\",\"created\":1699950000}]"};
    walk_to_listing(texts[_i]);
    ck_trace("");
    walk_is_over(0, 0);
}

/* The listing is ignored, even if a part of it has arrived. */
LOOP_TEST(a_listing_fails, 2)
{
    walk_to_directory();
    struct http_call *call = calls.first;
    ck_assert(call_brings(call, ONE_FILE));
    call_ends(call, _i ? ST_OK : ST_CLOSED, _i ? 500 : 200);
    walk_is_over(0, 0);
    ck_assert(counts.skipped == 1 && !is_complete());
}

/* The directory has disappeared, or its volume is known to be down. */
LOOP_TEST(a_failed_listing_may_be_expected, 2)
{
    walk_to_directory();
    fake_volumes[0].state = _i ? VOLUME_DOWN : VOLUME_UP;
    call_ends(calls.first, ST_OK, _i ? 503 : 404);
    walk_is_over(0, 0);
    ck_assert(is_complete());
}

TEST(lost_and_found_is_not_listed)
{
    walk();
    listing_is("/?meta", DIRECTORY("sv01"));
    step();
    listing_is("/sv01/?meta", DIRECTORY("lost+found"));
    walk_is_over(0, 0);
    ck_assert(is_complete());
}

TEST(only_volumes_that_are_up)
{
    volumes_are(6);
    fake_volumes[0].state = VOLUME_DOWN;
    fake_volumes[1].state = VOLUME_FOREIGN;
    fake_volumes[2].state = VOLUME_READ_ONLY;
    fake_volumes[4].state = VOLUME_FULL;

    /* Only v4, v5 and v6 are listed. A full volume counts as up, and a failure stops nothing. */
    walk();
    ck_trace("GET:v4:1 ");
    call_ends(calls.first, ST_PEER_TIMEOUT, 0);
    step();
    ck_trace("GET:v5:1 ");
    call_ends(calls.first, ST_OK, 200);
    step();
    call_ends(calls.first, ST_OK, 404);
    ck_trace("GET:v6:1 ");
    walk_is_over(0, 0);
}

/* A search takes hours, during which the volume may be replaced or removed from the store. */
LOOP_TEST(the_volume_changes_on_the_way, 3)
{
    static const enum volume_state states[] = {VOLUME_READ_ONLY, VOLUME_DOWN, VOLUME_FOREIGN};
    walk_to_directory();
    fake_volumes[0].state = states[_i];
    trace[0] = 0;
    listing_is("/54/a9/?meta", ONE_FILE);
    ck_trace("");
    walk_is_over(1, 0);
}

TEST(subvolumes_are_locations_of_their_own)
{
    index_holds("L1 live 7 larder - v1:1/sv01", "");

    walk();
    listing_is("/?meta", DIRECTORY("sv01"));
    step();
    listing_is("/sv01/?meta", DIRECTORY("54"));
    step();
    listing_is("/sv01/54/?meta", DIRECTORY("a9"));
    step();

    /* Generation 7 is listed on this disk and stays, whereas generation 6 is removed. */
    trace[0] = 0;
    listing_is("/sv01/54/a9/?meta",
               "[{\"name\":\"" NAME ".7\",\"type\":\"file\",\"created\":1699950000},"
               "{\"name\":\"" NAME ".6\",\"type\":\"file\",\"created\":1699950000}]");
    volumes_answer("200");
    ck_trace("lock ask:HEAD(v1:1/sv01@7) ask:DELETE(v1:1/sv01@6" ASIDE ") ");
    volumes_answer("204");
    ck_trace("unlock ");
    walk_is_over(2, 1);
}

TEST(directories_without_end)
{
    walk();
    for (unsigned i = 0; i < KEY_CAPACITY - 1; i++) {
        trace[0] = 0;
        call_brings(calls.first, DIRECTORY("54"));
        call_ends(calls.first, ST_OK, 200);
        step();
    }
    call_brings(calls.first, DIRECTORY("54"));
    call_ends(calls.first, ST_OK, 200);
    walk_is_over(0, 0);
}

/* The search is stopped while it pauses, lists a directory or removes a file. It must then remove
 * no further file. */
LOOP_TEST(stopped, 3)
{
    if (_i < 2)
        walk_to_directory();
    if (_i == 1)
        orphans_stop(orphans);
    if (_i < 2)
        listing_is("/54/a9/?meta", _i ? ONE_FILE : "[]");
    else
        walk_to_listing("[{\"name\":\"" NAME "\",\"type\":\"file\",\"created\":1699950000},"
                        "{\"name\":\"" NAME ".7\",\"type\":\"file\",\"created\":1699950000}]");
    if (_i != 1)
        orphans_stop(orphans);
    if (_i == 2)
        volumes_answer("204");
    ck_trace(_i == 2 ? "lock ask:DELETE(v1:1@0" ASIDE ") unlock " : "");

    time_passes(0);
    ck_assert_uint_eq(ends, 1);
    ck_assert_uint_eq(counts.slice, _i ? 0x54 : ORPHANS_SLICES); /* It would resume here. */
    ck_assert_uint_eq(counts.orphans, _i == 2);
}

#define MD5 "00000000000000000000000000000001"
/* A version that was written five seconds into 1970, long before this index was created. */
#define LATER "L1 live 5000 larder " MD5 " v2:1"
#define WRITTEN(created, second)                                                                   \
    "\"created\":" #created ",\"mtime\":\"Thu, 01 Jan 1970 00:00:0" #second " GMT\""

static const struct stray {
    const char *name, *record, *work, *version, *version_work;
    const char *file, *times; /* By default, the file has generation 7, and is an old orphan. */
    const char *locked; /* The record by the time that its lock is free, if that takes a while. */
    const char *responses[2];
    uint64_t clock_ahead_ms;
    bool is_webdav, is_version_locked, is_stopped, is_fragment, cannot_set_aside;
    bool removed, taken_back;
    bool erased; /* The removed file is deleted, instead of being set aside. */
} strays[] = {
    {"on WebDAV", "", .is_webdav = true},
    {"the volume server would delete it", "", .cannot_set_aside = true},
    {"old only by a wrong clock", "", .clock_ahead_ms = 3600000},
    {"a fragment", "", .file = NAME ".7.1of2+1", .is_fragment = true, .removed = true},
    {"a noncurrent version has it", LATER, .version = "L1 live 7 larder - v1:1"},
    {"a noncurrent version may need it", LATER, .version = VALUE, .responses = {"-", "-"}},
    {"a noncurrent version is complete", LATER, .version = VALUE, .responses = {"200"},
     .removed = true, .erased = true},
    {"the null version is another one", "L1 live 7 larder - v1:1", .version = LATER},
    {"the version key has an intent", "", .version = "",
     .version_work = "W1\ngarbage 7 larder v1:1\n"},
    {"the version key is locked", "", .version = "", .is_version_locked = true},
    {"the version key is unreadable", "", .version = "L1 garbled"},
    {"no version has it", "", .version = LATER, .removed = true},
    {"a later version is missing", LATER, .responses = {"404"}},
    {"an earlier version is missing", "L1 live 6 larder - v2:1", .responses = {"404"}},
    {"a later version does not respond", LATER, .responses = {"-"}},
    {"a later version is confirmed", LATER, .responses = {"200"}, .removed = true},
    {"a repair lists it meanwhile", VALUE, .locked = VALUE ",v1:1"},
    {"a client overwrites it meanwhile", VALUE, .locked = LATER},
    {"the scan is stopped meanwhile", VALUE, .responses = {"200"}, .is_stopped = true},
    {"another replica is corrupt", VALUE ",v3:1", "W1;corrupt 2;", .responses = {"200 200"}},
    {"another replica is missing", VALUE ",v3:1", .responses = {"200 404"}},
    {"no MD5, but a unique name", "L1 live 7 larder - v2:1", .responses = {"404", "200"},
     .taken_back = true},
    {"a reused name that will be checked", "HASH" MD5 "v2:1", .file = NAME,
     .responses = {"404", "200"}, .taken_back = true},
    {"a reused name on WebDAV", "HASH" MD5 "v2:1", .file = NAME, .responses = {"404", "200"},
     .is_webdav = true},
    {"superseded", LATER, .times = WRITTEN(5000, 5), .responses = {"200"}, .removed = true,
     .erased = true},
    {"a superseded orphan", "L1 live 1699960000 larder " MD5 " v2:1",
     .times = "\"created\":1699950000,\"mtime\":\"Tue, 20 Jan 1970 16:12:30 GMT\"",
     .responses = {"200"}, .removed = true, .erased = true},
    {"created after the current version", LATER, .times = WRITTEN(5001, 4)},
    {"modified after the current version", LATER, .times = WRITTEN(4000, 6)},
    {"no creation time", LATER, .times = WRITTEN(0, 4)},
    {"no modification time", LATER, .times = "\"created\":4000"},
    {"an invalid modification time", LATER, .times = WRITTEN(4000, x)},
    {"written without an epoch", LATER, .times = WRITTEN(4000, 4) ",\"loose\":true"},
};

static void find_stray(const struct stray *row)
{
    char text[256];
    index_holds(row->record, row->work ? row->work : "");
    fake_index.version = row->version;
    fake_index.version_work = row->version_work;
    fake_lock.taken = row->locked != NULL;
    fake_lock.version_taken = row->is_version_locked;
    fake_volumes[0].kind = row->is_webdav ? VOLUME_WEBDAV : VOLUME_LARDER;
    fake_volumes[0].features = row->cannot_set_aside ? 0 : FEATURE_SET_ASIDE;
    clock_ahead_ms = row->clock_ahead_ms;
    (void)snprintf(text, sizeof text, "[{\"name\":\"%s\",\"type\":\"file\",%s}]",
                   row->file ? row->file : NAME ".7",
                   row->times ? row->times : "\"created\":1699950000");
    walk_to_listing(text);
    if (row->locked)
        index_holds(row->locked, "");
    fake_lock.taken = false;
    time_passes(PAUSE_MS);
    if (row->is_stopped)
        orphans_stop(orphans);
}

TEST(a_stray_file_goes_only_if_no_version_can_need_it)
{
    for (const struct stray *row = strays; row < strays + countof(strays); row++) {
        setup();
        find_stray(row);

        /* Nothing is deleted before the checks have ended. */
        for (size_t i = 0; i < 2 && row->responses[i]; i++) {
            ck_assert_msg(questions.pending && !strstr(trace, "DELETE"), "%s: %s", row->name,
                          trace);
            volumes_answer(row->responses[i]);
        }

        /* The file is removed only under the key's lock. */
        ck_assert_msg(questions.pending == row->removed, "%s: %s", row->name, trace);
        if (row->removed) {
            const char *request = row->erased ? "DELETE(v1:1@7)" : "DELETE(v1:1@7[Larder-Set-Aside";
            ck_assert_msg(strstr(trace, request) && fake_lock.held &&
                              label_is_fragment(questions.label) == row->is_fragment,
                          "%s: %s", row->name, trace);
            volumes_answer("204");
        }

        /* A file that joins the record does so with a durable commit. */
        size_t before = strlen(fake_index.value);
        if (fake_index.pending)
            index_commits();
        ck_assert_msg((strlen(fake_index.value) > before) == row->taken_back &&
                          !strstr(trace, "lazy"),
                      "%s: %s", row->name, fake_index.value);

        walk_is_over(1, row->removed);
        teardown();
    }
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
