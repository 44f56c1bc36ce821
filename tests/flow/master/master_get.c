/* Tests GET: where a reader is redirected, and which error it gets if no replica is available. */
#include "master/api/api.h"
#include "master/objects/confirm.h"
#include "master/repair/flag.h"
#include "tests/flow/fakes/fake_http.h"
#include "tests/flow/fakes/fake_index.h"
#include "tests/flow/fakes/fake_index_object.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_route.h"
#include "tests/flow/fakes/fake_volumes.h"

#define VALUE  "HASH00000000000000000000000000000001v1:1,v2:1,v3:1"
#define HIDDEN "DELETED" VALUE

static unsigned flags; /* How often the key was flagged as suspect. */

void flag_start(struct worker *, const struct key *, enum flag_reason reason,
                void (*flagged)(void *arg, enum status st), void *)
{
    ck_assert_int_eq(reason, FLAG_SUSPECT);
    ck_assert_ptr_null(flagged);
    flags++;
}

uint64_t http_request_started_ms(const struct http_request *)
{
    return loop_now_ms();
}

bool index_may_be_suspect(const struct index *, const struct key *)
{
    return false;
}

/* The store has no encrypted object. */
unsigned index_format_marks(const struct index *)
{
    return 0;
}

void get_relayed(struct worker *, struct http_request *, const struct key *)
{
    ck_abort();
}

/* Only a restored index or a replica in doubt needs it. */
void confirm_start(struct worker *, const struct key *, confirm_done *, void *)
{
    ck_abort();
}

static void setup(void)
{
    master_is_new();
    volumes_are(6);
    index_holds(VALUE, "");
    flags = 0;
    client.path = "/k";
    client.query = NULL;
}

static void teardown(void)
{
    client_free();
}

static void get(void)
{
    trace[0] = 0;
    get_start(&fake_worker, client_asks(), &fake_key);
    ck_assert_uint_eq(client.answers, 1);
}

/* Returns the digit of the volume that the response redirects to, or 0 if it is no redirect. */
static char sent_to(void)
{
    const char *at = strstr(client.fields, "Location: http://v");
    return at ? at[strlen("Location: http://v")] : 0;
}

TEST(sends_readers_to_all_copies)
{
    bool seen[FAKE_VOLUMES + 1] = {false};

    /* In 200 redirects, each of the three replicas is chosen. */
    for (int i = 0; i < 200; i++) {
        get();
        ck_trace("reply:302 ");
        ck_assert(sent_to() >= '1' && sent_to() <= '3');
        seen[sent_to() - '0'] = true;
    }
    ck_assert(seen[1] && seen[2] && seen[3]);

    /* The response names the file, its MD5 and its volumes. */
    ck_assert(strstr(client.fields, ":1/54/a9/L2s=\n") != NULL);
    ck_assert(answer_has("Content-Md5: 00000000000000000000000000000001"));
    ck_assert(answer_has("Key-Volumes: v1:1,v2:1,v3:1"));
    ck_assert(answer_has("Key-Balance: balanced"));
}

TEST(what_was_read_is_kept)
{
    /* A record that was read from the index is offered to the cache. */
    get();
    ck_assert_uint_eq(fake_index.kept, 1);
    get();
    ck_assert_uint_eq(fake_index.kept, 2); /* The record was read again. */

    /* A cached record is offered again only once. */
    fake_index.knows = true;
    get();
    ck_assert_uint_eq(fake_index.kept, 3); /* The cached record gets a memo that it lacked. */
    get();
    ck_assert_uint_eq(fake_index.kept, 3);

    index_holds("", "");
    get();
    ck_assert_uint_eq(fake_index.kept, 0); /* A missing key is not cached. */
}

TEST(says_where_a_later_version_is)
{
    index_holds("L1 live 17 larder - v2:1,v1:1,v3:1", "W1;garbage 0 larder v1:1;");
    get();
    ck_assert(strstr(client.fields, ":1/54/a9/L2s=.17\n") != NULL);
    ck_assert(answer_has("Key-Balance: unbalanced")); /* The replicas are in another order. */
    ck_assert_ptr_null(strstr(client.fields, "Content-Md5"));
}

