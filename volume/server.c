/*
 * Starts and stops the parts of a volume server.
 *
 * A lane is an event loop with its own thread and HTTP server. All lanes listen on the same port.
 * The parts are started in this order:
 *
 * 1. The disk queues, and the volume's directory with its subvolumes.
 * 2. The state that requests share (service.h).
 * 3. The lanes.
 * 4. The scrub.
 * 5. The periodic disk checks and the registration with masters, both on lane 0.
 * 6. The lanes' threads.
 *
 * Stopping is separate from freeing. If a request or a thread is still stuck when server_stop()
 * gives up, memory may be in use, and the process must exit without calling server_free().
 */
#include "volume/server.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/beat.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/memory_budget.h"
#include "common/base/pool.h"
#include "common/base/thread.h"
#include "common/gather/slow_sources.h"
#include "common/http/client/http_client.h"
#include "common/http/http_local.h"
#include "common/http/server/http_latency.h"
#include "common/http/server/http_server.h"
#include "volume/config.h"
#include "volume/disk/buffer_pool.h"
#include "volume/disk/disk_queue.h"
#include "volume/disk/empty_directories.h"
#include "volume/disk/owner.h"
#include "volume/disk/subvolumes.h"
#include "volume/gather/missing.h"
#include "volume/gather/peers.h"
#include "volume/masters/access_list.h"
#include "volume/masters/lookup.h"
#include "volume/masters/register.h"
#include "volume/masters/shard_list.h"
#include "volume/masters/stop_notice.h"
#include "volume/masters/store_name.h"
#include "volume/objects/backfill.h"
#include "volume/objects/deposits.h"
#include "volume/objects/early_join.h"
#include "volume/objects/verified_cache.h"
#include "volume/requests/hold.h"
#include "volume/requests/metrics.h"
#include "volume/requests/requests.h"
#include "volume/scrub/scrub.h"
#include "volume/service.h"

enum {
    DRAIN_POLL_MS = 10,
    /* How long shutdown waits for the scrub. This exceeds the timeout of an MD5 lookup, because the
     * scrub may be waiting for one. */
    SCRUB_STOP_MS = 3000,
    /* extra wait at shutdown if a disk check is syncing a write stamp or an owner file */
    STAMP_STOP_MS = 3000,
    CHECKS = 64, /* limit on concurrent disk checks (struct check); each hung disk occupies one */
    CHECK_EVERY_MS = 1000,  /* interval between checks */
    CHECK_SLOW_MS = 2000,   /* a check that runs this long no longer delays the next one */
    CHECK_FIRST_MS = 10000, /* how long startup waits for a hung disk */
    CHECK_STOP_MS = 2000,   /* how long shutdown waits for disk checks, and for early joins */
    ADMIN_RESERVE = 16,     /* see `admin_reserve` in struct http_server_options */
    IDLE_CONNECTIONS = 64,  /* connections to other volume servers that a lane keeps open */
    JOBS_PER_THREAD = 64,   /* limit on a disk's waiting jobs, per I/O thread */
    MEMORY_BUDGET_BYTES = 64 * 1024 * 1024
};

/* An event loop with its thread and HTTP server. */
struct lane {
    struct server *server;
    struct service_lane shared; /* the part that requests can access */
    pthread_t thread;
    bool running;
    struct loop_message drain;     /* posted by server_stop() */
    struct loop_timer *idle_timer; /* polls for the end of the last request at shutdown */
    bool idle; /* all requests finished in time; read after the thread is joined */
};

/* One check of all disks. If its thread hangs on a disk, a later check skips that disk and covers
 * the rest. */
struct check {
    struct server *server;
    struct pool_job job;
    atomic_uint_least64_t since; /* loop_now_ms() when it began; 0 if it is not in progress */
};

