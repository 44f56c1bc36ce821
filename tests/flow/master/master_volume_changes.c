/*
 * Tests the draining and the removal of volumes.
 *
 * A change is committed to the index first, and then applied to the master's table of volumes,
 * which facts_of() reads. Without the query "lost", a volume is removed only if it is draining and
 * no key needs it. The fixture provides the volumes "v1:1", "v2:1" and "v3:1", of which "v3:1" has
 * moved to the address "v9:1".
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
#include "tests/unit/rows.h"

/* --- The other shards --- */

static const struct shard_responses *shard_counts;
static unsigned unaware_shard; /* A shard with an outdated list of volumes, or 0. */

bool route_to_first(struct worker *, struct http_request *)
{
    return false;
}

void shards_reply_when_known(struct worker *, struct http_request *req, const char *text)
{
    http_reply_status(req, ST_OK, text);
}

void shards_broadcast(struct worker *, const char *, const char *path, unsigned,
                      shards_broadcast_done *done, void *arg)
{
    note("%s", path);
    done(arg, shard_counts);
}

unsigned shards_with_old_volumes(struct shards *, bool all)
{
    return all ? unaware_shard : 0;
}

/* --- The keys in the index --- */

static struct {
    const char *locations; /* The locations of the only key, or "" if there is no key. */
    const char *work;      /* The lines of the only work entry, or "" if there is none. */
    enum status fails;     /* The result of a scan. */
} index_content;

enum status index_snapshot_take(struct index *, struct index_snapshot **taken, uint64_t *sequence)
{
    *taken = NULL;
    *sequence = 1;
    return ST_OK;
}

void index_await_later(struct index *)
{
}

void index_snapshot_free(struct index_snapshot *)
{
}

enum status index_snapshot_scan(struct index_snapshot *, const struct buf *after,
                                bool (*fn)(void *arg, const char *key, size_t key_len,
                                           const char *value, size_t value_len),
                                void *arg)
{
    char value[256];
    if (!strcmp(buf_text(after), INDEX_WORK)) {
        note("scan-work");
        if (index_content.fails ||
            !fn(arg, "!w/k", strlen("!w/k"), index_content.work, strlen(index_content.work)))
            return index_content.fails;
    }
    note("scan");
    /* This is a record in minikeyvalue's format: an MD5, followed by the locations. */
    (void)snprintf(value, sizeof value, "HASH00000000000000000000000000000001%s",
                   index_content.locations);
    (void)fn(arg, "/k", strlen("/k"), value, strlen(value));
    return index_content.fails;
}

bool index_may_be_suspect(const struct index *, const struct key *)
{
    return false;
}

void add_volume_start(struct worker *, struct http_request *req, const char *address)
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
    index_content.locations = "";
    index_content.work = "";
    index_content.fails = ST_OK;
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
    volumes_set(members, name, &facts);
}

/* Sends a request with this body. The test runs the steps that follow. */
static void send_request(handler *handle, const char *query, const char *body)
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
#define V1_ENTRY "v1:1={\"id\":\"" ID_A "\",\"added\":7"
#define V3_ENTRY "v3:1={\"id\":\"" ID_B "\",\"added\":7"

static const struct change {
    const char *name;
    handler *handler;
    const char *query, *body;
    const char *volume; /* The volume that the body names. */
    bool needs_drain;   /* The volume must be draining, and the master counts its keys first. */

    /* The expected results if the commit succeeds. */
    const char *entry;      /* The volume's entry in the index. */
    bool draining, removed; /* Its state in the table. */

    /* A way in which the commit can fail, and the expected trace in that case. */
    enum status commit_error;
    const char *error_trace;
} changes[] = {
    {.name = "drain by name",
     .handler = volume_changes_drain,
     .query = "",
     .body = "v1:1",
     .volume = "v1:1",
     .entry = V1_ENTRY ",\"draining\":true}",
     .draining = true,
     .commit_error = ST_IO,
     .error_trace = "reply:500 "},
    {.name = "drain by address",
     .handler = volume_changes_drain,
     .query = "",
     .body = " http://v9:1/\r\n",
     .volume = "v3:1",
     .entry = V3_ENTRY ",\"address\":\"v9:1\",\"draining\":true}",
     .draining = true,
     .commit_error = ST_NO_SPACE,
     .error_trace = "reply:507 "},
    {.name = "stop a drain",
     .handler = volume_changes_drain,
     .query = "stop",
     .body = "http://v1:1\n",
     .volume = "v1:1",
     .entry = V1_ENTRY "}",
     .commit_error = ST_IO,
     .error_trace = "reply:500 "},
    {.name = "remove a lost volume",
     .handler = volume_changes_remove,
     .query = "lost",
     .body = "http://v3:1",
     .volume = "v3:1",
     .entry = V3_ENTRY ",\"removed\":true}",
     .removed = true,
     .commit_error = ST_NO_SPACE,
     .error_trace = "reply:507 "},
    {.name = "remove a drained volume",
     .handler = volume_changes_remove,
     .query = "",
     .body = "http://v1:1",
     .volume = "v1:1",
     .needs_drain = true,
     .entry = V1_ENTRY ",\"removed\":true,\"drained\":true}",
     .removed = true,
     .commit_error = ST_IO,
     .error_trace = "reply:500 "},
};

