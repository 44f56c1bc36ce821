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
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "common/http/client/http_fetch.h"
#include "tests/unit/common/http/http_peer.h"
#include "tests/unit/suite.h"

/* How long a call waits for the lookup of its host. */
enum { SHORT_WAIT_MS = 50, LONG_WAIT_MS = 30000 };

/* The tests control the fake resolver through these variables. */
static atomic_bool resolver_hangs;
static atomic_int resolver_error; /* An EAI_… error, or 0. */
static _Atomic enum {
    LIVE_ADDRESS,
    DEAD_ADDRESS,
    DEAD_THEN_LIVE_ADDRESS
} resolves_to = LIVE_ADDRESS;
static atomic_int lookup_count;

/* The server listens at the live address, 127.0.0.1. Nothing listens at the dead one, 127.0.0.2. */
int getaddrinfo(const char *, const char *, const struct addrinfo *, struct addrinfo **pai)
{
    atomic_fetch_add(&lookup_count, 1);
    while (atomic_load(&resolver_hangs))
        (void)usleep(1000);

    static struct sockaddr_in live_address;
    static struct addrinfo live;
    live_address =
        (struct sockaddr_in){.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    live = (struct addrinfo){.ai_family = AF_INET,
                             .ai_addr = (struct sockaddr *)&live_address,
                             .ai_addrlen = sizeof live_address};

    static struct sockaddr_in dead_address;
    static struct addrinfo dead;
    dead_address =
        (struct sockaddr_in){.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK + 1)};
    dead = (struct addrinfo){.ai_family = AF_INET,
                             .ai_addr = (struct sockaddr *)&dead_address,
                             .ai_addrlen = sizeof dead_address};

    if (atomic_load(&resolves_to) == DEAD_THEN_LIVE_ADDRESS)
        dead.ai_next = &live;
    *pai = atomic_load(&resolves_to) == LIVE_ADDRESS ? &live : &dead;
    return atomic_load(&resolver_error);
}

void freeaddrinfo(struct addrinfo *)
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
    char named_url[100];
    (void)snprintf(named_url, sizeof named_url, "http://%s:%d/hello", host, port);
    const struct http_call_spec spec = {.method = "GET",
                                        .url = named_url,
                                        .name_timeout_ms = name_ms,
                                        .connect_timeout_ms = 5000,
                                        .timeout_ms = 5000};
    return http_fetch(fetcher, &spec);
}

static void *release_resolver_soon(void *)
{
    (void)usleep(300000);
    atomic_store(&resolver_hangs, false);
    return NULL;
}

TEST(a_lookup_that_outlasts_its_call_is_cached_for_later_calls)
{
    atomic_store(&resolver_hangs, true);
    ck_assert_int_eq(fetch("late.test", SHORT_WAIT_MS), ST_UNAVAILABLE);
    ck_assert_ptr_nonnull(strstr(http_fetch_why(fetcher), "no connection ("));

    /* A second call waits for the same lookup, which now ends. */
    pthread_t thread;
    ck_assert_int_eq(pthread_create(&thread, NULL, release_resolver_soon, NULL), 0);
    ck_assert_int_eq(fetch("late.test", LONG_WAIT_MS), ST_OK);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);

    /* A third call does not need the resolver. */
    atomic_store(&resolver_hangs, true);
    ck_assert_int_eq(fetch("late.test", SHORT_WAIT_MS), ST_OK);
    ck_assert_int_eq(atomic_load(&lookup_count), 1);
    atomic_store(&resolver_hangs, false);
}

static void *interrupt_soon(void *)
{
    (void)usleep(50000);
    http_fetcher_interrupt(fetcher);
    return NULL;
}

TEST(a_call_can_be_cancelled_during_its_lookup)
{
    pthread_t thread;
    atomic_store(&resolver_hangs, true);
    ck_assert_int_eq(pthread_create(&thread, NULL, interrupt_soon, NULL), 0);
    ck_assert_int_eq(fetch("gone.test", LONG_WAIT_MS), ST_CLOSED);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);

    /* A later call to the same host works. */
    http_fetcher_resume(fetcher);
    atomic_store(&resolver_hangs, false);
    ck_assert_int_eq(fetch("gone.test", LONG_WAIT_MS), ST_OK);
}

