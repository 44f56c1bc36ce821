/* Tests the serving of checkpoints: complete streams, clients that disconnect and resume, snapshots
 * that are held and released, and a failing index. The table of snapshots is the real one. */
#include "common/base/alloc.h"
#include "common/checkpoint/checkpoint.h"
#include "master/admin/admin.h"
#include "master/admin/snapshots.h"
#include "master/index/index.h"
#include "master/index/index_cursor.h"
#include "master/index/index_later.h"
#include "master/timed_job.h"
#include "tests/flow/fakes/fake_http.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_pool.h"

enum { KEYS = 5000, VALUE = 500 }; /* These make a few megabytes, in ten blocks. */

/* --- A fake index --- */

struct index_snapshot {
    unsigned keys;
};

static struct {
    unsigned keys, open; /* `open` counts the snapshots that are held. */
    enum status take_fails, scan_fails;
    unsigned fail_at; /* the key at which a scan fails */
} fake;

enum status index_snapshot_take(struct index *, struct index_snapshot **taken, uint64_t *sequence)
{
    if (fake.take_fails)
        return fake.take_fails;
    *taken = xcalloc(1, sizeof **taken);
    (*taken)->keys = fake.keys;
    *sequence = 7;
    fake.open++;
    return ST_OK;
}

void index_await_later(struct index *)
{
}

void index_snapshot_free(struct index_snapshot *snapshot)
{
    fake.open -= snapshot != NULL;
    free(snapshot);
}

enum status index_snapshot_scan(struct index_snapshot *snapshot, const struct buf *after,
                                bool (*fn)(void *arg, const char *key, size_t key_len,
                                           const char *value, size_t value_len),
                                void *arg)
{
    static char value[VALUE];
    unsigned i = after->len ? (unsigned)strtoul(after->data + 2, NULL, 10) + 1 : 0;
    bool more = true;
    for (; more && i < snapshot->keys; i++) {
        char key[16];
        if (fake.scan_fails && i >= fake.fail_at)
            return fake.scan_fails;
        int len = snprintf(key, sizeof key, "/k%05u", i);
        more = fn(arg, key, (size_t)len, value, sizeof value);
    }
    return ST_OK;
}

unsigned index_format_marks(const struct index *)
{
    return 0;
}

void index_id(struct index *, char id[IDENTITY_SIZE + 1])
{
    memcpy(id, "0123456789abcdef0123456789abcdef", IDENTITY_SIZE + 1);
}

/* --- Reading the stream --- */

static struct checkpoint_reader *reader;

static enum status no_entry(void *, const char *, size_t, const char *, size_t)
{
    return ST_OK;
}

static const struct checkpoint_sink sink = {NULL, no_entry, NULL};

static void setup(void)
{
    master_is_new();
    memset(&fake, 0, sizeof fake);
    memset(&fake_pool, 0, sizeof fake_pool);
    fake.keys = KEYS;
    fake_master.snapshots = snapshots_new(&fake_worker);
    ck_assert_ptr_nonnull(fake_master.snapshots);
    reader = checkpoint_reader_new(&sink, NULL);
    client.path = "/admin/checkpoint";
    client.query = "";
}

static void teardown(void)
{
    ck_assert_ptr_null(fake_pool.job);
    snapshots_free(fake_master.snapshots);
    ck_assert_uint_eq(fake.open, 0);
    checkpoint_reader_free(reader);
    client_free();
}

static void ask(const char *query)
{
    trace[0] = 0;
    client.query = query;
    checkpoint_start(&fake_worker, client_asks());
}

/* Runs the next event: a job of the pool, the client's receipt of a piece, or a pause. */
static void step(bool alive)
{
    if (fake_pool.job)
        pool_runs();
    else if (client.req && client.drained)
        client_takes(alive);
    else
        time_passes(1);
}

/* Runs until the response and the cleanup after it have ended. */
static void finish(void)
{
    while (client.req)
        step(true);
    if (fake_pool.job)
        pool_runs();
    ck_assert_uint_eq(client.answers, 1);
}