/* Starts the drain that the change needs, if any, and runs the change until its commit is pending.
 */
static void run_until_commit(const struct change *row)
{
    if (!row->needs_drain) {
        send_request(row->handler, row->query, row->body);
        ck_trace("read commit ");
        return;
    }

    /* A removal first commits the writes in progress, and only then counts the keys. */
    set_draining(row->volume, true);
    send_request(row->handler, row->query, row->body);
    ck_trace("read commit-lazy ");
    index_commits();
    pool_runs();
    ck_trace("scan-work scan commit ");
}

static void assert_table_is_unchanged(const struct change *row)
{
    ck_row(facts_of(row->volume).draining == row->needs_drain);
    ck_row(!facts_of(row->volume).removed);
}

LOOP_TEST(a_change_reaches_the_table_only_after_its_commit, ROW_COUNT(changes))
{
    const struct change *row = &changes[_i];
    if (row->needs_drain) {
        /* The keys and the work of other volumes do not prevent the removal. */
        index_content.locations = "v2:1,v11:1";
        index_content.work = "W1\ngarbage 1 larder v11:1\nholder v2:1\n";
    }

    run_until_commit(row);
    assert_table_is_unchanged(row);

    index_commits();
    ck_trace("reply:200 ");
    ck_index(row->entry, "");
    ck_row(facts_of(row->volume).draining == row->draining);
    ck_row(facts_of(row->volume).removed == row->removed);
}

LOOP_TEST(a_failed_commit_changes_nothing, ROW_COUNT(changes))
{
    const struct change *row = &changes[_i];
    /* The number of the failing commit. A removal's first commit only waits for other writes. */
    fake_index.fail_at = row->needs_drain ? 2 : 1;
    fake_index.fail_with = row->commit_error;

    run_until_commit(row);
    index_commits();

    ck_assert_int_ge(client.status, 500);
    ck_trace(row->error_trace);
    ck_assert_str_ne(fake_index.value, row->entry);
    assert_table_is_unchanged(row);
}

/* Requests the removal of v1, and lets it wait for the writes in progress. Its scan comes next. */
static void begin_removal_of_v1(void)
{
    send_request(volume_changes_remove, "", "http://v1:1");
    index_commits();
}

static void assert_removal_was_refused(void)
{
    ck_trace("read commit-lazy scan-work scan reply:409 ");
    ck_assert(!facts_of("v1:1").removed);
}

static const char *const locations_with_v1[] = {"v1:1", "v3:1,v1:1", "v3:1,v1:1/sv07",
                                                "v1:1/sv00,v2:1"};

LOOP_TEST(a_volume_that_keys_need_is_not_removed, ROW_COUNT(locations_with_v1))
{
    index_content.locations = locations_with_v1[_i];
    set_draining("v1:1", true);

    begin_removal_of_v1();
    pool_runs();

    assert_removal_was_refused();
}

static const char *const work_with_v1[] = {
    "W1\ngarbage 5 larder v1:1/sv00\n", "W1\ngarbage 5 larder v2:1\ngarbage 5 larder v1:1\n",
    "W1\ntombstone 3\nholder v1:1\n", "W1\ntombstone 3\nmaybe v1:1/sv01\n"};

/* An object that is being written may still arrive on a drained volume. */
LOOP_TEST(a_volume_with_work_is_not_removed, ROW_COUNT(work_with_v1))
{
    index_content.work = work_with_v1[_i];
    set_draining("v1:1", true);

    begin_removal_of_v1();
    pool_runs();

    assert_removal_was_refused();
}

TEST(a_volume_that_is_not_draining_is_not_removed)
{
    begin_removal_of_v1();
    pool_runs();

    assert_removal_was_refused();
}

TEST(a_removal_is_refused_if_the_drain_stops_during_the_scan)
{
    set_draining("v1:1", true);

    begin_removal_of_v1();
    set_draining("v1:1", false);
    pool_runs();

    assert_removal_was_refused();
}

