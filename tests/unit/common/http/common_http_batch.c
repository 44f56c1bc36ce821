/*
 * Tests how the HTTP client batches small calls. The server is larder's own HTTP server on the same
 * event loop; each test decides how it responds to a batch.
 *
 * A batch is one POST that carries several calls. Its body and its response consist of frames, each
 * of which is a line "NUMBER LENGTH" and then one request or response. If the server declines a
 * call with an empty frame, the client sends that call again alone, provided that it may be
 * repeated.
 *
 * The server responds to any request outside a batch with the body "alone". results[N] belongs to
 * call N of a test, counting from 0.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/http/client/http_client.h"
#include "common/http/http_batch_format.h"
#include "common/http/server/http_server.h"
#include "tests/unit/rows.h"

enum { CALLS_MAX = 200, BATCHES_MAX = 16 };

static struct loop *loop;
static struct loop_timer *tick;
static struct http_client *client;
static struct http_server *server;
static uint16_t port;

/* --- The server --- */

/* A batch waits here until the test responds to it. */
static struct received_batch {
    struct http_request *req;
    struct buf body;
    bool started;   /* The response has begun. */
    unsigned count; /* The number of frames. */
    struct http_batch_frame frames[HTTP_BATCH_REQUESTS_MAX];
} batches[BATCHES_MAX];
static unsigned batches_begun, batches_complete, ordinary_requests;

static size_t body_received(void *arg, const char *data, size_t len)
{
    buf_add(&((struct received_batch *)arg)->body, data, len);
    return len;
}

static void body_complete(void *arg, enum status st)
{
    struct received_batch *batch = arg;
    ck_assert_int_eq(st, ST_OK);
    ck_assert_uint_le(batch->body.len, HTTP_BATCH_BYTES_MAX);
    batch->count = http_batch_split(batch->body.data, batch->body.len, batch->frames);
    batches_complete++;
}

static void handle(struct http_request *req, void *)
{
    static const struct http_body_sink sink = {body_received, body_complete};
    if (http_request_method(req) != HTTP_POST) {
        ordinary_requests++;
        http_reply(req, 200, "alone", strlen("alone"));
        return;
    }
    ck_assert_uint_lt(batches_begun, BATCHES_MAX);
    batches[batches_begun].req = req;
    http_request_read_body(req, &sink, &batches[batches_begun]);
    batches_begun++;
}

static void stop_loop(void *)
{
    loop_stop(loop);
}

/* Runs the event loop until the counter has exactly this value. */
static void run_until(const unsigned *counter, unsigned wanted)
{
    uint64_t deadline = loop_now_ms() + 20000;
    while (*counter < wanted) {
        ck_assert_msg(loop_now_ms() < deadline, "got %u instead of %u", *counter, wanted);
        loop_timer_set(tick, 1);
        loop_run(loop);
    }
    ck_assert_uint_eq(*counter, wanted);
}

static void piece_sent(void *sent, bool)
{
    *(unsigned *)sent = 1;
}

/* Sends the next piece of the response to a batch, whose own status is 200. */
static void send_text(struct received_batch *batch, const char *text)
{
    unsigned sent = 0;
    if (!batch->started)
        http_reply_start(batch->req, 200);
    batch->started = true;
    http_reply_piece(batch->req, text, strlen(text), piece_sent, &sent);
    run_until(&sent, 1);
}

/* Responds to frame `number` of a batch. The body is that number as two digits. The frame's line
 * and its content are sent separately. */
static void respond_to_frame(struct received_batch *batch, unsigned number, int status)
{
    char line[32], text[100];
    int len = snprintf(text, sizeof text, "HTTP/1.1 %d X\r\nContent-Length: 2\r\n\r\n%02u", status,
                       number);
    (void)snprintf(line, sizeof line, "%u %d\n", number, len);
    send_text(batch, line);
    send_text(batch, text);
}

/* --- The client --- */

static struct result {
    struct http_call *call;
    bool done;
    enum status st;
    int status;
    char body[16], why[100];
    struct result *cancels; /* another call, which is cancelled when this one ends */
} results[CALLS_MAX];
static unsigned calls_started, calls_done;

static void call_done(void *arg, struct http_call *call, enum status st)
{
    struct result *result = arg;
    size_t len;
    ck_assert(!result->done);
    result->done = true;
    result->st = st;
    result->status = http_call_status(call);
    (void)snprintf(result->body, sizeof result->body, "%s", http_call_body(call, &len));
    (void)snprintf(result->why, sizeof result->why, "%s", http_call_why(call));
    calls_done++;
    if (result->cancels)
        http_call_cancel(result->cancels->call);
}

/* Starts call N, whose path is `base`/N. Calls with different bases count as going to different
 * servers. Nothing is sent before the loop runs. */
