/* Tests PUT. Every step fails once, and the index must then have what recovery needs. */
#include <stdcountof.h>

#include "common/base/hashes/md5.h"
#include "master/api/api.h"
#include "master/api/permit.h"
#include "master/api/upload_key.h"
#include "master/objects/edit.h"
#include "master/objects/import_grant.h"
#include "master/objects/put/put_state.h"
#include "master/objects/put/volume_copy.h"
#include "master/objects/reader.h"
#include "tests/flow/fakes/fake_fanout.h"
#include "tests/flow/fakes/fake_health.h"
#include "tests/flow/fakes/fake_history.h"
#include "tests/flow/fakes/fake_http.h"
#include "tests/flow/fakes/fake_index.h"
#include "tests/flow/fakes/fake_keylock.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_no_history.h"
#include "tests/flow/fakes/fake_replicate.h"
#include "tests/flow/fakes/fake_route.h"
#include "tests/flow/fakes/fake_volumes.h"
#include "tests/unit/rows.h"

#define OLD_MD5   "00000000000000000000000000000001"
#define OLD_VALUE "HASH" OLD_MD5 "v1:1,v2:1,v3:1"
/* What a PUT of a new key may leave behind. */
#define INTENT                                                                                     \
    "W1;garbage 0 larder v1:1;garbage 0 larder v2:1;garbage 0 larder v3:1;"                        \
    "garbage 0 larder v4:1;garbage 0 larder v5:1;"
/* The same for a key that has a record. The generation is then the time. */
#define NEW_INTENT                                                                                 \
    "W1;garbage 1700000000 larder v1:1;garbage 1700000000 larder v2:1;"                            \
    "garbage 1700000000 larder v3:1;garbage 1700000000 larder v4:1;"                               \
    "garbage 1700000000 larder v5:1;"

/* No upload in these tests is encrypted. */
bool upload_key_choose(struct worker *, struct http_request *, const struct key *, bool,
                       route_server *, const struct client_key **store_key)
{
    *store_key = NULL;
    return true;
}

void upload_key_confirm(struct http_request *, const struct client_key *store_key)
{
    ck_assert_ptr_null(store_key);
}

/* No upload in these tests has a claim. */
bool permit_find_sender(struct worker *, struct http_request *, struct account **)
{
    ck_abort();
}

enum import_right import_decide(const struct importer *)
{
    ck_abort();
}

void import_grant(const struct master *, const struct import_claim *, struct buf *)
{
    ck_abort();
}

static struct {
    const struct http_body_sink *sink;
    void *arg;
} reading;

static void reader_read(struct http_source *, const struct http_body_sink *sink, void *arg)
{
    reading.sink = sink;
    reading.arg = arg;
}

struct http_source *reader_new(const struct reader_spec *)
{
    static struct http_source source = {.read = reader_read};
    return &source;
}

void reader_free(struct http_source *)
{
}

/* No PUT in this file is a copy. tests/cluster/repair/test_volume_copies.py tests those. */
struct volume_copy *volume_copy_new(const struct volume_copy_spec *)
{
    return NULL;
}

void volume_copy_free(struct volume_copy *)
{
}

struct http_call *volume_copy_call(struct volume_copy *, size_t, int, const char *,
                                   const struct http_call_spec *)
{
    return NULL;
}

bool volume_copy_abandoned(const struct volume_copy *)
{
    return false;
}

bool volume_copy_asked(const struct volume_copy *, size_t)
{
    return false;
}

static void setup(void)
{
    master_is_new();
    volumes_are(6);
    index_holds("", "");
    fake_now = 1000;
    uploads.cannot_start = false;
    client.path = "/k";
    client.query = NULL;
    client.length = 5;
    client.md5 = client.type = NULL;
    fake_lock.taken = fake_lock.held = false;
}

static void teardown(void)
{
    ck_assert_ptr_null(uploads.rep);
    ck_assert_ptr_null(fake_index.pending);
    ck_assert(!fake_lock.held);
    fake_master.cluster = NULL;
    client_free();
}

static void start(void)
{
    put_request_start(&fake_worker, client_asks(), &fake_key);
}

/* Runs a PUT until it waits for the body. */
static void start_body(void)
{
    start();
    index_commits();
    ck_trace("lock commit upload:5 read ");
}

