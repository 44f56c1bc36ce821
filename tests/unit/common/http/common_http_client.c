/* Tests the HTTP client on an event loop, against a small server with scripted responses. */
#include "common/http/client/http_client.h"

#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "tests/unit/common/http/http_peer.h"
#include "tests/unit/rows.h"

static const int64_t huge = (int64_t)100 * BIG;

/* --- The fixture --- */

static struct loop *loop;
static struct http_client *client;
static struct loop_timer *watchdog_timer;

static void watchdog(void *)
{
    ck_abort_msg("the call did not end");
}

static void start(void)
{
    start_peer();
    loop = loop_new();
    ck_assert_ptr_nonnull(loop);
    client = http_client_new(loop, 2);
    ck_assert_ptr_nonnull(client);
    watchdog_timer = loop_timer_new(loop, watchdog, NULL);
    loop_timer_set(watchdog_timer, 30000);
}

static void end(void)
{
    http_client_free(client);
    loop_timer_free(watchdog_timer);
    loop_free(loop);
    end_peer();
}

/* The outcome of a call. */
struct outcome {
    int done;
    enum status st;
    int status;
    char body[200];
    size_t body_len;
    char word[20];
    size_t taken;
    size_t to_send;
    int pauses;
    struct http_call *call;
    struct loop_timer *resume;
};

static void call_over(void *arg, struct http_call *call, enum status st)
{
    struct outcome *of = arg;
    size_t len;
    of->done++;
    of->st = st;
    if (of->resume)
        loop_timer_clear(of->resume); /* The call is freed after this. */
    of->status = http_call_status(call);
    const char *body = http_call_body(call, &len);
    of->body_len = len;
    (void)snprintf(of->body, sizeof of->body, "%.*s", len < 100 ? (int)len : 100, body);
    const char *word = http_call_header(call, "x-WORD");
    (void)snprintf(of->word, sizeof of->word, "%s", word ? word : "-");
    loop_stop(loop);
}

static void run(struct outcome *of, struct http_call_spec spec)
{
    spec.done = call_over;
    spec.arg = of;
    of->call = http_call_start(client, &spec);
    ck_assert_ptr_nonnull(of->call);
    ck_assert_int_eq(of->done, 0); /* The callback never runs before the start has returned. */
    loop_run(loop);
    ck_assert_int_eq(of->done, 1);
}

TEST(answer_comes_back)
{
    struct outcome of = {};
    run(&of, (struct http_call_spec){.method = "GET", .url = url("/hello")});
    ck_assert_int_eq(of.st, ST_OK);
    ck_assert_int_eq(of.status, 200);
    ck_assert_str_eq(of.body, "hello");
    ck_assert_str_eq(of.word, "one");
}

/* One response comes in pieces after a 100, and another ends with its connection. */
TEST(answers_of_all_kinds)
{
    struct outcome pieces = {};
    run(&pieces, (struct http_call_spec){.method = "GET", .url = url("/pieces")});
    ck_assert_str_eq(pieces.body, "hello");
    ck_assert_str_eq(pieces.word, "two");

    struct outcome end = {};
    run(&end, (struct http_call_spec){.method = "GET", .url = url("/until-end")});
    ck_assert_int_eq(end.st, ST_OK);
    ck_assert_str_eq(end.body, "hello");

    /* Stray bytes after a response are discarded, and do not reach another call. */
    struct outcome more = {};
    run(&more, (struct http_call_spec){.method = "GET", .url = url("/more")});
    ck_assert_str_eq(more.body, "more");

    struct outcome junk = {};
    run(&junk, (struct http_call_spec){.method = "GET", .url = url("/junk")});
    ck_assert_int_eq(junk.st, ST_PEER);
}

TEST(any_status_is_an_answer)
{
    struct outcome of = {};
    run(&of, (struct http_call_spec){.method = "GET", .url = url("/absent")});
    ck_assert_int_eq(of.st, ST_OK);
    ck_assert_int_eq(of.status, 404);
    ck_assert_str_eq(of.word, "-");
}

