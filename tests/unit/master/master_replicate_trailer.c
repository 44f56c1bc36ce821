/*
 * Tests writes whose MD5 is computed by a hasher and sent to the volumes in a trailer.
 *
 * The write `rep` sends the object `big` to the first three of five candidate volumes, through a
 * ring buffer of WINDOW bytes. The *hasher* is a job on a thread pool, which runs only when the
 * test calls hash(). The *trailer* follows the object in the request's body.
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

static struct trailer expected;

static void set_up(void)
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
static void hash(void)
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
        hash();
        given += replicate_data(rep, big + given, end - given);
    }
}

static const struct trailer_row {
    bool expects_md5, hashes_early;
} trailer_rows[] = {
    {.expects_md5 = false, .hashes_early = false},
    {.expects_md5 = true, .hashes_early = false},
    {.expects_md5 = false, .hashes_early = true},
    {.expects_md5 = true, .hashes_early = true},
};

START_TEST(the_trailer_follows_the_hashed_object)
{
    const struct trailer_row *row = &trailer_rows[_i];
    spec.expected_md5 = row->expects_md5 ? expected.md5 : NULL;
    start();
    supply(LENGTH);
    if (row->hashes_early)
        hash(); /* The hasher finishes before the caller does. */
    let_all_volumes_read();
    ck_assert_uint_eq(call_to("v1:1")->got_len, LENGTH);
    replicate_end(rep);
    hash();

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
END_TEST

START_TEST(bytes_stay_in_the_ring_until_they_are_hashed)
{
    start();
    ck_assert_uint_eq(replicate_data(rep, big, LENGTH), WINDOW);
    time_passes(BATCH_WAIT_MS);
    let_all_volumes_read();
    ck_assert_uint_eq(replicate_data(rep, big + WINDOW, 1), 0);
    time_passes(200000); /* The volumes are not blamed for the wait. */
    ck_assert_uint_eq(rooms + ends, 0);
    hash();
    loop_turns();
    ck_assert_uint_eq(rooms, 1);
}
END_TEST

START_TEST(bytes_are_sent_in_batches_or_after_a_wait)
{
    start();
    ck_assert_uint_eq(replicate_data(rep, big, BATCH - 1), BATCH - 1);
    ck_assert_uint_eq(takes_all("v1:1"), 0);
    ck_assert_uint_eq(replicate_data(rep, big + BATCH - 1, 11), 11);
    ck_assert_uint_eq(takes_all("v1:1"), BATCH);
    time_passes(BATCH_WAIT_MS);
    ck_assert_uint_eq(takes_all("v1:1"), 10);
}
END_TEST

/* In the first run the client has announced another MD5, and in the second the last byte is
 * missing. */
START_TEST(a_wrong_or_short_object_gets_no_trailer)
{
    size_t given = _i ? LENGTH - 1 : LENGTH;
    spec.expected_md5 = _i ? NULL : OTHER_MD5;
    start();
    supply(given);
    time_passes(BATCH_WAIT_MS);
    replicate_end(rep);
    hash();
    let_all_volumes_read();
    ck_assert_uint_eq(call_to("v1:1")->got_len, given);
    ck_ended(_i ? ST_PEER : ST_DIGEST);
}
END_TEST

START_TEST(a_volume_must_confirm_the_md5)
{
    start();
    supply(LENGTH);
    replicate_end(rep);
    hash();
    let_all_volumes_read();

    /* A replica fails if its volume reports no MD5, another MD5, or a mismatch. */
    if (_i == 2)
        call_ends(call_to("v1:1"), ST_OK, 422);
    else
        stores("v1:1", _i ? OTHER_MD5 : NULL);

    stores("v2:1", expected.md5);
    stores("v3:1", expected.md5);
    ck_ended(ST_OK);
    check_results("FSSUU");
}
END_TEST

START_TEST(one_old_candidate_prevents_trailers)
{
    fake_volumes[4].features = 0; /* The last candidate is only a spare. */
    start();
    ck_assert_ptr_null(strstr(call_to("v1:1")->fields, HEADER_TRAILER));
    ck_assert_int_eq(call_to("v1:1")->spec.body_length, LENGTH);
}
END_TEST

START_TEST(a_job_may_outlive_its_write)
{
    start();
    ck_assert_uint_eq(replicate_data(rep, big, LENGTH), WINDOW);
    replicate_free(rep);
    rep = NULL;
    ck_assert_ptr_nonnull(fake_pool.job);
    hash();
    loop_turns();
    ck_assert_uint_eq(rooms + ends, 0);
}
END_TEST

START_TEST(every_flipped_bit_of_a_trailer_is_detected)
{
    char bytes[TRAILER_SIZE];
    struct trailer trailer;
    for (unsigned bit = 0; bit < 8 * TRAILER_SIZE; bit++) {
        trailer_format(&expected, bytes);
        bytes[bit / 8] = (char)(bytes[bit / 8] ^ 1 << bit % 8);
        ck_assert(!trailer_parse(&trailer, bytes));
    }
}
END_TEST

int main(void)
{
    const struct played tests[] = {{the_trailer_follows_the_hashed_object, ROW_COUNT(trailer_rows)},
                                   {bytes_stay_in_the_ring_until_they_are_hashed, 1},
                                   {bytes_are_sent_in_batches_or_after_a_wait, 1},
                                   {a_wrong_or_short_object_gets_no_trailer, 2},
                                   {a_volume_must_confirm_the_md5, 3},
                                   {one_old_candidate_prevents_trailers, 1},
                                   {a_job_may_outlive_its_write, 1},
                                   {every_flipped_bit_of_a_trailer_is_detected, 1},
                                   {NULL, 0}};
    return play_all("master_replicate_trailer", tests, set_up, teardown);
}
