/* Describes the requests of the native API and the admin routes in the access log. An operation on
 * a key is named as in S3, and an admin route by its method and path. */
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include "common/base/text.h"
#include "common/http/server/http_request.h"
#include "common/http/server/http_trace.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "master/access_log/traffic.h"
#include "master/api/api.h"
#include "master/config.h"
#include "master/context.h"
#include "master/http/client_address.h"
#include "master/http/input.h"
#include "master/http/request_log.h"

/* Returns whether servers send the request routinely. If they send it for a client, the master
 * that the client has contacted logs the client's request. */
static bool is_between_servers(const struct http_request *req)
{
    static const char *const paths[] = {ROUTE_DAMAGED, ROUTE_REPLICA_INFO,    ROUTE_TAKE,
                                        ROUTE_STORED,  ROUTE_SETTINGS_COPIES, ROUTE_SETTINGS};
    const struct http_head *head = http_request_head(req);
    for (size_t i = 0; i < countof(paths); i++)
        if (text_begins_with(head->path, head->path_len, paths[i]))
            return true;

    /* These two routes serve operators too. An operator's request for the shards has a query, and
     * only a volume server that adds itself sends its identity. */
    if (text_begins_with(head->path, head->path_len, ROUTE_SHARDS))
        return !head->query_len;
    if (text_begins_with(head->path, head->path_len, ROUTE_ADD_VOLUME))
        return http_head_header(head, HEADER_IDENTITY) != NULL;
    return request_log_is_read(head);
}

/* Returns whether the request belongs to maintenance, which may send a request for every key. Such
 * requests would displace the clients' changes from the log. */
static bool is_maintenance(const struct http_head *head)
{
    return head->method == HTTP_REBALANCE ||
           text_begins_with(head->path, head->path_len, ROUTE_FINDINGS);
}

/* Returns the name of the operation on a key or a prefix, or NULL if it has none. */
static const char *name_key_operation(const struct http_request *req)
{
    const struct http_head *head = http_request_head(req);
    if (head->method == HTTP_PUT)
        return head->query_len && http_request_has(req, "from") ? "CopyObject" : "PutObject";
    if (head->method == HTTP_UNLINK ||
        (head->method == HTTP_DELETE && http_request_has(req, "unlink")))
        return "UnlinkObject";
    if (head->method == HTTP_DELETE)
        return request_log_name_deletion(head);

    if (head->method != HTTP_GET && head->method != HTTP_HEAD)
        return NULL;
    if (http_request_has(req, "list") || http_request_has(req, "unlinked"))
        return "ListObjects";
    if (http_request_has(req, "watch"))
        return "WatchObjects";
    return head->method == HTTP_GET ? "GetObject" : "HeadObject";
}

/* Returns whether the request only tells a command or the console that its access key is no admin.
 * They ask for the leader before an upload, and `larder ls` asks whether it may list records. */
static bool is_denied_probe(const struct http_trace *trace, const struct http_head *head)
{
    if (trace->status != 403 || !trace->user[0])
        return false;
    return (head->method == HTTP_GET && http_head_has_path(head, ROUTE_STATUS)) ||
           (head->method == HTTP_HEAD && http_head_has_path(head, ROUTE_VOLUMES));
}

/* Returns whether the request is the POST with which a command finds the leader. The request
 * changes nothing, but in the log it would look like a stranger's attempt to change something. */
static bool is_search_for_leader(const struct http_head *head)
{
    return head->method == HTTP_POST && http_head_has_path(head, ROUTE_HEALTH);
}

/* Logs the read of the source if the request is a copy. Its query names the source's version. */
static void log_source(const struct http_request *req, const struct access_entry *entry)
{
    struct key source;
    struct version_id version;
    char text[VERSION_ID_TEXT];
    if (http_request_method(req) != HTTP_PUT || !input_key(req, "from", &source))
        return;

    bool has_version = input_version(req, "versionId", &version) && version.kind;
    request_log_add_source(entry, &source, has_version ? version_id_text(version, text) : NULL);
}

