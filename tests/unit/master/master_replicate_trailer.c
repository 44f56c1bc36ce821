/*
 * Tests writes whose MD5 is computed by a hasher and sent to the volumes in a trailer.
 *
 * The write `rep` sends the object `big` to the first three of five candidate volumes, through a
 * ring buffer of WINDOW bytes. The *hasher* is a job on a thread pool, which runs only when the
 * test calls run_hasher(). The *trailer* follows the object in the request's body.
 *
 * From replicate_fixture.h: takes_all() lets a volume read what is ready, and returns the number of
 * bytes. stores() lets it respond with success and an MD5. check_results() has a letter for each
 * candidate: Stored, Failed or Unused. `rooms` and `ends` count the callbacks for free space in the
 * ring and for the end of the write.
 */
#include "common/protocol/headers.h"
#include "common/protocol/trailer.h"
#include "tests/flow/fakes/fake_pool.h"
#include "tests/unit/master/replicate_fixture.h"
#include "tests/unit/rows.h"

enum { LENGTH = BIG - 1000 }; /* The last slice and the last block are short. */
/* Bytes are sent once BATCH of them have gathered, or after BATCH_WAIT_MS. */
enum { BATCH = 255 * 1024, BATCH_WAIT_MS = 250 };

static struct trailer expected; /* The MD5 and the digest of the object. */

static void setup_with_hasher(void)
{
    static char pool; /* The fake pool never uses its address. */
    unsigned char md5[MD5_SIZE];
    setup();
    fake_master.hashers = (struct pool *)&pool;
    for (size_t i = 0; i < FAKE_VOLUMES; i++)
        fake_volumes[i].features = FEATURE_TRAILERS;
    spec.length = LENGTH;
    ck_assert_int_eq(md5_pair(big, LENGTH, NULL, 0, md5), ST_OK);
    md5_hex(md5, expected.md5);
    struct block_digest *digest = block_digest_new();
    ck_assert_ptr_nonnull(digest);
    block_digest_add(digest, big, LENGTH);
    block_digest_finish(digest, expected.digest);
    block_digest_free(digest);
}

/* Runs the waiting job, if any, and delivers its messages in the order in which they are posted. */
static void run_hasher(void)
{
    struct pool_job *job = fake_pool.job;
    if (!job)
        return;
    fake_pool.job = NULL;
    job->run(job->arg);
    deliver_posts();
    job->done(job->arg);
}

static void let_all_volumes_read(void)
{
    for (size_t i = 0; i < spec.candidate_count; i++)
        if (call_to(locations[i]))
            (void)takes_all(locations[i]);
}

/* Supplies the object up to `end`. The last bytes are not hashed yet. */
static void supply(size_t end)
{
    for (size_t given = 0; given < end; let_all_volumes_read()) {
        run_hasher();
        given += replicate_data(rep, big + given, end - given);
    }
}

static const struct trailer_row {
    bool expects_md5; /* The client has announced the MD5. */
    bool hashes_early;
} trailer_rows[] = {
    {.expects_md5 = false, .hashes_early = false},
    {.expects_md5 = true, .hashes_early = false},
    {.expects_md5 = false, .hashes_early = true},
    {.expects_md5 = true, .hashes_early = true},
};

LOOP_TEST(the_trailer_follows_the_hashed_object, ROW_COUNT(trailer_rows))
{
    const struct trailer_row *row = &trailer_rows[_i];
    spec.expected_md5 = row->expects_md5 ? expected.md5 : NULL;
    start();
    supply(LENGTH);
    /* The hasher may finish before the caller ends the write. */
    if (row->hashes_early)
        run_hasher();
    let_all_volumes_read();
    ck_assert_uint_eq(call_to("v1:1")->got_len, LENGTH);
    replicate_end(rep);
    run_hasher();

    /* Each volume gets the object, followed by a trailer with its MD5 and digest. */
    for (int i = 0; i < 3; i++) {
        struct http_call *call = call_to(locations[i]);
        struct trailer trailer;
        ck_assert_ptr_nonnull(strstr(call->fields, "Larder-Trailer: md5\n"));
        ck_assert_int_eq(call->spec.body_length, LENGTH + TRAILER_SIZE);
        /* The trailer can be read in pieces. */
        ck_assert_uint_eq(call_reads(call, 5), 5);
        ck_assert_uint_eq(takes_all(locations[i]), TRAILER_SIZE - 5);
        ck_assert(memcmp(call->got, big, LENGTH) == 0);
        ck_assert(trailer_parse(&trailer, call->got + LENGTH));
        ck_assert_str_eq(trailer.md5, expected.md5);
        ck_assert_str_eq(trailer.digest, expected.digest);
        stores(locations[i], expected.md5);
    }

    ck_ended(ST_OK);
    check_results("SSSUU");
    ck_assert_str_eq(replicate_md5(rep), expected.md5);
    ck_assert_uint_eq(replicate_length(rep), LENGTH);
}

