/* Tests GET /admin/keys and ?record. */
#include "common/base/json.h"
#include "master/admin/admin.h"
#include "master/index/keylock.h"
#include "master/repair/erasure/conversion_need.h"
#include "tests/flow/fakes/fake_http.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_merge.h"
#include "tests/flow/fakes/fake_pool.h"
#include "tests/flow/fakes/fake_scan.h"
#include "tests/flow/fakes/fake_volumes.h"

bool conversion_wants(const struct master *, const struct key *, const struct record *)
{
    return false;
}

bool index_has_encrypted(const struct index *)
{
    return false;
}

enum status index_get_meta(struct index *, const struct key *, const struct record *, struct buf *,
                           struct meta *)
{
    ck_abort_msg("an index without encrypted objects needs no lookup of labels");
    return ST_INTERNAL;
}

static void setup(void)
{
    master_is_new();
    fake_master.locks = keylock_new();
    volumes_are(6);
    scan_is(10);
    memset(&fake_pool, 0, sizeof fake_pool);
}

static void teardown(void)
{
    ck_assert_ptr_null(fake_pool.job);
    scan_is(0);
    keylock_free(fake_master.locks);
    client_free();
}

static void fanout_keys(const char *query)
{
    trace[0] = 0;
    client.path = "/admin/keys";
    client.query = query;
    keys_start(&fake_worker, client_asks());
    if (fake_pool.job)
        pool_runs();
    ck_assert_uint_eq(client.answers, 1);
}

/* Checks the page's keys, their order, and `next`. */
static void check_page(const char *keys, const char *next)
{
    char found[256] = "";
    struct json *page = json_parse(client.body, client.body_len, NULL);
    ck_assert_ptr_nonnull(page);
    ck_assert_str_eq(json_text(json_member(page, "next")), next);
    const struct json *records = json_member(page, "records");
    for (size_t i = 0; i < json_count(records); i++) {
        const struct json *record = json_item(records, i);
        size_t len = strlen(found);
        (void)snprintf(found + len, sizeof found - len, "%s ",
                       json_text(json_member(record, "key")));
        ck_assert_uint_eq(json_count(json_member(record, "wanted")), 3);
    }
    ck_assert_str_eq(found, keys);
    json_free(page);
}

TEST(gives_records_in_pages)
{
    fanout_keys("limit=2&start=/k00001");
    ck_trace("reply:200 ");
    check_page("/k00001 /k00002 ", "/k00003");
    fanout_keys("start=/k00008");
    check_page("/k00008 /k00009 ", "");
}

TEST(gives_keys_with_work)
{
    fanout_keys("work&limit=2");
    check_page("/k00000 /k00004 ", "/k00008");
    fanout_keys("work&start=/k00008");
    check_page("/k00008 ", "");
}

TEST(keys_that_go_meanwhile_are_left_out)
{
    fake_scan.gone = 0;
    fanout_keys("limit=3");
    check_page("/k00001 /k00002 ", "/k00003");
}

LOOP_TEST(bad_questions_are_refused, 4)
{
    static const char *const queries[] = {"limit=0", "limit=10001", "limit=x", "start=%z"};
    fanout_keys(queries[_i]);
    ck_trace("reply:400 ");
}

TEST(failures_are_told)
{
    fake_scan.read_fails = ST_IO;
    fanout_keys("");
    ck_trace("reply:500 ");
    fake_scan.read_fails = ST_OK;
    fake_scan.scan_fails = ST_CORRUPT;
    fake_scan.fail_at = 5;
    fanout_keys("");
    ck_trace("reply:500 ");
    fake_pool.full = true;
    fanout_keys("");
    ck_trace("reply:503 ");
}

TEST(gives_one_record)
{
    /* The response has the record, and the volumes on which the key belongs. */
    ck_assert_int_eq(key_from_bytes(&fake_key, "/k00005", 7), ST_OK);
    keys_record(&fake_worker, client_asks(), &fake_key);
    ck_assert_int_eq(client.status, 200);
    ck_assert_str_eq(client.body, "{\"key\":\"/k00005\",\"state\":\"unlinked\",\"generation\":5,"
                                  "\"naming\":\"larder\",\"md5\":\"\",\"volumes\":[],"
                                  "\"wanted\":[\"v1:1\",\"v2:1\",\"v3:1\"]}\n");

    /* A missing key gets 404. */
    ck_assert_int_eq(key_from_bytes(&fake_key, "/k00010", 7), ST_OK);
    keys_record(&fake_worker, client_asks(), &fake_key);
    ck_assert_int_eq(client.status, 404);

    /* A record that cannot be read gets 500. */
    fake_scan.read_fails = ST_CORRUPT;
    keys_record(&fake_worker, client_asks(), &fake_key);
    ck_assert_int_eq(client.status, 500);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