static void log_request(const struct master *master, struct http_request *req)
{
    struct http_trace *trace = http_request_trace(req);
    struct access_entry entry = request_log_begin(req);
    const struct http_head *head = http_request_head(req);
    char key[KEY_CAPACITY], operation[REQUEST_LOG_OPERATION], version[VERSION_ID_TEXT];

    bool is_admin = key_is_admin(head->path, head->path_len);
    /* The reason for an invalid admin request may quote its body, which can contain a secret. */
    bool has_reason = is_admin ? request_log_is_denial(trace) : request_log_is_refusal(trace);
    if (is_admin && !trace->user[0] && !has_reason && is_between_servers(req))
        return;
    if (!has_reason && is_search_for_leader(head))
        return;

    if (trace->user[0] || trace->by_secret)
        entry.access_key = trace->by_secret ? REQUEST_LOG_BY_SECRET : trace->user;
    entry.may_write = trace->may_write || trace->by_secret;
    entry.detail = trace->detail;
    request_log_set_client(&entry, req, client_address(req));

    entry.operation = is_admin ? NULL : name_key_operation(req);
    if (!entry.operation) {
        (void)snprintf(operation, sizeof operation, "%.32s%s%.*s", head->method_name,
                       is_admin ? " " : "", is_admin ? (int)head->path_len : 0, head->path);
        entry.operation = operation;
    }

    if (!is_admin) {
        long len = key_decode(key, sizeof key, head->path, head->path_len);
        entry.key = key;
        entry.key_len = len < 0 ? 0 : (size_t)len;
        entry.version = request_log_version(req, HEADER_VERSION, version);
        log_source(req, &entry);
    }

    if (!request_log_is_read(head) && !is_maintenance(head))
        entry.stream = request_log_stream(
            master, &entry, head->method == HTTP_DELETE || head->method == HTTP_UNLINK);

    if (has_reason) {
        char claimed[CLAIMED_ACCESS_KEY_SIZE];
        claimed_access_key_read(head, claimed);
        trace->is_expected |= is_denied_probe(trace, head);
        request_log_add_refusal(master, trace, entry, claimed);
    } else {
        access_log_add(&entry);
    }
}

/* Returns whether the request is only a step of another one, which is counted. A client finds a
 * key's shard with a POST, a shard fetches ?rows for a listing, and a volume server sends a client
 * back with ?avoid. */
static bool is_auxiliary(const struct master *master, const struct http_request *req,
                         const struct http_head *head, const struct http_trace *trace)
{
    if (head->method == HTTP_POST && trace->status == 405)
        return true;

    bool is_trusted = trace->by_secret || !master->credentials;
    return head->query_len && is_trusted && trace->status < 400 && request_log_is_read(head) &&
           (http_request_has(req, "rows") || http_request_has(req, "avoid"));
}

/* Returns whether the response shows that the request's bucket exists. A listing, a watch, a
 * preflight and a redirect to --fallback do not, because they succeed for any name. */
static bool proves_bucket(const struct master *master, const struct http_request *req,
                          const struct http_head *head, int status)
{
    size_t len;

    /* A redirect to a replica has Key-Volumes, and a redirect to --fallback does not. */
    if (status == 302)
        return !*master->config->fallback_url || http_reply_find_header(req, "Key-Volumes", &len);
    return status < 300 && (head->method == HTTP_PUT || head->method == HTTP_DELETE ||
                            http_reply_find_header(req, "ETag", &len));
}

/* Counts the request for `larder top`. Its bucket is the first folder of its key. */
static void count_request(const struct master *master, const struct http_request *req,
                          const struct http_head *head, const struct http_trace *trace)
{
    char decoded[KEY_CAPACITY];
    const char *key = head->path;
    long len = (long)head->path_len;
    if (memchr(key, '%', head->path_len)) {
        len = key_decode(decoded, sizeof decoded, key, head->path_len);
        key = decoded;
    }

    const char *slash = len > 1 ? memchr(key + 1, '/', (size_t)len - 1) : NULL;
    struct traffic_request request = {.bucket = key + 1,
                                      .bucket_len = slash ? (size_t)(slash - key - 1) : 0,
                                      .proves_bucket =
                                          proves_bucket(master, req, head, trace->status),
                                      .figures[TRAFFIC_RECEIVED] = trace->received};

    if (trace->user[0] || trace->by_secret)
        request.access_key = trace->by_secret ? REQUEST_LOG_BY_SECRET : trace->user;
    request_log_count(trace, head, &request);
}

void api_log_request(const struct master *master, struct http_request *req)
{
    const struct http_trace *trace = http_request_trace(req);
    const struct http_head *head = http_request_head(req);
    if (!trace->is_passed_on && !key_is_admin(head->path, head->path_len) &&
        !is_auxiliary(master, req, head, trace))
        count_request(master, req, head, trace);
    if (request_log_is_wanted(trace, head))
        log_request(master, req);
}