TEST(bytes_stay_in_the_ring_until_they_are_hashed)
{
    start();
    ck_assert_uint_eq(replicate_data(rep, big, LENGTH), WINDOW);
    time_passes(BATCH_WAIT_MS);
    let_all_volumes_read();

    /* The volumes have read the bytes, but the ring accepts no more. */
    ck_assert_uint_eq(replicate_data(rep, big + WINDOW, 1), 0);
    time_passes(200000); /* The volumes are not blamed for the wait. */
    ck_assert_uint_eq(rooms, 0);
    ck_assert_uint_eq(ends, 0);

    run_hasher();
    loop_turns();

    ck_assert_uint_eq(rooms, 1);
}

TEST(bytes_are_sent_in_batches_or_after_a_wait)
{
    start();
    ck_assert_uint_eq(replicate_data(rep, big, BATCH - 1), BATCH - 1);
    ck_assert_uint_eq(takes_all("v1:1"), 0);

    /* One more byte completes the batch, and the surplus waits. */
    enum { SURPLUS = 10 };
    ck_assert_uint_eq(replicate_data(rep, big + BATCH - 1, 1 + SURPLUS), 1 + SURPLUS);
    ck_assert_uint_eq(takes_all("v1:1"), BATCH);
    time_passes(BATCH_WAIT_MS);
    ck_assert_uint_eq(takes_all("v1:1"), SURPLUS);
}

/* Supplies so many bytes, ends the write, and lets the volumes read all that they get. */
static void write_and_end(size_t length)
{
    start();
    supply(length);
    time_passes(BATCH_WAIT_MS);
    replicate_end(rep);
    run_hasher();
    let_all_volumes_read();
}

TEST(an_object_that_differs_from_its_announced_md5_gets_no_trailer)
{
    spec.expected_md5 = OTHER_MD5;

    write_and_end(LENGTH);

    ck_assert_uint_eq(call_to("v1:1")->got_len, LENGTH);
    ck_ended(ST_DIGEST);
}

TEST(an_object_that_lacks_its_last_byte_gets_no_trailer)
{
    spec.expected_md5 = NULL;

    write_and_end(LENGTH - 1);

    ck_assert_uint_eq(call_to("v1:1")->got_len, LENGTH - 1);
    ck_ended(ST_PEER);
}

static void send_object_and_trailer(void)
{
    start();
    supply(LENGTH);
    replicate_end(rep);
    run_hasher();
    let_all_volumes_read();
}

TEST(a_replica_fails_if_its_volume_reports_no_md5)
{
    send_object_and_trailer();

    stores("v1:1", NULL);
    stores("v2:1", expected.md5);
    stores("v3:1", expected.md5);

    ck_ended(ST_OK);
    check_results("FSSUU");
}

TEST(a_replica_fails_if_its_volume_reports_another_md5)
{
    send_object_and_trailer();

    stores("v1:1", OTHER_MD5);
    stores("v2:1", expected.md5);
    stores("v3:1", expected.md5);

    ck_ended(ST_OK);
    check_results("FSSUU");
}

TEST(a_replica_fails_if_its_volume_reports_a_mismatch)
{
    send_object_and_trailer();

    const int unprocessable_content = 422;
    call_ends(call_to("v1:1"), ST_OK, unprocessable_content);
    stores("v2:1", expected.md5);
    stores("v3:1", expected.md5);

    ck_ended(ST_OK);
    check_results("FSSUU");
}

TEST(one_old_candidate_prevents_trailers)
{
    fake_volumes[4].features = 0; /* The last candidate is only a spare. */
    start();
    ck_assert_ptr_null(strstr(call_to("v1:1")->fields, HEADER_TRAILER));
    ck_assert_int_eq(call_to("v1:1")->spec.body_length, LENGTH);
}

TEST(a_job_may_outlive_its_write)
{
    start();
    ck_assert_uint_eq(replicate_data(rep, big, LENGTH), WINDOW);
    replicate_free(rep);
    rep = NULL;
    ck_assert_ptr_nonnull(fake_pool.job);

    run_hasher();
    loop_turns();

    ck_assert_uint_eq(rooms, 0);
    ck_assert_uint_eq(ends, 0);
}

TEST(every_flipped_bit_of_a_trailer_is_detected)
{
    char bytes[TRAILER_SIZE];
    struct trailer trailer;
    for (size_t byte = 0; byte < TRAILER_SIZE; byte++) {
        for (unsigned bit = 0; bit < 8; bit++) {
            trailer_format(&expected, bytes);
            bytes[byte] = (char)(bytes[byte] ^ (1 << bit));
            ck_assert(!trailer_parse(&trailer, bytes));
        }
    }
}

int main(void)
{
    return run_tests_with_fixture(setup_with_hasher, teardown);
}