static void send_value(void)
{
    ck_assert_uint_eq(client_sends("value", 5), 5);
    client_ends(ST_OK);
    ck_trace("upload-end ");
}

/* --- The usual case, and what the index has after each step --- */

TEST(stores_a_new_key)
{
    start();
    ck_trace("lock commit "); /* No volume gets a request before the intent is durable. */
    ck_assert_str_eq(fake_index.event, "");
    index_commits();
    ck_index("", INTENT);
    ck_trace("upload:5 read ");

    /* The body streams to the volumes. */
    ck_assert_uint_eq(client_sends("val", 3), 3);
    ck_assert_uint_eq(client_sends("ue", 2), 2);
    client_ends(ST_OK);
    ck_trace("upload-end ");
    ck_assert_mem_eq(uploads.rep->got, "value", 5);
    ck_assert_str_eq(uploads.rep->path, "/54/a9/L2s=");

    /* Three volumes store the object, so its record is committed together with the event. */
    upload_ends(ST_OK, "SSSUU");
    ck_trace("commit ");
    ck_assert_str_eq(fake_index.event, "put:5");
    ck_index("", INTENT); /* The object is not visible before it is durable. */
    ck_assert_uint_eq(client.answers, 0);

    /* The client gets 201 only after that commit. */
    index_commits();
    ck_index("HASH" FAKE_MD5 "v1:1,v2:1,v3:1", "");
    ck_trace("unlock reply:201 ");
    ck_assert(answer_has("Content-Md5: " FAKE_MD5));
    ck_assert_uint_eq(client.answers, 1);
}

TEST(tells_the_replicas_what_is_wanted)
{
    client.md5 = "AAECAwQFBgcICQoLDA0ODw==";
    client.type = "image/png";
    start_body();
    const struct replicate_spec *spec = &uploads.rep->spec;
    ck_assert_str_eq(uploads.rep->expected, "000102030405060708090a0b0c0d0e0f");
    ck_assert_str_eq(uploads.rep->type, "image/png");
    ck_assert_uint_eq(spec->wanted, 3);
    ck_assert_uint_eq(spec->minimum, 2);
    ck_assert_int_eq(spec->length, 5);
    ck_assert(spec->digest);
    client_ends(ST_CLOSED);
}

TEST(keeps_no_md5_where_none_is_wanted)
{
    fake_config.md5sum = false;
    start_body();
    ck_assert(!uploads.rep->spec.digest);
    send_value();
    upload_ends(ST_OK, "SSSUU");
    index_commits();
    ck_index("v1:1,v2:1,v3:1", "");
    ck_assert_int_eq(client.status, 201);
}

TEST(a_full_window_pauses_the_client)
{
    start_body();

    /* Only the bytes that fit into the window are accepted. */
    uploads.room = 2;
    ck_assert_uint_eq(client_sends("value", 5), 2);
    ck_assert(client.full);

    /* The client resumes when there is space, and no byte is lost. */
    upload_has_room(10);
    ck_trace("resume ");
    ck_assert_uint_eq(client_sends("lue", 3), 3);
    client_ends(ST_OK);
    ck_assert_mem_eq(uploads.rep->got, "value", 5);

    upload_ends(ST_OK, "SSSUU");
    index_commits();
    ck_assert_int_eq(client.status, 201);
}

/* --- Refusals come before the body, and change nothing --- */

static void is_refused(int status)
{
    start();
    ck_assert_int_eq(client.status, status);
    ck_assert_uint_eq(client.answers, 1);
    ck_assert_ptr_null(fake_index.pending);
    ck_assert_uint_eq(count_words(trace, "lock"), count_words(trace, "unlock"));
    trace[0] = 0;
}

TEST(refuses_by_the_head_and_the_lock)
{
    client.length = 0;
    is_refused(411);
    client.length = 5;
    fake_config.max_value = 4;
    is_refused(413);
    fake_config.max_value = 5;
    client.md5 = "nonsense";
    is_refused(400);
    client.md5 = NULL;
    fake_lock.taken = true;
    is_refused(409);
}

