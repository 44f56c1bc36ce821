/*
 * Implements `larder bench`, a load generator for larder and for ordinary web servers. This file
 * has the command line and the threads. benchplan.c defines the keys and contents, benchclient.c
 * performs the operations, and benchreport.c collects and prints the results.
 *
 * The main thread only watches for signals and shows progress. Each worker thread has its own epoll
 * instance and a share of the clients. The workers share only `struct run`, in which only atomic
 * members change, so a request takes no locks.
 *
 * There are two modes:
 *
 * - In a closed loop, a client starts its next operation as soon as the previous one ends.
 * - In an open loop (--rate), operation k is due at start + k / rate, regardless of earlier
 *   operations. If no client is free at that time, it starts later, but its latency is still
 *   measured from the due time. A stalled server therefore shows up in the latency of every
 *   operation that it delayed, which avoids "coordinated omission". Operations that never start are
 *   counted as missed.
 */
#include <pthread.h>
#include <stdatomic.h>
#include <stdcountof.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/options/options.h"
#include "common/base/text.h"
#include "common/base/thread.h"
#include "common/format/network/address.h"
#include "common/format/network/scheme.h"
#include "common/format/placement/shard_map.h"
#include "common/http/client/http_fetch.h"
#include "common/http/http_tls.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/bench/benchclient.h"
#include "tools/larder/bench/benchplan.h"
#include "tools/larder/bench/benchreport.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/proxy.h"

/* Each client needs its own local port to connect to a server, so CLIENTS_MAX is below the number
 * of those ports, roughly 28,000 (ip_local_port_range). EVENTS is the most events per epoll_wait().
 * TICK_MS is the interval between checks for timeouts, and the longest delay before a worker
 * notices a stop. */
enum {
    CLIENTS_MAX = 20000,
    THREADS_MAX = 64,
    KEYS_DEFAULT = 1000,
    SECONDS_DEFAULT = 10,
    EVENTS = 256,
    TICK_MS = 50
};
#define SECOND_NS 1000000000ULL
#define MS_NS     1000000ULL

/* The state that all threads share. Relaxed atomics are sufficient, because they publish no other
 * data, and the statistics are read only after the threads are joined. */
struct run {
    const struct benchplan *plan;
    struct benchserver server;
    uint64_t start_ns; /* The start time, on the clock of bench_now(). */
    /* No operation starts after this time. It is UINT64_MAX if there is no limit. */
    uint64_t end_ns;
    /* The number that the next operation gets. Several workers may take a number at once, so this
     * can end up higher than the plan's `count`. No operation starts with a number that high. */
    atomic_uint_fast64_t begun;
    atomic_uint working; /* The number of workers that have not finished. */
    atomic_bool stop;    /* Set to stop immediately. Operations in progress are not counted. */
};

/* The state of one worker thread. No other thread accesses it while the worker runs. */
struct worker {
    pthread_t id;
    struct run *run;
    unsigned number;    /* The worker's index, starting at 0. */
    uint64_t due_count; /* The number of operations that this worker has started. */
    uint64_t random;    /* The state of bench_random(), for --order=random. */
    uint64_t ticked_ns; /* The time of the last check for timeouts. */
    int timer;          /* A timerfd that fires when the next operation is due in an open loop. */
    uint64_t timer_ns;  /* The time for which the timer is set. */
    struct benchstats stats;
    struct benchthread thread;
};

/* --- Scheduling operations --- */

/* Returns the time at which this worker's operation k is due. The operations are assigned to the
 * workers round-robin, so the workers need no coordination. The time is computed from the start,
 * with seconds and the remainder kept separate, to avoid accumulated rounding errors and
 * overflow. */
static uint64_t due_ns(const struct worker *worker, uint64_t k)
{
    const struct benchplan *plan = worker->run->plan;
    uint64_t n = k * plan->threads + worker->number;
    return worker->run->start_ns + n / plan->rate * SECOND_NS +
           n % plan->rate * SECOND_NS / plan->rate;
}

/* Returns true if no more operations will start. */
static bool is_finished(const struct worker *worker)
{
    const struct run *run = worker->run;
    return atomic_load_explicit(&run->stop, memory_order_relaxed) ||
           worker->thread.now_ns >= run->end_ns ||
           (run->plan->count &&
            atomic_load_explicit(&run->begun, memory_order_relaxed) >= run->plan->count);
}