/* The volume may have received objects while it was not draining. */
TEST(a_removal_is_refused_if_the_drain_restarts_during_the_scan)
{
    set_draining("v1:1", true);

    begin_removal_of_v1();
    set_draining("v1:1", false);
    set_draining("v1:1", true);
    pool_runs();

    assert_removal_was_refused();
}

TEST(a_removal_gets_500_if_the_scan_fails)
{
    index_content.fails = ST_IO;
    set_draining("v1:1", true);

    begin_removal_of_v1();
    pool_runs();

    ck_trace("read commit-lazy scan-work reply:500 ");
}

TEST(a_removal_gets_503_if_the_thread_pool_has_no_capacity_for_the_scan)
{
    fake_pool.full = true;
    set_draining("v1:1", true);

    begin_removal_of_v1();

    ck_trace("read commit-lazy reply:503 ");
}

TEST(an_unknown_volume_gets_404)
{
    send_request(volume_changes_drain, "", "http://v8:1");
    ck_trace("read reply:404 ");

    send_request(volume_changes_remove, "", "http://v8:1");
    ck_trace("read reply:404 ");
}

static const struct change_request {
    handler *handler;
    const char *query;
} change_requests[] = {
    {volume_changes_drain, ""},
    {volume_changes_remove, ""},
    {volume_changes_drain, "lost"},
    {volume_changes_remove, "lost"},
};

LOOP_TEST(a_removed_volume_gets_404, ROW_COUNT(change_requests))
{
    const struct change_request *row = &change_requests[_i];
    struct volume_facts facts = facts_of("v2:1");
    facts.removed = true;
    volumes_set(members, "v2:1", &facts);

    send_request(row->handler, row->query, "http://v2:1");

    ck_trace("read reply:404 ");
}

TEST(an_addition_passes_on_the_bare_address)
{
    send_request(volume_changes_add, "", " http://v7:1/ \n");
    ck_trace("read join:v7:1 reply:200 ");
}

static const char *const malformed_bodies[] = {" ",         "\r\n",   "https://v1:1",    "v1",
                                               "v1:1,v2:1", "v1:1?x", "http://v1:1/../x"};

LOOP_TEST(a_body_that_names_no_single_volume_gets_400, ROW_COUNT(malformed_bodies))
{
    send_request(volume_changes_remove, "lost", malformed_bodies[_i]);

    ck_trace("read reply:400 ");
}

TEST(a_name_with_too_much_padding_is_refused_and_not_truncated)
{
    char body[VOLUME_NAME_MAX + 128];
    memset(body, ' ', sizeof body);
    memcpy(body, "v1:1", sizeof "v1:1" - 1);
    body[sizeof body - 1] = 0;

    send_request(volume_changes_remove, "lost", body);

    ck_trace("read reply:400 ");
}

TEST(an_empty_body_gets_411)
{
    send_request(volume_changes_remove, "lost", "");

    ck_trace("reply:411 ");
}

/* A name that has arrived only in part is not used. */
TEST(an_interrupted_request_commits_nothing)
{
    const char *received = "http://v1:1";
    client.query = "lost";
    client.length = 20; /* The request announces more than arrives. */

    volume_changes_remove(&fake_worker, client_asks());
    ck_assert_uint_eq(client_sends(received, strlen(received)), strlen(received));
    client_ends(ST_CLOSED);

    ck_assert_uint_eq(client.answers, 1);
    ck_assert_uint_eq(count_words(trace, "commit"), 0);
}

#define ONE_KEY "{\"keys\":1}\n"
#define NO_KEY  "{\"keys\":0}\n"

static const struct key_count {
    const char *name, *query, *response;
} key_counts[] = {
    {.name = "a disk of the volume", .query = "volume=v2:1", .response = ONE_KEY},
    {.name = "a moved volume by its name", .query = "volume=v3:1", .response = ONE_KEY},
    {.name = "a moved volume by its address", .query = "volume=v9:1", .response = ONE_KEY},
    {.name = "a volume that is not in the table", .query = "volume=v11:1", .response = ONE_KEY},
    {.name = "a name that only resembles v11:1", .query = "volume=v1:1", .response = NO_KEY},
};

LOOP_TEST(the_keys_of_a_volume_are_counted, ROW_COUNT(key_counts))
{
    const struct key_count *row = &key_counts[_i];
    index_content.locations = "v3:1,v2:1/sv01,v11:1";
    client.query = row->query;

    volume_changes_count(&fake_worker, client_asks());
    pool_runs();

    ck_trace("scan reply:200 ");
    ck_row(strcmp(client.body, row->response) == 0);
    ck_assert(answer_has("Content-Type: application/json"));
}

static const char *const invalid_queries[] = {"", "volume", "volume=", "volume=v1", "volume=%zz"};

