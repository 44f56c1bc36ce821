/*
 * Requests to the master, or to one of several: where one does not answer the next is asked. One
 * client a thread.
 */
#ifndef LARDER_TOOLS_CLIENT_H
#define LARDER_TOOLS_CLIENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"

struct buf;
struct client;
struct http_call_spec;
struct json;
struct key;

/* `masters`: URLs with commas between, "http://" may be left off; NULL: LARDER_MASTER of the
 * environment, else http://127.0.0.1:3000. NULL (said) where one is no URL, or none of them is a
 * master's; that none answers is told by the first request. */
struct client *client_new(const char *masters) MUST_CHECK;
void client_free(struct client *client);

/* Raises the limit on open files to its maximum, for commands that open many connections. */
void client_raise_fd_limit(void);

/* "http://host:port" of each, ended by NULL; who answered last comes first. */
const char *const *client_masters(struct client *client);

/* Sends a request; `path` begins with '/' and is encoded, and may have a query. Blocks. ST_OK:
 * there is an answer, of any HTTP status. ST_UNAVAILABLE: no master answers, and nothing was done;
 * ST_PEER_TIMEOUT, ST_PEER: one did not answer, or not to the end, and may have done it all the
 * same; ST_NO_MEMORY. */
enum status client_request(struct client *client, const char *method, const char *path) MUST_CHECK;
/* The same for /KEY; `query` begins with '?', or is "". */
enum status client_key_request(struct client *client, const char *method, const struct key *key,
                               const char *query) MUST_CHECK;
/* POST of a short text; NULL: without a body. */
enum status client_post(struct client *client, const char *path, const char *text) MUST_CHECK;
/* From now on this header ("Name: value", the caller's) goes with each client_post(). */
void client_post_with(struct client *client, const char *header);
/* As client_request; all but the URL is in the spec. A 307, by which one of several masters points
 * to the one that writes or to another shard, is followed. A body that is read in pieces is sent
 * once, to the key's shard: client_find_leader() first. ST_SHARD_UNAVAILABLE: that cannot be
 * reached. */
enum status client_send(struct client *client, const struct http_call_spec *spec,
                        const char *path) MUST_CHECK;

/* Whether the last request, which ended with `st`, has met something that may pass: 409, 503, a
 * connection that broke. Then it has paused, each time longer, for 25 s in all. *tries begins at 0.
 */
bool client_again(const struct client *client, enum status st, unsigned *tries) MUST_CHECK;
/* client_send() for /KEY and a query, for as long as client_again() says so. */
enum status client_insist(struct client *client, const struct http_call_spec *spec,
                          const struct key *key, const char *query) MUST_CHECK;

/* Whether the master whose /admin/status this is writes: it is alone, and says nothing of a
 * cluster, or of several the one that does. */
bool client_is_leader(const struct json *status);
/* Asks who of several masters writes: the next request goes there. (Where there is one master only
 * it changes nothing.) */
void client_find_leader(struct client *client);

/* Of the last answer; they stay until the next request. */
const char *client_answerer(const struct client *client); /* "http://host:port" */
uint64_t client_list(const struct client *client); /* of shards, its number; 0: there is none */
int client_status(const struct client *client);
const char *client_header(const struct client *client, const char *name);
void client_each_header(const struct client *client,
                        void (*fn)(void *arg, const char *name, const char *value), void *arg);
const char *client_body(const struct client *client, size_t *len);

/* The answer's body as JSON, NULL where it is none. json_free() it. */
struct json *client_json(const struct client *client) MUST_CHECK;
/* Returns a numeric member of a JSON object. Returns 0 if the member is negative, or if it is
 * missing, as it may be in the response of an older server. */
uint64_t watch_number(const struct json *json, const char *name) MUST_CHECK;

/* Appends the first line of the last answer, where it is text for people; false where there is
 * none. */
bool client_reason(const struct client *client, struct buf *out);

/* Appends why the last request did not do what it should: ": HOST answered 403 …". */
void client_why(const struct client *client, enum status st, struct buf *out);

/* Says why the last request did not do what it should: "could not put /a: HOST answered 403 …".
 * `key` may be NULL. */
void client_explain(const struct client *client, enum status st, const char *action,
                    const struct key *key);

#endif
