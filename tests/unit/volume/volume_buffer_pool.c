/* Tests the pool that keeps buffers for reuse. */
#include "volume/disk/buffer_pool.h"

#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "tests/unit/suite.h"

enum {
    BYTES = 8192, /* Only buffers of this size are aligned and kept. */
    ALIGNMENT = 4096,
    KEPT_MAX = 3, /* A buffer is kept only if fewer than this many others are kept or in use. */
    ROUNDS = 10000,
    LIMIT = 10 * BYTES /* The most bytes that the pool hands out at a time. */
};

static struct buffer_pool *buffer_pool;
static atomic_uint allocated; /* The number of buffers that were allocated rather than reused. */

void *__real_aligned_alloc(size_t alignment, size_t bytes);
void *__wrap_aligned_alloc(size_t alignment, size_t bytes);

void *__wrap_aligned_alloc(size_t alignment, size_t bytes)
{
    atomic_fetch_add(&allocated, 1);
    return __real_aligned_alloc(alignment, bytes);
}

static void set_up(void)
{
    buffer_pool = buffer_pool_new(BYTES, ALIGNMENT, KEPT_MAX, LIMIT);
    ck_assert_ptr_nonnull(buffer_pool);
}

static void tear_down(void)
{
    buffer_pool_free(buffer_pool);
}

static char *take(void)
{
    char *piece = buffer_pool_take(buffer_pool, BYTES);
    ck_assert_ptr_nonnull(piece);
    ck_assert_uint_eq((uintptr_t)piece % ALIGNMENT, 0);
    memset(piece, 'x', BYTES); /* The entire buffer is writable. */
    return piece;
}

START_TEST(the_last_returned_buffer_is_reused_first)
{
    char *a = take();
    char *b = take();
    ck_assert_ptr_ne(a, b);
    buffer_pool_return(buffer_pool, a, BYTES);
    buffer_pool_return(buffer_pool, b, BYTES);
    buffer_pool_return(buffer_pool, NULL, BYTES); /* This has no effect. */
    ck_assert_ptr_eq(take(), b);
    ck_assert_ptr_eq(take(), a);
    buffer_pool_return(buffer_pool, a, BYTES);
    buffer_pool_return(buffer_pool, b, BYTES);
}
END_TEST

/* Further buffers are freed, which the sanitizer's leak check confirms. */
START_TEST(no_more_are_kept_than_asked)
{
    char *pieces[KEPT_MAX + 2];
    for (int i = 0; i < KEPT_MAX + 2; i++)
        pieces[i] = take();
    for (int i = 0; i < KEPT_MAX + 2; i++)
        buffer_pool_return(buffer_pool, pieces[i], BYTES);

    /* The most recently returned buffers are reused, newest first. */
    unsigned before = allocated;
    for (int i = KEPT_MAX; i-- > 0;)
        ck_assert_ptr_eq(take(), pieces[i + 2]);
    ck_assert_uint_eq(allocated, before);

    /* The next buffer must be allocated. */
    pieces[1] = take();
    ck_assert_uint_eq(allocated, before + 1);

    for (int i = 1; i < KEPT_MAX + 2; i++)
        buffer_pool_return(buffer_pool, pieces[i], BYTES);
}
END_TEST

/* Counts the kept buffers by taking buffers until one is allocated, and then gives them all
 * back. */
static unsigned count_kept(void)
{
    void *taken[KEPT_MAX + 1];
    unsigned kept = 0;
    for (unsigned before = allocated; allocated == before; kept++)
        taken[kept] = take();
    for (unsigned i = kept; i-- > 0;) /* The new buffer returns last, so a full pool frees it. */
        buffer_pool_return(buffer_pool, taken[i], BYTES);
    return kept - 1;
}

/* While slow clients hold many buffers, a returned buffer is freed and not reused. */
START_TEST(none_are_kept_while_many_are_used)
{
    char *slow[KEPT_MAX];
    for (int i = 0; i < KEPT_MAX; i++)
        slow[i] = take();
    unsigned before = allocated;
    buffer_pool_return(buffer_pool, take(), BYTES);
    buffer_pool_return(buffer_pool, take(), BYTES);
    ck_assert_uint_eq(allocated, before + 2);
    for (int i = 0; i < KEPT_MAX; i++)
        buffer_pool_return(buffer_pool, slow[i], BYTES);
    ck_assert_uint_eq(count_kept(), KEPT_MAX);
}
END_TEST