struct server {
    struct service service;         /* the part that requests can access */
    struct registrar *registrar;    /* runs on lane 0; NULL without --master */
    struct loop_timer *check_timer; /* runs on lane 0 */
    struct loop_timer *owner_timer; /* runs on lane 0 */
    struct memory_budget budget, bodies;
    struct pool *check_pool;
    struct check checks[CHECKS];
    uint64_t drain_until; /* loop_now_ms() at which the loops stop even if they are busy */
    unsigned lanes;
    struct lane lane[];
};

/* --- Periodic checks --- */

static void tick_owners(void *arg)
{
    struct server *server = arg;
    loop_timer_set(server->owner_timer, beat_delay_ms(OWNERS_TICK_MS));
    owners_tick(server->service.disks);
}

static void check_disks(void *arg)
{
    struct check *check = arg;
    struct server *server = check->server;
    buffer_pool_shrink(server->service.chunks); /* first, because the calls below can hang */
    buffer_pool_shrink(server->service.huge_chunks);
    subvolumes_check(server->service.disks);
    scrub_update_disks(server->service.scrub);
    shard_list_enforce(server->service.shards);
    empty_directories_sweep(server->service.disks);
    atomic_store(&check->since, 0);
}

/* Starts a check, unless a recent one is still in progress or all slots are occupied by hung
 * checks. */
static void start_check(void *arg)
{
    struct server *server = arg;
    struct check *next = NULL;
    uint64_t now = loop_now_ms();

    loop_timer_set(server->check_timer, beat_delay_ms(CHECK_EVERY_MS));
    deposits_expire(server->service.deposits, now);

    for (struct check *check = server->checks; check < server->checks + CHECKS; check++) {
        uint64_t since = atomic_load(&check->since);
        if (since != 0 && now - since < CHECK_SLOW_MS)
            return;
        if (since == 0)
            next = check;
    }
    if (!next)
        return;

    next->server = server;
    next->job = (struct pool_job){.run = check_disks, .arg = next};
    atomic_store(&next->since, now);
    pool_continue(server->check_pool, &next->job);
}

/* Waits for the checks in progress. Returns false if they do not all end within `timeout_ms`. */
static bool wait_for_checks(struct server *server, unsigned timeout_ms)
{
    const struct timespec moment = {.tv_nsec = 1000000};
    uint64_t until = loop_now_ms() + timeout_ms;
    for (unsigned i = 0; i < CHECKS; i++)
        while (atomic_load(&server->checks[i].since) != 0) {
            if (loop_now_ms() >= until)
                return false;
            (void)nanosleep(&moment, NULL);
        }
    return true;
}

/* --- Starting --- */

static void handle_request(struct http_request *req, void *arg)
{
    const struct lane *lane = arg;
    routes_handle(req, &lane->server->service);
}

static void note_response(struct http_request *req, void *arg)
{
    const struct lane *lane = arg;
    metrics_record_response(&lane->server->service, lane->shared.latency, req);
}

/* Starts a lane's HTTP server. The first lane binds the port exclusively, so that a second process
 * cannot share it. --max-connections is divided evenly among the lanes, rounding up. */
static enum status start_lane(struct server *server, unsigned i, uint16_t port)
{
    const struct config *config = server->service.config;
    struct lane *lane = &server->lane[i];
    unsigned share = (config->max_connections + server->lanes - 1) / server->lanes;

    struct http_server_options options = {
        .loop = lane->shared.loop,
        .listen = config->listen,
        .port = port,
        .exclusive = i == 0,
        .handler = handle_request,
        .on_response = note_response,
        .arg = lane,
        .name = "larder-volume",
        .max_connections = share,
        .admin_reserve = ADMIN_RESERVE,
        .body_timeout_ms = config->upload_pause_ms,
        .write_timeout_ms = config->download_pause_ms,
    };
    return http_server_start(&lane->shared.http, &options);
}

/* Gives each lane a Unix socket. A volume whose --base has a path gets none, because it may share
 * its HOST:PORT with other volumes behind a proxy. Neither does a process with very few
 * descriptors, which needs them for its disks. */
