/*
 * The simulated clients of one worker thread of `larder bench`. Each client performs one operation
 * at a time, and has its own connection to each server that it uses.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

#include "tools/larder/bench/benchplan.h"

struct benchclient;
struct benchstats;

/* The most servers that one thread can use, and the most bytes that are read in one call. */
enum { BENCHCLIENT_SERVERS = 64, BENCHCLIENT_SCRATCH = 128 * 1024 };

struct benchserver {
    /* The host without port or brackets, which the server's certificate must match. */
    char host[BENCHPLAN_HOST];
    char name[BENCHPLAN_HOST]; /* "host:port", as it appears in redirects. */
    struct sockaddr_storage address;
    socklen_t address_len;
};

/* Resolves "host[:port]" (`len` bytes) to its first address. This blocks. Returns NULL on success,
 * or the reason for the failure as a static string. */
[[nodiscard]] const char *benchserver_resolve(struct benchserver *server, const char *name,
                                              size_t len);
/* Opens and closes a test connection. Each step blocks for up to `timeout_ms`. Returns NULL on
 * success, or the reason for the failure. */
[[nodiscard]] const char *benchserver_try(const struct benchserver *server, uint64_t timeout_ms);

/* Returns the time of CLOCK_MONOTONIC in nanoseconds. */
uint64_t bench_now(void);

/* The clients of one thread, which no other thread may access. Set `plan`, `stats` and the first
 * server before calling benchthread_begin(). */
struct benchthread {
    const struct benchplan *plan;
    struct benchstats *stats;
    /* Server 0 is the plan's server. The others are added from the shard map and from redirects. */
    struct benchserver servers[BENCHCLIENT_SERVERS];
    int server_count;
    uint64_t now_ns; /* The cached result of bench_now(). */
    int epoll;       /* The epoll instance for all of the thread's connections. */
    struct benchclient *clients;
    struct benchclient *idle; /* The linked list of idle clients. */
    unsigned client_count, idle_count;
    char scratch[BENCHCLIENT_SCRATCH]; /* The receive buffer, which all clients share. */
};

/* Creates the clients. Returns false if memory or file descriptors run out. Call
 * benchthread_clear() in either case. */
[[nodiscard]] bool benchthread_begin(struct benchthread *thread, unsigned clients);
/* Closes all connections and frees the clients. Operations in progress are not counted. */
void benchthread_clear(struct benchthread *thread);

/* Starts operation `number` on the key with the given `index`. There must be an idle client. The
 * latency is measured from `intended_ns`. The client becomes idle again after the operation has
 * been counted. That never happens before this function returns, because a client pauses after an
 * immediate failure. */
void benchclient_start(struct benchthread *thread, uint64_t number, uint64_t index,
                       uint64_t intended_ns);

/* Handles an epoll event for a connection. `data` is the event's pointer. */
void benchclient_event(void *data, uint32_t events);

/* Fails operations that have timed out, and ends the pauses that follow failures. Call it
 * periodically. */
void benchthread_tick(struct benchthread *thread);