/*
 * Starts the operations that are due, as long as clients are free. It is called whenever a client
 * may have become free.
 *
 * In sequential order, the operation's number selects the key, so the workers together use each key
 * once per pass. Overdue operations start oldest first.
 *
 * If the next operation is not due yet, this function sets the worker's timer for it. The timeout
 * of epoll_wait() is too coarse for that: it has a resolution of one millisecond, and a late start
 * would be counted as latency.
 */
static void begin_due(struct worker *worker)
{
    struct run *run = worker->run;
    const struct benchplan *plan = run->plan;
    struct benchthread *thread = &worker->thread;

    while (thread->idle && !is_finished(worker)) {
        uint64_t ns = plan->rate ? due_ns(worker, worker->due_count) : thread->now_ns;
        if (ns > thread->now_ns) {
            struct itimerspec at = {.it_value = {(time_t)(ns / SECOND_NS), (long)(ns % SECOND_NS)}};
            if (worker->timer_ns != ns)
                (void)timerfd_settime(worker->timer, TFD_TIMER_ABSTIME, &at, NULL);
            worker->timer_ns = ns;
            return;
        }

        uint64_t number = atomic_fetch_add_explicit(&run->begun, 1, memory_order_relaxed);
        if (plan->count && number >= plan->count)
            return;

        worker->due_count++;
        uint64_t key = plan->random ? bench_random(&worker->random) : number;
        benchclient_start(thread, number, plan->keys ? key % plan->keys : key, ns);
    }
}

/* Counts the operations that were due before the end but never got a free client. There are none if
 * --count ended the run. The number due is rounded down, so that a run without misses reports 0. */
static void count_missed(struct worker *worker)
{
    const struct run *run = worker->run;
    const struct benchplan *plan = run->plan;
    uint64_t now = worker->thread.now_ns;
    uint64_t end = run->end_ns < now ? run->end_ns : now;
    if (!plan->rate || (plan->count && atomic_load(&run->begun) >= plan->count))
        return;

    double seconds = (double)(end - run->start_ns) / 1e9;
    uint64_t total = (uint64_t)(seconds * (double)plan->rate) / plan->threads;
    if (total > worker->due_count)
        worker->stats.missed = total - worker->due_count;
}

/* --- Worker threads --- */

/* Returns the CPU time of this thread, including system time, which is the larger part. */
static uint64_t cpu_ns(void)
{
    struct rusage used;
    (void)getrusage(RUSAGE_THREAD, &used);
    return ((uint64_t)used.ru_utime.tv_sec + (uint64_t)used.ru_stime.tv_sec) * SECOND_NS +
           ((uint64_t)used.ru_utime.tv_usec + (uint64_t)used.ru_stime.tv_usec) * 1000;
}

/* Runs one iteration of the event loop. The timer's event is the one whose pointer is NULL.
 * Timeouts and pauses are checked only every TICK_MS. */
static void poll_events(struct worker *worker)
{
    struct benchthread *thread = &worker->thread;
    struct epoll_event events[EVENTS];
    int count = epoll_wait(thread->epoll, events, EVENTS, TICK_MS);
    thread->now_ns = bench_now();

    for (int i = 0; i < count; i++) {
        uint64_t expired;
        if (events[i].data.ptr)
            benchclient_event(events[i].data.ptr, events[i].events);
        else
            (void)!read(worker->timer, &expired, sizeof expired);
        begin_due(worker);
    }

    if (thread->now_ns - worker->ticked_ns >= TICK_MS * MS_NS) {
        worker->ticked_ns = thread->now_ns;
        benchthread_tick(thread);
        begin_due(worker);
    }
}

/* Runs until the last operation has ended, or until the run is stopped. The clients need no
 * staggered start: they drift apart in a closed loop, and the due times pace them in an open
 * loop. */
static void *worker_main(void *arg)
{
    struct worker *worker = arg;
    struct run *run = worker->run;
    struct benchthread *thread = &worker->thread;
    uint64_t cpu = cpu_ns();

    thread->now_ns = bench_now();
    begin_due(worker);
    while (!atomic_load_explicit(&run->stop, memory_order_relaxed) &&
           !(is_finished(worker) && thread->idle_count == thread->client_count))
        poll_events(worker);

    count_missed(worker);
    worker->stats.cpu_ns = cpu_ns() - cpu;
    atomic_fetch_sub(&run->working, 1);
    return NULL;
}