TEST(passes_over_volumes_that_are_down)
{
    /* Readers are sent only to a volume that can serve them. */
    fake_volumes[0].state = VOLUME_DOWN;
    fake_volumes[2].state = VOLUME_FOREIGN;
    for (int i = 0; i < 20; i++) {
        get();
        ck_assert_int_eq(sent_to(), '2');
    }
    fake_volumes[1].state = VOLUME_READ_ONLY; /* That is enough for a read. */
    get();
    ck_assert_int_eq(sent_to(), '2');

    fake_volumes[1].state = VOLUME_DOWN;
    get();
    ck_trace("reply:503 "); /* The object exists, so this is never a 404. */
}

TEST(a_volume_that_may_stand_still_comes_last)
{
    fake_volumes[0].hesitates = true;
    fake_volumes[2].hesitates = true;
    for (int i = 0; i < 20; i++) {
        get();
        ck_assert_int_eq(sent_to(), '2');
    }
    fake_volumes[1].state = VOLUME_DOWN;
    get();
    ck_assert_int_ne(sent_to(), '2'); /* A slow volume is better than none. */
}

TEST(avoids_what_the_reader_has_seen_fail)
{
    /* The reader is sent to the remaining replica, and the URL passes the list on. */
    client.query = "avoid=v1:1,v3:1";
    for (int i = 0; i < 20; i++) {
        get();
        ck_assert_int_eq(sent_to(), '2');
    }
    ck_assert(strstr(client.fields, "?avoid=v1%3A1%2Cv3%3A1\n") != NULL);

    /* A reader that has tried all replicas gets 503. */
    client.query = "avoid=v1:1,v2:1,v3:1";
    get();
    ck_trace("reply:503 ");
    ck_assert_uint_ne(flags, 0); /* A replica seems to be missing, so the key is flagged. */

    flags = 0;
    client.query = "avoid=v1:11,xv2:1"; /* Only exact names match. */
    get();
    ck_trace("reply:302 ");
}

/* Redirects and `avoid` use a volume's current address, and not its name. */
TEST(one_that_has_moved)
{
    fake_volumes[1].moved = true;

    /* The response has the new address, and the key still counts as balanced. */
    client.query = "avoid=v1:1,v3:1";
    get();
    ck_assert(answer_has("Location: http://a2:1/54/a9/L2s=?avoid=v1%3A1%2Cv3%3A1"));
    ck_assert(answer_has("Key-Volumes: v1:1,a2:1,v3:1"));
    ck_assert(answer_has("Key-Balance: balanced"));

    /* The new address excludes the moved volume. */
    client.query = "avoid=v1:1,a2:1,v3:1";
    get();
    ck_assert_int_eq(client.status, 503);

    /* The old address does not. */
    flags = 0;
    client.query = "avoid=v2:1"; /* Another server has this address now. */
    get();
    ck_assert_int_eq(client.status, 302);
    ck_assert_uint_eq(flags, 0);
}

/* A key is unbalanced while it has a replica on a volume whose replicas do not count. */
TEST(balanced_is_where_copies_count)
{
    fake_volumes[1].discounted = true;
    get();
    ck_assert(answer_has("Key-Balance: unbalanced"));
    index_holds("HASH00000000000000000000000000000001v1:1,v3:1,v4:1", "");
    get();
    ck_assert(answer_has("Key-Balance: balanced"));
}

LOOP_TEST(what_is_not_visible_is_not_found, 4)
{
    static const char *const values[] = {"", "", HIDDEN, ""};
    static const char *const works[] = {"", "W1;garbage 0 larder v1:1;", "", "W1;tombstone 1;"};
    index_holds(values[_i], works[_i]);
    get();
    ck_trace("reply:404 ");
    strcpy(fake_config.fallback_url, "http://other:3000");
    get();
    ck_trace("reply:302 ");
    ck_assert(answer_has("Location: http://other:3000/k"));
}

TEST(damage_is_no_absence)
{
    index_holds("L1 garbled", "");
    get();
    ck_trace("reply:500 ");
    fake_index.read_fails = ST_IO;
    get();
    ck_trace("reply:500 ");
    fake_index.read_fails = ST_UNAVAILABLE;
    get();
    ck_trace("reply:503 ");
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
