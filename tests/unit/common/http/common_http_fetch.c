/* Tests blocking calls, against a small server with scripted responses. */
#include "common/http/client/http_client.h"
#include "common/http/client/http_fetch.h"

#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "common/http/client/http_signing.h"
#include "tests/unit/common/http/http_peer.h"
#include "tests/unit/suite.h"

static size_t give(void *arg, char *to, size_t max)
{
    size_t *left = arg;
    size_t n = *left < max ? *left : max;
    memset(to, 'u', n);
    *left -= n;
    return n;
}

TEST(blocking_fetches)
{
    struct http_fetcher *fetcher = http_fetcher_new();
    ck_assert_ptr_nonnull(fetcher);
    struct http_call_spec spec = {.method = "GET", .url = url("/hello")};
    size_t len;
    ck_assert_ptr_null(http_fetch_header(fetcher, "X-Word")); /* There is no response yet. */

    /* Three calls share one connection. */
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(http_fetch(fetcher, &spec), ST_OK);
        ck_assert_int_eq(http_fetch_status(fetcher), 200);
        ck_assert_str_eq(http_fetch_body(fetcher, &len), "hello");
        ck_assert_uint_eq(len, 5);
        ck_assert_str_eq(http_fetch_header(fetcher, "X-Word"), "one");
    }
    ck_assert_int_eq(atomic_load(&connections), 1);

    spec.url = url("/big"); /* The entire body is kept. */
    ck_assert_int_eq(http_fetch(fetcher, &spec), ST_OK);
    (void)http_fetch_body(fetcher, &len);
    ck_assert_uint_eq(len, BIG);
    ck_assert_ptr_null(http_fetch_header(fetcher, "X-Word"));

    /* A truncated response is an error. */
    spec.url = url("/cut");
    ck_assert_int_eq(http_fetch(fetcher, &spec), ST_PEER);

    http_fetcher_free(fetcher);
    http_fetcher_free(NULL);
}

TEST(an_endless_response_is_refused)
{
    struct http_fetcher *fetcher = http_fetcher_new();
    struct http_call_spec spec = {.method = "GET", .url = url("/endless")};

    ck_assert_int_eq(http_fetch(fetcher, &spec), ST_PEER);
    ck_assert_str_eq(http_fetch_why(fetcher), "the response is too large");

    spec.url = url("/hello");
    ck_assert_int_eq(http_fetch(fetcher, &spec), ST_OK);
    http_fetcher_free(fetcher);
}

static bool fail_to_sign(void *, struct buf *, const struct http_head *)
{
    return false;
}

TEST(a_request_that_cannot_be_signed_is_not_sent)
{
    struct http_fetcher *fetcher = http_fetcher_new();
    const struct http_call_spec spec = {.method = "GET", .url = url("/hello")};

    http_signing_override(fail_to_sign, NULL);
    ck_assert_int_eq(http_fetch(fetcher, &spec), ST_INTERNAL);
    ck_assert_str_eq(http_fetch_why(fetcher), "internal error (the request could not be signed)");
    ck_assert_int_eq(atomic_load(&connections), 0);

    http_signing_override(NULL, NULL);
    ck_assert_int_eq(http_fetch(fetcher, &spec), ST_OK);
    http_fetcher_free(fetcher);
}

static void *interrupt_soon(void *arg)
{
    (void)usleep(50000);
    http_fetcher_interrupt(arg);
    return NULL;
}

/* A program that is stopping must not wait for an unresponsive server. */
TEST(blocking_fetches_are_interrupted)
{
    struct http_fetcher *fetcher = http_fetcher_new();
    const struct http_call_spec slow = {.method = "GET", .url = url("/slow")};
    const struct http_call_spec hello = {.method = "GET", .url = url("/hello")};
    pthread_t thread;

    for (int i = 0; i < 3; i++) {
        uint64_t began = loop_now_ms();
        ck_assert_int_eq(pthread_create(&thread, NULL, interrupt_soon, fetcher), 0);
        ck_assert_int_eq(http_fetch(fetcher, &slow), ST_CLOSED);
        ck_assert_int_eq(pthread_join(thread, NULL), 0);
        ck_assert_int_eq(http_fetch(fetcher, &slow), ST_CLOSED); /* No further call begins. */
        ck_assert_uint_lt(loop_now_ms() - began, 10000);

        /* After a resume, calls work again. */
        http_fetcher_resume(fetcher);
        ck_assert_int_eq(http_fetch(fetcher, &hello), ST_OK);
        ck_assert_int_eq(http_fetch(fetcher, &hello), ST_OK);
    }

    http_fetcher_free(fetcher);
}

TEST(blocking_upload)
{
    struct http_fetcher *fetcher = http_fetcher_new();
    size_t left = 300000;
    struct http_call_spec spec = {.method = "PUT",
                                  .url = url("/put"),
                                  .has_body = true,
                                  .body_length = 300000,
                                  .read = give,
                                  .arg = &left};

    ck_assert_int_eq(http_fetch(fetcher, &spec), ST_OK);
    ck_assert_int_eq(http_fetch_status(fetcher), 404);
    ck_assert_uint_eq(strspn(strstr(last_request, "\r\n\r\n") + 4, "u"), 300000);

    http_fetcher_free(fetcher);
}

static void start(void)
{
    start_peer();
}

int main(void)
{
    return run_tests_with_fixture(start, end_peer);
}