static void worker_free(struct worker *worker)
{
    if (!worker)
        return;
    benchthread_clear(&worker->thread);
    if (worker->timer >= 0)
        (void)close(worker->timer);
    free(worker);
}

/* Creates a worker with its clients. Returns NULL if file descriptors run out. */
static struct worker *worker_new(struct run *run, unsigned number, unsigned clients)
{
    struct epoll_event event = {.events = EPOLLIN, .data = {.ptr = NULL}};
    struct worker *worker = xcalloc(1, sizeof *worker);

    worker->run = run;
    worker->number = number;
    worker->random = run->plan->seed + number;
    worker->timer = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);

    worker->thread.plan = run->plan;
    worker->thread.stats = &worker->stats;
    worker->thread.servers[0] = run->server;
    worker->thread.server_count = 1;

    bool ready = benchthread_begin(&worker->thread, clients);
    if (ready && worker->timer >= 0 &&
        epoll_ctl(worker->thread.epoll, EPOLL_CTL_ADD, worker->timer, &event) == 0)
        return worker;

    worker_free(worker);
    return NULL;
}

/* --- Running the benchmark --- */

/*
 * Runs the workers until they finish or a signal arrives. If a thread cannot be started, it stops
 * the others and returns false, so that no result comes from fewer threads than requested.
 *
 * The main thread polls, because a signal handler cannot wake a condition variable. The delay of up
 * to 10 ms is not part of the results.
 */
static bool run_workers(struct run *run, struct worker **workers, unsigned count)
{
    const struct benchplan *plan = run->plan;
    struct progress *progress =
        output_is_terminal() ? progress_new("running", "operations", plan->count) : NULL;
    unsigned started = 0;

    run->start_ns = bench_now();
    run->end_ns = plan->duration_ms ? run->start_ns + plan->duration_ms * MS_NS : UINT64_MAX;
    atomic_store(&run->working, count);
    for (; started < count; started++)
        if (!thread_start(&workers[started]->id, worker_main, workers[started]))
            break;

    for (int i = 1; started == count && atomic_load(&run->working) && !interrupt_seen(); i++) {
        interrupt_sleep(10);
        uint64_t begun = atomic_load(&run->begun);
        /* Update only once per second, because the terminal competes for the same processors. */
        if (progress && i % 100 == 0)
            progress_set(progress, plan->count && begun > plan->count ? plan->count : begun,
                         plan->count);
    }

    if (atomic_load(&run->working))
        atomic_store(&run->stop, true);
    progress_free(progress);
    for (unsigned i = 0; i < started; i++)
        (void)pthread_join(workers[i]->id, NULL);

    if (started < count)
        output_error("bench: could not start %u threads", count);
    return started == count;
}

/* Prints the report, and returns the exit status. The elapsed time ends when the last operation
 * ended, and not when the workers exited. A worker may wait up to TICK_MS before it exits, which
 * would make a short run look slower. If the run was interrupted, the elapsed time ends now. */
static int report(const struct run *run, struct worker **workers, bool json)
{
    static struct benchstats total; /* Too large for the stack. */
    SCOPED_BUF out = {};
    bool interrupted = atomic_load(&run->stop);

    for (unsigned i = 0; i < run->plan->threads; i++)
        benchstats_merge(&total, &workers[i]->stats);

    uint64_t last = interrupted ? bench_now() : total.last_ns;
    uint64_t elapsed = last > run->start_ns ? last - run->start_ns : 0;
    benchreport(run->plan, &total, elapsed, interrupted, json, &out);
    output_bytes(buf_text(&out), out.len);

    bool good = !total.errors && total.operations;
    if (!output_flush())
        return EXIT_FAILED;
    return good ? EXIT_OK : EXIT_FAILED;
}

/* Makes one test connection, so that an unreachable server produces one clear error instead of a
 * report full of failures. */
static bool check_server(struct run *run)
{
    const char *host = run->plan->host;
    unsigned ms = run->plan->timeout_ms;
    const char *why = benchserver_resolve(&run->server, host, strlen(host));
    if (!why)
        why = benchserver_try(&run->server, ms > 60000 ? 60000 : ms);

    if (why && !strncmp(why, HTTP_TLS_FAULT, strlen(HTTP_TLS_FAULT)))
        output_error("bench: no secure connection to %s: %s. Check --tls-ca, the host name, and "
                     "whether the server uses TLS",
                     host, why);
    else if (why)
        output_error("bench: no connection to %s%s: %s. Is it running, and is the address correct?",
                     url_scheme(), host, why);
    return !why;
}

