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
#include "tests/unit/suite.h"

enum { CALLS_MAX = 200, BATCHES_MAX = 16 };

static struct loop *loop;
static struct loop_timer *tick;
static struct http_client *client;
static struct http_server *server;
static uint16_t port;

/* --- The server --- */

/* A batch waits here until the test responds to it. */
static struct received {
    struct http_request *req;
    struct buf body;
    bool started;
    unsigned count;
    struct http_batch_frame frames[HTTP_BATCH_REQUESTS_MAX];
} batches[BATCHES_MAX];
static unsigned batches_begun, batches_complete, ordinary_requests;

static size_t body_received(void *arg, const char *data, size_t len)
{
    buf_add(&((struct received *)arg)->body, data, len);
    return len;
}

static void body_complete(void *arg, enum status st)
{
    struct received *batch = arg;
    ck_assert_int_eq(st, ST_OK);
    ck_assert_uint_le(batch->body.len, HTTP_BATCH_BYTES_MAX);
    batch->count = http_batch_split(batch->body.data, batch->body.len, batch->frames);
    batches_complete++;
}

static void handle(struct http_request *req, void *arg UNUSED)
{
    static const struct http_body_sink sink = {body_received, body_complete};
    if (http_request_method(req) != HTTP_POST) {
        ordinary_requests++;
        http_reply(req, 200, "alone", 5);
        return;
    }
    ck_assert_uint_lt(batches_begun, BATCHES_MAX);
    batches[batches_begun].req = req;
    http_request_read_body(req, &sink, &batches[batches_begun++]);
}

static void stop_loop(void *arg UNUSED)
{
    loop_stop(loop);
}

static void run_until(const unsigned *counter, unsigned wanted)
{
    for (uint64_t deadline = loop_now_ms() + 20000; *counter < wanted; loop_run(loop)) {
        ck_assert_msg(loop_now_ms() < deadline, "got %u instead of %u", *counter, wanted);
        loop_timer_set(tick, 1);
    }
    ck_assert_uint_eq(*counter, wanted);
}

static void piece_sent(void *sent, bool alive UNUSED)
{
    *(unsigned *)sent = 1;
}

static void send_text(struct received *batch, const char *text)
{
    unsigned sent = 0;
    if (!batch->started)
        http_reply_start(batch->req, 200);
    batch->started = true;
    http_reply_piece(batch->req, text, strlen(text), piece_sent, &sent);
    run_until(&sent, 1);
}

/* The body of the response is the number of the request. It is sent in two pieces. */
static void respond(struct received *batch, unsigned number, int status)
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

/* Starts a small call to the server at `base`, which is a path. */
static void start_at(const char *base, struct http_call_spec spec)
{
    char url[100], batch_url[100];
    struct result *result = &results[calls_started];
    (void)snprintf(url, sizeof url, "http://127.0.0.1:%u%s/%u", port, base, calls_started++);
    (void)snprintf(batch_url, sizeof batch_url, "http://127.0.0.1:%u%s/admin/batch", port, base);
    spec.method = spec.method ? spec.method : spec.body ? "PUT" : "GET";
    spec.has_body = spec.body != NULL;
    spec.url = url;
    spec.small = true;
    spec.batch_url = batch_url;
    spec.done = call_done;
    spec.arg = result;
    result->call = http_call_start(client, &spec);
    ck_assert_ptr_nonnull(result->call);
}

static void start_many(unsigned count, struct http_call_spec spec)
{
    while (count--)
        start_at("", spec);
}

static const struct http_call_spec get = {.method = "GET"}, delete = {.method = "DELETE"};

