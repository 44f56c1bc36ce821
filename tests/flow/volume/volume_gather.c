/*
 * A volume gathers from its own disks, also while one of them is slow.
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

/* The second data fragment is one byte shorter than the other fragments. */
enum { FRAGMENT_SIZE = 20000, OBJECT_SIZE = 2 * FRAGMENT_SIZE - 1 };

/* No master sends a member list here, so every location counts as a member of the store. */
struct peers;
bool __wrap_peers_include(struct peers *peers, const char *location);
bool __wrap_peers_include(struct peers *, const char *)
{
    return true;
}

/* --- A slow disk --- */

static _Atomic uint64_t fake_ms; /* Unless this is 0, only the slow disk advances the clock. */
static atomic_uint slow_reads;   /* The number of reads from sv01. */
enum { SLOW_READ_MS = 600 };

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
        fake_ms += SLOW_READ_MS;
    }
    __real_get_start(service, req, path);
}

/* --- An object with the code 2+1, whose first fragment belongs on sv01, but is missing --- */

static char object[2 * FRAGMENT_SIZE];
static char object_md5[MD5_HEX + 1];

static const char *md5_of(const char *data, size_t len, char hex[MD5_HEX + 1])
{
    unsigned char digest[MD5_SIZE];
    ck_assert_int_eq(md5_pair(data, len, "", 0, digest), ST_OK);
    md5_hex(digest, hex);
    return hex;
}

/* Adds a fragment to the plan in `url`, without storing it. */
static void list_fragment(struct buf *url, unsigned number, const char *disk, const char *data,
                          size_t len)
{
    char md5[MD5_HEX + 1];
    buf_addf(url, "&from=%u-%s-127.0.0.1:%u/%s", number, md5_of(data, len, md5),
             server_port(volume), disk);
}

/* Stores a fragment on sv00, with a header that the gathered response must repeat. */
static void store_and_list_fragment(struct buf *url, unsigned number, const char *data, size_t len)
{
    char path[64];
    (void)snprintf(path, sizeof path, PATH ".%uof2+1", number);
    ck_assert_int_eq(ask("PUT", path, data, len, "Cache-Control: no-cache"), 201);
    list_fragment(url, number, "sv00", data, len);
}

/* Fills `object`, stores its fragments 2 and 3, and writes the URL that gathers it. */
static void store_object_without_first_fragment(struct buf *url)
{
    enum { PATTERN_STEP = 4099 };
    fill_pattern(object, OBJECT_SIZE, PATTERN_STEP);
    static char parity[FRAGMENT_SIZE];
    for (size_t i = 0; i < FRAGMENT_SIZE; i++)
        parity[i] = (char)(object[i] ^ object[FRAGMENT_SIZE + i]);

    buf_addf(url, "http://127.0.0.1:%u" PATH "?gather=2-1-%d&md5=%s", server_port(volume),
             OBJECT_SIZE, md5_of(object, OBJECT_SIZE, object_md5));
    list_fragment(url, 1, "sv01", object, FRAGMENT_SIZE);
    store_and_list_fragment(url, 2, object + FRAGMENT_SIZE, OBJECT_SIZE - FRAGMENT_SIZE);
    store_and_list_fragment(url, 3, parity, FRAGMENT_SIZE);
}

/* --- The tests --- */

static void start_empty_volume(void)
{
    volume_make_dir();
    volume_start(&disk_unsynced);
}

static void remove_volume(void)
{
    volume_stop();
    volume_remove_dir();
}

static const struct goal {
    const char *name;
    const char *query;
    size_t len;    /* The response has this many of the object's first bytes. */
    bool is_proof; /* The response has the object's MD5 instead. */
} goals[] = {
    {.name = "the object", .query = "", .len = OBJECT_SIZE},
    {.name = "the missing fragment", .query = "&fragment=1", .len = FRAGMENT_SIZE},
    {.name = "a proof", .query = "&proof", .is_proof = true},
};