/* The client receives this many pieces, and then disconnects. */
static void break_off(unsigned pieces)
{
    while (client.req) {
        bool takes = !fake_pool.job && client.drained;
        step(!takes || pieces-- > 0);
    }
    ck_assert(!client.whole);
}

/* Feeds the bytes so far to the reader, and returns the query that asks for the rest. */
static const char *rest(void)
{
    static char query[256];
    char chain[MD5_HEX + 1];
    ck_assert_int_eq(checkpoint_reader_feed(reader, client.body, client.body_len), ST_OK);
    const struct checkpoint_position *point = checkpoint_reader_position(reader);
    md5_hex(point->chain, chain);
    (void)snprintf(query, sizeof query, "id=%s&entries=%llu&bytes=%llu&chain=%s&after=%s",
                   checkpoint_reader_header(reader)->id, (unsigned long long)point->entries,
                   (unsigned long long)point->bytes, chain,
                   buf_text(checkpoint_reader_key(reader)));
    return query;
}

static void check_whole(void)
{
    ck_assert_int_eq(client.status, 200);
    ck_assert(client.whole);
    ck_assert_int_eq(checkpoint_reader_feed(reader, client.body, client.body_len), ST_OK);
    ck_assert(checkpoint_reader_complete(reader));
    ck_assert_uint_eq(checkpoint_reader_position(reader)->entries, fake.keys);
    ck_assert_uint_eq(checkpoint_reader_header(reader)->sequence, 7);
}

LOOP_TEST(all_of_it, 3)
{
    fake.keys = _i == 0 ? KEYS : _i == 1 ? 1 : 0;
    ask("");
    finish();
    check_whole();
    ck_assert(answer_has("Larder-Sequence: 7"));
    ck_assert_uint_ge(count_words(trace, "piece"), _i ? 1 : 3);
    ck_assert_uint_eq(fake.open, 0);
}

TEST(it_goes_on_after_a_break)
{
    unsigned breaks = 0;
    ask("");
    break_off(1);

    /* The snapshot stays open after each break, so that the client can resume. */
    while (breaks++ < 2) {
        const char *query = rest();
        ck_assert_uint_eq(fake.open, 1);
        ask(query);
        break_off(1);
    }

    /* The pieces form a complete checkpoint, and the snapshot is then closed. */
    ask(rest());
    finish();
    check_whole();
    ck_assert_uint_eq(fake.open, 0);
}

LOOP_TEST(a_snapshot_is_held_for_a_while, 2)
{
    ask("");
    break_off(1);
    const char *query = rest();
    time_passes(_i ? SNAPSHOTS_HELD_MS + 10000 : SNAPSHOTS_HELD_MS / 2);
    ask(query);
    finish();
    ck_assert_int_eq(client.status, _i ? 410 : 200);
    ck_assert_uint_eq(fake.open, 0);
}

LOOP_TEST(bad_questions, 5)
{
    static const char *const queries[] = {
        "id=x", "id=0123456789abcdef0123456789abcdef",
        "id=0123456789abcdef0123456789abcdef&entries=x&bytes=0&chain="
        "0123456789abcdef0123456789abcdef",
        "id=0123456789abcdef0123456789abcdef&entries=1&bytes=0&chain=0123",
        "id=0123456789abcdef0123456789abcdef&entries=1&bytes=0&chain="
        "0123456789abcdef0123456789abcdef&after=%zz"};
    ask(queries[_i]);
    ck_trace("reply:400 ");
}

TEST(one_that_is_not_held)
{
    ask("id=0123456789abcdef0123456789abcdef&entries=1&bytes=0&chain="
        "0123456789abcdef0123456789abcdef");
    finish();
    ck_trace("reply:410 ");
}