TEST(refuses_by_the_record)
{
    index_holds(OLD_VALUE, "");
    is_refused(403);
    ck_index(OLD_VALUE, "");
    fake_index.read_fails = ST_IO;
    is_refused(500);
    index_holds("L1 garbled", "L1 garbled");
    is_refused(500);
}

TEST(refuses_with_too_few_volumes)
{
    volumes_are(1);
    is_refused(503);
    volumes_are(0);
    is_refused(503);
    volumes_are(6);
    for (int i = 0; i < 5; i++)
        fake_volumes[i].state = i % 2 ? VOLUME_READ_ONLY : VOLUME_DOWN;
    is_refused(503);
    fake_volumes[0].state = VOLUME_FULL;
    is_refused(507);
    ck_index("", "");
}

/* Otherwise, a client that keeps overwriting one key could make its record grow without limit. */
TEST(refuses_a_key_with_too_much_garbage)
{
    struct buf work = {};
    buf_adds(&work, "W1;due 1700003000;");
    for (int i = 0; i <= 2000; i++)
        buf_addf(&work, "garbage %d larder v1:1;", i);

    /* A key with 2001 files of garbage is refused. */
    fake_config.overwrite = true;
    index_holds(OLD_VALUE, buf_text(&work));
    is_refused(503);

    /* A key with 2000 is accepted. */
    buf_truncate(&work, work.len - strlen("garbage 2000 larder v1:1;"));
    index_holds(OLD_VALUE, buf_text(&work));
    buf_free(&work);
    start();
    index_commits();
    client_ends(ST_CLOSED);
    ck_assert_int_eq(client.status, 400); /* The PUT was admitted, and failed only in its body. */
}

TEST(passes_over_volumes_that_cannot_take_it)
{
    fake_volumes[0].state = VOLUME_DOWN;
    fake_volumes[1].state = VOLUME_FULL;
    fake_volumes[3].state = VOLUME_UNKNOWN; /* It is used as if it were up. */
    start();
    index_commits();
    ck_trace("lock commit upload:4 read ");
    ck_index("", "W1;garbage 0 larder v3:1;garbage 0 larder v4:1;garbage 0 larder v5:1;"
                 "garbage 0 larder v6:1;");
    client_ends(ST_CLOSED);
}

/* --- A large machine with v1 to v3, and two small machines with v4 and v5 --- */

static struct put plan;

static void machines_are_unequal(enum volume_state small)
{
    volumes_are(5);
    for (size_t i = 3; i < 5; i++) {
        fake_volumes[i].zone = i;
        fake_volumes[i].state = small;
    }
    fake_master.cluster = (struct cluster *)&fake_master; /* Nothing reads it. */
    plan = (struct put){.edit = {.worker = &fake_worker, .key = fake_key, .adds_data = true}};
}

/* Returns the candidates that are asked first, or the text of the error. */
static const char *first_choice(void)
{
    static char text[64];
    enum status st = put_choose_candidates(&plan);
    if (!st)
        (void)snprintf(text, sizeof text, "%s %s %s", plan.candidates[0], plan.candidates[1],
                       plan.candidates[2]);
    free(plan.ranked);
    return st ? status_text(st) : text;
}

TEST(a_slow_volume_is_better_than_one_machine)
{
    machines_are_unequal(VOLUME_SLOW);
    ck_assert_str_eq(first_choice(), "v1:1 v2:1 v4:1");
    fake_volumes[4].state = VOLUME_UP;
    ck_assert_str_eq(first_choice(), "v1:1 v2:1 v5:1");
    machines_are_unequal(VOLUME_SLOW);
    fake_master.cluster = NULL; /* A single master holds back no upload. */
    ck_assert_str_eq(first_choice(), "v1:1 v2:1 v3:1");
}

/* A delete marker on one machine would make the others fail the probe until they have space. */
TEST(a_file_that_may_use_the_reserve_reaches_a_full_machine)
{
    machines_are_unequal(VOLUME_FULL);
    ck_assert_str_eq(first_choice(), "v1:1 v2:1 v3:1");
    plan.edit.adds_data = false;
    ck_assert_str_eq(first_choice(), "v1:1 v2:1 v4:1");
}