TEST(redirects_are_not_followed)
{
    struct outcome of = {};
    run(&of, (struct http_call_spec){.method = "GET", .url = url("/moved")});
    ck_assert_int_eq(of.st, ST_OK);
    ck_assert_int_eq(of.status, 302);
}

TEST(head_has_no_body)
{
    struct outcome of = {};
    run(&of, (struct http_call_spec){.method = "HEAD", .url = url("/head"), .timeout_ms = 5000});
    ck_assert_int_eq(of.st, ST_OK);
    ck_assert_int_eq(of.status, 200);
    ck_assert_uint_eq(of.body_len, 0);
    ck_assert_int_eq(strncmp(last_request, "HEAD /head ", 11), 0);
}

TEST(request_is_sent_as_it_was_asked_for)
{
    struct outcome of = {};
    const char *const fields[] = {"X-One: 1", "Larder-Tombstone: 7", NULL};
    char expected[300];

    run(&of, (struct http_call_spec){.method = "UNLINK",
                                     .url = url("/a/../%2e%2e//b%2Fc?x=1"),
                                     .headers = fields,
                                     .has_body = true,
                                     .body = "value",
                                     .body_length = 5});
    ck_assert_int_eq(of.st, ST_OK);

    (void)snprintf(expected, sizeof expected,
                   "UNLINK /a/../%%2e%%2e//b%%2Fc?x=1 HTTP/1.1\r\nHost: 127.0.0.1:%d\r\n"
                   "X-One: 1\r\nLarder-Tombstone: 7\r\nContent-Length: 5\r\n\r\nvalue",
                   port);
    ck_assert_str_eq(last_request, expected);
}

TEST(urls_that_are_none)
{
    static const char *const bad[] = {
        "ftp://127.0.0.1/",       "127.0.0.1:1/",         "http:///",
        "http://127.0.0.1:/",     "http://127.0.0.1:0/",  "http://127.0.0.1:65536/",
        "http://127.0.0.1:1x/",   "http://u@127.0.0.1/",  "http://[::1/",
        "http://[::1]x/",         "http://127.0.0.1/a b", "http://127.0.0.1/a\r\nEvil: b",
        "http://127.0.0.1:1:1/a", "http://[]:1/",
    };

    for (size_t i = 0; i < countof(bad); i++) {
        struct outcome of = {};
        run(&of, (struct http_call_spec){.method = "GET", .url = bad[i]});
        ck_assert_msg(of.st == ST_BAD_REQUEST, "%s", bad[i]);
    }
}

/* The body exceeds the socket's buffer, so the rest follows when there is space. */
TEST(large_body_in_memory)
{
    enum { LARGE = 3 * BIG };
    char *body = malloc(LARGE);
    ck_assert_ptr_nonnull(body);
    memset(body, 'u', LARGE);
    struct http_call_spec spec = {
        .method = "PUT", .url = url("/put"), .has_body = true, .body = body, .body_length = LARGE};

    struct outcome of = {};
    run(&of, spec);
    ck_assert_int_eq(of.status, 404);
    ck_assert_uint_eq(strspn(strstr(last_request, "\r\n\r\n") + 4, "u"), LARGE);

    /* The server responds before it has read the body. */
    spec.url = url("/early");
    struct outcome early = {};
    run(&early, spec);
    /* The peer closes with unread bytes, so a reset may destroy the response. */
    ck_assert(early.st == ST_PEER || (early.st == ST_OK && early.status == 507));
    free(body);
}

/* These supply `to_send` bytes in pieces, and pause before every second piece. */
static void resume_later(void *arg)
{
    struct outcome *of = arg;
    http_call_resume(of->call);
}

