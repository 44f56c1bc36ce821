/*
 * S3's clients follow no redirects, so a master that does not write passes their changes on to the
 * one that does: to its plain port, the only one that it knows, below S3_FORWARDED, and with WRAP
 * before the name of each field. The writer unwraps the request and checks its signature itself.
 *
 * The path: s3_forward → body_came, body_wanted: the body, a piece at a time → answer_came →
 * answered.
 */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/format/scheme.h"
#include "common/http/http_client.h"
#include "master/config.h"
#include "master/context.h"
#include "master/requests/verdict.h"
#include "master/s3/door.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"

#define WRAP "S3-"

enum {
    WATCH_MS = 500,
    STALL_MS = 180000, /* longer than the writer waits for a key and for its volumes */
    ANSWER_MAX = 16 * 1024 * 1024
};

struct forward {
    struct s3 *s3;
    char writer[CLUSTER_ADDRESS_MAX];
    struct http_call *call;
    struct loop_timer *watch;
    struct buf piece; /* of the body */
    size_t sent;      /* of that */
    bool ended;
    struct buf answer;
};

static void forward_clear(void *state)
{
    struct forward *forward = state;
    if (forward->call)
        http_call_cancel(forward->call);
    loop_timer_free(forward->watch);
    buf_free(&forward->piece);
    buf_free(&forward->answer);
}

static size_t body_came(void *arg, const char *data, size_t len)
{
    struct forward *forward = arg;
    if (!forward->call || forward->sent < forward->piece.len)
        return 0;
    buf_truncate(&forward->piece, forward->sent = 0);
    buf_add(&forward->piece, data, len);
    http_call_resume(forward->call);
    return len;
}

static void body_ended(void *arg, enum status st)
{
    struct forward *forward = arg;
    forward->ended = true;
    if (st)
        s3_fail(forward->s3, st, NULL);
    else if (forward->call)
        http_call_resume(forward->call);
}

static size_t body_wanted(void *arg, char *to, size_t max)
{
    struct forward *forward = arg;
    size_t left = forward->piece.len - forward->sent;
    size_t len = left < max ? left : max;
    if (!buf_ok(&forward->piece))
        return HTTP_READ_ABORT;
    if (!len)
        return forward->ended ? 0 : HTTP_READ_PAUSE;
    memcpy(to, forward->piece.data + forward->sent, len);
    forward->sent += len;
    if (len == left)
        http_request_resume_body(forward->s3->req);
    return len;
}

static bool answer_came(void *arg, const char *data, size_t len)
{
    struct forward *forward = arg;
    if (!http_call_field(forward->call, "Content-Length"))
        s3_may_take_long(forward->s3);
    buf_add(&forward->answer, data, len);
    return buf_ok(&forward->answer) && forward->answer.len < ANSWER_MAX;
}

static void pass_field(void *req, const char *name, const char *value)
{
    if (!strcasecmp(name, "ETag") || !strcasecmp(name, "Location") ||
        !strncasecmp(name, "x-amz-checksum-", strlen("x-amz-checksum-")))
        http_reply_field(req, name, value);
}

static void give_up(struct forward *forward, const char *what)
{
    char why[VERDICT_TEXT];
    (void)snprintf(why, sizeof why, "the master that writes, %s, %s", forward->writer, what);
    s3_fail(forward->s3, ST_NOT_WRITER, why);
}

static void answered(void *arg, struct http_call *call, enum status st)
{
    struct forward *forward = arg;
    struct s3 *s3 = forward->s3;
    const char *text = buf_text(&forward->answer);
    forward->call = NULL;
    loop_timer_clear(forward->watch);
    if (st || !http_call_field(call, "x-amz-request-id")) {
        give_up(forward, st || http_call_status(call) >= 500
                             ? "has not answered; try again"
                             : "does not take the request: does it run with --s3?");
        return;
    }
    if (!strncmp(text, S3_DECLARATION, strlen(S3_DECLARATION)))
        text += strlen(S3_DECLARATION);
    /* An error has the id of the request as the client knows it. */
    const char *id = strstr(text, "<RequestId>");
    buf_add(&s3->xml, text, id ? (size_t)(id - text) : strlen(text));
    if (id)
        buf_addf(&s3->xml, "<RequestId>%s</RequestId></Error>", http_request_id(s3->req));
    http_call_each_field(call, pass_field, s3->req);
    s3_answer(s3, http_call_status(call));
}

