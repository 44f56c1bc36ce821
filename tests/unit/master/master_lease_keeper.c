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

static const struct scene {
    unsigned left_ms;     /* the expected end of the lease, counted from NOW_MS */
    unsigned poll_age_ms; /* the time since the leader's last successful poll of etcd */
    unsigned delay_ms;    /* how long etcd takes to respond */
    bool is_calm, is_follower, is_revoked, is_replaced;
} scenes[] = {
    {RENEWED_MS, .delay_ms = 900},      /* The response arrives just in time. */
    {RENEWED_MS, .poll_age_ms = 14000}, /* A leader counts as stuck only after 15 seconds. */
    {LEFT_MS, .poll_age_ms = 16000},    /* The leader is stuck. */
    {LEFT_MS, .delay_ms = LEFT_MS},     /* The lease ends before the response arrives. */
    {LEFT_MS, .is_calm = true},         /* The network is not congested. */
    {LEFT_MS, .is_follower = true},     /* This master is not the leader. */
    {LEFT_MS, .is_revoked = true},      /* etcd no longer has the lease. */
    {LEFT_MS, .is_replaced = true},     /* The master gets another lease during the request. */
};

static const struct scene *scene;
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
bool thread_pause(struct thread *thread, unsigned ms UNUSED)
{
    bool stops = !thread->woken;
    thread->woken = false;
    return stops;
}

void thread_stop(struct thread *thread UNUSED)
{
}

void thread_release(struct thread *thread UNUSED)
{
}

int64_t election_lease(struct cluster *cluster)
{
    return now_ms < cluster->lease_until_ms ? cluster->lease : 0;
}

bool cluster_may_write(struct cluster *cluster UNUSED)
{
    return !scene->is_follower;
}

bool cluster_is_congested(const struct cluster *cluster UNUSED)
{
    return !scene->is_calm;
}

struct etcd {
    bool responds;
};

struct etcd *etcd_new(char *const *endpoints, size_t count UNUSED,
                      const struct http_tls_files *tls UNUSED,
                      const _Atomic uint64_t *unanswered_ms UNUSED)
{
    static struct etcd members[] = {{false}, {true}};
    return &members[endpoints - urls];
}

void etcd_interrupt(struct etcd *etcd UNUSED)
{
}

void etcd_free(struct etcd *etcd UNUSED)
{
}

struct json *etcd_call(struct etcd *etcd, const char *path, const char *request, unsigned ms UNUSED)
{
    if (!etcd->responds || strcmp(path, "lease/keepalive") != 0)
        return NULL;
    ck_assert_str_eq(request, "{\"ID\":\"7\"}");
    now_ms += scene->delay_ms;
    own.lease += scene->is_replaced;
    const char *text = scene->is_revoked ? "{\"result\":{}}" : "{\"result\":{\"TTL\":\"3\"}}";
    return json_parse(text, strlen(text), NULL);
}

START_TEST(only_a_valid_lease_of_a_working_leader_is_extended)
{
    static const struct config config = {.cluster = {.items = urls, .count = 2}};
    scene = &scenes[_i];
    now_ms = NOW_MS;
    own.config = &config;
    own.lease = LEASE;
    own.lease_until_ms = NOW_MS + LEFT_MS;
    own.polled_ms = NOW_MS - scene->poll_age_ms;
    ck_assert_int_eq(lease_keepers_start(&own), ST_OK);
    lease_keepers_stop(&own);
    ck_assert_uint_eq(own.lease_until_ms, NOW_MS + scene->left_ms);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("master_lease_keeper");
    TCase *tcase = suite_case(suite, "rounds", (const TTest *const[]){NULL});
    tcase_add_loop_test(tcase, only_a_valid_lease_of_a_working_leader_is_extended, 0,
                        sizeof scenes / sizeof *scenes);
    return suite_run(suite);
}