static void listen_locally(struct server *server)
{
    enum { FEW_DESCRIPTORS = 256 };
    const struct config *config = server->service.config;
    if (!config->socket_dir || *config->base_path || sysconf(_SC_OPEN_MAX) < FEW_DESCRIPTORS)
        return;

    char *base = config_base(config, server_port(server));
    int fd = 0;
    for (unsigned i = 0; i < server->lanes; i++) {
        fd = http_local_listen(base, i);
        if (fd < 0)
            break;
        http_server_add_local(server->lane[i].shared.http, fd);
    }
    if (fd < 0)
        log_event(LOG_INFO, "volume",
                  "socket_dir=\"%s\" error=\"cannot listen there, so TCP is used: %s\"",
                  config->socket_dir,
                  errno == EPERM ? "it must be a directory to which only this user can write"
                                 : strerror(errno));
    free(base);
}

static void stop_if_idle(void *arg);

static enum status make_lanes(struct server *server)
{
    server->service.lanes = &server->lane[0].shared;
    for (unsigned i = 0; i < server->lanes; i++) {
        struct lane *lane = &server->lane[i];
        lane->server = server;
        lane->shared.next = i + 1 < server->lanes ? &server->lane[i + 1].shared : NULL;
        lane->shared.loop = loop_new();
        lane->shared.latency = http_latency_new();
        if (!lane->shared.loop)
            return ST_BUSY;

        lane->idle_timer = loop_timer_new(lane->shared.loop, stop_if_idle, lane);
        lane->shared.client = http_client_new(lane->shared.loop, IDLE_CONNECTIONS);
        lane->shared.missing = missing_new(lane->shared.client, server->service.masters);
        if (!lane->shared.client)
            return ST_BUSY;

        /* With --port 0, the other lanes must use the port that the first one got. */
        uint16_t port = i ? server_port(server) : (uint16_t)server->service.config->port;
        enum status st = start_lane(server, i, port);
        if (st)
            return st;
    }
    listen_locally(server);
    return ST_OK;
}

static void *run_lane(void *arg)
{
    struct lane *lane = arg;
    loop_run(lane->shared.loop);
    return NULL;
}

static bool start_threads(struct server *server)
{
    bool ok = true;
    for (unsigned i = 0; i < server->lanes && ok; i++) {
        struct lane *lane = &server->lane[i];
        ok = thread_start(&lane->thread, run_lane, lane);
        lane->running = ok;
    }
    return ok;
}

static enum status start_scrub(struct server *server)
{
    const uint64_t day_ms = 24ULL * 3600 * 1000;
    struct scrub_options options = {
        .disks = server->service.disks,
        .counters = &server->service.counters,
        .masters = server->service.masters,
        .lookups = server->service.lookups,
        .base = config_base(server->service.config, server_port(server)),
        .period_ms = server->service.config->scrub_days * day_ms,
        .hours = server->service.config->wake_hours,
    };

    server->service.scrub = scrub_new(&options);
    return server->service.scrub ? ST_OK : ST_BUSY;
}

/* Checks the disks for the first time, and starts the periodic checks and the registration. */
static enum status start_services(struct server *server)
{
    struct loop *loop = server->lane[0].shared.loop;
    server->check_pool = pool_new(CHECKS, CHECKS);
    server->check_timer = loop_timer_new(loop, start_check, server);
    server->owner_timer = loop_timer_new(loop, tick_owners, server);
    if (!server->check_pool)
        return ST_BUSY;

    tick_owners(server);

    /* The event loop is not running yet, so the checks are started directly. */
    uint64_t until = loop_now_ms() + CHECK_FIRST_MS;
    do
        start_check(server);
    while (!wait_for_checks(server, CHECK_EVERY_MS) && loop_now_ms() < until);

