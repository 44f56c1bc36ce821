/*
 * Tests the draining and the removal of volumes.
 *
 * A change is committed to the index first, and then applied to the master's table of volumes,
 * which facts_of() reads. Without the query "lost", a volume is removed only if it is draining and
 * no key needs it.
 *
 * The tests complete each step themselves: index_commits() completes the pending commit, and
 * pool_runs() runs the scan of the index. ck_trace() compares the steps since its last call: "read"
 * (of the request's body), "commit", "commit-lazy" (the wait for writes in progress), "scan-work",
 * "scan" (of the keys) and "reply:STATUS". A key's work entry lists its garbage, and the volumes
 * that hold or may hold its tombstone.
 */
#include "common/base/json.h"
#include "master/admin/admin.h"
#include "master/index/index_cursor.h"
#include "master/index/index_later.h"
#include "master/shards/broadcast.h"
#include "master/shards/map/state.h"
#include "master/shards/route.h"
#include "master/shards/shard_requests.h"
#include "tests/flow/fakes/fake_health.h"
#include "tests/flow/fakes/fake_http.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_members.h"
#include "tests/flow/fakes/fake_pool.h"

/* --- The other shards --- */

static const struct shard_responses *shard_counts;
static unsigned unaware_shard; /* A shard with an outdated list of volumes, or 0. */

bool route_to_first(struct worker *worker UNUSED, struct http_request *req UNUSED)
{
    return false;
}

void shards_reply_when_known(struct worker *worker UNUSED, struct http_request *req,
                             const char *text)
{
    http_reply_status(req, ST_OK, text);
}

void shards_broadcast(struct worker *worker UNUSED, const char *method UNUSED, const char *path,
                      unsigned timeout_ms UNUSED, shards_broadcast_done *done, void *arg)
{
    note("%s", path);
    done(arg, shard_counts);
}

unsigned shards_with_old_volumes(struct shards *shards UNUSED, bool all)
{
    return all ? unaware_shard : 0;
}

/* --- The keys in the index --- */

static struct {
    const char *locations; /* The locations of the only key, or "" if there is no key. */
    const char *work;      /* The lines of the only work entry, or "" if there is none. */
    enum status fails;
} scanned;

enum status index_snapshot_take(struct index *index UNUSED, struct index_snapshot **taken,
                                uint64_t *sequence)
{
    *taken = NULL;
    *sequence = 1;
    return ST_OK;
}

void index_await_later(struct index *index UNUSED)
{
}

void index_snapshot_free(struct index_snapshot *snapshot UNUSED)
{
}

enum status index_snapshot_scan(struct index_snapshot *snapshot UNUSED, const struct buf *after,
                                bool (*fn)(void *arg, const char *key, size_t key_len,
                                           const char *value, size_t value_len),
                                void *arg)
{
    char value[256];
    if (!strcmp(buf_text(after), INDEX_WORK)) {
        note("scan-work");
        if (scanned.fails || !fn(arg, "!w/k", 4, scanned.work, strlen(scanned.work)))
            return scanned.fails;
    }
    note("scan");
    /* This is a record in minikeyvalue's format: an MD5, followed by the locations. */
    (void)snprintf(value, sizeof value, "HASH00000000000000000000000000000001%s",
                   scanned.locations);
    (void)fn(arg, "/k", 2, value, strlen(value));
    return scanned.fails;
}

bool index_may_be_suspect(const struct index *index UNUSED, const struct key *key UNUSED)
{
    return false;
}

void add_volume_start(struct worker *worker UNUSED, struct http_request *req, const char *address)
{
    note("join:%s", address);
    http_reply(req, 200, NULL, 0);
}

/* --- Requests --- */

typedef void handler(struct worker *worker, struct http_request *req);

static void setup(void)
{
    members_begin();
    member_is("v1:1", ID_A, "");
    member_is("v2:1", "", "");
    member_is("v3:1", ID_B, "v9:1"); /* This volume has moved. */
    memset(&fake_pool, 0, sizeof fake_pool);
    scanned.locations = scanned.work = "";
    scanned.fails = ST_OK;
}

static void teardown(void)
{
    ck_assert_ptr_null(fake_pool.job);
    ck_assert_ptr_null(fake_index.pending);
    client_free();
    members_end();
}

