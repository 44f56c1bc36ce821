/* Turns finished requests into traffic figures and entries of the access log. */
#include "master/http/request_log.h"

#include <string.h>
#include <time.h>

#include "common/access/accounts/credentials.h"
#include "common/access/accounts/link_entry.h"
#include "common/format/objects/key.h"
#include "common/http/server/http_request.h"
#include "common/http/server/http_trace.h"
#include "master/access_log/traffic.h"
#include "master/context.h"

void request_log_count(const struct http_trace *trace, const struct http_head *head,
                       struct traffic_request *request)
{
    if (!request->access_key)
        request->access_key =
            request_log_is_denial(trace) ? "(not authenticated)" : "(no access key)";

    request->figures[TRAFFIC_REQUESTS] = 1;
    request->figures[TRAFFIC_ERRORS] = trace->status >= 400 && !trace->is_expected &&
                                       (trace->status != 404 || !request_log_is_read(head));
    request->figures[TRAFFIC_SENT] = trace->sent;
    traffic_count(request, (uint64_t)time(NULL) * 1000);
}

/* Adds the access key that a refused request has named, and conceals it if it is unknown. Some
 * responses call a disabled or expired access key unknown, but the log tells them apart. */
static void describe_claimed_access_key(struct credentials *credentials,
                                        const struct http_trace *trace, struct access_entry *entry,
                                        char claimed[CLAIMED_ACCESS_KEY_SIZE])
{
    struct account *account = NULL;
    entry->claimed_access_key = claimed;
    bool is_known = credentials && credentials_find(credentials, claimed, &account);

    /* The name of a lasting link is no secret key, and tells the revoked links apart. */
    bool is_link = !is_known && (link_entry_name(claimed) || link_spelling_decode(claimed));
    if (is_link)
        is_known = credentials && credentials_find(credentials, claimed, &account);

    if (!is_known && !is_link)
        claimed_access_key_conceal(claimed);
    else if (trace->failure == ST_NO_ACCOUNT && !is_known)
        entry->reason = "the link does not exist; it may have been revoked, or have expired";
    else if (trace->failure == ST_NO_ACCOUNT && credentials_have_expired(credentials, account, 0))
        entry->reason =
            account_is_disabled(account) ? ACCOUNT_DISABLED : "the access key has expired";
    account_release(account);
}

void request_log_add_refusal(const struct master *master, const struct http_trace *trace,
                             struct access_entry entry, char claimed[CLAIMED_ACCESS_KEY_SIZE])
{
    entry.stream = ACCESS_OTHER;
    entry.error = trace->error;
    entry.reason = trace->reason;
    if (trace->denial.action && (trace->failure == ST_DENIED || trace->failure == ST_UNSIGNED)) {
        entry.action = trace->denial.action;
        entry.policy = trace->denial.policy;
        entry.statement = trace->denial.statement;
    }

    if (!entry.access_key)
        describe_claimed_access_key(master->credentials, trace, &entry, claimed);
    if (!trace->is_passed_on && !trace->is_expected)
        traffic_note_refusal(&entry, loop_wall_ms());
    access_log_add(&entry);
}

void request_log_add_source(const struct access_entry *copy, const struct key *source,
                            const char *version)
{
    if (access_log_level() < ACCESS_LOG_ALL)
        return;

    struct access_entry read = *copy;
    read.stream = ACCESS_OTHER;
    read.operation = "GetObject";
    read.detail = copy->operation;
    read.key = source->bytes;
    read.key_len = source->len;
    read.version = version;
    read.bytes = 0;
    access_log_add(&read);
}

struct access_entry request_log_begin(struct http_request *req)
{
    const struct http_trace *trace = http_request_trace(req);
    bool reads = request_log_is_read(http_request_head(req));
    return (struct access_entry){.stream = ACCESS_OTHER,
                                 .status = trace->status,
                                 .bytes = reads ? trace->sent : trace->received};
}

/* A request counts as a change if it has succeeded. A deletion also does if it fails on the
 * server's side, because it may still have taken effect. But a master without a leader fails before
 * it checks permissions, so that applies only if the sender may write. */
enum access_stream request_log_stream(const struct master *master, const struct access_entry *entry,
                                      bool deletes)
{
    bool may_write = entry->may_write || !master->credentials;
    bool may_have_deleted = deletes && may_write && (entry->status == 500 || entry->status > 501);
    return entry->status < 300 || may_have_deleted ? ACCESS_CHANGES : ACCESS_OTHER;
}

void request_log_set_client(struct access_entry *entry, const struct http_request *req,
                            const char *client)
{
    const char *neighbor = http_request_neighbor(req);
    entry->client = client;
    entry->via = client && !strcmp(client, neighbor) ? NULL : neighbor;
    entry->request_id = http_request_id(req);
}

/* Copies the version that the query names. Returns false if there is no valid one. */
static bool find_named_version(const struct http_head *head, char text[VERSION_ID_TEXT])
{
    struct version_id id;
    return head->query_len &&
           key_query(head->query, head->query_len, "versionId", text, VERSION_ID_TEXT) > 0 &&
           version_id_parse(&id, text);
}

const char *request_log_version(const struct http_request *req, const char *header,
                                char text[VERSION_ID_TEXT])
{
    size_t len;
    const char *value = http_reply_find_header(req, header, &len);
    if (!value || len >= VERSION_ID_TEXT)
        return find_named_version(http_request_head(req), text) ? text : NULL;

    memcpy(text, value, len);
    text[len] = 0;
    return text;
}

const char *request_log_name_deletion(const struct http_head *head)
{
    char version[VERSION_ID_TEXT];
    return find_named_version(head, version) ? "DeleteObjectVersion" : "DeleteObject";
}