    if (server->service.config->masters.count == 0)
        return ST_OK;
    server->registrar = registrar_new(loop, server->service.config, server->service.masters,
                                      subvolumes_id(server->service.disks), server_port(server));
    return server->registrar ? ST_OK : ST_BUSY;
}

#define NO_RESOURCES "too few open files or threads are allowed; raise 'ulimit -n' or 'ulimit -u'"

static enum status open_directory(struct server *server, const struct disk *disk)
{
    const struct config *config = server->service.config;
    unsigned threads = config->pool_threads;
    char *error = NULL;

    server->service.queues =
        disk_queues_new(threads, (size_t)threads * JOBS_PER_THREAD, flow_run_batch);
    struct subvolumes_options options = {
        .dir = config->dir,
        .disk = disk,
        .queues = server->service.queues,
        .reserve = config->reserve,
        .sync = config->sync == CONFIG_SYNC_FULL,
        .spin_up_ms = wake_hours_spin_up_ms(config->wake_hours),
    };

    if (!options.queues) {
        (void)fprintf(stderr, "larder-volume: cannot start: " NO_RESOURCES "\n");
        return ST_BUSY;
    }

    enum status st = subvolumes_open(&server->service.disks, &options, &error);
    if (st)
        (void)fprintf(stderr, "larder-volume: %s\n", error ? error : status_text(st));
    free(error);
    return st;
}

/* Creates the state that requests share. The volume's directory must be open. */
static enum status make_service(struct server *server)
{
    struct service *service = &server->service;
    int meta_fd = subvolumes_meta_fd(service->disks);
    service->name = store_name_new(meta_fd);
    service->pulls = pulls_new();
    service->masters = access_list_new(&service->config->masters, meta_fd);
    service->shards = shard_list_new(service->disks, service->masters);
    service->lookups = lookups_new(service->masters);
    service->peers = peers_new(meta_fd);
    service->slow = slow_sources_new();
    service->holds = holds_new();
    service->verified = verified_cache_new();
    server->budget.total = server->bodies.total = MEMORY_BUDGET_BYTES;
    service->budget = &server->budget;
    service->bodies = &server->bodies;
    service->chunks = put_chunks_new();
    service->huge_chunks = put_huge_chunks_new();
    service->backfills = backfills_new();
    service->early_joins = early_joins_new(service->backfills);
    service->deposits = deposits_new();

    return service->pulls && service->lookups ? ST_OK : ST_BUSY;
}

/* Starts all parts. After a failure, exactly one error has been printed. */
static enum status start_all(struct server *server, const struct disk *disk)
{
    enum status st = open_directory(server, disk);
    if (st)
        return st;

    st = make_service(server);
    if (!st)
        st = make_lanes(server);
    if (st == ST_IO)
        return st; /* the HTTP server has printed the error */

    if (!st)
        st = start_scrub(server);
    if (!st)
        st = start_services(server);
    if (!st && !start_threads(server))
        st = ST_BUSY;

    if (st)
        (void)fprintf(stderr, "larder-volume: cannot start on %s port %u: %s\n",
                      server->service.config->listen, server->service.config->port,
                      st == ST_BUSY ? NO_RESOURCES : status_text(st));
    return st;
}

enum status server_start(struct server **server, const struct config *config,
                         const struct disk *disk)
{
    struct server *new = xcalloc(1, sizeof *new + config->threads * sizeof new->lane[0]);
    new->service.config = config;
    new->lanes = config->threads;
    new->service.started_ms = loop_wall_ms();
    enum status st = start_all(new, disk);
    if (st) {
        if (server_stop(new, 0))
            server_free(new);
        return st;
    }

    log_event(LOG_INFO, "volume", "listen=%s port=%u dir=\"%s\" id=%s threads=%u", config->listen,
              server_port(new), config->dir, subvolumes_id(new->service.disks), config->threads);
    *server = new;
    return ST_OK;
}

/* --- Stopping --- */

