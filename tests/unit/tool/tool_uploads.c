/*
 * Tests how the console ends uploads, whose pieces arrive in separate requests: it aborts an upload
 * whose pieces stop arriving, limits their number, and remembers those that were stored.
 *
 * The fixture provides `uploads`, which is an empty set of uploads.
 */
#include <pthread.h>

#include "tests/unit/suite.h"
#include "tools/larder/console/objects/uploads.h"

enum { PAUSE_MS = 1000 }; /* An upload is aborted if no piece arrives for this long. */

enum { PIECE_SIZE = 3, TWO_PIECES = 2 * PIECE_SIZE, EMPTY = 0 }; /* Sizes in bytes. */

static struct uploads *uploads;

static void setup(void)
{
    uploads = uploads_new(PAUSE_MS);
    ck_assert_ptr_nonnull(uploads);
}

static void teardown(void)
{
    uploads_free(uploads);
}

static struct upload *begin_upload(const char *id, uint64_t size)
{
    struct upload *upload = upload_begin(uploads, id, size);
    ck_assert_ptr_nonnull(upload);
    return upload;
}

static void end_with_http_status(struct upload *upload, int status)
{
    const struct buf empty_page = {};
    upload_end(upload, status, &empty_page);
}

/* Sends "abc" as the piece at `offset`. If the piece is accepted, this waits until it is read. */
static enum upload_outcome send_piece(const char *id, uint64_t offset)
{
    SCOPED_BUF piece = {};
    buf_adds(&piece, "abc");
    SCOPED_BUF page = {};
    int status;
    return uploads_feed(uploads, id, offset, &piece, &status, &page);
}

static void *send_first_piece(void *result)
{
    enum upload_outcome *outcome = result;
    *outcome = send_piece("id", 0);
    return NULL;
}

TEST(an_abandoned_upload_is_aborted)
{
    struct upload *upload = begin_upload("id", TWO_PIECES);

    /* The first piece arrives, and is read. */
    pthread_t sender;
    enum upload_outcome first_outcome;
    ck_assert_int_eq(pthread_create(&sender, NULL, send_first_piece, &first_outcome), 0);
    char data[8];
    ck_assert_int_eq(upload_read(upload, data, sizeof data), PIECE_SIZE);
    ck_assert_mem_eq(data, "abc", PIECE_SIZE);
    ck_assert_int_eq(pthread_join(sender, NULL), 0);
    ck_assert_int_ne(first_outcome, UPLOAD_UNKNOWN);

    /* When no second piece arrives, the read fails and a late piece is refused. */
    ck_assert_int_eq(upload_read(upload, data, sizeof data), -1);
    ck_assert_int_eq(send_piece("id", PIECE_SIZE), UPLOAD_UNKNOWN);

    end_with_http_status(upload, 502);
}

TEST(a_result_that_nobody_collects_frees_its_slot)
{
    char ids[UPLOADS_MAX][2] = {{0}}; /* "a", "b", and so on. */
    struct upload *last = NULL;
    for (int i = 0; i < UPLOADS_MAX; i++) {
        ids[i][0] = (char)('a' + i);
        last = begin_upload(ids[i], TWO_PIECES);
    }
    ck_assert_ptr_null(upload_begin(uploads, "id", TWO_PIECES));

    /* The result is the response to the next piece, which never arrives. */
    end_with_http_status(last, 412);

    ck_assert_ptr_nonnull(upload_begin(uploads, "id", TWO_PIECES));
}

TEST(the_id_of_an_upload_in_progress_is_taken)
{
    struct upload *upload = begin_upload("id", EMPTY);

    ck_assert_int_eq(uploads_state(uploads, "id"), UPLOAD_BUSY);
    ck_assert_ptr_null(upload_begin(uploads, "id", EMPTY));

    end_with_http_status(upload, 503);
}

TEST(only_a_stored_upload_is_remembered)
{
    /* A failed upload is forgotten, so its ID can be used again. */
    struct upload *failed = begin_upload("id", EMPTY);
    end_with_http_status(failed, 503);
    ck_assert_int_eq(uploads_state(uploads, "id"), UPLOAD_UNKNOWN);

    /* The ID of a stored upload stays taken, because a browser may repeat its request. */
    struct upload *stored = begin_upload("id", EMPTY);
    end_with_http_status(stored, 201);
    ck_assert_int_eq(uploads_state(uploads, "id"), UPLOAD_STORED);
    ck_assert_int_eq(uploads_state(uploads, ""), UPLOAD_UNKNOWN);
    ck_assert_ptr_null(upload_begin(uploads, "id", EMPTY));
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