/* A name that does not exist is looked up again, and works once it exists. */
TEST(an_unknown_name_is_looked_up_again)
{
    atomic_store(&resolver_error, EAI_NONAME);
    ck_assert_int_eq(fetch("none.test", LONG_WAIT_MS), ST_UNAVAILABLE);
    ck_assert_ptr_nonnull(strstr(http_fetch_why(fetcher), gai_strerror(EAI_NONAME)));

    atomic_store(&resolver_error, 0);
    uint64_t until = loop_now_ms() + 20000;
    while (fetch("none.test", LONG_WAIT_MS) != ST_OK)
        ck_assert_uint_lt(loop_now_ms(), until);
}

TEST(the_second_address_is_used_if_the_first_is_dead)
{
    atomic_store(&resolves_to, DEAD_THEN_LIVE_ADDRESS);
    ck_assert_int_eq(fetch("two.test", LONG_WAIT_MS), ST_OK);

    /* The next call reuses the connection. */
    ck_assert_int_eq(fetch("two.test", LONG_WAIT_MS), ST_OK);
    ck_assert_int_eq(atomic_load(&connections), 1);

    /* A new fetcher needs a new connection, and also finds the second address. */
    http_fetcher_free(fetcher);
    fetcher = http_fetcher_new();
    ck_assert_int_eq(fetch("two.test", LONG_WAIT_MS), ST_OK);
    atomic_store(&resolves_to, LIVE_ADDRESS);
}

/* libcurl refuses these hosts, but a volume may have been added under such a name. */
TEST(unusual_host_names_are_accepted)
{
    static const char *const hosts[] = {"[127.0.0.1]", "[name.test]", "a+b", "under_score.test"};
    for (size_t i = 0; i < countof(hosts); i++) {
        ck_assert_msg(fetch(hosts[i], LONG_WAIT_MS) == ST_OK, "%s", hosts[i]);
        ck_assert_ptr_nonnull(strstr(last_request, hosts[i]));
    }
}

/* Looks up so many other names that the earlier names leave the cache. */
static void evict_cached_names(void)
{
    for (int i = 0; i < 1000; i++) {
        char name[32];
        (void)snprintf(name, sizeof name, "other%d.test", i);
        char addresses[HTTP_NAMES_ADDRESSES];
        int error;
        while (http_names_find(name, addresses, &error) == HTTP_NAME_PENDING)
            (void)sched_yield();
    }
}

TEST(a_connection_is_not_reused_after_the_name_has_moved)
{
    ck_assert_int_eq(fetch("moved.test", LONG_WAIT_MS), ST_OK);

    atomic_store(&resolves_to, DEAD_ADDRESS);
    evict_cached_names();

    /* The call would succeed if it used the open connection to the old address. */
    ck_assert_int_eq(fetch("moved.test", LONG_WAIT_MS), ST_UNAVAILABLE);
}

/* A replaced container has the same name and a new address. A lookup is otherwise due after a
 * minute. */
TEST(a_failed_call_causes_a_new_lookup)
{
    uint64_t began = loop_now_ms();
    atomic_store(&resolves_to, DEAD_ADDRESS);
    ck_assert_int_eq(fetch("pod.test", LONG_WAIT_MS), ST_UNAVAILABLE);

    atomic_store(&resolves_to, LIVE_ADDRESS);
    while (fetch("pod.test", LONG_WAIT_MS) != ST_OK) {
        ck_assert_uint_lt(loop_now_ms(), began + 30000);
        (void)usleep(10000);
    }

    /* After a failure, a lookup is repeated at most once per second. */
    const int needed_lookups = 2; /* One finds the dead address, and one the live address. */
    int seconds = (int)((loop_now_ms() - began) / 1000);
    ck_assert_int_le(atomic_load(&lookup_count), needed_lookups + seconds);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