/* Runs the benchmark, prints the report, and returns the exit status. All workers are created
 * before any starts, so that a setup failure sends no requests. Signals are caught only once the
 * workers start; before that, there is nothing to report. */
static int run_bench(const struct benchplan *plan, bool json)
{
    struct run run = {.plan = plan};
    struct worker *workers[THREADS_MAX] = {NULL};
    unsigned threads = plan->threads;
    int result = EXIT_FAILED;
    bool good = check_server(&run);

    /* A client has a connection to each server that it is redirected to. */
    client_raise_fd_limit();
    for (unsigned i = 0; good && i < threads; i++) {
        /* Divide the clients evenly. The first workers get one more each if there is a
         * remainder. */
        unsigned share = plan->clients / threads + (i < plan->clients % threads);
        workers[i] = worker_new(&run, i, share);
        good = workers[i];
        if (!good)
            output_error("bench: could not prepare %u clients: out of file descriptors",
                         plan->clients);
    }

    if (good) {
        interrupt_watch();
        if (run_workers(&run, workers, threads))
            result = report(&run, workers, json);
    }

    for (unsigned i = 0; i < threads; i++)
        worker_free(workers[i]);
    return result;
}

/* --- The command line --- */

/* The parsed options. make_plan() completes `plan` from the other members. */
struct settings {
    struct benchplan plan;
    /* The options as the user typed them, or NULL. */
    char *master, *prefix, *size, *keys, *count, *rate, *seed;
    bool json, direct;
};

/* Parses a number with an optional suffix k (1,000) or M (1,000,000). OPTION_SIZE is unsuitable,
 * because its suffixes are powers of two. Does nothing if `text` is NULL. Prints an error and
 * returns false if the number is invalid. */
static bool parse_number(const char *name, const char *text, uint64_t *number)
{
    if (!text)
        return true;

    const char *end = text;
    uint64_t value = 0, unit = 1;
    bool good = decimal_next(&end, &value);
    if (*end == 'k' || *end == 'K')
        unit = 1000;
    else if (*end == 'm' || *end == 'M')
        unit = 1000000;

    /* The text must end after the digits, or one character later if it has a suffix. */
    good = good && end[unit > 1] == 0 && value < UINT64_MAX / unit;
    if (!good)
        output_error("bench: --%s: '%s' is not a valid number; use a form such as 1000, 10k or 1M",
                     name, text);
    *number = value * unit;
    return good;
}

/* Validates the options and completes the plan. This happens before the first request, so that a
 * mistake cannot put an unintended load on a live store. `url` is the URL argument, or NULL. Prints
 * an error and returns false if an option is invalid. */
