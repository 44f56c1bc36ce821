/*
 * What the native API and S3 share to describe a request in the access log. Of the query and the
 * headers, only a valid version ID and the access key are logged, because they may contain a
 * signature, a ticket or a secret key.
 */
#pragma once

#include <stdio.h>

#include "common/access/claimed_access_key.h"
#include "common/format/objects/version.h"
#include "common/http/http_head.h"
#include "common/http/server/http_trace.h"
#include "master/access_log/access_log.h"

struct http_request;
struct key;
struct master;
struct traffic_request;

/* The log shows this instead of an access key for a request that is signed with the cluster secret.
 * It cannot be mistaken for an access key, because none contains a space. */
#define REQUEST_LOG_BY_SECRET "(cluster secret)"

enum { REQUEST_LOG_OPERATION = 256 }; /* The size of a buffer for an operation's name. */

static inline bool request_log_is_read(const struct http_head *head)
{
    return head->method == HTTP_GET || head->method == HTTP_HEAD || head->method == HTTP_OPTIONS;
}

/* Returns whether the sender was not authenticated, or lacks a permission. */
static inline bool request_log_is_denial(const struct http_trace *trace)
{
    return trace->status == 401 || trace->status == 403 || trace->has_bad_credentials ||
           trace->failure == ST_AUTHORIZATION;
}

/* Returns whether the request was denied, is invalid, or is not supported. */
static inline bool request_log_is_refusal(const struct http_trace *trace)
{
    return request_log_is_denial(trace) || (trace->status == 400 && !trace->is_expected) ||
           trace->status == 501;
}

/* Notes that the response comes from the master at `address`, which counts the request. */
static inline void request_log_note_forwarded(struct http_request *req, const char *address)
{
    struct http_trace *trace = http_request_trace(req);
    trace->is_passed_on = true;
    trace->denial.action = NULL;
    (void)snprintf(trace->reason, sizeof trace->reason,
                   "the request was forwarded to %.280s, whose access log has the reason", address);
}

/* Names the access key or volume that an admin request has changed, after the log's `event`. */
static inline void request_log_note_change(struct http_request *req, const char *event,
                                           const char *name)
{
    struct http_trace *trace = http_request_trace(req);
    (void)snprintf(trace->detail, sizeof trace->detail, "%.30s %.128s", event, name);
}

/* Returns whether the access log or the list of the latest refusals needs the request. */
static inline bool request_log_is_wanted(const struct http_trace *trace,
                                         const struct http_head *head)
{
    return request_log_is_refusal(trace) ||
           access_log_level() >= (request_log_is_read(head) ? ACCESS_LOG_ALL : ACCESS_LOG_CHANGES);
}

/* Counts a request for `larder top`. The caller sets the bucket, the bytes received, and the
 * access key if one was proven. */
void request_log_count(const struct http_trace *trace, const struct http_head *head,
                       struct traffic_request *request);
/* Logs a refusal with the cause in the trace, and keeps it for `larder top`. `claimed` is the
 * access key that the request names, and may be changed. */
void request_log_add_refusal(const struct master *master, const struct http_trace *trace,
                             struct access_entry entry, char claimed[CLAIMED_ACCESS_KEY_SIZE]);
/* Logs the read of a copy's source, if reads are logged. `copy` is the entry of the copy itself,
 * and `version` may be NULL. */
void request_log_add_source(const struct access_entry *copy, const struct key *source,
                            const char *version);
/* Returns an entry of the stream ACCESS_OTHER, with the status and the bytes of the request. */
struct access_entry request_log_begin(struct http_request *req);
/* Sets the addresses and the request ID. `client` is NULL if it is unknown. */
void request_log_set_client(struct access_entry *entry, const struct http_request *req,
                            const char *client);
/* Returns the stream for a request that is not a read. `status` and `may_write` must be set. */
enum access_stream request_log_stream(const struct master *master, const struct access_entry *entry,
                                      bool deletes);
/* Returns the version in this header of the response, or else the one in the query, or NULL. */
const char *request_log_version(const struct http_request *req, const char *header,
                                char text[VERSION_ID_TEXT]);
/* Returns the S3 name of a DELETE's operation, which depends on whether it names a version. */
const char *request_log_name_deletion(const struct http_head *head);