static size_t give(void *arg, char *to, size_t max)
{
    struct outcome *of = arg;
    if (of->to_send % 2000 == 1000 && of->pauses < 20 && of->resume) {
        of->pauses++;
        of->to_send -= 1000;
        memset(to, 'u', 1000);
        return 1000;
    }
    if (of->resume && of->pauses < 20 && of->to_send) {
        of->pauses++;
        loop_timer_set(of->resume, 2);
        return HTTP_READ_PAUSE;
    }
    size_t n = of->to_send < max ? of->to_send : max;
    memset(to, 'u', n);
    of->to_send -= n;
    return n;
}

TEST(body_of_known_length)
{
    struct outcome of = {.to_send = BIG};
    run(&of, (struct http_call_spec){.method = "PUT",
                                     .url = url("/put"),
                                     .has_body = true,
                                     .body_length = BIG,
                                     .read = give});

    ck_assert_int_eq(of.st, ST_OK);
    ck_assert_int_eq(of.status, 404);

    /* The request states its length, and does not wait for a 100. */
    ck_assert_ptr_nonnull(strstr(last_request, "\r\nContent-Length: 1048576\r\n"));
    ck_assert_ptr_null(strcasestr(last_request, "expect:"));
    const char *body = strstr(last_request, "\r\n\r\n") + 4;
    ck_assert_uint_eq(strspn(body, "u"), BIG);
}

TEST(body_with_pauses)
{
    struct outcome of = {.to_send = 50000};
    of.resume = loop_timer_new(loop, resume_later, &of);
    run(&of, (struct http_call_spec){.method = "PUT",
                                     .url = url("/put"),
                                     .has_body = true,
                                     .body_length = 50000,
                                     .read = give});
    ck_assert_int_eq(of.st, ST_OK);
    ck_assert_int_ge(of.pauses, 2);
    ck_assert_uint_eq(strspn(strstr(last_request, "\r\n\r\n") + 4, "u"), 50000);
    loop_timer_free(of.resume);
}

TEST(body_of_unknown_length_is_chunked)
{
    struct outcome of = {.to_send = 1000};
    run(&of, (struct http_call_spec){.method = "PUT",
                                     .url = url("/put"),
                                     .has_body = true,
                                     .body_length = -1,
                                     .read = give});
    ck_assert_int_eq(of.st, ST_OK);
    ck_assert_ptr_nonnull(strcasestr(last_request, "\r\nTransfer-Encoding: chunked\r\n"));
    ck_assert_ptr_null(strcasestr(last_request, "\r\nContent-Length:"));
}

static size_t give_once_then_pause(void *arg, char *to, size_t)
{
    struct outcome *of = arg;
    *to = 'u';
    return of->taken++ ? HTTP_READ_PAUSE : 1;
}

/* The caller must hear of a response or a closed connection without having to resume the body. */
LOOP_TEST(server_gives_up_while_the_body_is_paused, 3)
{
    static const char *const paths[] = {"/early?507", "/early?close", "/early?201"};
    struct outcome of = {};
    run(&of, (struct http_call_spec){.method = "PUT",
                                     .url = url(paths[_i]),
                                     .has_body = true,
                                     .body_length = BIG,
                                     .read = give_once_then_pause});
    if (_i == 0)
        ck_assert(of.st == ST_OK && of.status == 507);
    else
        ck_assert_int_eq(of.st, ST_PEER);
}

static size_t give_up(void *arg, char *to, size_t max)
{
    struct outcome *of = arg;
    if (of->taken >= 100000)
        return HTTP_READ_ABORT;
    memset(to, 'u', max);
    of->taken += max;
    return max;
}

TEST(body_that_breaks_off)
{
    struct outcome of = {};
    run(&of, (struct http_call_spec){.method = "PUT",
                                     .url = url("/put"),
                                     .has_body = true,
                                     .body_length = huge,
                                     .read = give_up});
    ck_assert_int_ne(of.st, ST_OK);
}