/* Sets whether a volume is draining, as an operator's request would. */
static void set_draining(const char *name, bool draining)
{
    struct volume_facts facts = facts_of(name);
    facts.draining = draining;
    ck_assert_int_eq(volumes_set(members, name, &facts), ST_OK);
}

/* Sends a request with this body. The test runs the steps that follow. */
static void operator_asks(handler *handle, const char *query, const char *body)
{
    trace[0] = 0;
    client.query = query;
    client.length = (int64_t)strlen(body);
    handle(&fake_worker, client_asks());
    if (!client.req)
        return;
    ck_assert_uint_eq(client_sends(body, strlen(body)), strlen(body));
    client_ends(ST_OK);
}

/* These begin the volumes' entries in the index. member_is() adds each volume at the time 7. */
#define V1 "v1:1={\"id\":\"" ID_A "\",\"added\":7"
#define V3 "v3:1={\"id\":\"" ID_B "\",\"added\":7"

static const struct {
    handler *handler;
    const char *query, *body;
    const char *value;      /* The expected entry in the index. */
    bool draining, removed; /* The expected state in the table. */
} changes[] = {{volume_changes_drain, "", "v1:1", V1 ",\"draining\":true}", true, false},
               {volume_changes_drain, "", " http://v9:1/\r\n",
                V3 ",\"address\":\"v9:1\",\"draining\":true}", true, false},
               {volume_changes_drain, "stop", "http://v1:1\n", V1 "}", false, false},
               {volume_changes_remove, "lost", "http://v3:1", V3 ",\"removed\":true}", false, true},
               {volume_changes_remove, "", "http://v1:1", V1 ",\"removed\":true,\"drained\":true}",
                false, true}};

/* REMOVAL is the last row, the only removal that needs a drain and a count of the keys. */
enum { CHANGES = sizeof changes / sizeof changes[0], REMOVAL = CHANGES - 1 };

static const char *name_of(int i)
{
    return strncmp(changes[i].value, "v1", 2) == 0 ? "v1:1" : "v3:1";
}

/* Runs a change until its commit is pending. A removal first commits the writes in progress, and
 * only then counts the keys. */
static void play_to_commit(int i)
{
    if (i == REMOVAL)
        set_draining("v1:1", true);
    operator_asks(changes[i].handler, changes[i].query, changes[i].body);
    if (i == REMOVAL) {
        ck_trace("read commit-lazy ");
        index_commits();
        pool_runs();
    }
    ck_trace(i == REMOVAL ? "scan-work scan commit " : "read commit ");
}

START_TEST(a_change_reaches_the_table_only_after_its_commit)
{
    if (_i == REMOVAL) /* The keys of other volumes do not matter. */
        scanned.locations = "v2:1,v11:1",
        scanned.work = "W1\ngarbage 1 larder v11:1\nholder v2:1\n";
    play_to_commit(_i);
    ck_assert_int_eq(facts_of(name_of(_i)).draining, _i == REMOVAL);
    ck_assert(!facts_of(name_of(_i)).removed);
    index_commits();
    ck_trace("reply:200 ");
    ck_index(changes[_i].value, "");
    ck_assert_int_eq(facts_of(name_of(_i)).draining, changes[_i].draining);
    ck_assert_int_eq(facts_of(name_of(_i)).removed, changes[_i].removed);
}
END_TEST

/* How the commit of each row of `changes` fails. */
static const struct commit_failure {
    enum status st;
    const char *trace;
} commit_failures[] = {
    {ST_IO, "reply:500 "},       {ST_NO_SPACE, "reply:507 "}, {ST_IO, "reply:500 "},
    {ST_NO_SPACE, "reply:507 "}, {ST_IO, "reply:500 "},
};

_Static_assert(sizeof commit_failures / sizeof *commit_failures == CHANGES, "one row per change");

START_TEST(a_failed_commit_changes_nothing)
{
    const struct commit_failure *row = &commit_failures[_i];
    fake_index.fail_at = _i == REMOVAL ? 2 : 1; /* A removal's first commit only waits. */
    fake_index.fail_with = row->st;

    play_to_commit(_i);
    index_commits();
    ck_assert_int_ge(client.status, 500);
    ck_trace(row->trace);
    ck_assert_str_ne(fake_index.value, changes[_i].value);
    ck_assert_int_eq(facts_of(name_of(_i)).draining, _i == REMOVAL);
    ck_assert(!facts_of(name_of(_i)).removed);
}
END_TEST

