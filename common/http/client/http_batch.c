/*
 * Sends several small calls to one server as a single request, because libcurl's cost per request
 * is a large part of the work for a small object. That single request is called the carrier.
 * larder-protocol(7), 'Batches', describes its format.
 *
 *   http_batch_add    a call joins the batch that is filling for its server
 *   depart            at the end of the event loop's iteration, the carrier is sent
 *   carrier_received  each call is finished as soon as its own response arrives
 *   carrier_done      the calls that got no response fail, or are sent again alone
 *
 * No call waits for others to join, and no batch waits for the previous one. Batches still fill on
 * a busy master: the index commits the changes of several requests together, so those requests
 * start their next calls in the same iteration.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/http/client/http_call.h"
#include "common/http/http_batch_format.h"

/*
 * The grace period before a carrier is aborted. It applies in two cases:
 *
 * - A write in the carrier was cancelled. The carrier has this long to reach the server.
 * - All responses have arrived. The carrier has this long to end.
 */
enum { GRACE_MS = 1000 };

struct http_batch {
    struct http_client *client;
    LIST_ENTRY(http_batch) entry; /* The link in client->filling or client->closed. */
    struct http_call *calls[HTTP_BATCH_REQUESTS_MAX]; /* A slot is NULL once its call has left. */
    unsigned count;                                   /* The number of slots used in `calls`. */
    unsigned remaining;                               /* The number of calls still in the batch. */
    size_t bytes;                                     /* An upper bound for the carrier's body. */
    struct loop_later departure;
    /* The members below, except `url`, are set when the batch is sent. */
    struct http_call *carrier;
    struct loop_timer *timer;
    uint64_t departed_ms;
    /* When to decide whether to abort the carrier, or 0 if no decision is due. */
    uint64_t review_ms;
    struct buf body;  /* The body of the carrier. */
    struct buf input; /* The start of a response frame that is still incomplete. */
    char url[];
};

static size_t body_length(const struct http_call *call)
{
    return call->spec.has_body ? (size_t)call->spec.body_length : 0;
}

static bool is_head(const struct http_call *call)
{
    return strncmp(call->request.data, "HEAD ", 5) == 0;
}

static void batch_free(struct http_batch *batch)
{
    if (batch->carrier)
        http_call_cancel(batch->carrier);
    LIST_REMOVE(batch, entry);
    loop_later_clear(batch->client->loop, &batch->departure);
    loop_timer_free(batch->timer);
    buf_free(&batch->body);
    buf_free(&batch->input);
    free(batch);
}

/* Removes call number `i` from the batch and returns it, or NULL if it has already left. */
static struct http_call *take_call(struct http_batch *batch, unsigned i)
{
    struct http_call *call = batch->calls[i];
    if (call) {
        batch->calls[i] = NULL;
        batch->remaining--;
        call->batch = NULL;
    }
    return call;
}

static void send_all_alone(struct http_batch *batch)
{
    for (unsigned i = 0; i < batch->count; i++)
        if (batch->calls[i])
            http_transfer_start(take_call(batch, i));
    batch_free(batch);
}

/*
 * Ends all remaining calls with `st`, and frees the batch. If `carrier` is not NULL, they get its
 * reason for the failure.
 */
static void fail_all(struct http_batch *batch, enum status st, const struct http_call *carrier)
{
    for (unsigned i = 0; i < batch->count; i++) {
        struct http_call *call = take_call(batch, i);
        if (!call)
            continue;
        if (carrier) {
            memcpy(call->why, carrier->why, sizeof call->why);
            call->fault = carrier->fault;
        }
        http_call_finish(call, st);
    }
    batch_free(batch);
}

/* --- Timeouts and cancellation --- */

/* A call in a batch makes no progress until its whole response arrives, so its stall timeout acts
 * as a second deadline. */
static uint64_t deadline_of(const struct http_batch *batch, const struct http_call *call)
{
    return earlier_deadline(call->deadline_ms,
                            call->spec.stall_ms ? batch->departed_ms + call->spec.stall_ms : 0);
}

static void set_timer(struct http_batch *batch)
{
    uint64_t due = batch->review_ms, now = loop_now_ms();
    for (unsigned i = 0; i < batch->count; i++)
        if (batch->calls[i])
            due = earlier_deadline(due, deadline_of(batch, batch->calls[i]));
    if (due)
        loop_timer_set(batch->timer, due > now ? due - now : 0);
}