static bool make_plan(struct settings *settings, const char *url)
{
    struct benchplan *plan = &settings->plan;
    if (proxy_is_used()) {
        output_error(
            "bench: the load generator cannot use a proxy, but --proxy or LARDER_PROXY sets "
            "one. To connect directly, use --proxy ''");
        return false;
    }

    static char chosen[ADDRESS_URL_SIZE]; /* The plan points into the URL. */
    url = arguments_master(url ? url : settings->master);
    arguments_scheme(url);

    /* Of several masters, use the first that responds. A comma may also be part of a path. */
    struct address first;
    size_t first_len = strcspn(url, ",");
    if (url[first_len] && !address_parse(&first, url, first_len, 0)) {
        SCOPED_CLIENT *client = client_new(url);
        if (!client)
            return false;
        (void)snprintf(chosen, sizeof chosen, "%s", client_masters(client)[0]);
        url = chosen;
    }

    const char *why = benchplan_url(plan, url);
    if (why) {
        output_error("bench: '%s' is not a valid URL: %s. Use http[s]://HOST:PORT[/PATH]",
                     options_redact(url), why);
        return false;
    }

    why = benchsize_parse(&plan->size, settings->size ? settings->size : "1K");
    if (why) {
        output_error("bench: --size %s: %s", settings->size, why);
        return false;
    }

    if (settings->prefix && s3_url_is(settings->prefix)) {
        SCOPED_BUF prefix = {};
        s3_url_convert(settings->prefix, false, &prefix);
        /* The result is shorter than the URL. */
        memcpy(settings->prefix, buf_text(&prefix), prefix.len + 1);
    }
    plan->prefix = settings->prefix ? settings->prefix : "/bench/";
    /* Report a bad prefix once here, instead of letting the server reject every key. */
    if (plan->prefix[0] != '/' || strlen(plan->prefix) > BENCHPLAN_PREFIX_MAX) {
        output_error("bench: --prefix must begin with '/' or s3:// and be at most %d bytes long",
                     BENCHPLAN_PREFIX_MAX);
        return false;
    }

    if (!parse_number("keys", settings->keys, &plan->keys) ||
        !parse_number("count", settings->count, &plan->count) ||
        !parse_number("rate", settings->rate, &plan->rate) ||
        !parse_number("seed", settings->seed, &plan->seed))
        return false;

    /* Without --size, a read cannot know the size, unless its own cycle has written the object. */
    plan->any_size = !settings->size && plan->op != BENCH_CYCLE;
    bool writes = plan->op == BENCH_PUT || plan->op == BENCH_CYCLE;
    if (plan->random && !plan->keys && writes) {
        output_error("bench: --order=random needs --keys N, the number of keys to choose from");
        return false;
    }
    if (!plan->keys && !writes)
        plan->keys = KEYS_DEFAULT;

    /* Sequential writes and deletes end after the last key. */
    bool sequential = !plan->random && (plan->op == BENCH_PUT || plan->op == BENCH_DELETE);
    if (sequential && plan->keys && (!plan->count || plan->count > plan->keys))
        plan->count = plan->keys;

    if (!plan->count && !plan->duration_ms)
        plan->duration_ms = SECONDS_DEFAULT * 1000;
    if (plan->threads > plan->clients)
        plan->threads = plan->clients;
    return true;
}

/* Fetches the shard map for --direct. It is fetched only once; if keys move later, the clients
 * follow redirects. Prints an error and returns false on failure. */
static bool fetch_shards(struct benchplan *plan)
{
    char url[BENCHPLAN_HOST + 32];
    size_t len;
    struct http_fetcher *fetcher = http_fetcher_new();
    if (!fetcher) {
        output_error("bench: --direct: could not create an HTTP client: out of file descriptors");
        return false;
    }

    (void)snprintf(url, sizeof url, "%s%s" ROUTE_SHARDS, url_scheme(), plan->host);
    const struct http_call_spec spec = {
        .method = "GET", .url = url, .timeout_ms = plan->timeout_ms};
    enum status st = http_fetch(fetcher, &spec);

    const char *body = http_fetch_body(fetcher, &len);
    SCOPED_JSON *json = json_parse(body, len, NULL);
    plan->shards = shard_map_read(json_member(json, "map"));

    if (st)
        output_error("bench: --direct: could not fetch %s: %s", url, http_fetch_why(fetcher));
    else if (!plan->shards)
        output_error("bench: --direct: %s responded with %d and no shard map. The server must be a "
                     "master, and you need permission to read its status",
                     url, http_fetch_status(fetcher));

    http_fetcher_free(fetcher);
    return plan->shards != NULL;
}

static int bench_with(void *arg, char *const *args, int count)
{
    struct settings *settings = arg;
    struct benchplan *plan = &settings->plan;
    if (!make_plan(settings, count ? args[0] : NULL))
        return EXIT_TROUBLE;
    if (settings->direct && !fetch_shards(plan))
        return EXIT_FAILED;

    benchplan_fill(plan);
    int result = run_bench(plan, settings->json);

    free(plan->shards);
    free(plan->sequence);
    return result;
}