static void start_call_at(const char *base, struct http_call_spec spec)
{
    unsigned number = calls_started++;
    char url[100];
    (void)snprintf(url, sizeof url, "http://127.0.0.1:%u%s/%u", port, base, number);
    char batch_url[100];
    (void)snprintf(batch_url, sizeof batch_url, "http://127.0.0.1:%u%s/admin/batch", port, base);

    spec.has_body = spec.body != NULL;
    spec.url = url;
    spec.small = true;
    spec.batch_url = batch_url;
    spec.done = call_done;
    spec.arg = &results[number];
    results[number].call = http_call_start(client, &spec);
    ck_assert_ptr_nonnull(results[number].call);
}

static void start_calls(unsigned count, struct http_call_spec spec)
{
    for (unsigned i = 0; i < count; i++)
        start_call_at("", spec);
}

static char largest_object[HTTP_BATCH_OBJECT_MAX];

static const struct http_call_spec get = {.method = "GET"};
static const struct http_call_spec delete = {.method = "DELETE"};
static const struct http_call_spec repeatable_delete = {.method = "DELETE", .repeatable = true};
static const struct http_call_spec largest_put = {
    .method = "PUT", .body = largest_object, .body_length = sizeof largest_object};

static void setup(void)
{
    (void)signal(SIGPIPE, SIG_IGN);
    loop = loop_new();
    ck_assert_ptr_nonnull(loop);
    tick = loop_timer_new(loop, stop_loop, NULL);
    const unsigned max_idle_connections = 4;
    client = http_client_new(loop, max_idle_connections);
    const struct http_server_options options = {.loop = loop,
                                                .listen = "127.0.0.1",
                                                .exclusive = true,
                                                .handler = handle,
                                                .name = "test",
                                                .max_connections = 100};
    ck_assert_int_eq(http_server_start(&server, &options), ST_OK);
    port = http_server_port(server);
}

static void teardown(void)
{
    http_client_free(client);
    http_server_free(server);
    loop_timer_free(tick);
    loop_free(loop);
    for (size_t i = 0; i < BATCHES_MAX; i++)
        buf_free(&batches[i].body);
}

/* --- Tests --- */

TEST(a_single_call_is_an_ordinary_request)
{
    start_calls(1, get);
    run_until(&calls_done, 1);
    ck_assert_str_eq(results[0].body, "alone");

    /* The same holds for a call that is left alone by a cancellation. */
    start_calls(2, get);
    http_call_cancel(results[1].call);
    run_until(&calls_done, 2);
    ck_assert_str_eq(results[2].body, "alone");

    ck_assert_uint_eq(ordinary_requests, 2);
    ck_assert_uint_eq(batches_begun, 0);
}

/* Starts two GETs, a PUT and a DELETE, cancels the first GET, and waits for the batch. Its frames 0
 * to 2 then belong to the calls 1 to 3. */
static void send_mixed_batch(void)
{
    static const char *const headers[] = {"Content-MD5: x", NULL};
    start_calls(2, get);
    start_calls(1, (struct http_call_spec){
                       .method = "PUT", .body = "data", .body_length = 4, .headers = headers});
    start_calls(1, delete);
    http_call_cancel(results[0].call);
    run_until(&batches_complete, 1);
}

TEST(a_batch_has_a_complete_request_for_each_call_that_is_not_cancelled)
{
    send_mixed_batch();

    ck_assert_uint_eq(batches[0].count, 3);
    SCOPED_BUF expected_put = {};
    buf_addf(&expected_put,
             "PUT /2 HTTP/1.1\r\nHost: 127.0.0.1:%u\r\nContent-MD5: x\r\n"
             "Content-Length: 4\r\n\r\ndata",
             port);
    ck_assert_uint_eq(batches[0].frames[1].len, expected_put.len);
    ck_assert_mem_eq(batches[0].frames[1].data, expected_put.data, expected_put.len);
}

static void assert_got_response(const struct result *result, int status, const char *body)
{
    ck_assert(result->done);
    ck_assert_int_eq(result->st, ST_OK);
    ck_assert_int_eq(result->status, status);
    ck_assert_str_eq(result->body, body);
}

/* The responses arrive in reverse order. */
TEST(each_call_ends_when_its_response_arrives)
{
    send_mixed_batch();

    respond_to_frame(&batches[0], 2, 404);
    run_until(&calls_done, 1);
    assert_got_response(&results[3], 404, "02");

    respond_to_frame(&batches[0], 1, 422);
    run_until(&calls_done, 2);
    assert_got_response(&results[2], 422, "01");

    respond_to_frame(&batches[0], 0, 200);
    run_until(&calls_done, 3);
    assert_got_response(&results[1], 200, "00");

    ck_assert_uint_eq(ordinary_requests, 0);
}

