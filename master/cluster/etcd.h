/*
 * A blocking client for etcd's JSON gateway. Each thread needs its own client. Every request has a
 * deadline. If an endpoint does not respond, the client switches to the next one and keeps using
 * it.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"
#include "common/format/etcd_response.h"

struct etcd;
struct http_tls_files;
struct json;

/* Creates a client. Each endpoint is a URL without a trailing slash. The strings and `tls`
 * must outlive the client. Returns NULL if http_fetcher_new() fails.
 *
 * `unanswered_ms` is NULL, or has for each endpoint the time since which a probe has been waiting
 * for its response, or 0. The client avoids the endpoints that keep a probe waiting. */
[[nodiscard]] struct etcd *etcd_new(char *const *endpoints, size_t count,
                                    const struct http_tls_files *tls,
                                    const _Atomic uint64_t *unanswered_ms);
void etcd_free(struct etcd *etcd);
/* Makes the current request and all later ones fail at once: reads with ST_UNAVAILABLE, and changes
 * with ST_OUTCOME_UNKNOWN. Any thread may call it. The client's own thread can then call
 * etcd_resume() to send a final request. */
void etcd_interrupt(struct etcd *etcd);
void etcd_resume(struct etcd *etcd);

/* etcd_problem() describes the current problem with etcd for an operator: which address fails, why,
 * and what to do if that is known. It returns false, with an empty text, if there is no problem. It
 * covers all clients in this process, and any thread may call it. The start and end of an outage
 * are also logged. */
enum { ETCD_PROBLEM_MAX = 480 };
bool etcd_problem(char text[ETCD_PROBLEM_MAX]);
/* Under `larder server`, that text ends like this if a member has a certificate of another CA. */
#define ETCD_OTHER_SECRETS "has other secrets than this machine"

/* Records that `larder server` probably runs etcd (--cluster-maintain), which changes the advice in
 * the log. Call it before any request. */
void etcd_note_managed(void);

/* From now on, all clients in this process skip an endpoint that is not in the etcd cluster from
 * which this client got its last response. */
void etcd_pin_cluster(const struct etcd *etcd);
/* Returns the position of the endpoint that sent the last successful response. */
size_t etcd_selected(const struct etcd *etcd);

/* Under `larder server`, switches back to this machine's member of etcd if it has recovered
 * (etcd_return.h). That occasionally takes a request, with a timeout of a tenth of a second. */
void etcd_return_to_own(struct etcd *etcd);

/* Records whether etcd has lost the log that this master was following. While it has,
 * etcd_problem() returns ETCD_EMPTIED. */
#define ETCD_EMPTIED "etcd no longer has the log of this store, so it was emptied or replaced"
#define ETCD_EMPTIED_ADVICE                                                                        \
    "Start a new log from the most recent index; "                                                 \
    "see larder-services(7), 'etcd was lost or rolled back'"
#define ETCD_MANAGED_ADVICE "see larder-failover(7), or larder-services(7) if you run etcd yourself"
void etcd_note_emptied(bool emptied);
/* Returns true if etcd responds but has lost that log. */
bool etcd_is_emptied(void);
/* Returns true if etcd has rejected a write for lack of space, and has accepted none since. */
bool etcd_is_full(void);

/*
 * Each request below takes at most `ms` milliseconds, and returns one of these statuses:
 *   ST_OK               The request was executed.
 *   ST_OUTCOME_UNKNOWN  It may have been executed, or may still be.
 *   ST_UNAVAILABLE      It was not executed: no endpoint accepted it.
 *   ST_NO_SPACE         It was not executed: etcd is out of space.
 *   ST_NOT_FOUND        It was not executed: the lease does not exist.
 *   ST_PEER             It was not executed: etcd rejected it for another reason.
 *
 * A change is sent to another endpoint only if the previous one certainly did not execute it.
 * Keepalives, revocations and compactions are safe to repeat, so they are retried like reads. They
 * may have been executed even if the status is ST_UNAVAILABLE.
 */

/* Returns the response to the last request. It is valid until the next request. If the request
 * failed, `message` has the reason. */
const struct etcd_response *etcd_last(const struct etcd *etcd);

struct etcd_range {
    const char *key;
    const char *end;  /* the exclusive end of the range; NULL to read only `key` */
    unsigned limit;   /* the most keys to return; 0 for no limit */
    bool local;       /* allows a stale ("serializable") read from a single etcd member */
    int64_t revision; /* the revision to read; 0 for the current one */
};

/*
 * Reads a range of keys. If the range names no revision, the response has the revision that was
 * read. Never returns ST_OUTCOME_UNKNOWN, because a read can be sent to the next endpoint.
 *
 * This request and etcd_delete() work even when etcd is over its quota. In that state, versions
 * before 3.4.20 and 3.5.7 reject all transactions, and later versions reject those that write.
 */
[[nodiscard]] enum status etcd_range(struct etcd *etcd, const struct etcd_range *range,
                                     unsigned ms);
/* Deletes `key`. If `end` is not NULL, deletes all keys from `key` up to, but not including,
 * `end`. */
[[nodiscard]] enum status etcd_delete(struct etcd *etcd, const char *key, const char *end,
                                      unsigned ms);

struct etcd_compare {
    const char *key;
    enum { ETCD_VALUE, ETCD_CREATED, ETCD_LEASE } test;
    const char *value; /* the expected value, for ETCD_VALUE */
    int64_t number;    /* the expected lease or create revision (0 for a missing key) */
};

struct etcd_put {
    const char *key;
    const void *value;
    size_t value_len; /* 0 if the value is a NUL-terminated string */
    int64_t lease;    /* 0 for no lease */
};

/* A transaction. If all comparisons hold, the puts are executed and the response has `succeeded`
 * set. If not, the key `otherwise` is read in the same transaction, unless it is NULL. An array
 * that is not full ends at the first NULL key. */
enum { ETCD_COMPARES = 3, ETCD_PUTS = 2 };
struct etcd_txn {
    struct etcd_compare compares[ETCD_COMPARES];
    struct etcd_put puts[ETCD_PUTS];
    const char *otherwise;
};
[[nodiscard]] enum status etcd_txn(struct etcd *etcd, const struct etcd_txn *txn, unsigned ms);

/* The requests whose only argument is a number. */
enum etcd_command {
    ETCD_GRANT, /* creates a lease for `number` seconds; sets `lease` and `ttl` in the response */
    ETCD_KEEP_ALIVE, /* renews a lease; returns ST_NOT_FOUND if the lease is gone */
    ETCD_REVOKE,     /* revokes a lease */
    ETCD_COMPACT     /* discards the history before a revision */
};
[[nodiscard]] enum status etcd_command(struct etcd *etcd, enum etcd_command command, int64_t number,
                                       unsigned ms);

/* Sends the JSON `request` to /v3/`path` at the current endpoint only, for requests that concern
 * one member. Returns the response, which the caller frees, or NULL if the request failed. */
[[nodiscard]] struct json *etcd_call(struct etcd *etcd, const char *path, const char *request,
                                     unsigned ms);
/* Like etcd_call(), but only returns whether the request succeeded. */
bool etcd_succeeds(struct etcd *etcd, const char *path, const char *request, unsigned ms);
/* Makes endpoint `i` the current one. */
void etcd_select(struct etcd *etcd, size_t i);
