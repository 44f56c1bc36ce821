/*
 * Starts and stops this master's part in a master cluster, appends the index's commits to the log
 * in etcd, and reports the state of the cluster. member.h describes the threads.
 *
 * If the leader does not know whether an append succeeded, it resends it unchanged for five
 * seconds, and then tells the client that the outcome is unknown. The change takes effect if the
 * append did reach the log. The leader then gives up its lease. If etcd is at its quota, it keeps
 * the lease and refuses writes until there is space, because nobody else could be elected.
 */
#include "master/cluster/cluster.h"

#include <inttypes.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdatomic.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/network/address.h"
#include "common/http/client/http_congestion.h"
#include "common/http/client/http_fetch.h"
#include "common/http/http_tls.h"
#include "master/cluster/etcd.h"
#include "master/cluster/lease_keeper.h"
#include "master/cluster/member.h"
#include "master/index/clock.h"
#include "master/volumes/volumes.h"

enum {
    RETRY_MS = 20,       /* the delay before an append is retried; etcd may be electing a leader */
    POLL_STALE_MS = 3000 /* how long a poll of the leader key is trusted */
};

/* --- the log, as the index uses it --- */

struct append_context {
    struct cluster *cluster;
    uint64_t term;
};

/* Returns true if this master still holds the lease and the term. It is called before each attempt,
 * so at most one attempt outlives the lease, and etcd rejects that attempt. */
static bool may_try(void *arg, bool again)
{
    const struct append_context *context = arg;
    const struct timespec time = {0, RETRY_MS * 1000000L};
    if (again)
        (void)nanosleep(&time, NULL);

    return election_lease(context->cluster) &&
           index_term(context->cluster->master->index) == context->term;
}

/* Appends a commit to the log. It blocks the index's committer thread, so only one append is in
 * progress at a time. */
static enum status append(void *arg, uint64_t term, uint64_t first, uint32_t count,
                          const struct buf *ops)
{
    struct cluster *cluster = arg;
    struct append_context context = {cluster, term};
    struct oplog_leadership leadership = {
        .term = (int64_t)term, .may_try = may_try, .arg = &context};
    struct entry entry = {
        .first = first, .count = count, .ops = buf_text(ops), .ops_len = ops->len};

    leadership.lease = election_lease(cluster);
    if (!leadership.lease || !may_try(&context, false))
        return ST_NOT_LEADER;

    /* From now on, reads wait for this entry, because a follower may apply it before etcd
     * responds. */
    read_slots_note(&cluster->slots, &entry);
    cluster->proposed = entry_last(&entry);
    uint64_t sent_ms = clock_boot_ms();
    enum status st = oplog_append(&cluster->keys, cluster->etcd, &leadership, &entry);

    if (!st) {
        election_extend_read_lease(cluster, sent_ms);
        log_gc_count(cluster, entry_last(&entry), ENTRY_HEADER + ops->len);
    } else if (st == ST_OUTCOME_UNKNOWN || st == ST_NOT_LEADER) {
        thread_wake(&cluster->threads[ELECTION]); /* the index ends the term after these errors */
    } else {
        cluster->proposed = first - 1; /* the entry will never be in the log */
    }
    return st;
}

/* Updates the volume table after a change from the log has set the index entry of a volume. */
static void apply_volume(void *arg, const char *name, const char *value)
{
    struct cluster *cluster = arg;
    struct volume_facts facts;
    volumes_read(&facts, value);
    facts.forgets_id = true; /* even an empty ID in the log entry replaces the volume's ID */
    volumes_set(cluster->master->volumes, name, &facts);
}

const struct index_log *cluster_log(struct cluster *cluster)
{
    return cluster ? &cluster->log : NULL;
}

/* --- This master's address --- */

/* These functions choose the address that a master publishes if it has no --advertise. They replace
 * a wildcard, which would send every other machine to itself. */