static bool take(void *arg, const char *data, size_t len)
{
    struct outcome *of = arg;
    size_t right = 0; /* One assertion per byte would cost a system call each. */
    while (right < len && data[right] == 'b')
        right++;
    ck_assert_uint_eq(right, len);
    ck_assert_int_eq(http_call_status(of->call), 200);
    of->taken += len;
    if (of->resume)
        loop_timer_set(of->resume, 1);
    return true;
}

TEST(answer_in_pieces)
{
    struct outcome of = {};
    run(&of, (struct http_call_spec){.method = "GET", .url = url("/big"), .write = take});
    ck_assert_int_eq(of.st, ST_OK);
    ck_assert_uint_eq(of.taken, BIG);
}

TEST(answer_in_pieces_with_pauses)
{
    struct outcome of = {};
    of.resume = loop_timer_new(loop, resume_later, &of);
    run(&of, (struct http_call_spec){
                 .method = "GET", .url = url("/big"), .write = take, .pause_after_write = true});
    ck_assert_int_eq(of.st, ST_OK);
    ck_assert_uint_eq(of.taken, BIG);
    loop_timer_free(of.resume);
}

static bool refuse(void *, const char *, size_t)
{
    return false;
}

TEST(answer_that_is_refused)
{
    struct outcome of = {};
    run(&of, (struct http_call_spec){.method = "GET", .url = url("/big"), .write = refuse});
    ck_assert_int_ne(of.st, ST_OK);
}

/* Without a sink, the client keeps a body as large as the health report of a volume with 4,096
 * subvolumes, and truncates a much larger body. */
TEST(answer_that_nobody_takes)
{
    struct outcome of = {};
    run(&of, (struct http_call_spec){.method = "GET", .url = url("/big")});
    ck_assert_int_eq(of.st, ST_OK);
    ck_assert_uint_eq(of.body_len, BIG);
    struct outcome cut = {};
    run(&cut, (struct http_call_spec){.method = "GET", .url = url("/long")});
    ck_assert_int_eq(cut.st, ST_OK);
    ck_assert_uint_ge(cut.body_len, BIG);
    ck_assert_uint_lt(cut.body_len, (size_t)2 * BIG);
}

TEST(broken_answers_and_timeouts)
{
    struct outcome cut = {};
    run(&cut, (struct http_call_spec){.method = "GET", .url = url("/cut")});
    ck_assert_int_eq(cut.st, ST_PEER);
    struct outcome slow = {};
    uint64_t began = loop_now_ms();
    run(&slow, (struct http_call_spec){.method = "GET", .url = url("/slow"), .timeout_ms = 1000});
    ck_assert_int_eq(slow.st, ST_PEER_TIMEOUT);
    ck_assert_uint_lt(loop_now_ms() - began, 10000);
}

/* This must not count as an unreachable server, because the request may have been carried out. */
TEST(timeout_on_a_kept_connection)
{
    struct outcome first = {};
    run(&first, (struct http_call_spec){.method = "GET", .url = url("/hello"), .stall_ms = 9000});
    ck_assert_int_eq(first.status, 200);
    struct outcome slow = {};
    run(&slow, (struct http_call_spec){
                   .method = "GET", .url = url("/slow"), .stall_ms = 9000, .timeout_ms = 1000});
    ck_assert_int_eq(slow.st, ST_PEER_TIMEOUT);
    ck_assert_int_eq(atomic_load(&connections), 1);
}

TEST(nobody_there)
{
    int free_port;
    int fd = listen_somewhere(&free_port);
    close(fd);
    char text[60];
    (void)snprintf(text, sizeof text, "http://127.0.0.1:%d/", free_port);
    struct outcome of = {};
    run(&of, (struct http_call_spec){.method = "GET", .url = text});
    ck_assert_int_eq(of.st, ST_UNAVAILABLE);
}

static void stop_loop(void *)
{
    loop_stop(loop);
}

/* Concurrent calls each take a connection, but at most two connections are kept. */
static int left;