LOOP_TEST(test_a_missing_fragment_is_computed, ROW_COUNT(goals))
{
    const struct goal *row = &goals[_i];
    start_empty_volume();
    SCOPED_BUF url = {};
    store_object_without_first_fragment(&url);
    buf_adds(&url, row->query);

    const struct http_call_spec spec = {
        .method = "GET", .url = buf_text(&url), .timeout_ms = PATIENCE_MS};
    ck_assert_int_eq(http_fetch(fetcher, &spec), ST_OK);
    ck_assert_int_eq(http_fetch_status(fetcher), 200);
    if (row->is_proof) {
        ck_row(body_has(object_md5));
    } else {
        ck_row(body_is(object, row->len));
        ck_assert_pstr_eq(http_fetch_header(fetcher, "Cache-Control"), "no-cache");
    }

    remove_volume();
}

/* Reads the object's first 1000 bytes, which are in fragment 1. */
static void read_first_fragment(const char *url, unsigned times)
{
    const char *const headers[] = {"Range: bytes=0-999", NULL};
    const struct http_call_spec spec = {
        .method = "GET", .url = url, .headers = headers, .timeout_ms = PATIENCE_MS};
    for (unsigned i = 0; i < times; i++) {
        ck_assert_int_eq(http_fetch(fetcher, &spec), ST_OK);
        ck_assert(body_is(object, 1000));
    }
}

TEST(test_a_slow_disk_is_avoided_for_a_while)
{
    enum {
        REQUESTS = 10,
        READS_UNTIL_AVOIDED = 2,
        FORGOTTEN_AFTER_MS = 30000,
        HOUR_MS = 3600 * 1000
    };
    fake_ms = loop_now_ms() + HOUR_MS; /* This also postpones the real timeouts. */
    start_empty_volume();
    SCOPED_BUF url = {};
    store_object_without_first_fragment(&url);
    /* The slow disk gets fragment 1. */
    ck_assert_int_eq(ask("PUT", "/sv01/54/a9/L2s=.1of2+1", object, FRAGMENT_SIZE, NULL), 201);

    /* Two long waits in a row make a source slow (slow_sources.h). The later requests avoid sv01,
     * and compute its fragment from the parity. */
    read_first_fragment(buf_text(&url), REQUESTS);
    ck_assert_uint_eq(slow_reads, READS_UNTIL_AVOIDED);

    /* Once the waits are forgotten, it takes as many reads to avoid sv01 again. */
    slow_reads = 0;
    fake_ms += FORGOTTEN_AFTER_MS;
    read_first_fragment(buf_text(&url), REQUESTS);
    ck_assert_uint_eq(slow_reads, READS_UNTIL_AVOIDED);

    /* Without the parity fragment, a request needs the slow disk, and reads it. */
    slow_reads = 0;
    ck_assert_int_eq(ask_plain("DELETE", PATH ".3of2+1"), 204);
    read_first_fragment(buf_text(&url), 1);
    ck_assert_uint_eq(slow_reads, 1);

    remove_volume();
    fake_ms = 0;
}

TEST(test_a_failure_to_gather_from_replicas_speaks_of_replicas)
{
    start_empty_volume();
    /* The code 1-0 says that the sources are replicas. The only replica is missing. */
    SCOPED_BUF path = {};
    buf_addf(&path, PATH "?gather=1-0-%d&md5=%s", OBJECT_SIZE,
             md5_of(object, OBJECT_SIZE, object_md5));
    list_fragment(&path, 1, "sv01", object, OBJECT_SIZE);

    ck_assert_int_eq(ask_plain("GET", buf_text(&path)), 503);

    ck_assert(body_has("intact in no replica"));
    ck_assert(body_has("; replica at 127.0.0.1:"));
    ck_assert(!body_has("fragment"));
    remove_volume();
}

TEST(test_a_failure_to_gather_from_fragments_speaks_of_fragments)
{
    start_empty_volume();
    /* The object needs two fragments, but only fragment 2 exists. */
    SCOPED_BUF path = {};
    buf_addf(&path, PATH "?gather=2-1-%d&md5=%s", OBJECT_SIZE,
             md5_of(object, OBJECT_SIZE, object_md5));
    list_fragment(&path, 1, "sv01", object, OBJECT_SIZE);
    store_and_list_fragment(&path, 2, object + FRAGMENT_SIZE, OBJECT_SIZE - FRAGMENT_SIZE);

    ck_assert_int_eq(ask_plain("GET", buf_text(&path)), 503);

    ck_assert(body_has("fewer than 2 fragments"));
    ck_assert(body_has("; fragment 1 at 127.0.0.1:"));
    ck_assert(!body_has("replica"));
    remove_volume();
}

int main(void)
{
    return run_tests();
}