TEST(a_large_object_avoids_disks_that_lack_the_space)
{
    enum { SPACE = 1 << 20 };
    static const struct {
        int64_t length;
        unsigned nearly_full; /* Bit N stands for volume N + 1. */
        const char *chosen;
    } cases[] = {
        {SPACE, 0x09, "v1:1 v4:1 v5:1"},
        {SPACE + 1, 0x09, "v2:1 v3:1 v5:1"},
        {-1, 0x09, "v1:1 v4:1 v5:1"},
        {SPACE + 1, 0x18, "v1:1 v2:1 v3:1"}, /* A second machine that cannot store it is useless. */
        {SPACE + 1, 0x1f, "v1:1 v4:1 v5:1"}, /* The reports may be outdated. */
    };

    for (size_t n = 0; n < countof(cases); n++) {
        machines_are_unequal(VOLUME_UP);
        plan.length = cases[n].length;
        for (size_t i = 0; i < 5; i++)
            fake_volumes[i].space = cases[n].nearly_full >> i & 1 ? SPACE : 0;
        ck_assert_str_eq(first_choice(), cases[n].chosen);
    }
}

TEST(parts_are_joined_on_one_machine_only_if_the_others_are_full)
{
    const char *const holders[] = {"v1:1", "v2:1", "v3:1", "v5:1"};
    struct record parts_at = {};
    machines_are_unequal(VOLUME_FULL);
    plan.op = (struct put_operation){.parts = "", .parts_at = &parts_at, .joins_parts = true};
    ck_assert_int_eq(record_set_replicas(&parts_at, holders, 3), ST_OK);
    ck_assert_str_eq(first_choice(), "v1:1 v2:1 v3:1");
    fake_volumes[3].state = VOLUME_UP;
    ck_assert_str_eq(first_choice(), status_text(ST_UNAVAILABLE));

    /* A PUT that was overtaken copies its own files, and has no other way to get the bytes. */
    buf_adds(&plan.part, "file");
    ck_assert_str_eq(first_choice(), "v1:1 v2:1 v3:1");
    buf_free(&plan.part);

    fake_volumes[4].state = VOLUME_SLOW;
    ck_assert_int_eq(record_set_replicas(&parts_at, holders, 4), ST_OK);
    ck_assert_str_eq(first_choice(), "v1:1 v2:1 v5:1");

    plan.op.parts = NULL; /* The master sends the bytes. */
    ck_assert_str_eq(first_choice(), "v1:1 v2:1 v4:1");
    record_free(&parts_at);
}

/* --- Steps that fail --- */

LOOP_TEST(the_intent_cannot_be_saved, 2)
{
    fake_index.fail_at = 1;
    fake_index.fail_with = _i ? ST_IO : ST_NO_SPACE;
    start();
    index_commits();
    ck_trace(_i ? "lock commit unlock reply:500 " : "lock commit unlock reply:507 ");
    ck_index("", "");
}

LOOP_TEST(the_result_cannot_be_saved, 2)
{
    fake_index.fail_at = 2;
    fake_index.fail_with = _i ? ST_IO : ST_NO_SPACE;
    start_body();
    send_value();
    upload_ends(ST_OK, "SSSUU");
    index_commits();
    ck_trace(_i ? "commit unlock reply:500 " : "commit unlock reply:507 ");
    ck_index("", INTENT); /* The janitor removes the files from the volumes. */
}

TEST(the_upload_cannot_be_started)
{
    uploads.cannot_start = true;
    start();
    index_commits();
    ck_trace("lock commit unlock reply:503 ");
    ck_index("", INTENT);
}

static const struct {
    enum status st;
    const char *trace;
} upload_failures[] = {
    {ST_UNAVAILABLE, "unlock reply:503 "},
    {ST_NO_SPACE, "unlock reply:507 "},
    {ST_DIGEST, "unlock reply:422 "},
};

LOOP_TEST(the_upload_fails, 3)
{
    start_body();
    send_value();
    upload_ends(upload_failures[_i].st, "FFFFF");
    ck_trace(upload_failures[_i].trace);
    ck_index("", INTENT);
}

LOOP_TEST(the_upload_fails_before_the_body_is_over, 2)
{
    start_body();
    if (_i)
        ck_assert_uint_eq(client_sends("val", 3), 3);
    upload_ends(ST_UNAVAILABLE, "FFFFF");
    ck_trace("unlock reply:503 ");
    ck_assert_ptr_null(client.sink);
    ck_index("", INTENT);
}

