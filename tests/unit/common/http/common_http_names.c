/*
 * Tests calls to host names, with a fake resolver that responds when the test lets it.
 *
 * The names all resolve to the loopback address, where the HTTP server of http_peer.h listens. That
 * header also provides `port`, `connections` and `last_request`.
 */
#include "common/http/client/http_names.h"

#include <netdb.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "common/http/client/http_fetch.h"
#include "tests/unit/common/http/http_peer.h"
#include "tests/unit/suite.h"

static atomic_bool resolver_hangs;
static atomic_int answer_with; /* An EAI_… error, or 0 for this machine's address. */
static atomic_int lookup_count;
static atomic_bool moved;             /* The name has an address at which nothing listens. */
static atomic_bool has_two_addresses; /* The name has two addresses, and the first is dead. */

int getaddrinfo(const char *name UNUSED, const char *service UNUSED,
                const struct addrinfo *req UNUSED, struct addrinfo **pai)
{
    static struct sockaddr_in address, deaf; /* Nothing listens at `deaf`. */
    static struct addrinfo info, first;
    atomic_fetch_add(&lookup_count, 1);
    while (atomic_load(&resolver_hangs))
        (void)usleep(1000);
    address =
        (struct sockaddr_in){.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    info = (struct addrinfo){
        .ai_family = AF_INET, .ai_addr = (struct sockaddr *)&address, .ai_addrlen = sizeof address};
    deaf =
        (struct sockaddr_in){.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK + 1)};
    first = (struct addrinfo){.ai_family = AF_INET,
                              .ai_addr = (struct sockaddr *)&deaf,
                              .ai_addrlen = sizeof deaf,
                              .ai_next = atomic_load(&moved) ? NULL : &info};
    *pai = atomic_load(&has_two_addresses) || atomic_load(&moved) ? &first : &info;
    return atomic_load(&answer_with);
}

void freeaddrinfo(struct addrinfo *ai UNUSED)
{
}

static struct http_fetcher *fetcher;

static void setup(void)
{
    start_peer();
    fetcher = http_fetcher_new();
    ck_assert_ptr_nonnull(fetcher);
}

static void teardown(void)
{
    http_fetcher_free(fetcher);
    end_peer();
}

/* Sends a GET, which waits up to `name_ms` for the lookup. */
static enum status fetch(const char *host, unsigned name_ms)
{
    char named[100];
    (void)snprintf(named, sizeof named, "http://%s:%d/hello", host, port);
    const struct http_call_spec spec = {.method = "GET",
                                        .url = named,
                                        .name_timeout_ms = name_ms,
                                        .connect_timeout_ms = 5000,
                                        .timeout_ms = 5000};
    return http_fetch(fetcher, &spec);
}

static void *answer_soon(void *arg UNUSED)
{
    (void)usleep(300000);
    atomic_store(&resolver_hangs, false);
    return NULL;
}

/* A lookup that ends after its call has timed out is cached for later calls. */
START_TEST(a_late_answer_is_kept)
{
    pthread_t thread;
    atomic_store(&resolver_hangs, true);
    ck_assert_int_eq(fetch("late.test", 50), ST_UNAVAILABLE);
    ck_assert_ptr_nonnull(strstr(http_fetch_why(fetcher), "no connection ("));
    ck_assert_int_eq(pthread_create(&thread, NULL, answer_soon, NULL), 0);
    ck_assert_int_eq(fetch("late.test", 30000), ST_OK);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    atomic_store(&resolver_hangs, true); /* The resolver is not asked again. */
    ck_assert_int_eq(fetch("late.test", 50), ST_OK);
    ck_assert_int_eq(atomic_load(&lookup_count), 1);
    atomic_store(&resolver_hangs, false);
}
END_TEST

static void *interrupt_soon(void *arg UNUSED)
{
    (void)usleep(50000);
    http_fetcher_interrupt(fetcher);
    return NULL;
}