START_TEST(a_volume_that_keys_need_is_not_removed)
{
    static const char *const locations[] = {"v1:1", "v3:1,v1:1", "v3:1,v1:1/sv07",
                                            "v1:1/sv00,v2:1"};
    scanned.locations = locations[_i];
    set_draining("v1:1", true);
    operator_asks(volume_changes_remove, "", "http://v1:1");
    index_commits();
    pool_runs();
    ck_trace("read commit-lazy scan-work scan reply:409 ");
}
END_TEST

/* An object that is being written may still arrive on a drained volume. */
START_TEST(a_volume_with_work_is_not_removed)
{
    static const char *const work[] = {
        "W1\ngarbage 5 larder v1:1/sv00\n", "W1\ngarbage 5 larder v2:1\ngarbage 5 larder v1:1\n",
        "W1\ntombstone 3\nholder v1:1\n", "W1\ntombstone 3\nmaybe v1:1/sv01\n"};
    scanned.work = work[_i];
    set_draining("v1:1", true);
    operator_asks(volume_changes_remove, "", "http://v1:1");
    index_commits();
    pool_runs();
    ck_trace("read commit-lazy scan-work scan reply:409 ");
    ck_assert(!facts_of("v1:1").removed);
}
END_TEST

START_TEST(a_volume_is_drained_before_it_is_removed)
{
    /* The removal of a volume that is not drained is refused. */
    operator_asks(volume_changes_remove, "", "http://v1:1");
    index_commits();
    pool_runs();
    ck_trace("read commit-lazy scan-work scan reply:409 ");

    /* It is also refused if the drain was ended meanwhile, even if it has begun again. */
    set_draining("v1:1", true);
    operator_asks(volume_changes_remove, "", "http://v1:1");
    index_commits();
    set_draining("v1:1", false);
    set_draining("v1:1", _i);
    pool_runs();
    ck_trace("read commit-lazy scan-work scan reply:409 ");
    ck_assert(!facts_of("v1:1").removed);
}
END_TEST

START_TEST(a_removal_fails_if_the_keys_cannot_be_counted)
{
    /* In the first run, the scan fails. In the second, the thread pool has no capacity for it. */
    scanned.fails = ST_IO;
    fake_pool.full = _i;
    set_draining("v1:1", true);
    operator_asks(volume_changes_remove, "", "http://v1:1");
    index_commits();
    if (_i == 0)
        pool_runs();
    ck_trace(_i ? "read commit-lazy reply:503 " : "read commit-lazy scan-work reply:500 ");
}
END_TEST

static const struct absent_volume {
    handler *handler;
    const char *query; /* The query of the request for the removed volume. */
} absent_volumes[] = {
    {volume_changes_drain, ""},
    {volume_changes_remove, ""},
    {volume_changes_drain, "lost"},
    {volume_changes_remove, "lost"},
};

enum { ABSENT_VOLUMES = sizeof absent_volumes / sizeof *absent_volumes };

START_TEST(an_unknown_or_removed_volume_gets_404)
{
    const struct absent_volume *row = &absent_volumes[_i];

    /* An unknown volume gets 404. */
    operator_asks(row->handler, "", "http://v8:1");
    ck_trace("read reply:404 ");

    /* So does a volume that has been removed. */
    struct volume_facts facts = facts_of("v2:1");
    facts.removed = true;
    ck_assert_int_eq(volumes_set(members, "v2:1", &facts), ST_OK);
    operator_asks(row->handler, row->query, "http://v2:1");
    ck_trace("read reply:404 ");
}
END_TEST

START_TEST(an_addition_passes_on_the_bare_address)
{
    operator_asks(volume_changes_add, "", " http://v7:1/ \n");
    ck_trace("read join:v7:1 reply:200 ");
}
END_TEST

