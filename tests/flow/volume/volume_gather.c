/*
 * A volume gathers from its own disks while each allocation fails in turn, or a disk is slow.
 *
 * To gather is to assemble an erasure-coded object from its fragments. The query of the GET has the
 * plan: "gather=DATA-PARITY-SIZE", the object's MD5, and "from=NUMBER-MD5-LOCATION" for each
 * fragment. "&fragment=N" asks for one fragment instead, and "&proof" only for the MD5 of what was
 * read. sv00 and sv01 are the volume's disks.
 */
#include "tests/flow/volume/volume_fixture.h"

#include "common/base/hashes/md5.h"
#include "common/http/server/http_request.h"
#include "tests/unit/rows.h"

#define PATH "/sv00/54/a9/L2s=" /* of the key /k */

/* WIDTH is the size of a fragment. The second data fragment is one byte shorter. */
enum { WIDTH = 20000, SIZE = 2 * WIDTH - 1 };

/* No master sends a member list. */
struct peers;
bool __wrap_peers_include(struct peers *peers, const char *location);
bool __wrap_peers_include(struct peers *peers UNUSED, const char *location UNUSED)
{
    return true;
}

/* --- Allocations --- */

static _Thread_local bool is_client; /* The test's own allocations never fail. */
static atomic_long countdown;        /* The allocation that takes this to 0 fails. */

static bool fails(void)
{
    return !is_client && atomic_fetch_sub(&countdown, 1) == 1;
}

void *__real_malloc(size_t size);
void *__real_calloc(size_t count, size_t size);
void *__real_realloc(void *old, size_t size);
void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_realloc(void *old, size_t size);

void *__wrap_malloc(size_t size)
{
    return fails() ? NULL : __real_malloc(size);
}

void *__wrap_calloc(size_t count, size_t size)
{
    return fails() ? NULL : __real_calloc(count, size);
}

void *__wrap_realloc(void *old, size_t size)
{
    return fails() ? NULL : __real_realloc(old, size);
}

/* --- A slow disk --- */

static _Atomic uint64_t fake_ms; /* Unless this is 0, only the slow disk advances the clock. */
static atomic_uint slow_reads;

uint64_t __real_loop_coarse_ms(void);
uint64_t __wrap_loop_coarse_ms(void);
uint64_t __wrap_loop_coarse_ms(void)
{
    return fake_ms ? fake_ms : __real_loop_coarse_ms();
}

struct path;
struct service;
void __real_get_start(struct service *service, struct http_request *req, struct path *path);
void __wrap_get_start(struct service *service, struct http_request *req, struct path *path);
void __wrap_get_start(struct service *service, struct http_request *req, struct path *path)
{
    size_t len;
    if (fake_ms && !strncmp(http_request_path(req, &len), "/sv01/", strlen("/sv01/"))) {
        slow_reads++;
        fake_ms += 600;
    }
    __real_get_start(service, req, path);
}

/* --- An object with the code 2+1, whose first fragment belongs on sv01, but is missing --- */

static char object[2 * WIDTH], parity[WIDTH], proof[MD5_HEX + 1];

static const char *md5_of(const char *data, size_t len, char hex[MD5_HEX + 1])
{
    unsigned char digest[MD5_SIZE];
    ck_assert_int_eq(md5_pair(data, len, "", 0, digest), ST_OK);
    md5_hex(digest, hex);
    return hex;
}

/* Adds a fragment to the plan. Fragment 1 is only listed, on sv01. The others are also stored, on
 * sv00, with a header that the gathered response must repeat. */
static void add_source(struct buf *url, unsigned number, const char *data, size_t len)
{
    char path[64], md5[MD5_HEX + 1];
    (void)snprintf(path, sizeof path, PATH ".%uof2+1", number);
    if (number > 1)
        ck_assert_int_eq(ask("PUT", path, data, len, "Cache-Control: no-cache"), 201);
    buf_addf(url, "&from=%u-%s-127.0.0.1:%u/sv0%d", number, md5_of(data, len, md5),
             server_port(volume), number == 1);
}

static void store_object(struct buf *url)
{
    fill_pattern(object, SIZE, 4099);
    for (size_t i = 0; i < WIDTH; i++)
        parity[i] = (char)(object[i] ^ object[WIDTH + i]);
    buf_addf(url, "http://127.0.0.1:%u" PATH "?gather=2-1-%d&md5=%s", server_port(volume), SIZE,
             md5_of(object, SIZE, proof));
    add_source(url, 1, object, WIDTH);
    add_source(url, 2, object + WIDTH, SIZE - WIDTH);
    add_source(url, 3, parity, WIDTH);
}

/* --- The tests --- */

static const struct {
    const char *query;
    size_t len; /* The response has this many of the object's first bytes, or 0 for a proof. */
} goals[] = {{"", SIZE}, {"&fragment=1", WIDTH}, {"&proof", 0}};