static void one_of_many(void *, struct http_call *call, enum status st)
{
    ck_assert_int_eq(st, ST_OK);
    ck_assert_int_eq(http_call_status(call), 200);
    (void)sem_post(&next_of_five);
    if (--left == 0)
        loop_stop(loop);
}

TEST(connections_are_kept)
{
    /* Calls in sequence share one connection. */
    for (int i = 0; i < 5; i++) {
        struct outcome of = {};
        run(&of, (struct http_call_spec){.method = "GET", .url = url("/hello")});
        ck_assert_int_eq(of.status, 200);
    }
    ck_assert_int_eq(atomic_load(&connections), 1);

    /* Two rounds of five parallel calls reuse the connections that the pool has kept. */
    const struct http_call_spec spec = {.method = "GET", .url = url("/five"), .done = one_of_many};
    for (int round = 0; round < 2; round++) {
        left = 5;
        for (int i = 0; i < 5; i++)
            ck_assert_ptr_nonnull(http_call_start(client, &spec));
        loop_run(loop);
    }
    ck_assert_int_eq(atomic_load(&connections), 1 + 4 + 3);
}

/* The loop was stalled for longer than the connect timeout, and has more calls than it can handle
 * in one iteration. That must not count against the server. */
TEST(a_loop_that_stood_still)
{
    const struct http_call_spec spec = {
        .method = "GET", .url = url("/hello"), .connect_timeout_ms = 100, .done = one_of_many};
    left = 12 * 8;
    for (int i = 0; i < 12 * 8; i++)
        ck_assert_ptr_nonnull(http_call_start(client, &spec));
    (void)usleep(200000);
    loop_run(loop);
}

/* Frees a slot in a full backlog once libcurl's own timers for a new connection have run out. */
static void *serve_after_a_while(void *arg)
{
    int full = *(int *)arg;
    (void)usleep(400000);
    (void)close(accept(full, NULL, NULL));
    return serve((void *)(intptr_t)accept(full, NULL, NULL));
}

/* The second socket gets the descriptor of the first, and connects when its SYN is repeated. */
TEST(a_slow_connection_after_one_that_timed_out)
{
    int full_port, full = listen_somewhere(&full_port), filler = socket(AF_INET, SOCK_STREAM, 0);
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_port = htons((uint16_t)full_port),
                                        .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct pollfd backlog = {.fd = full, .events = POLLIN};

    /* A full backlog makes the first connection time out. */
    ck_assert_int_eq(listen(full, 0), 0);
    ck_assert_int_eq(connect(filler, (const struct sockaddr *)&address, sizeof address), 0);
    ck_assert_int_eq(poll(&backlog, 1, 10000), 1);
    char hello[64];
    (void)snprintf(hello, sizeof hello, "http://127.0.0.1:%d/hello", full_port);
    struct outcome first = {}, second = {};
    run(&first, (struct http_call_spec){.method = "GET", .url = hello, .connect_timeout_ms = 100});
    ck_assert_int_eq(first.st, ST_UNAVAILABLE);

    pthread_t server;
    ck_assert_int_eq(pthread_create(&server, NULL, serve_after_a_while, &full), 0);
    (void)pthread_detach(server);
    run(&second,
        (struct http_call_spec){.method = "GET", .url = hello, .connect_timeout_ms = 15000});
    ck_assert_int_eq(second.status, 200);

    (void)close(filler);
    (void)close(full);
}

