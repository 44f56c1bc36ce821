/*
 * Sends blocking requests to a store's master. The client fails over between several masters, and
 * follows redirects to the leader and to other shards. Each thread needs its own client.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"
#include "common/protocol/refusals.h"

struct buf;
struct client;
struct cluster_secret;
struct http_call_spec;
struct json;
struct key;

/*
 * Creates a client. `masters` is a comma-separated list of URLs, in which the scheme is optional.
 * If it is NULL or empty, arguments_master() supplies the default. The client uses the scheme, the
 * CAs and the signatures that arguments.h has set up for the process.
 *
 * Prints an error and returns NULL if a URL is invalid, or if all the servers respond but none is a
 * master. If the masters are merely unreachable, the first request reports that.
 *
 * A master of an old release (old_release.h) gets only probes, so no caller has to allow for such a
 * release. If no other master responds, this function prints the upgrade step and returns NULL.
 */
[[nodiscard]] struct client *client_new(const char *masters);
/* Works like client_new(), and sets *is_old to whether an old release has made it fail. */
[[nodiscard]] struct client *client_new_unless_old(const char *masters, bool *is_old);

/* What a client signs with, and what it trusts. Each member may be NULL or empty. A client that has
 * neither an access key nor a cluster secret sends unsigned requests. */
struct client_credentials {
    const char *access_key, *secret_key;
    const char *secret_file; /* The path of the cluster secret, which replaces the access key. */
    /* The only CA certificates to trust, as PEM. Without them, the client trusts the CAs of the
     * system and of the process. */
    const char *ca;
};

/* Works like client_new(), but the client has a copy of `credentials`, and uses TLS if `masters`
 * has an https:// URL. Such clients of different stores work side by side. If `credentials` is
 * NULL, this is the same as client_new(). */
[[nodiscard]] struct client *client_new_as(const char *masters,
                                           const struct client_credentials *credentials);
void client_free(struct client *client);

/* Returns the cluster secret that the client has, or NULL. */
const struct cluster_secret *client_secret(const struct client *client);
/* Returns the path of a file with the CA certificates of the client's credentials, or NULL. The
 * file exists until the client is freed, and only in this process. */
char *client_ca_file(const struct client *client);

/* Declares a local client that is freed when its scope ends, as in `SCOPED_CLIENT *c = NULL`. */
#define SCOPED_CLIENT __attribute__((cleanup(client_free_at))) struct client
static inline void client_free_at(struct client **client)
{
    client_free(*client);
}

/* Raises the limit on open files to its maximum, for commands that open many connections. */
void client_raise_fd_limit(void);
/* Raises that limit, and returns how many of the wanted threads can then have their own clients. */
[[nodiscard]] unsigned client_affordable_threads(unsigned wanted);

/* Returns the masters' URLs, followed by NULL. The master that responded most recently comes
 * first. */
const char *const *client_masters(struct client *client);

/*
 * Sends a request without a body. `path` is percent-encoded, begins with '/', and may include a
 * query. Returns one of these:
 *
 * - ST_OK: a response arrived, with any HTTP status.
 * - ST_UNAVAILABLE, ST_SHARD_UNAVAILABLE or ST_NOT_LEADER: the responsible master could not be
 *   reached, and the request had no effect.
 * - ST_PEER_TIMEOUT or ST_PEER: no complete response arrived, so the request may have taken effect.
 * - ST_CLOSED: a signal arrived.
 * - ST_INTERNAL: the request could not be signed, and was not sent.
 * - ST_NO_MEMORY: the kernel or libcurl lacked memory.
 */
[[nodiscard]] enum status client_request(struct client *client, const char *method,
                                         const char *path);
/* Like client_request(), for the path of `key`. `query` is "" or begins with '?'. */
[[nodiscard]] enum status client_key_request(struct client *client, const char *method,
                                             const struct key *key, const char *query);
/* Sends a GET, and returns the parsed body, which the caller frees with json_free(). Returns NULL
 * if the request fails, the HTTP status is not 200, or the body is not JSON. It prints nothing.
 * Unless `st` is NULL, *st receives the result of client_request(), for client_explain(). */