static void setup(void)
{
    (void)signal(SIGPIPE, SIG_IGN);
    loop = loop_new();
    ck_assert_ptr_nonnull(loop);
    tick = loop_timer_new(loop, stop_loop, NULL);
    client = http_client_new(loop, 4);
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

START_TEST(a_single_call_is_an_ordinary_request)
{
    start_many(1, get);
    run_until(&calls_done, 1);
    start_many(2, get);
    http_call_cancel(results[1].call);
    run_until(&calls_done, 2);
    ck_assert_str_eq(results[0].body, "alone");
    ck_assert_str_eq(results[2].body, "alone");
    ck_assert(ordinary_requests == 2 && !batches_begun);
}
END_TEST

START_TEST(each_call_ends_when_its_response_arrives)
{
    static const char *const headers[] = {"Content-MD5: x", NULL};
    char expected[200];
    start_many(2, get);
    start_many(1, (struct http_call_spec){.body = "data", .body_length = 4, .headers = headers});
    start_many(1, delete);

    /* A cancelled call is left out, and the others are framed as complete requests. */
    http_call_cancel(results[0].call);
    run_until(&batches_complete, 1);
    ck_assert_uint_eq(batches[0].count, 3);
    int len = snprintf(expected, sizeof expected,
                       "PUT /2 HTTP/1.1\r\nHost: 127.0.0.1:%u\r\nContent-MD5: x\r\n"
                       "Content-Length: 4\r\n\r\ndata",
                       port);
    ck_assert_uint_eq(batches[0].frames[1].len, (size_t)len);
    ck_assert_mem_eq(batches[0].frames[1].data, expected, (size_t)len);

    /* The responses arrive in reverse order, and each ends its call at once. */
    static const int statuses[] = {200, 422, 404};
    for (unsigned i = 3; i-- > 0;) {
        respond(batches, i, statuses[i]);
        run_until(&calls_done, 3 - i);
        ck_assert(results[i + 1].done && !results[i + 1].st);
        ck_assert_int_eq(results[i + 1].status, statuses[i]);
        ck_assert_int_eq(results[i + 1].body[1] - '0', i);
    }
    ck_assert_uint_eq(ordinary_requests, 0);
}
END_TEST

START_TEST(batches_are_split_by_server_count_and_size)
{
    static char object[HTTP_BATCH_OBJECT_MAX];
    for (int i = 0; i < 70; i++) {
        start_at("/a", get);
        if (i < 20)
            start_at("/b", (struct http_call_spec){.body = object, .body_length = sizeof object});
    }

    /* A batch has at most 64 requests and 256 KiB. The 70 calls to /a thus form batches of 64 and
     * 6, and the 20 uploads of 16 KiB to /b form batches of 15 and 5. The order is open, so a batch
     * of N calls sets bit N - 1. */
    run_until(&batches_complete, 4);
    uint64_t sizes = 0;
    for (size_t i = 0; i < 4; i++)
        sizes |= (uint64_t)1 << (batches[i].count - 1);
    ck_assert(sizes == (1ULL << 63 | 1 << (6 - 1) | 1 << (15 - 1) | 1 << (5 - 1)));
}
END_TEST

/* After a refusal nothing was carried out. After another error, that is unknown. */
static const struct {
    int status;
    bool resent;
} batch_errors[] = {{404, true}, {405, true}, {413, true}, {503, true}, {500, false}, {504, false}};

START_TEST(calls_are_resent_alone_only_if_the_batch_was_refused)
{
    start_many(3, delete);
    run_until(&batches_complete, 1);
    http_reply(batches[0].req, batch_errors[_i].status, "0 0\n", 4);
    run_until(&calls_done, 3);
    ck_assert_uint_eq(ordinary_requests, batch_errors[_i].resent ? 3 : 0);
    for (size_t i = 0; i < 3; i++)
        ck_assert_int_eq(results[i].st, batch_errors[_i].resent ? ST_OK : ST_PEER);
}
END_TEST

START_TEST(a_bad_response_affects_only_its_own_call)
{
    start_many(5, get);
    run_until(&batches_complete, 1);

    /* Call 0 is declined, 1 gets junk, 2 is refused, 3 gets two responses, and 4 gets none. */
    send_text(batches, "0 0\n1 4\njunk63 4\njunk");
    send_text(batches, "2 47\nHTTP/1.1 403 No\r\nLarder-Refused: old secret\r\n\r\n");
    respond(batches, 3, 200);
    respond(batches, 3, 500);
    http_reply_end(batches[0].req, true);

    run_until(&calls_done, 5);
    ck_assert_str_eq(results[0].body, "alone");
    ck_assert_int_eq(results[1].st, ST_PEER);
    ck_assert_int_eq(results[2].st, ST_UNAVAILABLE);
    ck_assert_str_eq(results[2].why, "refused: old secret");
    ck_assert_int_eq(results[3].status, 200);
    ck_assert_int_eq(results[4].st, ST_PEER);
}
END_TEST

START_TEST(malformed_frames_fail_the_remaining_calls)
{
    start_many(2, get);
    run_until(&batches_complete, 1);
    respond(batches, 0, 200);
    send_text(batches, "<html>");
    run_until(&calls_done, 2);
    ck_assert(!results[0].st && results[1].st == ST_PEER);
}
END_TEST

START_TEST(an_unreachable_server_fails_all_calls)
{
    http_server_drain(server);
    start_many(2, get);
    run_until(&calls_done, 2);
    for (size_t i = 0; i < 2; i++) {
        ck_assert_int_eq(results[i].st, ST_UNAVAILABLE);
        ck_assert_str_eq(results[i].why, strerror(ECONNREFUSED));
    }
}
END_TEST

/* When the first DELETE times out, the client waits for a grace period of 1000 ms, and then decides
 * whether to abort the batch. The second call times out after that, which shows that the batch has
 * survived. */
START_TEST(timeouts_and_cancellations_spare_the_others)
{
    start_many(1, (struct http_call_spec){.method = "DELETE", .timeout_ms = 300});
    start_many(1, (struct http_call_spec){.stall_ms = 1800});
    start_many(3, delete);
    results[2].cancels = &results[3];
    run_until(&batches_complete, 1);
    run_until(&calls_done, 2);
    ck_assert(results[0].st == ST_PEER_TIMEOUT && results[1].st == ST_PEER_TIMEOUT);
    for (unsigned i = 0; i < 5; i++)
        respond(batches, i, 200);
    run_until(&calls_done, 4);
    ck_assert(results[2].status == 200 && !results[3].done && results[4].status == 200);
}
END_TEST

/* A listener that reads nothing stands for a network that is down. With `_i` 0 one write is given
 * up, and otherwise all are. */
START_TEST(a_write_that_was_given_up_is_not_delivered_later)
{
    static char object[HTTP_BATCH_OBJECT_MAX];
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof at;
    const int small_window = 4096;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert(!setsockopt(listener, SOL_SOCKET, SO_RCVBUF, &small_window, sizeof small_window) &&
              !bind(listener, (struct sockaddr *)&at, len) && !listen(listener, 1) &&
              !getsockname(listener, (struct sockaddr *)&at, &len));
    port = ntohs(at.sin_port);

    struct http_call_spec put = {.body = object, .body_length = sizeof object, .timeout_ms = 1000};
    start_many(1, put);
    put.timeout_ms = _i ? 1000 : 0;
    start_many(2, put);
    run_until(&calls_done, 3);
    ck_assert_int_eq(results[2].st, _i ? ST_PEER_TIMEOUT : ST_PEER);

    /* The connection was reset before all the writes had arrived. */
    int fd = accept(listener, NULL, NULL);
    ssize_t got;
    size_t total = 0;
    while ((got = read(fd, object, sizeof object)) > 0)
        total += (size_t)got;
    bool was_reset = got < 0 && errno == ECONNRESET;
    ck_assert(was_reset && total < 3 * sizeof object);

    (void)close(fd);
    (void)close(listener);
}
END_TEST

/* The server closes a reused connection without responding. The batch is repeated, unless (with
 * `_i` 1) a write in it has been cancelled since it was sent, or (with 2) must not be repeated. */
START_TEST(a_batch_is_repeated_only_if_all_its_writes_are_wanted)
{
    start_many(1, get);
    run_until(&calls_done, 1);

    start_many(1, (struct http_call_spec){.method = "DELETE", .repeatable = _i != 2});
    start_many(2, (struct http_call_spec){.method = "DELETE", .repeatable = true});
    run_until(&batches_complete, 1);

    if (_i == 1)
        http_call_cancel(results[1].call);
    http_reply_start(batches[0].req, 200);
    http_reply_end(batches[0].req, false);

    run_until(_i ? &calls_done : &batches_complete, 2 + (unsigned)_i);
    ck_assert_uint_eq(batches_begun, _i ? 1 : 2);
    ck_assert_int_eq(results[2].st, _i ? ST_PEER : ST_OK);
}
END_TEST

/* The fixture frees the client, and the sanitizers check the rest. */
START_TEST(freeing_the_client_drops_its_batches)
{
    start_many(2, get);
    run_until(&batches_complete, 1);
    start_many(2, get);
    http_client_free(client);
    client = NULL;
    ck_assert_uint_eq(calls_done, 0);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_single_call_is_an_ordinary_request,
                                  each_call_ends_when_its_response_arrives,
                                  batches_are_split_by_server_count_and_size,
                                  a_bad_response_affects_only_its_own_call,
                                  malformed_frames_fail_the_remaining_calls,
                                  an_unreachable_server_fails_all_calls,
                                  timeouts_and_cancellations_spare_the_others,
                                  freeing_the_client_drops_its_batches,
                                  NULL};
    Suite *suite = suite_create("http batches");
    TCase *tcase = suite_case(suite, "client", tests);
    tcase_add_loop_test(tcase, calls_are_resent_alone_only_if_the_batch_was_refused, 0,
                        sizeof batch_errors / sizeof *batch_errors);
    tcase_add_loop_test(tcase, a_write_that_was_given_up_is_not_delivered_later, 0, 2);
    tcase_add_loop_test(tcase, a_batch_is_repeated_only_if_all_its_writes_are_wanted, 0, 3);
    tcase_add_checked_fixture(tcase, setup, teardown);
    return suite_run(suite);
}