static const char summary[] =
    "Sends requests from many concurrent clients to the server at URL (default: the master),\n"
    "and reports throughput and latency. The operations are:\n"
    "  put         write objects             get-follow  follow the redirect and read the object\n"
    "  get         request the redirect      head        like get, but with HEAD\n"
    "  missing     request missing keys      delete      delete objects\n"
    "  list        list a page of keys       cycle       write, read and delete an object\n"
    "Reads also work with volume servers and ordinary web servers, and put works with WebDAV\n"
    "servers. For these, URL may include a path.\n\n"
    "Each key is PREFIX followed by ten digits. Contents are derived from the key and --seed, so\n"
    "reads can verify every byte, and with --size also the length. With --check sample, MD5s and\n"
    "listings are verified in only one response in 64. SIZE is a size (1K), a log-uniform range\n"
    "(1K-1M) or a weighted mix (1K:70,64K-1M:25,8M:5).\n\n"
    "Without --rate, each client starts an operation when its last one ends (closed loop). With\n"
    "--rate, operations are due at fixed times, and latency includes any wait for a free client\n"
    "(open loop). Reported percentiles are at most 0.8% too high; the maximum is exact.\n"
    "Written objects stay until you delete them; see larder-sizing(7), 'Measure a store'.\n"
    "Exit status: 0 success, 1 operations failed or the server is unreachable, 2 usage error.\n\n"
    "Examples:\n"
    "  # Write 1000 objects of 4 KiB below /bench/.\n"
    "  larder bench --op put --keys 1000 --size 4K\n"
    "  # Read those objects 5000 times in all, in random order.\n"
    "  larder bench --op get-follow --keys 1000 --count 5000 --order random\n"
    "  # Delete the objects again.\n"
    "  larder bench --op delete --keys 1000";

int bench_run(int argc, char **argv)
{
#define OP_CHOICE(name, text, method) "|" text
    static const char ops[] = BENCH_OPS(OP_CHOICE);
    struct settings settings = {.plan = {.op = BENCH_GET,
                                         .clients = 16,
                                         .threads = 1,
                                         .page = 1000,
                                         .seed = 1,
                                         .timeout_ms = 30000}};

    const struct option_spec options[] = {
        MASTER_OPTION(settings.master),
        {"op", 'o', OPTION_CHOICE, &settings.plan.op, 0, 0, ops + 1, "OP",
         "operation to perform, from the list above (default: get)"},
        {"clients", 'c', OPTION_UNSIGNED, &settings.plan.clients, 1, CLIENTS_MAX, NULL, "N",
         "number of concurrent clients (default: 16)"},
        {"duration", 'd', OPTION_DURATION, &settings.plan.duration_ms, 1, UINT32_MAX, NULL, "TIME",
         "length of the run (default: 10s, unless --count or --keys ends it)"},
        {"count", 'n', OPTION_TEXT, &settings.count, 0, 0, NULL, "N",
         "stop after N operations (default: no limit, except that put and delete in sequence stop "
         "after --keys)"},
        {"size", 's', OPTION_TEXT, &settings.size, 0, 0, NULL, "SIZE",
         "object size (default: 1K for writes, any for reads)"},
        {"keys", 'k', OPTION_TEXT, &settings.keys, 0, 0, NULL, "N",
         "use the keys 0 to N-1 (default: 1000, but no limit for put and cycle)"},
        {"order", 0, OPTION_CHOICE, &settings.plan.random, 0, 0, "seq|random", "ORDER",
         "key order: seq or random (default: seq)"},
        {"prefix", 'p', OPTION_TEXT, &settings.prefix, 0, 0, NULL, "PREFIX",
         "key prefix (default: /bench/)"},
        {"rate", 'r', OPTION_TEXT, &settings.rate, 0, 0, NULL, "N",
         "operations per second (default: as many as possible)"},
        {"threads", 't', OPTION_UNSIGNED, &settings.plan.threads, 1, THREADS_MAX, NULL, "N",
         "number of threads that run the clients (default: 1)"},
        {"page", 0, OPTION_UNSIGNED, &settings.plan.page, 1, 1000000, NULL, "N",
         "keys per page for list (default: 1000)"},
        {"check", 0, OPTION_CHOICE, &settings.plan.check, 0, 0, "sample|all|none", "WHAT",
         "responses to verify: all, none or sample (default: sample)"},
        {"seed", 0, OPTION_TEXT, &settings.seed, 0, 0, NULL, "N",
         "seed for contents and random keys (default: 1)"},
        {"timeout", 0, OPTION_DURATION, &settings.plan.timeout_ms, 1, UINT32_MAX, NULL, "TIME",
         "timeout for one operation (default: 30s)"},
        {"direct", 0, OPTION_FLAG, &settings.direct, 0, 0, NULL, NULL,
         "send each request directly to the key's shard"},
        {"json", 'j', OPTION_FLAG, &settings.json, 0, 0, NULL, NULL, "print the report as JSON"},
    };

    const struct option_program program = {"larder bench", "[URL] [OPTION]...", summary, options,
                                           countof(options)};
    return arguments_run(&program, argc, argv, 0, 1, bench_with, &settings);
}