START_TEST(a_body_that_names_no_single_volume_is_refused)
{
    static const char *const bodies[] = {" ",         "\r\n",   "https://v1:1",    "v1",
                                         "v1:1,v2:1", "v1:1?x", "http://v1:1/../x"};

    /* A body that is not the name of one volume gets 400. */
    operator_asks(volume_changes_remove, "lost", bodies[_i]);
    ck_trace("read reply:400 ");

    char text[VOLUME_NAME_MAX + 128];
    memset(text, ' ', sizeof text); /* A name with much padding is refused, and not truncated. */
    memcpy(text, "v1:1", 4);
    text[sizeof text - 1] = 0;
    operator_asks(volume_changes_remove, "lost", text);
    ck_trace("read reply:400 ");

    /* An empty body gets 411. */
    operator_asks(volume_changes_remove, "lost", "");
    ck_trace("reply:411 ");
}
END_TEST

/* A name that has arrived only in part is not used. */
START_TEST(an_interrupted_request_commits_nothing)
{
    client.query = "lost";
    client.length = 20;
    volume_changes_remove(&fake_worker, client_asks());
    ck_assert_uint_eq(client_sends("http://v1:1", 11), 11);
    client_ends(ST_CLOSED);
    ck_assert_uint_eq(client.answers, 1);
    ck_assert_uint_eq(count_words(trace, "commit"), 0);
}
END_TEST

START_TEST(keys_of_a_volume_are_counted)
{
    static const char *const queries[] = {"volume=v2:1", "volume=v3:1", "volume=v9:1",
                                          "volume=v11:1", "volume=v1:1"};
    /* The key counts for the first four queries, because v9:1 is the address of v3:1. It does not
     * count for v1:1, although "v11:1" looks similar. */
    scanned.locations = "v3:1,v2:1/sv01,v11:1";
    client.query = queries[_i];
    volume_changes_count(&fake_worker, client_asks());
    pool_runs();
    ck_trace("scan reply:200 ");
    ck_assert_str_eq(client.body, _i < 4 ? "{\"keys\":1}\n" : "{\"keys\":0}\n");
    ck_assert(answer_has("Content-Type: application/json"));
}
END_TEST

START_TEST(a_count_without_a_valid_volume_gets_400)
{
    static const char *const queries[] = {"", "volume", "volume=", "volume=v1", "volume=%zz"};
    client.query = queries[_i];
    volume_changes_count(&fake_worker, client_asks());
    ck_trace("reply:400 ");
}
END_TEST

static int change_played;

static void play_without_memory(unsigned k)
{
    setup();
    if (change_played == REMOVAL)
        set_draining("v1:1", true);
    client.query = changes[change_played].query;
    client.length = 1;
    struct http_request *req = client_asks();
    memory_arm(k);
    changes[change_played].handler(&fake_worker, req);
    if (client.sink) {
        (void)client_sends(changes[change_played].body, strlen(changes[change_played].body));
        client_ends(ST_OK);
    }
    /* A change needs at most two commits, with a scan between them. */
    for (int i = 0; i < 2; i++) {
        if (fake_index.pending)
            index_commits();
        if (fake_pool.job)
            pool_runs();
    }
    memory.left = 0;
    ck_assert_uint_eq(client.answers, 1);
    /* The index has the entire change or none of it, and the table agrees with the index. */
    bool good = client.status == 200;
    const char *name = name_of(change_played);
    ck_assert_int_eq(strcmp(fake_index.value, changes[change_played].value) == 0, good);
    if (good || change_played != REMOVAL)
        ck_assert_int_eq(facts_of(name).draining, good && changes[change_played].draining);
    ck_assert_int_eq(facts_of(name).removed, good && changes[change_played].removed);
    members_end();
}

START_TEST(memory_may_run_out_anywhere)
{
    change_played = _i;
    members_end();
    memory_sweep(play_without_memory);
    members_begin();
}
END_TEST

/* These build a shard's response. It counts the keys and the work entries that name the volume, and
 * the keys whose last replica is there. */
#define COUNT(keys, work, draining) "{\"keys\":" #keys ",\"work\":" #work ",\"draining\":" #draining
#define LAST(readable, unreadable)                                                                 \
    ",\"last_readable\":" #readable ",\"last_unreadable\":" #unreadable
#define UNUSED_VOLUME COUNT(0, 0, true) LAST(0, 0) "}"