[[nodiscard]] struct json *client_get_json(struct client *client, const char *path,
                                           enum status *st);
/* Calls client_get_json() for the path of `key`. `query` is "" or begins with '?'. */
[[nodiscard]] struct json *client_key_get_json(struct client *client, const struct key *key,
                                               const char *query, enum status *st);
/* Calls client_get_json(). If that returns NULL, it prints "could not ACTION" with the reason.
 * Unless `st` is NULL, *st receives ST_OK or the result of client_explain(). */
[[nodiscard]] struct json *client_expect_json(struct client *client, const char *path,
                                              const char *action, enum status *st);
/* Sends a POST with a short text as its body. If `text` is NULL, the request has no body, which the
 * master distinguishes from an empty one. */
[[nodiscard]] enum status client_post(struct client *client, const char *path, const char *text);
/* Adds a header ("Name: value") to all later calls of client_post(). The string is not copied. */
void client_set_post_header(struct client *client, const char *header);
/* Like client_request(), but the method, headers, body and timeouts come from `spec`. Its URL is
 * ignored. A streamed body is sent only once and cannot follow a redirect to the leader, so call
 * client_find_leader() before sending one. */
[[nodiscard]] enum status client_send(struct client *client, const struct http_call_spec *spec,
                                      const char *path);
[[nodiscard]] enum status client_key_send(struct client *client, const struct http_call_spec *spec,
                                          const struct key *key, const char *query);

/* Records that the last request cannot have been carried out, because part of its body was never
 * sent. */
void client_note_incomplete(struct client *client);
/* Decides whether to retry the last request, which ended with `st`. If the failure may be temporary
 * (such as 409, 503 or a lost connection), it pauses and returns true. The pauses double, and add
 * up to about 25 seconds. Set *tries to 0 before the first call. A change that may have been
 * carried out is not retried, unless its spec is `repeatable`. */
[[nodiscard]] bool client_should_retry(const struct client *client, enum status st,
                                       unsigned *tries);
/* Calls client_key_send(), and retries as long as client_should_retry() allows. */
[[nodiscard]] enum status client_send_retrying(struct client *client,
                                               const struct http_call_spec *spec,
                                               const struct key *key, const char *query);

/* Finds the leader, so that the next request goes directly to it. Changes nothing if the master is
 * not part of a cluster. */
void client_find_leader(struct client *client);
/* Works like client_find_leader(), but keeps an address that already leads to the leader, such as a
 * tunnel's. The result is that of client_request(), and is also ST_OK if there is no leader. */
[[nodiscard]] enum status client_follow_to_leader(struct client *client);
/* Makes the next request start with the next master in the list. */
void client_skip_master(struct client *client);

/* --- The last response. These results are valid until the next request. --- */

/* Returns the URL of the master that got the request. */
const char *client_responder(const struct client *client);
/* Returns the version of the shard list, or 0 if the store has no shards. */
uint64_t client_map_number(const struct client *client);
int client_status(const struct client *client);
const char *client_header(const struct client *client, const char *name);
void client_each_header(const struct client *client,
                        void (*fn)(void *arg, const char *name, const char *value), void *arg);
const char *client_body(const struct client *client, size_t *len);

/* Returns whether the last response, which must be an error, is this refusal. */
[[nodiscard]] bool client_refused(const struct client *client, enum refusal refusal);

/* Parses the body as JSON, or returns NULL if it is not valid JSON. Free the result with
 * json_free(). */
[[nodiscard]] struct json *client_json(const struct client *client);

/* Appends the first line of the last response's body. Returns false if that line is empty, or looks
 * like HTML or JSON. */
bool client_reason(const struct client *client, struct buf *out);

/* Appends the reason why the last request failed, such as ": URL responded with 403 …", and any
 * advice. */
void client_why(const struct client *client, enum status st, struct buf *out);

/* Prints why the last request failed, such as "could not put /a: URL responded with 403 …". `key`
 * may be NULL. Prints nothing if the cause was a signal. Returns the status with which the caller
 * fails: `st`, or ST_PEER if a response arrived. */
enum status client_explain(const struct client *client, enum status st, const char *action,
                           const struct key *key);
