/* Tests DELETE. The tombstone must be durable before any volume gets a request. */
#include "master/api/api.h"
#include "master/objects/edit.h"
#include "tests/flow/fakes/fake_fanout.h"
#include "tests/flow/fakes/fake_health.h"
#include "tests/flow/fakes/fake_history.h"
#include "tests/flow/fakes/fake_http.h"
#include "tests/flow/fakes/fake_index.h"
#include "tests/flow/fakes/fake_keylock.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_purge.h"
#include "tests/flow/fakes/fake_route.h"
#include "tests/flow/fakes/fake_volumes.h"

#define VALUE     "HASH00000000000000000000000000000001v1:1,v2:1,v3:1"
#define TOMBSTONE "W1;tombstone 0;garbage 0 mkv v1:1;garbage 0 mkv v2:1;garbage 0 mkv v3:1;"

/* Ends the purge. The replica at `left` could not be removed, and `holder` keeps the tombstone.
 * Either may be NULL. */
static void burial_ends(const char *left, const char *holder)
{
    struct record *rec = burial.rec;
    static const char *const locations[] = {"v1:1", "v2:1", "v3:1"};
    ck_assert(!burial.careful); /* A DELETE removes all replicas at once. */
    for (size_t i = 0; i < 3; i++)
        if (!left || strcmp(left, locations[i]) != 0)
            record_drop_garbage(rec, 0, replica_at(locations[i]));
    if (holder)
        record_add_holder(rec, holder);
    if (rec->garbage.count == 0 && rec->holder_count == 0)
        rec->has_tombstone = false;
    burial_is_over();
}

static void setup(void)
{
    master_is_new();
    volumes_are(6);
    index_holds(VALUE, "");
    memset(&burial, 0, sizeof burial);
    memset(&fake_lock, 0, sizeof fake_lock);
}

static void teardown(void)
{
    ck_assert_ptr_null(burial.rec);
    ck_assert_ptr_null(fake_index.pending);
    ck_assert(!fake_lock.held);
    fake_master.cluster = NULL;
    client_free();
}

static void start(void)
{
    edit_request_start(&fake_worker, client_asks(), &fake_key, &delete_flow);
}

/* --- The usual case --- */

TEST(deletes_a_key)
{
    /* The object stays in the index until its tombstone is durable. */
    start();
    ck_trace("lock commit ");
    ck_assert_str_eq(fake_index.event, "delete:0");
    ck_index(VALUE, "");
    index_commits();
    ck_index("", TOMBSTONE);
    ck_trace("bury "); /* The purge begins only after the commit. */

    /* The client gets its response once the purge has ended. The tombstone is removed later. */
    ck_assert_uint_eq(client.answers, 0);
    burial_ends(NULL, NULL);
    ck_trace("commit-later reply:204 ");
    ck_assert_str_eq(fake_index.event, ""); /* The event is not repeated. */
    index_commits();
    ck_index("", "");
    ck_trace("unlock ");
}

TEST(deletes_an_unlinked_key)
{
    fake_config.protect = true;
    index_holds("DELETED" VALUE, "");
    start();
    index_commits();
    burial_ends(NULL, NULL);
    index_commits();
    ck_index("", "");
    ck_assert_int_eq(client.status, 204);
}

TEST(the_tombstone_covers_what_failed_puts_left)
{
    index_holds(VALUE, "W1;few;garbage 77 larder v4:1;");
    start();
    index_commits();
    ck_index("", "W1;tombstone 77;garbage 77 larder v4:1;garbage 0 mkv v1:1;garbage 0 mkv v2:1;"
                 "garbage 0 mkv v3:1;");
    burial_ends(NULL, "v1:1");
    ck_trace("lock commit bury commit "); /* The holder's name is committed too. */
    index_commits();
    ck_index("", "W1;tombstone 77;garbage 77 larder v4:1;holder v1:1;");
    ck_assert_int_eq(client.status, 204);
}

/* The old tombstone's files have an older generation, so after a rebuild they would not cover the
 * version that is deleted now. Their volumes thus do not count as holders of the new tombstone, but
 * must still be told to drop it in the end. */
TEST(an_older_tombstone_is_not_taken_for_this_one)
{
    index_holds("L1 live 9 larder - v1:1",
                "W1;tombstone 5;garbage 5 larder v6:1;holder v2:1;holder v3:1;");
    start();
    index_commits();
    ck_index("",
             "W1;tombstone 9;garbage 5 larder v6:1;garbage 9 larder v1:1;maybe v2:1;maybe v3:1;");
    burial_ends("v6:1", "v2:1");
    index_commits();
}

/* --- Refusals --- */

static void is_refused(int status)
{
    start();
    ck_assert_int_eq(client.status, status);
    ck_trace(status == 404   ? "lock unlock reply:404 "
             : status == 403 ? "lock unlock reply:403 "
                             : "lock unlock reply:500 ");
}

TEST(refuses_by_the_record)
{
    /* With --protect, an object that was not unlinked cannot be deleted. */
    fake_config.protect = true;
    is_refused(403);
    ck_index(VALUE, "");

    /* A key that is missing or already deleted gets 404, and its tombstone stays. */
    index_holds("", "");
    is_refused(404);
    index_holds("", TOMBSTONE "holder v4:1;");
    is_refused(404);
    ck_index("", TOMBSTONE "holder v4:1;");

    /* A record that is corrupt or unreadable gets 500. */
    index_holds("L1 garbled", "");
    is_refused(500);
    fake_index.read_fails = ST_IO;
    is_refused(500);
}