LOOP_TEST(a_count_without_a_valid_volume_gets_400, ROW_COUNT(invalid_queries))
{
    client.query = invalid_queries[_i];

    volume_changes_count(&fake_worker, client_asks());

    ck_trace("reply:400 ");
}

/* A shard's response counts the keys and the work entries that name the volume. For a lost volume,
 * it also counts the keys whose last replica is there. */
#define UNUSED_VOLUME                                                                              \
    "{\"keys\":0,\"work\":0,\"draining\":true,"                                                    \
    "\"last_readable\":0,\"last_unreadable\":0}"

static const struct sharded_removal {
    const char *name, *query;
    const char *count; /* The first shard's response. The second does not need the volume. */
    bool disagrees;    /* The shards have different lists of shards. */
    bool is_moving;    /* Keys are moving between the shards. */
    bool is_unaware;   /* A shard has an outdated list of volumes. */
    enum status result;
} sharded_removals[] = {
    {.name = "no shard needs it", .query = "", .count = UNUSED_VOLUME, .result = ST_OK},
    {.name = "a key",
     .query = "",
     .count = "{\"keys\":1,\"work\":0,\"draining\":true}",
     .result = ST_CONFLICT},
    {.name = "an upload",
     .query = "",
     .count = "{\"keys\":0,\"work\":1,\"draining\":true}",
     .result = ST_CONFLICT},
    {.name = "no drain",
     .query = "",
     .count = "{\"keys\":0,\"work\":0,\"draining\":false}",
     .result = ST_CONFLICT},
    {.name = "no count", .query = "", .count = "{}", .result = ST_PEER},
    {.name = "different lists of shards",
     .query = "",
     .count = UNUSED_VOLUME,
     .disagrees = true,
     .result = ST_SHARD_UNAVAILABLE},
    {.name = "keys move",
     .query = "",
     .count = UNUSED_VOLUME,
     .is_moving = true,
     .result = ST_SHARD_UNAVAILABLE},
    {.name = "an old list of volumes",
     .query = "",
     .count = UNUSED_VOLUME,
     .is_unaware = true,
     .result = ST_SHARD_UNAVAILABLE},
    {.name = "a last replica",
     .query = "lost",
     .count =
         "{\"keys\":1,\"work\":0,\"draining\":false,\"last_readable\":1,\"last_unreadable\":0}",
     .result = ST_CONFLICT},
    {.name = "an unreadable last replica",
     .query = "lost",
     .count =
         "{\"keys\":1,\"work\":1,\"draining\":false,\"last_readable\":0,\"last_unreadable\":1}",
     .result = ST_OK},
    {.name = "no count of last replicas",
     .query = "lost",
     .count = "{\"keys\":1,\"work\":0,\"draining\":false}",
     .result = ST_PEER},
};

/* The store's keys are divided between two shards, each of which has its own index. */
LOOP_TEST(a_volume_is_removed_only_if_every_shard_can_spare_it, ROW_COUNT(sharded_removals))
{
    const struct sharded_removal *row = &sharded_removals[_i];
    static struct shards shards = {
        .master = &fake_master, .active = true, .lock = PTHREAD_RWLOCK_INITIALIZER};
    SCOPED_JSON *first = json_parse(row->count, strlen(row->count), NULL);
    SCOPED_JSON *second = json_parse(UNUSED_VOLUME, strlen(UNUSED_VOLUME), NULL);
    struct shard_response list[] = {{.json = first}, {.json = second}};
    shards.map = shard_map_new(2);
    *shards.map = (struct shard_map){.count = 2, .joins = row->is_moving ? 2 : 0};
    shard_counts =
        &(struct shard_responses){.map = shards.map, .list = list, .agree = !row->disagrees};
    unaware_shard = row->is_unaware ? 1 : 0;
    fake_master.shards = &shards;
    member_answers(0, ID_A); /* v1 passes a health check. */
    set_draining("v1:1", true);

    send_request(volume_changes_remove, row->query, "v1:1");
    fake_master.shards = NULL;
    shard_counts = NULL;
    free(shards.map);
    if (fake_index.pending)
        index_commits();

    ck_assert_msg(client.status == status_http(row->result), "%s: %s", row->name, trace);
    ck_row(facts_of("v1:1").removed == (row->result == ST_OK));

    /* The trace has the request to the shards. It asks for the last replicas ("leaving") if the
     * volume is lost, and otherwise for the work entries. */
    bool is_lost = strcmp(row->query, "lost") == 0;
    if (!row->is_unaware)
        ck_row(strstr(trace, is_lost ? "&leaving=v1" : "&work"));
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