static const struct broken_body {
    const char *name, *trace;
    size_t sent; /* The client sends this many of the five bytes first. */
    enum status why;
    bool fills_window;
} broken_bodies[] = {
    {"disconnects at the start", "unlock reply:400 ", 0, ST_CLOSED, false},
    {"disconnects in the middle", "unlock reply:400 ", 3, ST_CLOSED, false},
    {"disconnects at a full window", "unlock reply:400 ", 5, ST_CLOSED, true},
    {"disconnects after the last byte", "unlock reply:400 ", 5, ST_CLOSED, false},
    {"stalls at the start", "unlock reply:408 ", 0, ST_TIMEOUT, false},
    {"stalls in the middle", "unlock reply:408 ", 3, ST_TIMEOUT, false},
    {"stalls at a full window", "unlock reply:408 ", 5, ST_TIMEOUT, true},
    {"stalls after the last byte", "unlock reply:408 ", 5, ST_TIMEOUT, false},
    {"a bad chunk at the start", "unlock reply:400 ", 0, ST_BAD_REQUEST, false},
    {"a bad chunk in the middle", "unlock reply:400 ", 3, ST_BAD_REQUEST, false},
    {"a bad chunk at a full window", "unlock reply:400 ", 5, ST_BAD_REQUEST, true},
    {"a bad chunk after the last byte", "unlock reply:400 ", 5, ST_BAD_REQUEST, false},
};

enum { BROKEN_BODIES = countof(broken_bodies) };

LOOP_TEST(the_body_breaks_off, BROKEN_BODIES)
{
    const struct broken_body *row = &broken_bodies[_i];
    start_body();
    if (row->fills_window)
        uploads.room = 2;
    if (row->sent)
        (void)client_sends("value", row->sent);

    /* The client gets one response, and the intent stays for the janitor. */
    client_ends(row->why);
    ck_trace(row->trace);
    ck_row(client.answers == 1);
    ck_index("", INTENT);
}

TEST(a_chunked_body_is_empty_or_too_long)
{
    /* An empty body gets 411. */
    client.length = -1;
    start_body();
    client_ends(ST_OK);
    ck_trace("unlock reply:411 ");

    /* A body gets 413 as soon as it exceeds the limit. */
    setup();
    client.length = -1;
    fake_config.max_value = 4;
    start_body();
    ck_assert_uint_eq(client_sends("valu", 4), 4); /* This is exactly the limit. */
    ck_assert_uint_eq(client.answers, 0);
    (void)client_sends("e", 1);
    ck_trace("unlock reply:413 ");
    ck_index("", INTENT);
}

/* --- Replicas that fail --- */

TEST(failed_replicas_stay_garbage)
{
    start_body();
    send_value();
    upload_ends(ST_OK, "SFSSU");
    index_commits();
    ck_index("HASH" FAKE_MD5 "v1:1,v3:1,v4:1", "W1;garbage 0 larder v2:1;");
    ck_assert_int_eq(client.status, 201);
}

TEST(too_few_copies_are_noted)
{
    start_body();
    send_value();
    upload_ends(ST_OK, "SFFSF");
    index_commits();
    ck_index("HASH" FAKE_MD5 "v1:1,v4:1", "W1;few 2;since 1700000000;garbage 0 larder v2:1;garbage "
                                          "0 larder v3:1;garbage 0 larder v5:1;");
    ck_assert_int_eq(client.status, 201);
}

/* --- Keys that have a record already --- */

static void overwrite_with(const char *results)
{
    start_body();
    send_value();
    upload_ends(ST_OK, results);
    index_commits();
}

TEST(overwriting_leaves_the_old_value_to_its_readers)
{
    fake_config.overwrite = true;
    index_holds(OLD_VALUE, "");
    start_body();
    ck_index(OLD_VALUE, NEW_INTENT);
    send_value();
    upload_ends(ST_OK, "SSSUU");
    ck_assert_str_eq(fake_index.event, "overwrite:5");
    ck_index(OLD_VALUE, NEW_INTENT);
    index_commits();
    ck_index("L1 live 1700000000 larder " FAKE_MD5 " v1:1,v2:1,v3:1",
             "W1;due 1700003000;garbage 0 mkv v1:1;garbage 0 mkv v2:1;garbage 0 mkv v3:1;");
}