TEST(more_than_may_be)
{
    struct snapshot *taken[SNAPSHOTS_MAX];
    for (int i = 0; i < SNAPSHOTS_MAX; i++)
        ck_assert_int_eq(snapshots_take(fake_master.snapshots, &taken[i]), ST_OK);

    /* A request gets 503 while all snapshots are in use. */
    ask("");
    finish();
    ck_trace("reply:503 ");

    /* A new request may evict this snapshot. */
    snapshots_release(fake_master.snapshots, taken[0], true);
    ask("");
    finish();
    check_whole();
    ck_assert_uint_eq(fake.open, SNAPSHOTS_MAX - 1);

    for (int i = 1; i < SNAPSHOTS_MAX; i++)
        snapshots_release(fake_master.snapshots, taken[i], false);
}

TEST(a_refused_reader_lets_go_of_nothing)
{
    struct snapshot *taken[SNAPSHOTS_MAX];
    char query[160];
    for (int i = 0; i < SNAPSHOTS_MAX; i++)
        ck_assert_int_eq(snapshots_take(fake_master.snapshots, &taken[i]), ST_OK);
    (void)snprintf(query, sizeof query,
                   "id=%s&entries=0&bytes=0&chain=00000000000000000000000000000000",
                   taken[0]->header.id);

    ask(query);
    finish();
    ck_trace("reply:503 ");

    /* The refused request has not released the snapshot that it named. */
    time_passes(SNAPSHOTS_HELD_MS + 10000);
    ck_assert_uint_eq(fake.open, SNAPSHOTS_MAX);

    for (int i = 0; i < SNAPSHOTS_MAX; i++)
        snapshots_release(fake_master.snapshots, taken[i], false);
    ck_assert_uint_eq(fake.open, 0);
}

TEST(the_pool_is_full)
{
    fake_pool.full = true;
    ask("");
    ck_trace("reply:503 ");
}

LOOP_TEST(the_index_fails, 4)
{
    if (_i == 0)
        fake.take_fails = ST_IO;
    else
        fake.scan_fails = _i == 1 ? ST_CORRUPT : ST_GONE;
    fake.fail_at = _i == 3 ? 1500 : 0;

    ask("");
    finish();
    if (_i < 3)
        ck_assert_int_eq(client.status, _i == 2 ? 410 : 500);
    ck_assert(_i < 3 || !client.whole);

    /* A snapshot of a database that is gone is released. */
    ck_assert_uint_eq(fake.open, _i == 1 ? 1 : 0);
}

TEST(it_ends_where_the_master_stops)
{
    ask("");
    pool_runs();
    timed_job_stop(fake_master.snapshots);
    finish();
    ck_assert(!client.whole);
}

/* Advances the clock in small steps, because the fake pool holds only one job at a time. */
static void time_goes_by(unsigned seconds)
{
    for (unsigned ms = 1000 * seconds; ms; ms--) {
        time_passes(1);
        if (fake_pool.job)
            pool_runs();
    }
}

/* Otherwise, a slow client could hold its snapshot indefinitely. With `_i` 1, the client reads its
 * block just in time. */
LOOP_TEST(a_reader_that_takes_next_to_nothing_is_cut_off, 2)
{
    time_passes(3); /* This keeps the timeout from coinciding with the periodic check. */

    ask("");
    pool_runs();
    ck_assert(client.drained && client.req);
    time_goes_by(59);
    ck_assert(client.drained && client.req);

    /* A client that reads within a minute gets the complete checkpoint. */
    if (_i) {
        client_takes(true);
        time_goes_by(5);
        finish();
        check_whole();
        return;
    }

    /* A client that reads nothing for a minute is disconnected. */
    time_goes_by(1);
    ck_assert_ptr_null(client.req);
    ck_assert(!client.whole);

    /* The snapshot stays for a while, so that the client can resume. */
    ck_assert_uint_eq(fake.open, 1);
    time_goes_by(SNAPSHOTS_HELD_MS / 1000 + 10);
    ck_assert_uint_eq(fake.open, 0);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