/* A writer that is frozen is replaced long before STALL_MS are over. */
static void watched(void *arg)
{
    struct forward *forward = arg;
    struct cluster *cluster = forward->s3->worker->master->cluster;
    char writer[CLUSTER_ADDRESS_MAX];
    if (cluster_may_write(cluster) ||
        (cluster_writer(cluster, writer) && strcmp(writer, forward->writer) != 0))
        give_up(forward, "was replaced before it answered; try again");
    else
        loop_timer_set(forward->watch, WATCH_MS);
}

static struct http_call *call_writer(struct forward *forward)
{
    const struct s3 *s3 = forward->s3;
    const struct http_head *head = s3->head;
    struct buf url = BUF_INIT, lines = BUF_INIT;
    buf_addf(&url, "%s%s" S3_FORWARDED "%.*s?%.*s", url_scheme(), forward->writer,
             (int)head->path_len, head->path, (int)head->query_len, head->query);
    for (size_t i = 0; i < head->field_count; i++)
        buf_addf(&lines, "%s" WRAP "%s: %s", i ? "\r\n" : "", head->fields[i].name,
                 head->fields[i].value);
    const char *const fields[] = {lines.data, NULL};
    const struct http_call_spec spec = {.method = head->method_name,
                                        .url = url.data,
                                        .fields = fields,
                                        .has_body = !http_request_no_length(s3->req),
                                        .body_length = http_request_body_length(s3->req),
                                        .read = body_wanted,
                                        .write = answer_came,
                                        .done = answered,
                                        .arg = forward,
                                        .stall_ms = STALL_MS};
    struct http_call *call =
        buf_ok(&url) && buf_ok(&lines) ? http_call_start(s3->worker->client, &spec) : NULL;
    buf_free(&url);
    buf_free(&lines);
    return call;
}

void s3_forward(struct s3 *s3)
{
    static const struct http_body_sink sink = {body_came, body_ended};
    struct master *master = s3->worker->master;
    char text[VERDICT_TEXT];
    struct forward *forward = s3_state(s3, sizeof *forward, forward_clear);
    if (!forward)
        return;
    if (s3->unwrapped || !cluster_writer(master->cluster, forward->writer)) {
        s3_fail(s3, ST_NOT_WRITER, verdict_why(master, ST_NOT_WRITER, text));
    } else if (!(forward->watch = loop_timer_new(s3->worker->loop, watched, forward)) ||
               !(forward->call = call_writer(forward))) {
        s3_fail(s3, ST_NO_MEMORY, NULL);
    } else {
        loop_timer_set(forward->watch, WATCH_MS);
        http_request_read_body(s3->req, &sink, forward);
    }
}

bool s3_unwrap(struct s3 *s3)
{
    struct http_head *head = malloc(sizeof *head);
    if (!head) {
        s3_fail(s3, ST_NO_MEMORY, NULL);
        return false;
    }
    *head = *s3->head;
    head->path += strlen(S3_FORWARDED);
    head->path_len -= strlen(S3_FORWARDED);
    head->field_count = 0;
    for (size_t i = 0; i < s3->head->field_count; i++) {
        const struct http_field *field = &s3->head->fields[i];
        if (!strncmp(field->name, WRAP, strlen(WRAP)))
            head->fields[head->field_count++] =
                (struct http_field){field->name + strlen(WRAP), field->value};
    }
    s3->head = s3->unwrapped = head;
    return true;
}
