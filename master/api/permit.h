/* Authenticates and authorizes requests on the native port if the master has --credentials. */
#pragma once

#include "master/api/api.h"

struct account;
struct stored;

/* How a request continues once it is allowed. */
struct permit_next {
    gate_route *to_gate; /* Continues a request that has yet to pass gate_start_eager(). */
    gate_route *serve;   /* Continues a request that needs no further wait at the gate. */
    const struct route *route;
    bool stays_here; /* This master handles it at once, however old its index is. */
};

/* Calls one of the functions in `next`, which is copied, or refuses the request. */
void permit_start_eager(struct worker *worker, struct http_request *req, enum permission permission,
                        const struct permit_next *next);

/* Finds the account behind a permitted request, for a handler that has more to decide. That is the
 * ticket's holder if another master has passed the request on. It is NULL, which is allowed
 * everything, for the cluster secret and in a store without access keys. The caller must call
 * account_release(). Returns false if it has refused the request. */
[[nodiscard]] bool permit_find_sender(struct worker *worker, struct http_request *req,
                                      struct account **sender);

/* Decides again whether a copy is allowed, now for the object that will be copied, because the
 * source may have changed since the request was permitted. Returns false if it has refused the
 * request. */
[[nodiscard]] bool permit_check_copy(struct worker *worker, struct http_request *req,
                                     const struct key *copy, const struct stored *original);

/* Authenticates and authorizes a listing or a watch again, with the present access keys and
 * policies, and sends no response. Call it before each piece of a stream that reads current data,
 * because a client can keep such a stream open for as long as it likes. */
[[nodiscard]] bool permit_still_holds(struct worker *worker, struct http_request *req);

/* These two functions split gate_start_eager() for a request on a key or prefix, so that it can be
 * authorized in between. The first waits until the local index is up to date, even for a write that
 * will be redirected. It calls `done` once, with false if it has refused the request. */
void gate_await_eager(struct worker *worker, struct http_request *req, enum gate_scope scope,
                      void (*done)(void *arg, bool passed), void *arg);
void gate_resume_eager(struct worker *worker, struct http_request *req, gate_route *serve,
                       const struct route *route);