void server_announce_stop(struct server *server)
{
    stop_notice_give(&server->service);
}

static void stop_if_idle(void *arg)
{
    struct lane *lane = arg;
    lane->idle = http_server_idle(lane->shared.http);
    if (lane->idle || loop_now_ms() >= lane->server->drain_until)
        loop_stop(lane->shared.loop);
    else
        loop_timer_set(lane->idle_timer, DRAIN_POLL_MS);
}

/* Begins the shutdown of a lane. It stops registering, stops accepting connections, and waits for
 * the requests in progress. */
static void drain_lane(void *arg)
{
    struct lane *lane = arg;
    struct server *server = lane->server;
    if (lane == &server->lane[0]) {
        registrar_free(server->registrar);
        server->registrar = NULL;
    }

    lane->shared.is_stopping = true;
    http_server_drain(lane->shared.http);
    stop_if_idle(lane);
}

bool server_stop(struct server *server, unsigned timeout_ms)
{
    bool idle = true;

    server->drain_until = loop_now_ms() + timeout_ms;
    if (server->service.pulls)
        pulls_stop(server->service.pulls);
    if (server->service.early_joins)
        early_joins_stop(server->service.early_joins);

    for (unsigned i = 0; i < server->lanes; i++) {
        struct lane *lane = &server->lane[i];
        lane->drain = (struct loop_message){.fn = drain_lane, .arg = lane};
        if (lane->running)
            loop_post(lane->shared.loop, &lane->drain);
    }

    for (unsigned i = 0; i < server->lanes; i++) {
        struct lane *lane = &server->lane[i];
        if (!lane->running)
            continue;
        (void)pthread_join(lane->thread, NULL);
        lane->running = false;
        idle = idle && lane->idle;
    }

    if (idle && server->service.early_joins)
        idle = early_joins_wait(server->service.early_joins, CHECK_STOP_MS);

    bool checked = wait_for_checks(server, CHECK_STOP_MS);
    if (!checked && disk_queues_stamping(server->service.queues))
        checked = wait_for_checks(server, STAMP_STOP_MS);

    if (idle && checked && server->service.disks)
        owners_save(server->service.disks);

    bool scrub_stopped = scrub_stop(server->service.scrub, SCRUB_STOP_MS);
    return scrub_stopped && checked && idle;
}

void server_free(struct server *server)
{
    if (!server)
        return;

    /* Free the thread pools before the event loops. Freeing a pool waits for its jobs, and a
     * finished job posts a message to its loop, so the loop must still exist. loop_free() then
     * delivers those messages. */
    pool_free(server->check_pool);
    pulls_free(server->service.pulls);
    lookups_free(server->service.lookups);
    early_joins_free(server->service.early_joins);
    deposits_free(server->service.deposits);
    disk_queues_free(server->service.queues);

    registrar_free(server->registrar);
    loop_timer_free(server->check_timer);
    loop_timer_free(server->owner_timer);

    for (unsigned i = 0; i < server->lanes; i++) {
        struct lane *lane = &server->lane[i];
        http_server_free(lane->shared.http);
        missing_free(lane->shared.missing);
        http_client_free(lane->shared.client);
        loop_timer_free(lane->idle_timer);
        loop_free(lane->shared.loop);
        free(lane->shared.latency);
    }

    scrub_free(server->service.scrub);
    shard_list_free(server->service.shards);
    access_list_free(server->service.masters);
    peers_free(server->service.peers);
    slow_sources_free(server->service.slow);
    holds_free(server->service.holds);
    verified_cache_free(server->service.verified);
    backfills_free(server->service.backfills);
    buffer_pool_free(server->service.chunks);
    buffer_pool_free(server->service.huge_chunks);
    store_name_free(server->service.name);
    subvolumes_free(server->service.disks);
    free(server);
}

uint16_t server_port(const struct server *server)
{
    return http_server_port(server->lane[0].shared.http);
}