static const struct stale_row {
    const char *name, *method;
    enum {
        CLOSING,      /* The call races with the server's close. */
        CLOSE_SEEN,   /* The server has closed, and the client's loop has run since. */
        CLOSE_UNSEEN, /* The server has closed, but the client's loop has not run since. */
    } connection;
    enum { NO_BODY, IN_MEMORY, STREAMED } body;
    bool repeatable, may_fail;
} stale_rows[] = {
    {"a GET, about to close", "GET", CLOSING, .body = NO_BODY, .repeatable = true},
    {"a PUT, about to close", "PUT", CLOSING, .body = IN_MEMORY, .repeatable = true},
    {"a DELETE, about to close", "DELETE", CLOSING, .body = NO_BODY, .repeatable = true},
    {"a POST, about to close", "POST", CLOSING, .body = NO_BODY, .may_fail = true},
    {"a stream, about to close", "PUT", CLOSING, .body = STREAMED, .repeatable = true,
     .may_fail = true},
    {"a GET, closed while idle", "GET", CLOSE_SEEN, .body = NO_BODY},
    {"a PUT, closed while idle", "PUT", CLOSE_SEEN, .body = IN_MEMORY},
    {"a DELETE, closed while idle", "DELETE", CLOSE_SEEN, .body = NO_BODY},
    {"a POST, closed while idle", "POST", CLOSE_SEEN, .body = NO_BODY},
    {"a stream, closed while idle", "PUT", CLOSE_SEEN, .body = STREAMED},
    {"a GET, closed unnoticed", "GET", CLOSE_UNSEEN, .body = NO_BODY},
    {"a PUT, closed unnoticed", "PUT", CLOSE_UNSEEN, .body = IN_MEMORY},
    {"a DELETE, closed unnoticed", "DELETE", CLOSE_UNSEEN, .body = NO_BODY},
    {"a POST, closed unnoticed", "POST", CLOSE_UNSEEN, .body = NO_BODY},
    {"a stream, closed unnoticed", "PUT", CLOSE_UNSEEN, .body = STREAMED},
};

/* The server has closed the connection, or is about to. The client notices that when it writes, or
 * while it is idle. A call that cannot be repeated checks first, so it fails only in a race. */
LOOP_TEST(a_stale_connection_is_no_failure, ROW_COUNT(stale_rows))
{
    const struct stale_row *row = &stale_rows[_i];
    struct outcome last = {};
    run(&last, (struct http_call_spec){.method = "GET", .url = url("/last")});

    /* Wait for the close. The test's timeout is the deadline. */
    while (row->connection != CLOSING && !atomic_load(&closed_connections))
        (void)usleep(1000);
    if (row->connection == CLOSE_SEEN) {
        struct loop_timer *idle = loop_timer_new(loop, stop_loop, NULL);
        loop_timer_set(idle, 20);
        loop_run(loop);
        loop_timer_free(idle);
    }

    struct outcome of = {.to_send = 1};
    run(&of, (struct http_call_spec){.method = row->method,
                                     .url = url("/hello"),
                                     .repeatable = row->repeatable,
                                     .has_body = row->body != NO_BODY,
                                     .read = row->body == STREAMED ? give : NULL,
                                     .body = row->body == STREAMED ? NULL : "v",
                                     .body_length = 1});
    if (row->may_fail && of.st)
        ck_row(of.st == ST_PEER);
    else
        ck_row(!strcmp(of.body, "hello"));
}

/* A call to another server needs a descriptor, but idle connections have used them all. */
TEST(kept_connections_give_way)
{
    struct rlimit usual;
    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &usual), 0);
    struct outcome first = {};
    run(&first, (struct http_call_spec){.method = "GET", .url = url("/hello")});

    /* Use up the descriptors, and call another server. */
    int used = port;
    int other = listen_somewhere(&port);
    int next = dup(other); /* The next descriptor will get this number. */
    ck_assert_int_ge(next, 0);
    close(next);
    struct rlimit few = {.rlim_cur = (rlim_t)next, .rlim_max = usual.rlim_max};
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &few), 0);
    struct outcome unanswered = {};
    run(&unanswered,
        (struct http_call_spec){.method = "GET", .url = url("/hello"), .stall_ms = 200});
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &usual), 0);
    ck_assert_int_eq(unanswered.st, ST_PEER_TIMEOUT); /* So the request got a connection. */

    /* The first server's idle connection was closed, so this call needs a new one. */
    close(other);
    port = used;
    struct outcome again = {};
    run(&again, (struct http_call_spec){.method = "GET", .url = url("/hello")});
    ck_assert_int_eq(atomic_load(&connections), 2);
}