static void review_in(struct http_batch *batch, unsigned ms)
{
    batch->review_ms = earlier_deadline(batch->review_ms, loop_now_ms() + ms);
    set_timer(batch);
}

/*
 * A write that was cancelled must not reach the server much later, because the master may have
 * undone the write by then. Aborting the carrier prevents a late arrival by resetting the
 * connection, but it also fails the other calls in the batch. So the carrier first gets GRACE_MS to
 * reach the server. It is then aborted only if the server's machine has not acknowledged all of its
 * bytes (in TCP). If no other calls remain, the carrier is aborted at once.
 *
 * The carrier is also marked as not repeatable, so that the cancelled write is not resent if the
 * connection closes.
 */
void http_batch_remove(struct http_call *call)
{
    struct http_batch *batch = call->batch;
    for (unsigned i = 0; i < batch->count; i++)
        if (batch->calls[i] == call)
            (void)take_call(batch, i);

    bool is_write = strncmp(call->request.data, "GET ", 4) != 0 && !is_head(call);

    /*
     * Nothing more is needed if the batch has not been sent, or if a read leaves it while other
     * calls remain.
     */
    if (!batch->carrier || (batch->remaining && !is_write))
        return;
    batch->carrier->repeatable = false;
    review_in(batch, batch->remaining ? GRACE_MS : 0);
}

static void timer_fired(void *arg)
{
    struct http_batch *batch = arg;
    uint64_t now = loop_now_ms();
    for (unsigned i = 0; i < batch->count; i++) {
        struct http_call *call = batch->calls[i];
        uint64_t deadline = call ? deadline_of(batch, call) : 0;
        if (deadline && now >= deadline) {
            http_batch_remove(call);
            http_call_finish(call, ST_PEER_TIMEOUT);
        }
    }

    /* The clock is read again, because http_batch_remove() above may have set `review_ms` to a time
     * after `now`. */
    if (batch->review_ms && loop_now_ms() >= batch->review_ms) {
        batch->review_ms = 0;
        if (!batch->remaining || !http_transfer_has_reached_server(batch->carrier->transfer)) {
            fail_all(batch, ST_PEER, NULL);
            return;
        }
    }

    set_timer(batch);
}

/* --- Responses --- */

/* The response to a HEAD has no body, whatever its Content-Length says. */
static bool read_response(struct http_call *call, struct http_batch_frame *frame)
{
    if (is_head(call))
        return http_batch_read_headers(frame, &call->response) && !frame->len;
    return http_batch_read_response(frame, &call->response);
}

/* Finishes a call with the response in `frame`. An empty frame means that the response did not fit
 * into the batch, so the call is sent again alone if it may be repeated. */
static void respond(struct http_call *call, struct http_batch_frame *frame)
{
    if (!frame->len && call->repeatable)
        http_transfer_start(call);
    else if (!frame->len || !read_response(call, frame))
        http_call_finish(call, ST_PEER);
    else
        http_call_finish(call, http_call_deliver(call, frame->data, frame->len));
}

static bool carrier_received(void *arg, const char *data, size_t len)
{
    struct http_batch *batch = arg;
    struct buf *input = &batch->input;
    struct http_batch_frame frame;
    enum http_batch_result result;
    size_t used = 0;
    if (http_call_status(batch->carrier) != 200)
        return true;

    buf_add(input, data, len);
    while ((result = http_batch_read_frame(input->data, input->len, &used, &frame)) ==
           HTTP_BATCH_FRAME) {
        struct http_call *call = take_call(batch, frame.number);
        if (call)
            respond(call, &frame);
    }

    memmove(input->data, input->data + used, input->len - used);
    buf_truncate(input, input->len - used);

    if (!batch->remaining)
        review_in(batch, GRACE_MS);
    return result == HTTP_BATCH_INCOMPLETE;
}

/* Handles the calls that got no response. If the batch as a whole was refused or could not be
 * signed, none of its requests was carried out, so they are sent again alone. A server refuses a
 * batch when it is short of memory, or when it has been downgraded to a version without batches.
 * Other errors, such as a proxy's 504, leave the outcome unknown, just like a broken connection, so
 * the calls fail. */