static bool has_batch_of(unsigned requests)
{
    for (unsigned i = 0; i < batches_begun; i++)
        if (batches[i].count == requests)
            return true;
    return false;
}

TEST(batches_are_split_by_server_count_and_size)
{
    enum { GETS = 70, PUTS = 20 };
    for (int i = 0; i < GETS; i++) {
        start_call_at("/a", get);
        if (i < PUTS)
            start_call_at("/b", largest_put);
    }

    run_until(&batches_complete, 4);

    /* A batch has at most 64 requests. */
    ck_assert(has_batch_of(64));
    ck_assert(has_batch_of(GETS - 64));
    /* A batch has at most 256 KiB, which is enough for 15 uploads of 16 KiB with their headers. */
    ck_assert(has_batch_of(15));
    ck_assert(has_batch_of(PUTS - 15));
}

/* The body declines call 0, but the client must ignore the body of an error. */
static void fail_batch_of_three_deletes(int status)
{
    start_calls(3, delete);
    run_until(&batches_complete, 1);
    http_reply(batches[0].req, status, "0 0\n", strlen("0 0\n"));
    run_until(&calls_done, 3);
}

/* These statuses mean that the server has carried out none of the calls. */
static const int refusals[] = {404, 405, 413, 503};

LOOP_TEST(the_calls_of_a_refused_batch_are_resent_alone, ROW_COUNT(refusals))
{
    fail_batch_of_three_deletes(refusals[_i]);

    ck_assert_uint_eq(ordinary_requests, 3);
    for (size_t i = 0; i < 3; i++)
        ck_assert_int_eq(results[i].st, ST_OK);
}

/* After these statuses, the server may have carried out some of the calls. */
static const int other_errors[] = {500, 504};

LOOP_TEST(the_calls_of_a_failed_batch_are_not_resent, ROW_COUNT(other_errors))
{
    fail_batch_of_three_deletes(other_errors[_i]);

    ck_assert_uint_eq(ordinary_requests, 0);
    for (size_t i = 0; i < 3; i++)
        ck_assert_int_eq(results[i].st, ST_PEER);
}

TEST(a_bad_response_affects_only_its_own_call)
{
    start_calls(5, get);
    run_until(&batches_complete, 1);

    /* Call 0 is declined, and call 1 gets junk. The batch has no call 63. */
    send_text(&batches[0], "0 0\n1 4\njunk63 4\njunk");
    /* Call 2 is refused. */
    send_text(&batches[0], "2 47\nHTTP/1.1 403 No\r\nLarder-Refused: old secret\r\n\r\n");
    /* Call 3 gets two responses, and call 4 gets none. */
    respond_to_frame(&batches[0], 3, 200);
    respond_to_frame(&batches[0], 3, 500);
    const bool is_complete = true;
    http_reply_end(batches[0].req, is_complete);
    run_until(&calls_done, 5);

    ck_assert_str_eq(results[0].body, "alone");
    ck_assert_int_eq(results[1].st, ST_PEER);
    ck_assert_int_eq(results[2].st, ST_UNAVAILABLE);
    ck_assert_str_eq(results[2].why, "refused: old secret");
    ck_assert_int_eq(results[3].status, 200);
    ck_assert_int_eq(results[4].st, ST_PEER);
}

TEST(malformed_frames_fail_the_remaining_calls)
{
    start_calls(2, get);
    run_until(&batches_complete, 1);

    respond_to_frame(&batches[0], 0, 200);
    send_text(&batches[0], "<html>");
    run_until(&calls_done, 2);

    ck_assert_int_eq(results[0].st, ST_OK);
    ck_assert_int_eq(results[1].st, ST_PEER);
}

TEST(an_unreachable_server_fails_all_calls)
{
    http_server_drain(server); /* The server stops listening. */

    start_calls(2, get);
    run_until(&calls_done, 2);

    for (size_t i = 0; i < 2; i++) {
        ck_assert_int_eq(results[i].st, ST_UNAVAILABLE);
        ck_assert_str_eq(results[i].why, strerror(ECONNREFUSED));
    }
}

/* When the first DELETE times out, the client waits for a grace period of 1000 ms, and then decides
 * whether to abort the batch. The second call times out after that, which shows that the batch has
 * survived. */
TEST(timeouts_and_cancellations_spare_the_other_calls)
{
    start_calls(1, (struct http_call_spec){.method = "DELETE", .timeout_ms = 300});
    start_calls(1, (struct http_call_spec){.method = "GET", .stall_ms = 1800});
    start_calls(3, delete);
    results[2].cancels = &results[3];
    run_until(&batches_complete, 1);

    run_until(&calls_done, 2);
    ck_assert_int_eq(results[0].st, ST_PEER_TIMEOUT);
    ck_assert_int_eq(results[1].st, ST_PEER_TIMEOUT);

    /* The server now responds to all five calls. The end of call 2 cancels call 3. */
    for (unsigned i = 0; i < 5; i++)
        respond_to_frame(&batches[0], i, 200);
    run_until(&calls_done, 4);
    ck_assert_int_eq(results[2].status, 200);
    ck_assert(!results[3].done);
    ck_assert_int_eq(results[4].status, 200);
}

