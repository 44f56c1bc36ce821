/*
 * Tests how the console ends uploads, whose pieces arrive in separate requests: it aborts an upload
 * whose pieces stop arriving, limits their number, and remembers those that were stored.
 *
 * upload_begin() gets an upload's ID and size, and upload_end() the HTTP status of its result.
 */
#include <pthread.h>

#include "tests/unit/suite.h"
#include "tools/larder/console/objects/uploads.h"

enum { PAUSE_MS = 1000 }; /* An upload is aborted if no piece arrives for this long. */

/* Sends "abc" as the piece at `offset` of the upload "id". An accepted piece waits until it is
 * read. */
static enum upload_outcome feed(struct uploads *all, uint64_t offset)
{
    struct buf piece = BUF_INIT, page = BUF_INIT;
    int status;
    buf_adds(&piece, "abc");
    enum upload_outcome outcome = uploads_feed(all, "id", offset, &piece, &status, &page);
    buf_free(&piece);
    buf_free(&page);
    return outcome;
}

static void *feed_first_piece(void *all)
{
    return feed(all, 0) == UPLOAD_UNKNOWN ? NULL : all;
}

START_TEST(an_abandoned_upload_is_aborted)
{
    const struct buf page = BUF_INIT;
    struct uploads *all = uploads_new(PAUSE_MS);
    struct upload *upload = upload_begin(all, "id", 6);
    char data[8];
    pthread_t feeder;
    void *accepted;

    ck_assert_int_eq(pthread_create(&feeder, NULL, feed_first_piece, all), 0);
    ck_assert_int_eq(upload_read(upload, data, sizeof data), 3);
    ck_assert_mem_eq(data, "abc", 3);
    ck_assert_int_eq(pthread_join(feeder, &accepted), 0);
    ck_assert_ptr_nonnull(accepted);

    /* When no second piece arrives, the read fails and a late piece is refused. */
    ck_assert_int_eq(upload_read(upload, data, sizeof data), -1);
    ck_assert_int_eq(feed(all, 3), UPLOAD_UNKNOWN);

    upload_end(upload, 502, &page);
    uploads_free(all);
}
END_TEST

START_TEST(a_result_that_nobody_collects_frees_its_slot)
{
    const struct buf page = BUF_INIT;
    struct uploads *all = uploads_new(PAUSE_MS);
    struct upload *last = NULL;
    char ids[UPLOADS_MAX][2] = {{0}};

    for (int i = 0; i < UPLOADS_MAX; i++) {
        ids[i][0] = (char)('a' + i);
        ck_assert_ptr_nonnull(last = upload_begin(all, ids[i], 6));
    }

    /* A new upload is refused until another has ended. */
    ck_assert_ptr_null(upload_begin(all, "id", 6));
    upload_end(last, 412, &page);
    ck_assert_ptr_nonnull(upload_begin(all, "id", 6));

    uploads_free(all);
}
END_TEST

START_TEST(only_a_stored_upload_is_remembered)
{
    const struct buf page = BUF_INIT;
    struct uploads *all = uploads_new(PAUSE_MS);
    struct upload *upload = upload_begin(all, "id", 0);
    ck_assert_int_eq(uploads_state(all, "id"), UPLOAD_BUSY);
    ck_assert_ptr_null(upload_begin(all, "id", 0));

    /* A failed upload is forgotten, so its ID can be used again. */
    upload_end(upload, 503, &page);
    ck_assert_int_eq(uploads_state(all, "id"), UPLOAD_UNKNOWN);

    /* The ID of a stored upload stays taken, because a browser may repeat its request. */
    upload_end(upload_begin(all, "id", 0), 201, &page);
    ck_assert_int_eq(uploads_state(all, "id"), UPLOAD_STORED);
    ck_assert_int_eq(uploads_state(all, ""), UPLOAD_UNKNOWN);
    ck_assert_ptr_null(upload_begin(all, "id", 0));
    uploads_free(all);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {an_abandoned_upload_is_aborted,
                                  a_result_that_nobody_collects_frees_its_slot,
                                  only_a_stored_upload_is_remembered, NULL};
    Suite *suite = suite_create("tool/uploads");
    (void)suite_case(suite, "uploads", tests);
    return suite_run(suite);
}