static void carrier_done(void *arg, struct http_call *carrier, enum status st)
{
    struct http_batch *batch = arg;
    int status = http_call_status(carrier);
    batch->carrier = NULL;

    bool is_refused = (status >= 300 && status < 500) || status == 501 || status == 503;
    if ((!st && is_refused) || carrier->signing_failed)
        send_all_alone(batch);
    else
        fail_all(batch, st && st != ST_CLOSED ? st : ST_PEER, carrier);
}

/* --- Sending --- */

/* Builds and sends the carrier. The bodies are copied, because a caller may cancel its call and
 * free the body while libcurl is sending. */
static void start_carrier(struct http_batch *batch)
{
    unsigned count = 0;
    bool repeatable = true;
    batch->departed_ms = loop_now_ms();
    buf_reserve(&batch->body, batch->bytes);

    for (unsigned i = 0; i < batch->count; i++) {
        struct http_call *call = batch->calls[i];
        if (!call)
            continue;
        batch->calls[i] = NULL;
        batch->calls[count] = call;
        repeatable &= call->repeatable;
        if (call->spec.timeout_ms)
            call->deadline_ms = batch->departed_ms + call->spec.timeout_ms;
        http_batch_begin_frame(&batch->body, count++, call->request.len + body_length(call));
        buf_add(&batch->body, call->request.data, call->request.len);
        buf_add(&batch->body, call->spec.body, body_length(call));
    }

    const struct http_call_spec spec = {.method = "POST",
                                        .url = batch->url,
                                        .repeatable = repeatable,
                                        .has_body = true,
                                        .body = batch->body.data,
                                        .body_length = (int64_t)batch->body.len,
                                        .write = carrier_received,
                                        .done = carrier_done,
                                        .arg = batch};

    batch->timer = loop_timer_new(batch->client->loop, timer_fired, batch);
    batch->carrier = http_call_start(batch->client, &spec);
    set_timer(batch);
}

/* Stops further calls from joining the batch. */
static void close_batch(struct http_batch *batch)
{
    LIST_REMOVE(batch, entry);
    LIST_INSERT_HEAD(&batch->client->closed, batch, entry);
}

static void depart(void *arg)
{
    struct http_batch *batch = arg;
    close_batch(batch);

    /* A single call needs no carrier. */
    if (batch->remaining >= 2)
        start_carrier(batch);
    else
        send_all_alone(batch);
}

/* Returns a batch for the URL that has space for another `bytes`. */
static struct http_batch *batch_for(struct http_client *client, const char *url, size_t bytes)
{
    struct http_batch *batch = LIST_FIRST(&client->filling);
    while (batch && strcmp(batch->url, url) != 0)
        batch = LIST_NEXT(batch, entry);
    if (batch && batch->count < HTTP_BATCH_REQUESTS_MAX &&
        batch->bytes + bytes <= HTTP_BATCH_BYTES_MAX)
        return batch;
    if (batch)
        close_batch(batch);

    size_t url_size = strlen(url) + 1;
    batch = xcalloc(1, sizeof *batch + url_size);
    batch->client = client;
    batch->departure = (struct loop_later){.fn = depart, .arg = batch};
    memcpy(batch->url, url, url_size);
    LIST_INSERT_HEAD(&client->filling, batch, entry);
    loop_later(client->loop, &batch->departure);
    return batch;
}

bool http_batch_add(struct http_call *call, const char *url)
{
    if (streams_body(&call->spec) || call->request.len + body_length(call) > HTTP_BATCH_FRAME_MAX)
        return false;

    size_t bytes = HTTP_BATCH_LINE_MAX + call->request.len + body_length(call);
    struct http_batch *batch = batch_for(call->client, url, bytes);
    batch->calls[batch->count++] = call;
    batch->remaining++;
    batch->bytes += bytes;
    call->batch = batch;
    return true;
}

static void free_list(struct http_batch *first)
{
    struct http_batch *next;
    for (struct http_batch *batch = first; batch; batch = next) {
        next = LIST_NEXT(batch, entry);
        for (unsigned i = 0; i < batch->count; i++)
            (void)take_call(batch, i);
        batch_free(batch);
    }
}

void http_batches_free(struct http_client *client)
{
    free_list(LIST_FIRST(&client->filling));
    free_list(LIST_FIRST(&client->closed));
}
