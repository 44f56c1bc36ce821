/*
 * The clients of a thread of `larder bench`. Each does one operation at a time over connections of
 * its own, one to each server that it has met.
 */
#ifndef LARDER_TOOLS_BENCHCLIENT_H
#define LARDER_TOOLS_BENCHCLIENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

#include "common/base/attr.h"
#include "tools/larder/bench/benchplan.h"

struct benchclient;
struct benchtally;

/* SERVERS: that a thread may meet. SCRATCH: bytes of one receive. */
enum { BENCHCLIENT_SERVERS = 64, BENCHCLIENT_SCRATCH = 128 * 1024 };

struct benchserver {
    char host[BENCHPLAN_HOST]; /* without port and brackets: what its certificate must name */
    char name[BENCHPLAN_HOST]; /* "host:port", as redirects have it */
    struct sockaddr_storage address;
    socklen_t address_len;
};

/* Finds the first address of "host:port" (`len` bytes); blocks meanwhile. NULL, or why there is
 * none (a constant). */
const char *benchserver_resolve(struct benchserver *server, const char *name,
                                size_t len) MUST_CHECK;
/* Makes a connection and ends it; blocks for `timeout_ms` at most. NULL, or why there is none. */
const char *benchserver_try(const struct benchserver *server, uint64_t timeout_ms) MUST_CHECK;

/* CLOCK_MONOTONIC, in nanoseconds. */
uint64_t bench_now(void);

/* One thread's own; only it touches this. Plan, tally and the first server are set beforehand. */
struct benchthread {
    const struct benchplan *plan;
    struct benchtally *tally;
    /* Number 0 is the one of the plan; the others are its shards, and those that redirects name. */
    struct benchserver servers[BENCHCLIENT_SERVERS];
    int server_count;
    uint64_t now_ns; /* bench_now(), as of the last look at it */
    int epoll;       /* all connections of the thread are in it */
    struct benchclient *clients;
    struct benchclient *idle; /* those that are at nothing, a list */
    unsigned client_count, idle_count;
    char scratch[BENCHCLIENT_SCRATCH]; /* one for all: used within one receive only */
};

/* Makes the clients. False: no memory or descriptors; benchthread_clear() is due all the same. */
bool benchthread_begin(struct benchthread *thread, unsigned clients) MUST_CHECK;
/* Closes all connections; what was under way is not counted. */
void benchthread_clear(struct benchthread *thread);

/* Begins operation number `number` on key `index` with an idle client, which there must be. Its
 * latency counts from `intended_ns`. The client is idle again when the operation has been counted,
 * never before this returns. */
void benchclient_start(struct benchthread *thread, uint64_t number, uint64_t index,
                       uint64_t intended_ns);

/* What epoll reported. */
void benchclient_event(void *data, uint32_t events);

/* To be called now and then: ends what has taken too long, and what waits after a failure. */
void benchthread_tick(struct benchthread *thread);

#endif