/* Returns true if the request succeeded. It must then have the right result. */
static bool gather(const char *url, size_t len)
{
    const struct http_call_spec spec = {.method = "GET", .url = url, .timeout_ms = PATIENCE_MS};
    enum status st = http_fetch(fetcher, &spec);
    ck_assert_int_ne(st, ST_PEER_TIMEOUT);
    if (st || http_fetch_status(fetcher) >= 500)
        return false;
    ck_assert_int_eq(http_fetch_status(fetcher), 200);
    if (!len) {
        ck_assert(body_has(proof) || body_has(" ")); /* Only an explanation has spaces. */
        return body_has(proof);
    }
    ck_assert(body_is(object, len));
    ck_assert_pstr_eq(http_fetch_header(fetcher, "Cache-Control"), "no-cache");
    return true;
}

START_TEST(test_each_allocation_fails)
{
    struct buf url = BUF_INIT;
    unsigned failures = 0;
    is_client = true;
    volume_make_dir();
    volume_start_with(&disk_unsynced, NULL);
    store_object(&url);
    buf_adds(&url, goals[_i].query);

    /* Each allocation fails in turn, until a request needs fewer. The next request always works. */
    for (long at = 1, left = 0; left <= 0; at++) {
        ck_assert(gather(buf_text(&url), goals[_i].len));
        atomic_store(&countdown, at);
        failures += !gather(buf_text(&url), goals[_i].len);
        left = atomic_exchange(&countdown, 0);
    }
    ck_assert_uint_gt(failures, 5); /* The failed allocations have had an effect. */

    buf_free(&url);
    volume_stop();
    volume_remove_dir();
}
END_TEST

static void read_first_fragment(const char *url, unsigned times)
{
    const struct http_call_spec spec = {.method = "GET",
                                        .url = url,
                                        .headers =
                                            (const char *const[]){"Range: bytes=0-999", NULL},
                                        .timeout_ms = PATIENCE_MS};
    while (times--) {
        ck_assert_int_eq(http_fetch(fetcher, &spec), ST_OK);
        ck_assert(body_is(object, 1000));
    }
}

START_TEST(test_a_slow_disk_is_avoided_for_a_while)
{
    struct buf url = BUF_INIT;
    fake_ms = loop_now_ms() + 3600 * UINT64_C(1000); /* This also postpones the real timeouts. */
    volume_make_dir();
    volume_start_with(&disk_unsynced, NULL);
    store_object(&url);
    ck_assert_int_eq(ask("PUT", "/sv01/54/a9/L2s=.1of2+1", object, WIDTH, NULL), 201);

    /* Two long waits in a row make a source slow (slow_sources.h). Only the first 2 of 10 requests
     * therefore read sv01, and the others compute its fragment from the parity. */
    read_first_fragment(buf_text(&url), 10);
    ck_assert_uint_eq(slow_reads, 2);

    /* The waits are forgotten after 30 seconds, so it takes 2 more reads to avoid sv01 again. */
    fake_ms += 30000;
    read_first_fragment(buf_text(&url), 10);
    ck_assert_uint_eq(slow_reads, 4);

    /* Without the parity fragment, the request needs the slow disk, and reads it once more. */
    ck_assert_int_eq(ask_plain("DELETE", PATH ".3of2+1"), 204);
    read_first_fragment(buf_text(&url), 1);
    ck_assert_uint_eq(slow_reads, 5);

    buf_free(&url);
    volume_stop();
    volume_remove_dir();
    fake_ms = 0;
}
END_TEST

START_TEST(test_a_failure_names_replicas_or_fragments)
{
    static const struct {
        const char *name, *code, *summary, *detail, *wrong_word;
        bool has_second_source;
    } rows[] = {
        /* The code 1-0 says that the sources are replicas. The first source is missing in both
         * rows. */
        {"replicas", "1-0", "intact in no replica", "; replica at 127.0.0.1:", "fragment", false},
        {"fragments", "2-1", "fewer than 2 fragments", "; fragment 1 at 127.0.0.1:", "replica",
         true},
    };

    volume_make_dir();
    volume_start_with(&disk_unsynced, NULL);

    FOR_EACH (row, rows) {
        SCOPED_BUF path = BUF_INIT;
        buf_addf(&path, PATH "?gather=%s-%d&md5=%s", row->code, SIZE, md5_of(object, SIZE, proof));
        add_source(&path, 1, object, SIZE);
        if (row->has_second_source)
            add_source(&path, 2, object + WIDTH, SIZE - WIDTH);
        ck_row(ask_plain("GET", buf_text(&path)) == 503);
        ck_row(body_has(row->summary) && body_has(row->detail) && !body_has(row->wrong_word));
    }

    volume_stop();
    volume_remove_dir();
}
END_TEST

int main(void)
{
    static const TTest *none[1];
    Suite *suite = suite_create("volume gather");
    tcase_add_loop_test(suite_case(suite, "no memory", none), test_each_allocation_fails, 0,
                        sizeof goals / sizeof *goals);
    (void)suite_case(suite, "slow",
                     (const TTest *const[]){test_a_slow_disk_is_avoided_for_a_while, NULL});
    (void)suite_case(suite, "messages",
                     (const TTest *const[]){test_a_failure_names_replicas_or_fragments, NULL});
    return suite_run(suite);
}
