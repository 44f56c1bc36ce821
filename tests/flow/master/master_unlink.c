/* Tests UNLINK. */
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
#include "tests/flow/fakes/fake_route.h"
#include "tests/flow/fakes/fake_volumes.h"

#define VALUE  "HASH00000000000000000000000000000001v1:1,v2:1,v3:1"
#define HIDDEN "DELETED" VALUE

static void setup(void)
{
    master_is_new();
    volumes_are(6);
    index_holds(VALUE, "");
    memset(&questions, 0, sizeof questions);
    memset(&fake_lock, 0, sizeof fake_lock);
}

static void teardown(void)
{
    ck_assert(!questions.pending);
    ck_assert_ptr_null(fake_index.pending);
    ck_assert(!fake_lock.held);
    client_free();
}

static void start(void)
{
    edit_request_start(&fake_worker, client_asks(), &fake_key, &unlink_flow);
}

TEST(hides_a_key)
{
    start();
    ck_trace("lock commit ");
    ck_assert_str_eq(fake_index.event, "unlink:0");
    ck_index(VALUE, "");
    index_commits();
    ck_index(HIDDEN, "");
    ck_trace("ask:UNLINK(v1:1@0mkv,v2:1@0mkv,v3:1@0mkv) ");
    ck_assert_uint_eq(client.answers, 0);
    volumes_answer("204 404 -"); /* One marked replica is enough. */
    ck_trace("unlock reply:204 ");
    ck_index(HIDDEN, "");
}

TEST(keeps_what_is_to_do)
{
    index_holds("L1 live 7 larder - v1:1,v2:1", "W1;due 9;few 2;garbage 6 larder v3:1;");
    start();
    index_commits();
    ck_trace("lock commit ask:UNLINK(v1:1@7,v2:1@7) ");
    volumes_all_answer("204");
    ck_index("L1 unlinked 7 larder - v1:1,v2:1", "W1;few 2;due 9;garbage 6 larder v3:1;");
}

TEST(only_volumes_that_can_note_it_are_asked)
{
    fake_volumes[0].state = VOLUME_DOWN;
    fake_volumes[1].kind = VOLUME_WEBDAV;
    fake_volumes[2].state = VOLUME_FULL;
    start();
    index_commits();
    ck_trace("lock commit ask:UNLINK(v3:1@0mkv) ");
    volumes_answer("-");
    ck_trace("unlock reply:503 ");
    ck_index(HIDDEN, "");
}

LOOP_TEST(a_retry_fails_until_a_replica_is_marked_or_none_can_be, 3)
{
    static const char *const answers[] = {"- 404 -", "- 204 -", "501 404 501"};
    index_holds(HIDDEN, "");
    start();
    ck_trace("lock ask:UNLINK(v1:1@0mkv,v2:1@0mkv,v3:1@0mkv) ");
    volumes_answer(answers[_i]);
    ck_trace(_i ? "unlock reply:404 " : "unlock reply:503 ");
    ck_index(HIDDEN, "");
}

LOOP_TEST(refuses_what_is_not_there, 3)
{
    static const char *const values[] = {"", "", "L1 garbled"};
    static const char *const works[] = {"", "W1;tombstone 0;garbage 0 larder v1:1;holder v2:1;",
                                        ""};
    index_holds(values[_i], works[_i]);
    start();
    ck_trace(_i < 2 ? "lock unlock reply:404 " : "lock unlock reply:500 ");
    ck_index(values[_i], works[_i]);
}

LOOP_TEST(it_cannot_be_saved, 2)
{
    fake_index.fail_at = 1;
    fake_index.fail_with = _i ? ST_IO : ST_NO_SPACE;
    start();
    index_commits();
    ck_trace(_i ? "lock commit unlock reply:500 " : "lock commit unlock reply:507 ");
    ck_index(VALUE, "");
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