/* libcurl counts the retries of a handle over its whole life, and gives up after five. */
TEST(many_stale_connections_in_a_row)
{
    for (int i = 0; i < 20; i++) {
        struct outcome of = {};
        run(&of, (struct http_call_spec){.method = "GET", .url = url("/once")});
        ck_assert_int_eq(of.st, ST_OK);
        ck_assert_str_eq(of.body, "once");
    }
    ck_assert_int_eq(atomic_load(&connections), 20);
}

static const struct change_row {
    const char *method;
    bool repeatable, has_body;
} change_rows[] = {
    {"POST", .repeatable = false, .has_body = false},
    {"PUT", .repeatable = false, .has_body = false},
    {"DELETE", .repeatable = false, .has_body = false},
    {"UNLINK", .repeatable = false, .has_body = false},
    {"POST", .repeatable = true, .has_body = false},
    {"PUT", .repeatable = true, .has_body = false},
    {"DELETE", .repeatable = true, .has_body = false},
    {"UNLINK", .repeatable = true, .has_body = false},
    {"POST", .repeatable = false, .has_body = true},
    {"PUT", .repeatable = false, .has_body = true},
    {"DELETE", .repeatable = false, .has_body = true},
    {"UNLINK", .repeatable = false, .has_body = true},
    {"POST", .repeatable = true, .has_body = true},
    {"PUT", .repeatable = true, .has_body = true},
    {"DELETE", .repeatable = true, .has_body = true},
    {"UNLINK", .repeatable = true, .has_body = true},
};

/* The server has read the request, so it may have acted on it. */
LOOP_TEST(a_change_is_repeated_only_if_the_caller_allows_it, ROW_COUNT(change_rows))
{
    const struct change_row *row = &change_rows[_i];
    struct outcome first = {}, change = {};
    run(&first, (struct http_call_spec){.method = "GET", .url = url("/once")});

    run(&change, (struct http_call_spec){.method = row->method,
                                         .url = url("/once"),
                                         .repeatable = row->repeatable,
                                         .has_body = row->has_body,
                                         .body = "v",
                                         .body_length = 1});
    ck_assert_int_eq(change.st, row->repeatable ? ST_OK : ST_PEER);
    ck_assert_int_eq(atomic_load(&connections), row->repeatable ? 2 : 1);
}

TEST(proxy_variables_are_ignored)
{
    struct outcome of = {};
    ck_assert_int_eq(setenv("http_proxy", url(""), 1), 0);
    ck_assert_int_eq(setenv("all_proxy", url(""), 1), 0);
    run(&of, (struct http_call_spec){.method = "GET", .url = url("/hello")});
    ck_assert_str_eq(of.body, "hello");
    ck_assert_int_eq(strncmp(last_request, "GET /hello ", 11), 0);
}

TEST(cancelled_calls_are_silent)
{
    struct outcome of = {};
    struct http_call_spec spec = {
        .method = "GET", .url = url("/slow"), .done = call_over, .arg = &of};

    /* Cancel one call before it has begun, and one while it runs. */
    struct http_call *early = http_call_start(client, &spec);
    ck_assert_ptr_nonnull(early);
    http_call_cancel(early);
    struct http_call *running = http_call_start(client, &spec);
    ck_assert_ptr_nonnull(running);
    struct loop_timer *timer = loop_timer_new(loop, stop_loop, NULL);
    loop_timer_set(timer, 50);
    loop_run(loop);
    http_call_cancel(running);
    ck_assert_int_eq(of.done, 0);

    /* One more is left for http_client_free(). */
    ck_assert_ptr_nonnull(http_call_start(client, &spec));
    loop_timer_free(timer);
}

