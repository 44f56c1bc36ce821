/*
 * When a lease keeper extends the lease. Each keeper runs one round, on the test's own thread.
 *
 * While the network is congested, the leader sends extra keepalives for its lease in etcd, from one
 * *keeper* thread for each member. Of the two members here, only the second responds. The functions
 * below replace the clock, the threads, the election and etcd's client.
 */
#include <string.h>

#include "common/base/json.h"
#include "common/base/loop.h"
#include "master/cluster/etcd.h"
#include "master/cluster/lease_keeper.h"
#include "master/cluster/member.h"
#include "tests/unit/suite.h"

enum { NOW_MS = 100000, LEASE = 7 };
/* The lease begins with LEFT_MS. A renewal lasts 90% of the TTL of 3 seconds, counted from when the
 * keepalive was sent. */
enum { LEFT_MS = 1000, RENEWED_MS = 2700 };
/* A leader counts as stuck if it has not polled etcd for this long. */
enum { STUCK_MS = 15000 };

/* What the fakes report. By default, a working leader is on a congested network. */
static struct scene {
    unsigned poll_age_ms; /* The time since the leader's last successful poll of etcd. */
    unsigned delay_ms;    /* How long etcd takes to respond. */
    bool is_calm;         /* The network is not congested. */
    bool is_follower;
    bool is_revoked;  /* etcd no longer has the lease. */
    bool is_replaced; /* The master gets another lease during the request. */
} scene;

static struct cluster own;
static uint64_t now_ms;
static char *urls[] = {(char[]){"silent"}, (char[]){"working"}};

uint64_t loop_now_ms(void)
{
    return now_ms;
}

bool thread_spawn(struct thread *thread, void *(*run)(void *arg), void *arg)
{
    thread->woken = true;
    (void)run(arg);
    return true;
}

/* Lets the keeper run one round, and then tells it to stop. */
bool thread_pause(struct thread *thread, unsigned)
{
    bool stops = !thread->woken;
    thread->woken = false;
    return stops;
}

void thread_stop(struct thread *)
{
}

void thread_release(struct thread *)
{
}

int64_t election_lease(struct cluster *cluster)
{
    return now_ms < cluster->lease_until_ms ? cluster->lease : 0;
}

bool cluster_may_write(struct cluster *)
{
    return !scene.is_follower;
}

bool cluster_is_congested(const struct cluster *)
{
    return !scene.is_calm;
}

struct etcd {
    bool responds;
};

struct etcd *etcd_new(char *const *endpoints, size_t, const struct http_tls_files *,
                      const _Atomic uint64_t *)
{
    static struct etcd members[] = {{.responds = false}, {.responds = true}};
    return &members[endpoints - urls];
}

void etcd_interrupt(struct etcd *)
{
}

void etcd_free(struct etcd *)
{
}

struct json *etcd_call(struct etcd *etcd, const char *path, const char *request, unsigned)
{
    if (!etcd->responds || strcmp(path, "lease/keepalive") != 0)
        return NULL;
    ck_assert_str_eq(request, "{\"ID\":\"7\"}");
    now_ms += scene.delay_ms;
    if (scene.is_replaced)
        own.lease = LEASE + 1;
    const char *text = scene.is_revoked ? "{\"result\":{}}" : "{\"result\":{\"TTL\":\"3\"}}";
    return json_parse(text, strlen(text), NULL);
}

/* Runs one round of each keeper, and returns when the lease then ends, counted from NOW_MS. */
static uint64_t run_keepers(struct scene chosen)
{
    static const struct config config = {.cluster = {.items = urls, .count = 2}};
    scene = chosen;
    now_ms = NOW_MS;
    own.config = &config;
    own.lease = LEASE;
    own.lease_until_ms = NOW_MS + LEFT_MS;
    own.polled_ms = NOW_MS - scene.poll_age_ms;

    ck_assert_int_eq(lease_keepers_start(&own), ST_OK);
    lease_keepers_stop(&own);
    return own.lease_until_ms - NOW_MS;
}

TEST(a_response_just_before_the_end_extends_the_lease)
{
    uint64_t left_ms = run_keepers((struct scene){.delay_ms = LEFT_MS - 100});

    ck_assert_uint_eq(left_ms, RENEWED_MS);
}

TEST(a_leader_that_is_not_yet_stuck_extends_its_lease)
{
    uint64_t left_ms = run_keepers((struct scene){.poll_age_ms = STUCK_MS - 1000});

    ck_assert_uint_eq(left_ms, RENEWED_MS);
}

TEST(a_stuck_leader_does_not_extend_its_lease)
{
    uint64_t left_ms = run_keepers((struct scene){.poll_age_ms = STUCK_MS + 1000});

    ck_assert_uint_eq(left_ms, LEFT_MS);
}

TEST(a_response_after_the_end_does_not_extend_the_lease)
{
    uint64_t left_ms = run_keepers((struct scene){.delay_ms = LEFT_MS});

    ck_assert_uint_eq(left_ms, LEFT_MS);
}

TEST(the_lease_is_not_extended_without_congestion)
{
    uint64_t left_ms = run_keepers((struct scene){.is_calm = true});

    ck_assert_uint_eq(left_ms, LEFT_MS);
}

TEST(a_follower_does_not_extend_its_lease)
{
    uint64_t left_ms = run_keepers((struct scene){.is_follower = true});

    ck_assert_uint_eq(left_ms, LEFT_MS);
}

TEST(a_revoked_lease_is_not_extended)
{
    uint64_t left_ms = run_keepers((struct scene){.is_revoked = true});

    ck_assert_uint_eq(left_ms, LEFT_MS);
}

TEST(a_response_for_the_old_lease_does_not_extend_a_new_lease)
{
    uint64_t left_ms = run_keepers((struct scene){.is_replaced = true});

    ck_assert_uint_eq(left_ms, LEFT_MS);
}

int main(void)
{
    return run_tests();
}