/* Returns the address family if `listen` is a wildcard in any spelling, and otherwise AF_UNSPEC. */
static int wildcard_family(const char *listen)
{
    const struct addrinfo hints = {.ai_flags = AI_PASSIVE | AI_NUMERICHOST};
    struct addrinfo *list;
    if (getaddrinfo(listen, "0", &hints, &list))
        return AF_UNSPEC;

    const struct sockaddr_in *v4 = (const void *)list->ai_addr;
    const struct sockaddr_in6 *v6 = (const void *)list->ai_addr;
    int family = list->ai_family;
    bool is_wildcard = family == AF_INET ? v4->sin_addr.s_addr == htonl(INADDR_ANY)
                                         : IN6_IS_ADDR_UNSPECIFIED(&v6->sin6_addr);
    freeaddrinfo(list);
    return is_wildcard ? family : AF_UNSPEC;
}

/* Returns true if the name resolves to an address of this machine. An address counts as local if a
 * socket can be bound to it. */
static bool leads_here(const char *name, int family)
{
    const struct addrinfo hints = {.ai_family = family, .ai_socktype = SOCK_STREAM};
    struct addrinfo *list;
    if (getaddrinfo(name, "0", &hints, &list))
        return false;

    bool found = false;
    for (const struct addrinfo *info = list; info && !found; info = info->ai_next) {
        int fd = socket(info->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
        if (fd < 0)
            continue;
        found = bind(fd, info->ai_addr, info->ai_addrlen) == 0;
        (void)close(fd);
    }
    freeaddrinfo(list);
    return found;
}

/* Returns `listen`, unless that stands for all addresses. Then the result is this machine's host
 * name, which is copied to `name`, or a loopback address if that name does not lead here. This
 * function blocks, and logs its choice. */
static const char *own_address_choose(const char *listen, char name[ADDRESS_HOST_SIZE])
{
    int family = wildcard_family(listen);
    if (family == AF_UNSPEC)
        return listen;

    /* A socket on "::" also accepts IPv4. */
    if (!gethostname(name, ADDRESS_HOST_SIZE) &&
        leads_here(name, family == AF_INET ? AF_INET : AF_UNSPEC)) {
        log_event(LOG_INFO, "cluster",
                  "event=advertising host=%s advice=\"if clients and other masters do not know "
                  "this name, set --advertise\"",
                  name);
        return name;
    }

    log_event(LOG_WARN, "cluster",
              "event=advertising-loopback error=\"the host name does not resolve to this machine, "
              "so other machines cannot find this master\" advice=\"set --advertise\"");
    return family == AF_INET ? "127.0.0.1" : "::1";
}

/* --- starting and stopping --- */

static struct etcd *new_client(const struct cluster *cluster)
{
    const struct config *config = cluster->config;
    return etcd_new(config->cluster.items, config->cluster.count, &config->cluster_tls,
                    cluster->unanswered_ms);
}

enum status cluster_new(struct cluster **to, const struct config *config, struct master *master)
{
    struct cluster *cluster = xcalloc(1, sizeof *cluster);
    (void)pthread_mutex_init(&cluster->lock, NULL);
    cluster->config = config;
    cluster->master = master;
    if (config->cluster_maintain)
        etcd_note_managed();
    cluster->log = (struct index_log){append, read_index_applied, apply_volume, cluster};

    cluster->unanswered_ms = xcalloc(config->cluster.count, sizeof *cluster->unanswered_ms);
    cluster->etcd = new_client(cluster);
    cluster->handover_fetcher = http_fetcher_new();
    cluster->head_fetcher = http_fetcher_new();
    cluster->slots_fetcher = http_fetcher_new();
    cluster->led_ms = loop_now_ms();
    bool has_clients = cluster->etcd && cluster->handover_fetcher && cluster->head_fetcher &&
                       cluster->slots_fetcher;
    enum status st = has_clients ? ST_OK : ST_BUSY;

    if (!st && !oplog_keys_init(&cluster->keys, config->cluster_prefix)) {
        log_event(LOG_ERROR, "cluster",
                  "event=bad-prefix advice=\"use a shorter --cluster-prefix\"");
        st = ST_BAD_REQUEST;
    }
    char why[HTTP_TLS_WHY_SIZE];
    if (!st && !http_tls_check_files(&config->cluster_tls, "--cluster-cert", "--cluster-ca", why)) {
        log_event(LOG_ERROR, "cluster", "event=bad-certificate error=\"%s\"", why);
        st = ST_BAD_REQUEST;
    }

    if (st)
        cluster_free(cluster);
    else
        *to = cluster;
    return st;
}

/* Starts the threads in reverse order, so that the follower thread exists before the threads that
 * wake it. */
static enum status start_threads(struct cluster *cluster)
{
    static void *(*const runs[])(void *) = {
        [ELECTION] = election_run,     [MAINTENANCE] = maintenance_run,
        [HANDOVER] = handover_run,     [MEMBER_KEYS] = member_keys_run,
        [LOG_GC] = log_gc_run,         [SLOT_READS] = slot_reads_run,
        [READ_INDEX] = read_index_run, [FOLLOWER] = follower_run};

    for (int i = THREAD_COUNT; i--;) {
        if (i == MAINTENANCE && !cluster->config->cluster_maintain)
            continue;

        cluster->etcds[i] = new_client(cluster);
        if (!cluster->etcds[i])
            return ST_BUSY;
        if (!thread_spawn(&cluster->threads[i], runs[i], cluster)) {
            etcd_free(cluster->etcds[i]);
            cluster->etcds[i] = NULL;
            return ST_BUSY;
        }
    }
    return ST_OK;
}

enum status cluster_start(struct cluster *cluster, uint16_t port)
{
    const struct config *config = cluster->config;
    char name[ADDRESS_HOST_SIZE];
    size_t size = sizeof cluster->address;
    int len;
    if (config->advertise) {
        len = snprintf(cluster->address, size, "%s", config->advertise);
    } else {
        const char *host = own_address_choose(config->listen, name);
        len = address_format(cluster->address, size, host, port);

        /* If a wildcard was replaced, remember it, so that member_keys.c can delete the position
         * that an earlier release published under that address. */
        if (host != config->listen)
            (void)address_format(cluster->former_address, size, config->listen, port);
    }
    if (len <= 0 || (size_t)len >= size)
        return ST_BAD_REQUEST;

    if (etcd_health_start(cluster) || lease_keepers_start(cluster))
        return ST_BUSY;

    /* If etcd responds, an index that does not belong to this store makes the start fail. Otherwise
     * the follower thread detects the problem later, and the master serves nothing. */
    enum follower_state state;
    enum status st = follower_attach(cluster, cluster->etcd, &state);
    if (!st && state == FOLLOWER_REFUSED)
        return ST_FOREIGN;

    return start_threads(cluster);
}

void cluster_stop(struct cluster *cluster)
{
    if (!cluster)
        return;

    for (int i = 0; i < THREAD_COUNT; i++) {
        struct thread *thread = &cluster->threads[i];
        if (!cluster->etcds[i])
            continue;

        /*
         * Set `stopping` and interrupt the etcd client under one lock. This guarantees two things:
         *
         * - A thread whose request is interrupted always sees `stopping`.
         * - The interrupt cannot arrive after the thread has seen `stopping`. It would otherwise
         *   abort the election thread's final request, which revokes the lease.
         */
        (void)pthread_mutex_lock(&thread->lock);
        thread->stopping = true;
        etcd_interrupt(cluster->etcds[i]);
        (void)pthread_mutex_unlock(&thread->lock);
        thread_stop(thread);
    }

    lease_keepers_stop(cluster);
    etcd_health_stop(cluster);
    read_index_end(cluster);
}

void cluster_free(struct cluster *cluster)
{
    if (!cluster)
        return;

    cluster_stop(cluster);
    for (int i = 0; i < THREAD_COUNT; i++)
        if (cluster->etcds[i]) {
            etcd_free(cluster->etcds[i]);
            thread_release(&cluster->threads[i]);
        }
    etcd_free(cluster->etcd);
    etcd_health_free(cluster);
    http_fetcher_free(cluster->handover_fetcher);
    http_fetcher_free(cluster->head_fetcher);
    http_fetcher_free(cluster->slots_fetcher);
    free((void *)cluster->unanswered_ms);

    buf_free(&cluster->members);
    buf_free(&cluster->masters);
    buf_free(&cluster->known_masters);
    buf_free(&cluster->difference);
    buf_free(&cluster->unreachable);
    buf_free(&cluster->checkers);

    (void)pthread_mutex_destroy(&cluster->lock);
    free(cluster);
}

/* --- queries --- */

/* The lease is checked against the clock, because index_term() may still return a term that expired
 * while this process was frozen. */
uint64_t cluster_term(struct cluster *cluster)
{
    return election_lease(cluster) ? index_term(cluster->master->index) : 0;
}

bool cluster_may_write(struct cluster *cluster)
{
    return cluster_term(cluster) != 0;
}

enum status cluster_refusal(struct cluster *cluster)
{
    return election_is_parked(cluster) ? ST_NO_SPACE : ST_NOT_LEADER;
}

const char *cluster_address(const struct cluster *cluster)
{
    return cluster->address;
}

bool cluster_etcd_is_full(struct cluster *cluster)
{
    return cluster->space_alarm || etcd_is_full();
}

/* Until the epoch has begun, requests to volume servers carry no epoch, and a disk accepts changes
 * only from the epoch that owns it. */
bool cluster_has_epoch(struct cluster *cluster)
{
    struct epoch epoch;
    return cluster_may_write(cluster) && index_epoch(cluster->master->index, &epoch);
}

/* cluster_leader() reports no leader if this returns false. If the last successful poll was long
 * ago, the leader that it found may be gone. It is then better for clients to wait and retry than
 * to be redirected to that address. */
bool cluster_reaches_etcd(struct cluster *cluster)
{
    /* This is read before the clock, because another thread may set it to a later time. */
    uint64_t polled_ms = cluster->polled_ms;
    uint64_t age_ms = loop_now_ms() - polled_ms;
    if (!polled_ms)
        return false;
    if (age_ms < POLL_STALE_MS)
        return true;

    return age_ms < POLL_STALE_MS + HTTP_CONGESTION_GRACE_MS && cluster_is_congested(cluster);
}

bool cluster_is_congested(const struct cluster *cluster)
{
    const struct config *config = cluster->config;
    for (size_t i = 0; i < config->cluster.count; i++) {
        const char *url = config->cluster.items[i];
        struct address address;
        if (!address_parse(&address, url, strlen(url),
                           ADDRESS_ANY_SCHEME | ADDRESS_EXTRAS | ADDRESS_PATH) &&
            http_host_is_congested(address.host))
            return true;
    }
    return false;
}

bool cluster_is_behind(struct cluster *cluster)
{
    return cluster->state == FOLLOWER_ACTIVE &&
           cluster->head > index_sequence(cluster->master->index);
}

bool cluster_is_starting(struct cluster *cluster)
{
    char problem[ETCD_PROBLEM_MAX];
    return !cluster->polled_ms && !etcd_problem(problem);
}

/*
 * Never returns this master's own address. The caller has found that this master is not the leader,
 * so that address would cause a redirect loop. The leader key can have this master's address in
 * these cases:
 *
 * - This master has won the election, but its term has not begun yet.
 * - The key is left over from before this master restarted.
 * - This master gave up its lease, but could not revoke it.
 *
 * Nor does a leader of a refused release count, so that no request is passed on to it.
 */
bool cluster_leader(struct cluster *cluster, char address[CLUSTER_ADDRESS_MAX])
{
    SCOPED_LOCK(&cluster->lock);
    bool is_refused = cluster->awaits_upgrade || (cluster->worst_release == RELEASE_REFUSED &&
                                                  !strcmp(cluster->leader, cluster->worst_master));
    bool known = cluster->leader[0] && strcmp(cluster->leader, cluster->address) != 0 &&
                 cluster_reaches_etcd(cluster) && !is_refused;
    if (known)
        memcpy(address, cluster->leader, CLUSTER_ADDRESS_MAX);
    return known;
}

const char *cluster_why_no_index(struct cluster *cluster)
{
    if (cluster->state == FOLLOWER_REFUSED)
        return "this master's index does not match the history in etcd; see the index-refused "
               "event in the master's log";
    if (cluster->awaits_upgrade)
        return "this master is waiting, because another " RELEASE_REFUSAL ": " RELEASE_UPGRADE_STEP;
    if (cluster->awaits_log)
        return "this master is waiting for another master to create the log in etcd "
               "(--cluster-join)";
    return cluster->state == FOLLOWER_EMPTY ? "this master has no index of the store yet" : NULL;
}

bool cluster_awaits_index(struct cluster *cluster)
{
    return cluster->state != FOLLOWER_REFUSED && !cluster->awaits_upgrade &&
           cluster_why_no_index(cluster);
}

bool cluster_is_attaching(struct cluster *cluster)
{
    return cluster->state == FOLLOWER_ATTACHING;
}

/* A master that has no known leader is not ready, because it could serve only stale reads. */
enum status cluster_ready(struct cluster *cluster)
{
    char other[CLUSTER_ADDRESS_MAX];
    if (!cluster)
        return ST_OK;

    if (cluster->state != FOLLOWER_ACTIVE || !cluster->caught_up)
        return ST_LAGGING;
    return cluster_may_write(cluster) || cluster_leader(cluster, other) ? ST_OK : ST_NOT_LEADER;
}

/* Returns the head of the log. The index may be ahead of the head that was last read from etcd. */
static uint64_t known_head(struct cluster *cluster, uint64_t applied)
{
    uint64_t head = cluster->head;
    return head > applied ? head : applied;
}

bool cluster_has_other_masters(struct cluster *cluster)
{
    return cluster && cluster->member_count > 1;
}

void cluster_fill_status(struct cluster *cluster, struct store_status *status)
{
    struct wire_memory *memory = &status->memory;
    char other[CLUSTER_ADDRESS_MAX];
    char difference[CLUSTER_DIFFERENCE_MAX];
    const char *leader = "";
    if (!cluster)
        return;

    uint64_t applied = index_sequence(cluster->master->index), head = known_head(cluster, applied);
    if (cluster_may_write(cluster) || election_is_parked(cluster))
        leader = cluster->address;
    else if (cluster_leader(cluster, other))
        leader = other;

    status->has_cluster = true;
    status->cluster = (struct status_cluster){
        .role = follower_role(cluster),
        .address = cluster->address,
        .leader = wire_copy(memory, leader),
        .term = index_term(cluster->master->index),
        .head = head,
        .applied = applied,
        .synced = cluster->synced,
        .lag = head - applied,
        .options_differ =
            cluster_options_differ(cluster, difference) ? wire_copy(memory, difference) : ""};

    (void)pthread_mutex_lock(&cluster->lock);
    status->cluster.members_json = wire_copy(memory, buf_text(&cluster->members));
    (void)pthread_mutex_unlock(&cluster->lock);
    etcd_health_fill_status(cluster, status);
}

void cluster_metrics(struct cluster *cluster, struct buf *out)
{
    if (!cluster)
        return;

    uint64_t applied = index_sequence(cluster->master->index), head = known_head(cluster, applied);
    const struct {
        const char *name, *help;
        uint64_t value;
    } gauges[] = {
        {"writer", "1 if this master is the leader, otherwise 0.", cluster_may_write(cluster)},
        {"head", "Sequence number of the last change in the log.", head},
        {"applied", "Sequence number of the last change applied to this index.", applied},
        {"lag", "Number of changes in the log that this master has not applied yet.",
         head - applied},
        {"synced", "Sequence number up to which the index is synced to disk.", cluster->synced},
    };

    for (size_t i = 0; i < countof(gauges); i++)
        buf_addf(out,
                 "# HELP larder_cluster_%s %s\n# TYPE larder_cluster_%s gauge\n"
                 "larder_cluster_%s %" PRIu64 "\n",
                 gauges[i].name, gauges[i].help, gauges[i].name, gauges[i].name, gauges[i].value);
}