/* --- Steps that fail --- */

LOOP_TEST(the_tombstone_cannot_be_saved, 2)
{
    fake_index.fail_at = 1;
    fake_index.fail_with = _i ? ST_IO : ST_NO_SPACE;
    start();
    index_commits();
    ck_trace(_i ? "lock commit unlock reply:500 " : "lock commit unlock reply:507 ");
    ck_index(VALUE, "");
}

TEST(burying_cannot_be_started)
{
    burial.cannot_start = true;
    start();
    index_commits();
    ck_trace("lock commit unlock reply:500 ");
    ck_index("", TOMBSTONE); /* The key is hidden, and the janitor finishes the work. */
}

TEST(a_volume_is_away)
{
    start();
    index_commits();
    burial_ends("v2:1", "v1:1");
    ck_trace("lock commit bury commit ");
    index_commits();
    ck_trace("unlock reply:204 ");
    ck_index("", "W1;tombstone 0;garbage 0 mkv v2:1;holder v1:1;");
}

TEST(nobody_can_keep_the_tombstone)
{
    start();
    index_commits();
    burial_ends("v2:1", NULL);
    index_commits();
    ck_trace("lock commit bury commit-lazy unlock reply:503 ");
    ck_index("", "W1;tombstone 0;garbage 0 mkv v2:1;");
}

LOOP_TEST(a_retry_fails_until_a_volume_has_the_tombstone, 2)
{
    index_holds("", TOMBSTONE);
    start();
    index_commits();
    burial_ends("v2:1", _i ? "v1:1" : NULL);
    index_commits();
    ck_assert_int_eq(client.status, _i ? 404 : 503);
}

LOOP_TEST(a_failed_put_is_removed_or_gets_a_tombstone, 2)
{
    index_holds("", "W1;garbage 0 mkv v1:1;garbage 0 mkv v2:1;");
    start();
    index_commits();

    /* If a file cannot be removed (1), another volume keeps a tombstone for it. */
    burial_ends(_i ? "v2:1" : NULL, NULL);
    if (_i) {
        index_commits();
        burial_ends("v2:1", "v1:1");
        index_commits();
    }

    ck_index("", _i ? "W1;tombstone 0;garbage 0 mkv v2:1;holder v1:1;"
                    : "W1;garbage 0 mkv v1:1;garbage 0 mkv v2:1;");
    ck_assert_int_eq(client.status, 404);
}

/* Plain volumes cannot keep a tombstone, and minikeyvalue has no tombstones either. */
TEST(plain_volumes_cannot_keep_tombstones)
{
    for (int i = 0; i < FAKE_VOLUMES; i++)
        fake_volumes[i].kind = VOLUME_WEBDAV;
    start();
    index_commits();
    burial_ends("v2:1", NULL);
    index_commits();
    ck_assert_int_eq(client.status, 204);
}

/* The deletion is durable by then. The index only fails to record that the files are gone. */
TEST(the_end_cannot_be_saved)
{
    fake_index.fail_at = 2;
    fake_index.fail_with = ST_NO_SPACE;
    start();
    index_commits();
    burial_ends(NULL, NULL);
    index_commits();
    ck_trace("lock commit bury commit-later reply:204 unlock ");
    ck_index("", TOMBSTONE);
}

/* An earlier DELETE failed, but takes effect if the empty commit can reopen the index. */
LOOP_TEST(a_record_that_may_be_outdated_is_read_again, 2)
{
    fake_index.has_hidden_write = true;
    fake_index.fail_at = (unsigned)_i;
    fake_index.fail_with = ST_NO_SPACE;
    start();
    ck_trace("lock unlock commit ");
    ck_assert_uint_eq(fake_index.pending->ops.len, 0);
    fake_index.value[0] = '\0';
    index_commits();
    loop_turns();
    ck_trace(_i ? "reply:507 " : "lock unlock reply:404 ");
}

/* --- In a cluster --- */

static bool leads(struct cluster *)
{
    return true;
}

static void join_cluster(void)
{
    static char cluster;
    fake_master.cluster = (struct cluster *)&cluster;
    fake_master.may_write = leads;
}

static void delete_in_cluster(void)
{
    join_cluster();
    start();
    index_commits();
    ck_trace("lock commit bury ");
    ck_assert_uint_eq(client.answers, 0);
    burial_ends(NULL, NULL);
    ck_trace("commit-later reply:204 ");
}

/* The janitor finishes the work if the last commit fails, as it does after a change of leader. */
LOOP_TEST(a_cluster_responds_before_the_last_commit, 2)
{
    fake_index.fail_at = _i ? 2 : 0;
    fake_index.fail_with = ST_NOT_LEADER;
    delete_in_cluster();
    ck_assert(fake_lock.is_deleted);
    index_commits();
    ck_trace("unlock ");
    ck_index("", _i ? TOMBSTONE : "");
    ck_assert_uint_eq(client.answers, 1);
}

TEST(the_next_edit_hurries_the_last_commit_and_gets_no_conflict)
{
    delete_in_cluster();
    start();
    ck_trace("hurry ");
    index_commits();
    time_passes(1);
    ck_trace("unlock lock unlock reply:404 ");
}

LOOP_TEST(a_cluster_waits_for_the_last_commit_if_a_replica_remains, 2)
{
    join_cluster();
    start();
    index_commits();
    burial_ends("v2:1", _i ? "v1:1" : NULL);
    ck_assert_uint_eq(client.answers, 0);
    index_commits();
    ck_assert_int_eq(client.status, _i ? 204 : 503);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
