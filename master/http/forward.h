/*
 * Forwarding serves a change that another master must make. The master sends the
 * request to its leader or to another shard, and collects the response. The body passes through one
 * piece at a time.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/status.h"
#include "master/shards/map/shards.h"

struct forward;
struct http_call;
struct http_request;
struct loop_timer;
struct worker;

/* The parts of forwarding that differ between the native API and S3. `responded` or `failed` ends
 * the forwarding, and may call forward_clear(). */
struct forward_endpoint {
    /* Writes the URL at forward->address, and the header lines without a final line break.
     * Returns false if the request cannot be signed. */
    bool (*describe)(const struct forward *forward, struct buf *url, struct buf *lines);
    /* Optional. Is called before `len` bytes are added to forward->response. */
    void (*receiving)(const struct forward *forward, size_t len);
    void (*responded)(struct forward *forward, struct http_call *call);
    /* `why` may be NULL. */
    void (*failed)(void *arg, enum status st, const char *why);
    bool no_signing; /* The request is not signed with the cluster secret. */
    /* How long a replaced leader may still respond, because it passes the request on. */
    unsigned handover_ms;
};

/* The caller owns this struct, and starts with all members zero. */
struct forward {
    /* Set by the caller: */
    const struct forward_endpoint *endpoint;
    void *arg;
    struct worker *worker;
    struct http_request *req;
    unsigned shard; /* The destination shard, or 0 for the leader of this shard. */
    char address[SHARD_ADDRESS];
    struct buf piece;    /* The piece of the body that is being passed on. */
    bool ended;          /* The client's body has been read completely. */
    bool has_client_key; /* The request must not leave this machine without TLS. */
    /* If this is not 0, the request goes without its body, which was deposited at this time. The
     * wait for a leader then counts from there. */
    uint64_t deposited_ms;
    /* Set by forward.c: */
    struct buf response;
    struct http_call *call;
    struct loop_timer *watch;
    size_t sent;   /* The number of bytes of `piece` that have been sent. */
    bool supplied; /* Part of the body has been given to a call, and cannot be sent again. */
    uint64_t retry_until_ms;
    unsigned replaced_ms; /* How long the leader has been known to be replaced. */
};

/* Sets forward->address to the leader, which may be this master. Returns false if there is none. */
bool forward_find_leader(struct forward *forward);
/* Sends the request. The endpoint's `failed` may be called before this function returns. */
void forward_start_eager(struct forward *forward);
/* Fails the request with a message that says `what` the destination did, and gives `advice`. */
void forward_give_up(struct forward *forward, const char *what, const char *advice);
/* Fails a request that got no response from the master, although it may have arrived. */
void forward_lost(struct forward *forward, const char *what);
/* Cancels the call, and frees the members. */
void forward_clear(struct forward *forward);