/* Sends later calls to a listener that reads nothing, like a network that is down. Returns it. */
static int redirect_calls_to_stalled_listener(void)
{
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    const int small_window = 4096;
    ck_assert_int_eq(
        setsockopt(listener, SOL_SOCKET, SO_RCVBUF, &small_window, sizeof small_window), 0);

    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof address;
    ck_assert_int_eq(bind(listener, (struct sockaddr *)&address, len), 0);
    ck_assert_int_eq(listen(listener, 1), 0);
    ck_assert_int_eq(getsockname(listener, (struct sockaddr *)&address, &len), 0);
    port = ntohs(address.sin_port);
    return listener;
}

/* Reads the listener's connection, and checks that it was reset before `bytes` had arrived. */
static void assert_reset_before(int listener, size_t bytes)
{
    int fd = accept(listener, NULL, NULL);
    char piece[HTTP_BATCH_OBJECT_MAX];
    size_t total = 0;
    ssize_t got;
    while ((got = read(fd, piece, sizeof piece)) > 0)
        total += (size_t)got;
    int error = errno;

    ck_assert_int_lt(got, 0);
    ck_assert_int_eq(error, ECONNRESET);
    ck_assert_uint_lt(total, bytes);
    (void)close(fd);
}

TEST(a_write_that_has_timed_out_is_not_delivered_later)
{
    int listener = redirect_calls_to_stalled_listener();
    struct http_call_spec put_with_timeout = largest_put;
    put_with_timeout.timeout_ms = 1000;

    start_calls(1, put_with_timeout);
    start_calls(2, largest_put);
    run_until(&calls_done, 3);

    /* The client has aborted the batch, so the writes without a timeout fail too. */
    ck_assert_int_eq(results[2].st, ST_PEER);
    assert_reset_before(listener, 3 * sizeof largest_object);
    (void)close(listener);
}

TEST(a_batch_whose_writes_have_all_timed_out_is_not_delivered_later)
{
    int listener = redirect_calls_to_stalled_listener();
    struct http_call_spec put_with_timeout = largest_put;
    put_with_timeout.timeout_ms = 1000;

    start_calls(3, put_with_timeout);
    run_until(&calls_done, 3);

    ck_assert_int_eq(results[2].st, ST_PEER_TIMEOUT);
    assert_reset_before(listener, 3 * sizeof largest_object);
    (void)close(listener);
}

/* Completes call 0, so that the next batch reuses its connection. */
static void open_connection_with_one_call(void)
{
    start_calls(1, get);
    run_until(&calls_done, 1);
}

static void reset_connection_without_responding(struct received_batch *batch)
{
    const bool is_complete = false;
    http_reply_start(batch->req, 200);
    http_reply_end(batch->req, is_complete);
}

TEST(a_batch_is_repeated_if_a_reused_connection_breaks)
{
    open_connection_with_one_call();
    start_calls(3, repeatable_delete);
    run_until(&batches_complete, 1);

    reset_connection_without_responding(&batches[0]);
    run_until(&batches_complete, 2);

    ck_assert_uint_eq(batches_begun, 2);
    ck_assert(!results[2].done); /* The call has not failed, and waits for the second batch. */
}

TEST(a_batch_is_not_repeated_if_one_of_its_writes_was_cancelled)
{
    open_connection_with_one_call();
    start_calls(3, repeatable_delete);
    run_until(&batches_complete, 1);

    http_call_cancel(results[1].call);
    reset_connection_without_responding(&batches[0]);
    run_until(&calls_done, 3); /* These are the calls 0, 2 and 3. */

    ck_assert_uint_eq(batches_begun, 1);
    ck_assert_int_eq(results[2].st, ST_PEER);
}

TEST(a_batch_is_not_repeated_if_one_of_its_writes_is_not_repeatable)
{
    open_connection_with_one_call();
    start_calls(1, delete);
    start_calls(2, repeatable_delete);
    run_until(&batches_complete, 1);

    reset_connection_without_responding(&batches[0]);
    run_until(&calls_done, 4);

    ck_assert_uint_eq(batches_begun, 1);
    ck_assert_int_eq(results[2].st, ST_PEER);
}

/* One batch has been sent, and another is still being collected. The sanitizers check for leaks. */
TEST(freeing_the_client_drops_its_batches)
{
    start_calls(2, get);
    run_until(&batches_complete, 1);
    start_calls(2, get);
    http_client_free(client);
    client = NULL;
    ck_assert_uint_eq(calls_done, 0);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