START_TEST(shrinking_frees_the_buffers_that_were_not_needed)
{
    char *pieces[KEPT_MAX];
    for (int i = 0; i < KEPT_MAX; i++)
        pieces[i] = take();
    for (int i = 0; i < KEPT_MAX; i++)
        buffer_pool_return(buffer_pool, pieces[i], BYTES);

    buffer_pool_shrink(buffer_pool); /* All buffers were needed since the start. */
    buffer_pool_return(buffer_pool, take(), BYTES);
    buffer_pool_shrink(buffer_pool); /* Only one was needed, so the others are freed. */

    ck_assert_ptr_eq(take(), pieces[KEPT_MAX - 1]);
    unsigned before = allocated;
    char *new = take();
    ck_assert_uint_eq(allocated, before + 1);

    buffer_pool_return(buffer_pool, new, BYTES);
    buffer_pool_return(buffer_pool, pieces[KEPT_MAX - 1], BYTES);
    ck_assert_uint_eq(count_kept(), 2);
}
END_TEST

START_TEST(two_shrinks_empty_an_idle_pool)
{
    buffer_pool_return(buffer_pool, take(), BYTES);
    ck_assert_uint_eq(count_kept(), 1);
    buffer_pool_shrink(buffer_pool);
    buffer_pool_shrink(buffer_pool);
    ck_assert_uint_eq(count_kept(), 0);
}
END_TEST

/* Buffers of all sizes share one limit, and a request that exceeds it is refused at once. */
START_TEST(a_request_beyond_the_limit_is_refused)
{
    char *all = take();
    void *small[9];
    for (int i = 0; i < 9; i++) {
        small[i] = buffer_pool_take(buffer_pool, BYTES - 1);
        ck_assert_ptr_nonnull(small[i]);
    }

    /* Nine bytes are left. */
    ck_assert_ptr_null(buffer_pool_take(buffer_pool, BYTES));
    ck_assert_ptr_null(buffer_pool_take(buffer_pool, 10));
    void *last = buffer_pool_take(buffer_pool, 9);
    ck_assert_ptr_nonnull(last);
    buffer_pool_return(buffer_pool, last, 9);

    /* Returned bytes are available again. */
    buffer_pool_return(buffer_pool, small[0], BYTES - 1);
    small[0] = take();
    buffer_pool_return(buffer_pool, small[0], BYTES);

    for (int i = 1; i < 9; i++)
        buffer_pool_return(buffer_pool, small[i], BYTES - 1);
    buffer_pool_return(buffer_pool, all, BYTES);

    /* After all returns, nine full buffers fit again. */
    for (int i = 0; i < 9; i++)
        small[i] = take();
    for (int i = 0; i < 9; i++)
        buffer_pool_return(buffer_pool, small[i], BYTES);
}
END_TEST

static void *take_and_give(void *arg)
{
    char mark = *(char *)arg;
    for (int i = 0; i < ROUNDS; i++) {
        char *piece = buffer_pool_take(buffer_pool, BYTES);
        if (!piece)
            return "no memory";
        *piece = mark;
        (void)sched_yield();
        if (*piece != mark)
            return "somebody else has it, too";
        buffer_pool_return(buffer_pool, piece, BYTES);
        if (i % 64 == 0)
            buffer_pool_shrink(buffer_pool);
    }
    return NULL;
}

START_TEST(threads_never_share_a_buffer)
{
    static char marks[] = "abcd";
    pthread_t threads[4];
    for (int i = 0; i < 4; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, take_and_give, &marks[i]), 0);
    for (int i = 0; i < 4; i++) {
        void *complaint;
        ck_assert_int_eq(pthread_join(threads[i], &complaint), 0);
        ck_assert_ptr_null(complaint);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {the_last_returned_buffer_is_reused_first,
                                  no_more_are_kept_than_asked,
                                  none_are_kept_while_many_are_used,
                                  shrinking_frees_the_buffers_that_were_not_needed,
                                  two_shrinks_empty_an_idle_pool,
                                  a_request_beyond_the_limit_is_refused,
                                  threads_never_share_a_buffer,
                                  NULL};
    Suite *suite = suite_create("volume spares");
    tcase_add_checked_fixture(suite_case(suite, "spares", tests), set_up, tear_down);
    return suite_run(suite);
}