LOOP_TEST(overwriting_that_fails_keeps_the_old_value, 3)
{
    fake_config.overwrite = true;
    index_holds(OLD_VALUE, "");
    fake_index.fail_at = _i == 0 ? 1 : 2;
    fake_index.fail_with = ST_IO;

    /* The commit of the intent fails (0), the final commit fails (1), or the client disconnects
     * (2). */
    start();
    index_commits();
    if (_i == 1) {
        (void)client_sends("value", 5);
        client_ends(ST_OK);
        upload_ends(ST_OK, "SSSUU");
        index_commits();
    } else if (_i == 2) {
        client_ends(ST_CLOSED);
    }

    ck_assert_int_eq(client.status, _i == 2 ? 400 : 500);
    ck_index(OLD_VALUE, _i == 0 ? "" : NEW_INTENT);
}

/* The new object is published under a staged generation, and then copied to generation 0, which
 * minikeyvalue can read. It keeps its staged generation if a hidden replica is left (1), if it
 * cannot be read back (2), or if the copy fails (3). */
LOOP_TEST(an_unlinked_key_is_written_anew, 4)
{
    static const char staged[] = "L1 live 1700000000 larder " FAKE_MD5 " v1:1,v2:1,v3:1";
    static const struct meta meta = {.stored_size = 5, .headers = ""};
    index_holds("DELETED" OLD_VALUE, ""); /* This needs no --overwrite. */

    /* The unlinked object stays in the index while the new object is staged. */
    start_body();
    send_value();
    ck_index("DELETED" OLD_VALUE, NEW_INTENT);

    /* One commit replaces it, so that no crash can lose both objects. */
    upload_ends(ST_OK, "SSSUU");
    index_commits();
    ck_assert_str_eq(fake_index.value, staged);
    ck_assert_str_eq(fake_index.event, "put:5");
    fake_index.meta = &meta;

    /* Generation 0 is written only if all of its old files are gone. */
    volumes_answer(_i == 1 ? "204 204 -" : "204 204 404");
    if (_i != 1) {
        index_commits();
        ck_index(staged, INTENT);
        ck_assert_str_eq(uploads.rep->path, "/54/a9/L2s=");
        ck_assert_str_eq(uploads.rep->expected, FAKE_MD5);
        ck_assert_uint_eq(reading.sink->data(reading.arg, "value", 5), 5);
        reading.sink->end(reading.arg, _i == 2 ? ST_UNAVAILABLE : ST_OK);
    }
    if (_i == 0 || _i == 3)
        upload_ends(_i ? ST_NO_SPACE : ST_OK, _i ? "FFFFF" : "SSSUU");

    /* The PUT succeeds in every case. */
    index_commits();
    if (_i == 0) {
        volumes_all_answer("204");
        index_commits();
        ck_index("HASH" FAKE_MD5 "v1:1,v2:1,v3:1", "");
    } else {
        ck_index(staged, _i == 1 ? "W1;garbage 0 mkv v3:1;" : INTENT);
    }
    ck_assert_uint_eq(client.answers, 1);
}

TEST(a_deleted_key_keeps_its_tombstone)
{
    /* A volume with an old replica is offline. The new generation is above the tombstone's,
     * although that lies in the future. */
    index_holds("", "W1;tombstone 9000000000;garbage 9000000000 larder v6:1;holder v1:1;");
    overwrite_with("SSSUU");
    ck_index("L1 live 9000000001 larder " FAKE_MD5 " v1:1,v2:1,v3:1",
             "W1;tombstone 9000000000;garbage 9000000000 larder v6:1;holder v1:1;");
}

TEST(what_an_earlier_put_left_stays_known)
{
    index_holds("", "W1;garbage 0 larder v1:1;garbage 0 larder v6:1;");
    overwrite_with("SSSUU");
    ck_index("L1 live 1700000000 larder " FAKE_MD5 " v1:1,v2:1,v3:1",
             "W1;garbage 0 larder v1:1;garbage 0 larder v6:1;");
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
