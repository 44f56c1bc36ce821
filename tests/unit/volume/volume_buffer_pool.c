/* Tests the pool that keeps buffers for reuse. The fixture provides an empty `buffer_pool`. */
#include "volume/disk/buffer_pool.h"

#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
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
    char *buffer = buffer_pool_take(buffer_pool, BYTES);
    ck_assert_ptr_nonnull(buffer);
    ck_assert_uint_eq((uintptr_t)buffer % ALIGNMENT, 0);
    memset(buffer, 'x', BYTES); /* The entire buffer is writable. */
    return buffer;
}

static void give_back(void *buffer)
{
    buffer_pool_return(buffer_pool, buffer, BYTES);
}

static void take_and_give_back(void)
{
    char *buffer = take();
    give_back(buffer);
}

TEST(the_last_returned_buffer_is_reused_first)
{
    char *first = take();
    char *second = take();
    ck_assert_ptr_ne(first, second);

    give_back(first);
    give_back(second);
    give_back(NULL); /* This has no effect. */

    ck_assert_ptr_eq(take(), second);
    ck_assert_ptr_eq(take(), first);
    give_back(first);
    give_back(second);
}

/* Further buffers are freed, which the sanitizer's leak check confirms. */
TEST(at_most_kept_max_buffers_are_kept)
{
    enum { SURPLUS = 2, TAKEN = KEPT_MAX + SURPLUS };
    char *buffers[TAKEN];
    for (int i = 0; i < TAKEN; i++)
        buffers[i] = take();
    for (int i = 0; i < TAKEN; i++)
        give_back(buffers[i]);

    /* The most recently returned buffers are reused, newest first. */
    unsigned before = allocated;
    for (int i = TAKEN - 1; i >= SURPLUS; i--)
        ck_assert_ptr_eq(take(), buffers[i]);
    ck_assert_uint_eq(allocated, before);

    /* The next buffer must be allocated. */
    char *fresh = take();
    ck_assert_uint_eq(allocated, before + 1);

    give_back(fresh);
    for (int i = SURPLUS; i < TAKEN; i++)
        give_back(buffers[i]);
}

/* Counts the kept buffers by taking buffers until one is allocated, and then gives them all
 * back. */
static unsigned count_kept(void)
{
    void *taken[KEPT_MAX + 1];
    unsigned count = 0;
    unsigned before = allocated;
    while (allocated == before) {
        ck_assert_uint_le(count, KEPT_MAX);
        taken[count] = take();
        count++;
    }

    for (unsigned i = count; i > 0; i--)
        give_back(taken[i - 1]);
    return count - 1; /* The last buffer was allocated. */
}

/* While slow clients hold many buffers, a returned buffer is freed and not reused. */
TEST(no_buffer_is_kept_while_many_are_in_use)
{
    char *slow[KEPT_MAX];
    for (int i = 0; i < KEPT_MAX; i++)
        slow[i] = take();

    unsigned before = allocated;
    take_and_give_back();
    take_and_give_back();
    ck_assert_uint_eq(allocated, before + 2);

    /* The slow clients' own buffers are kept when they return. */
    for (int i = 0; i < KEPT_MAX; i++)
        give_back(slow[i]);
    ck_assert_uint_eq(count_kept(), KEPT_MAX);
}

TEST(shrinking_frees_the_buffers_that_were_not_needed)
{
    char *buffers[KEPT_MAX];
    for (int i = 0; i < KEPT_MAX; i++)
        buffers[i] = take();
    for (int i = 0; i < KEPT_MAX; i++)
        give_back(buffers[i]);

    buffer_pool_shrink(buffer_pool); /* All buffers were needed since the start. */
    take_and_give_back();
    buffer_pool_shrink(buffer_pool); /* Only one was needed, so the others are freed. */

    ck_assert_ptr_eq(take(), buffers[KEPT_MAX - 1]);
    unsigned before = allocated;
    char *new = take();
    ck_assert_uint_eq(allocated, before + 1);

    give_back(new);
    give_back(buffers[KEPT_MAX - 1]);
    ck_assert_uint_eq(count_kept(), 2);
}

TEST(two_shrinks_empty_an_idle_pool)
{
    take_and_give_back();
    ck_assert_uint_eq(count_kept(), 1);
    buffer_pool_shrink(buffer_pool);
    buffer_pool_shrink(buffer_pool);
    ck_assert_uint_eq(count_kept(), 0);
}

/* Buffers of all sizes share one limit, and a request that exceeds it is refused at once. */
TEST(a_request_beyond_the_limit_is_refused)
{
    enum { ODD_BUFFERS = 9, ODD_SIZE = BYTES - 1, LEFT = LIMIT - BYTES - ODD_BUFFERS * ODD_SIZE };
    char *full = take();
    void *odd[ODD_BUFFERS];
    for (int i = 0; i < ODD_BUFFERS; i++) {
        odd[i] = buffer_pool_take(buffer_pool, ODD_SIZE);
        ck_assert_ptr_nonnull(odd[i]);
    }

    /* Only the few bytes that are left can be taken. */
    ck_assert_ptr_null(buffer_pool_take(buffer_pool, BYTES));
    ck_assert_ptr_null(buffer_pool_take(buffer_pool, LEFT + 1));
    void *rest = buffer_pool_take(buffer_pool, LEFT);
    ck_assert_ptr_nonnull(rest);
    buffer_pool_return(buffer_pool, rest, LEFT);

    /* Returned bytes are available again. */
    buffer_pool_return(buffer_pool, odd[0], ODD_SIZE);
    take_and_give_back();

    /* After all returns, full buffers fit in the place of the odd ones. */
    for (int i = 1; i < ODD_BUFFERS; i++)
        buffer_pool_return(buffer_pool, odd[i], ODD_SIZE);
    give_back(full);
    char *replacements[ODD_BUFFERS];
    for (int i = 0; i < ODD_BUFFERS; i++)
        replacements[i] = take();
    for (int i = 0; i < ODD_BUFFERS; i++)
        give_back(replacements[i]);
}

/* Writes this thread's mark into each buffer, and checks that it stays. Returns a complaint, or
 * NULL. */
static void *use_buffers_repeatedly(void *arg)
{
    char mark = *(char *)arg;
    for (int i = 0; i < ROUNDS; i++) {
        char *buffer = buffer_pool_take(buffer_pool, BYTES);
        if (!buffer)
            return "no memory";
        *buffer = mark;
        (void)sched_yield();
        if (*buffer != mark)
            return "somebody else has it, too";
        give_back(buffer);
        if (i % 64 == 0)
            buffer_pool_shrink(buffer_pool);
    }
    return NULL;
}

TEST(threads_never_share_a_buffer)
{
    enum { THREADS = 4 };
    static char marks[] = "abcd";
    pthread_t threads[THREADS];
    for (int i = 0; i < THREADS; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, use_buffers_repeatedly, &marks[i]), 0);
    for (int i = 0; i < THREADS; i++) {
        void *complaint;
        ck_assert_int_eq(pthread_join(threads[i], &complaint), 0);
        ck_assert_ptr_null(complaint);
    }
}

int main(void)
{
    return run_tests_with_fixture(set_up, tear_down);
}