static const struct sharded_removal {
    const char *name, *query;
    const char *count; /* The first shard's response. The second does not need the volume. */
    /* The shards have different lists of shards, or keys are moving between shards, or a shard has
     * an outdated list of volumes. */
    bool disagrees, is_moving, is_unaware;
    enum status result;
} sharded_removals[] = {
    {"no shard needs it", "", UNUSED_VOLUME, .result = ST_OK},
    {"a key", "", COUNT(1, 0, true) "}", .result = ST_CONFLICT},
    {"an upload", "", COUNT(0, 1, true) "}", .result = ST_CONFLICT},
    {"no drain", "", COUNT(0, 0, false) "}", .result = ST_CONFLICT},
    {"no count", "", "{}", .result = ST_PEER},
    {"different lists of shards", "", UNUSED_VOLUME, .disagrees = true,
     .result = ST_SHARD_UNAVAILABLE},
    {"keys move", "", UNUSED_VOLUME, .is_moving = true, .result = ST_SHARD_UNAVAILABLE},
    {"an old list of volumes", "", UNUSED_VOLUME, .is_unaware = true,
     .result = ST_SHARD_UNAVAILABLE},
    {"a last replica", "lost", COUNT(1, 0, false) LAST(1, 0) "}", .result = ST_CONFLICT},
    {"an unreadable last replica", "lost", COUNT(1, 1, false) LAST(0, 1) "}", .result = ST_OK},
    {"no count of last replicas", "lost", COUNT(1, 0, false) "}", .result = ST_PEER}};

static void play_sharded_removal(const struct sharded_removal *row)
{
    static struct shards shards = {
        .master = &fake_master, .active = true, .lock = PTHREAD_RWLOCK_INITIALIZER};
    SCOPED_JSON *first = json_parse(row->count, strlen(row->count), NULL);
    SCOPED_JSON *second = json_parse(UNUSED_VOLUME, strlen(UNUSED_VOLUME), NULL);
    struct shard_response list[] = {{.json = first}, {.json = second}};
    shards.map = shard_map_new(2);
    *shards.map = (struct shard_map){.count = 2, .joins = row->is_moving ? 2 : 0};
    shard_counts = &(struct shard_responses){shards.map, list, .agree = !row->disagrees};
    unaware_shard = row->is_unaware;
    fake_master.shards = &shards;
    member_answers(0, ID_A);
    set_draining("v1:1", true);
    operator_asks(volume_changes_remove, row->query, "v1:1");
    fake_master.shards = NULL;
    shard_counts = NULL;
    free(shards.map);
    if (fake_index.pending)
        index_commits();
    /* The trace has the request to the shards. It asks for the last replicas ("leaving") if the
     * volume is lost, and otherwise for the work entries. */
    ck_assert_msg(client.status == status_http(row->result) &&
                      facts_of("v1:1").removed == !row->result &&
                      (row->is_unaware || strstr(trace, *row->query ? "&leaving=v1" : "&work")),
                  "%s: %s", row->name, trace);
}

START_TEST(a_volume_is_removed_only_if_every_shard_can_spare_it)
{
    for (size_t i = 0; i < sizeof sharded_removals / sizeof *sharded_removals; i++) {
        play_sharded_removal(&sharded_removals[i]);
        teardown();
        setup();
    }
}
END_TEST

int main(void)
{
    const struct played tests[] = {{a_change_reaches_the_table_only_after_its_commit, CHANGES},
                                   {a_failed_commit_changes_nothing, CHANGES},
                                   {a_volume_that_keys_need_is_not_removed, 4},
                                   {a_volume_with_work_is_not_removed, 4},
                                   {a_volume_is_drained_before_it_is_removed, 2},
                                   {a_removal_fails_if_the_keys_cannot_be_counted, 2},
                                   {an_unknown_or_removed_volume_gets_404, ABSENT_VOLUMES},
                                   {an_addition_passes_on_the_bare_address, 1},
                                   {a_body_that_names_no_single_volume_is_refused, 7},
                                   {an_interrupted_request_commits_nothing, 1},
                                   {keys_of_a_volume_are_counted, 5},
                                   {a_count_without_a_valid_volume_gets_400, 5},
                                   {memory_may_run_out_anywhere, CHANGES},
                                   {a_volume_is_removed_only_if_every_shard_can_spare_it, 1},
                                   {NULL, 0}};
    return play_all("master_volume_changes", tests, setup, teardown);
}