/* Listens on a free port of the loopback address, and writes its URL. */
static int listen_at(char to[64])
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof at;
    int listening = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert(!bind(listening, (struct sockaddr *)&at, len) && !listen(listening, 1) &&
              !getsockname(listening, (struct sockaddr *)&at, &len));
    (void)snprintf(to, 64, "http://127.0.0.1:%d/", ntohs(at.sin_port));
    return listening;
}

enum { SHORT_STALL_MS = 2000, BLOCKED_MS = SHORT_STALL_MS + 100 };

/* A server that sends the second half of its body only after the client has taken the first. */
static struct {
    int listening, connection;
    struct loop_timer *second_half;
} halves;

static void send_first_half(void *, bool, bool)
{
    halves.connection = accept(halves.listening, NULL, NULL);
    send_text(halves.connection, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n1");
}

static void send_second_half(void *)
{
    send_text(halves.connection, "2");
}

static bool take_after_blocking(void *arg, const char *, size_t len)
{
    struct outcome *of = arg;
    if (!of->taken) {
        loop_timer_set(halves.second_half, BLOCKED_MS + 100);
        (void)usleep(BLOCKED_MS * 1000);
    }
    of->taken += len;
    return true;
}

/* A command's output may be a pipe whose reader is busy. */
TEST(a_write_that_blocks_is_no_stall_of_the_server)
{
    char to[64];
    halves.listening = listen_at(to);
    halves.second_half = loop_timer_new(loop, send_second_half, NULL);
    struct loop_watch *watch =
        loop_watch_new(loop, halves.listening, true, false, send_first_half, NULL);

    struct outcome of = {};
    run(&of,
        (struct http_call_spec){
            .method = "GET", .url = to, .write = take_after_blocking, .stall_ms = SHORT_STALL_MS});
    ck_assert_int_eq(of.st, ST_OK);
    ck_assert_uint_eq(of.taken, 2);

    loop_watch_free(watch);
    loop_timer_free(halves.second_half);
    (void)close(halves.connection);
    (void)close(halves.listening);
}

/* A listener that accepts nothing for a while stands for a network outage. */
TEST(what_is_given_up_is_not_sent_later)
{
    static char body[1024 * 1024];
    struct outcome of = {};
    char to[64];
    int listening = listen_at(to);

    const struct http_call_spec spec = {.method = "PUT",
                                        .url = to,
                                        .has_body = true,
                                        .body = body,
                                        .body_length = sizeof body,
                                        .done = call_over,
                                        .arg = &of,
                                        .stall_ms = 100};
    ck_assert_ptr_nonnull(http_call_start(client, &spec));
    loop_run(loop);

    /* The connection is reset, so the kernel does not deliver the rest. */
    int fd = accept(listening, NULL, NULL);
    ssize_t got;
    while ((got = read(fd, body, sizeof body)) > 0)
        continue;
    bool reset = got < 0 && errno == ECONNRESET;
    ck_assert(reset);

    (void)close(fd);
    (void)close(listening);
}

/* A call's `done` callback may start the next call. */
static int links;

static void chain_over(void *arg, struct http_call *call, enum status st)
{
    ck_assert_int_eq(st, ST_OK);
    ck_assert_int_eq(http_call_status(call), 200);
    if (++links == 20) {
        loop_stop(loop);
        return;
    }
    struct http_call_spec spec = {
        .method = "GET", .url = url("/hello"), .done = chain_over, .arg = arg};
    ck_assert_ptr_nonnull(http_call_start(client, &spec));
}

TEST(calls_start_others)
{
    struct http_call_spec spec = {.method = "GET", .url = url("/hello"), .done = chain_over};
    ck_assert_ptr_nonnull(http_call_start(client, &spec));
    loop_run(loop);
    ck_assert_int_eq(links, 20);
}

int main(void)
{
    return run_tests_with_fixture(start, end);
}