/* A call that is waiting for an address can be cancelled without affecting the other calls. */
START_TEST(a_call_that_waits_is_cancelled)
{
    pthread_t thread;
    atomic_store(&resolver_hangs, true);
    ck_assert_int_eq(pthread_create(&thread, NULL, interrupt_soon, NULL), 0);
    ck_assert_int_eq(fetch("gone.test", 30000), ST_CLOSED);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    http_fetcher_resume(fetcher);
    atomic_store(&resolver_hangs, false);
    ck_assert_int_eq(fetch("gone.test", 30000), ST_OK);
}
END_TEST

/* A name that does not exist is looked up again, and works once it exists. */
START_TEST(an_unknown_name_is_looked_up_again)
{
    atomic_store(&answer_with, EAI_NONAME);
    ck_assert_int_eq(fetch("none.test", 30000), ST_UNAVAILABLE);
    ck_assert_ptr_nonnull(strstr(http_fetch_why(fetcher), gai_strerror(EAI_NONAME)));
    atomic_store(&answer_with, 0);
    uint64_t until = loop_now_ms() + 20000;
    while (fetch("none.test", 30000))
        ck_assert_uint_lt(loop_now_ms(), until);
}
END_TEST

/* The second address is also used when a later call needs a new connection. */
START_TEST(the_second_address_answers)
{
    atomic_store(&has_two_addresses, true);
    ck_assert_int_eq(fetch("two.test", 30000), ST_OK);
    ck_assert_int_eq(fetch("two.test", 30000), ST_OK);
    ck_assert_int_eq(atomic_load(&connections), 1);
    http_fetcher_free(fetcher);
    fetcher = http_fetcher_new();
    ck_assert_int_eq(fetch("two.test", 30000), ST_OK);
    atomic_store(&has_two_addresses, false);
}
END_TEST

/* libcurl refuses these hosts, but a volume may have been added under such a name. */
START_TEST(unusual_host_names_work)
{
    static const char *const hosts[] = {"[127.0.0.1]", "[name.test]", "a+b", "under_score.test"};
    for (size_t i = 0; i < sizeof hosts / sizeof *hosts; i++) {
        ck_assert_msg(fetch(hosts[i], 30000) == ST_OK, "%s", hosts[i]);
        ck_assert_ptr_nonnull(strstr(last_request, hosts[i]));
    }
}
END_TEST

/* The name loses its address while a connection to that address is kept. */
START_TEST(a_connection_is_not_reused_after_the_name_has_moved)
{
    ck_assert_int_eq(fetch("moved.test", 30000), ST_OK);
    atomic_store(&moved, true);
    for (int i = 0; i < 1000; i++) { /* Other names push it out of the cache. */
        char other[32], addresses[HTTP_NAMES_ADDRESSES];
        int error;
        (void)snprintf(other, sizeof other, "other%d.test", i);
        while (http_names_find(other, addresses, &error) == HTTP_NAME_PENDING)
            (void)sched_yield();
    }
    ck_assert_int_eq(fetch("moved.test", 30000), ST_UNAVAILABLE);
}
END_TEST

/* A replaced container has the same name and a new address. A lookup is otherwise due after a
 * minute. */
START_TEST(a_failed_call_causes_a_new_lookup)
{
    uint64_t began = loop_now_ms();
    atomic_store(&moved, true);
    ck_assert_int_eq(fetch("pod.test", 30000), ST_UNAVAILABLE);
    atomic_store(&moved, false);
    while (fetch("pod.test", 30000)) {
        ck_assert_uint_lt(loop_now_ms(), began + 30000);
        (void)usleep(10000);
    }

    /* After a failure, a lookup is repeated at most once per second. */
    int lookups = atomic_load(&lookup_count);
    ck_assert_int_le(lookups, 2 + (int)((loop_now_ms() - began) / 1000));
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_late_answer_is_kept,
                                  a_call_that_waits_is_cancelled,
                                  an_unknown_name_is_looked_up_again,
                                  the_second_address_answers,
                                  unusual_host_names_work,
                                  a_connection_is_not_reused_after_the_name_has_moved,
                                  a_failed_call_causes_a_new_lookup,
                                  NULL};
    Suite *suite = suite_create("http names");
    tcase_add_checked_fixture(suite_case(suite, "names", tests), setup, teardown);
    return suite_run(suite);
}
