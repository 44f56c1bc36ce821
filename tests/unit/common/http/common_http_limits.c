/* Tests the HTTP server under pressure: slow clients, too many clients, full sinks, and a drain. */
#include <poll.h>
#include <stdcountof.h>
#include <sys/resource.h>
#include <time.h>

#include "common/http/http_head.h"
#include "tests/unit/common/http/http_fixture.h"

#define HOST      " HTTP/1.1\r\nHost: h\r\n"
#define GET(path) "GET " path HOST "\r\n"

enum { SHORT_MS = 150, IDLE_MS = 2000 };

static struct client *client;

static void start(void)
{
    start_server((struct http_server_options){.max_connections = 100,
                                              .head_timeout_ms = SHORT_MS,
                                              .body_timeout_ms = SHORT_MS,
                                              .idle_timeout_ms = IDLE_MS,
                                              .write_timeout_ms = 4 * SHORT_MS});
    client = client_new();
}

static void start_with_short_heads(void)
{
    start_server((struct http_server_options){.max_connections = 100, .head_timeout_ms = SHORT_MS});
    client = client_new();
}

/* Starts a server with the default timeouts, so that none of them expires during the test. */
static void start_patient(void)
{
    start_server((struct http_server_options){.max_connections = 100});
    client = client_new();
}

static void start_few(void)
{
    start_server((struct http_server_options){.max_connections = 3, .admin_reserve = 2});
    client = client_new();
}

static void start_few_that_pause(void)
{
    start_server((struct http_server_options){.max_connections = 3, .evict_ms = SHORT_MS});
    client = client_new();
}

static void end(void)
{
    client_free(client);
    stop_server();
}

static void expect_refusal(int status)
{
    struct answer answer = client_answer(client);
    ck_assert_msg(answer.status == status, "%d expected: %s", status, answer.head);
    ck_assert(answer_has(&answer, "\r\nConnection: close\r\n"));
    answer_free(&answer);
    client_expect_end(client);
}

static atomic_bool inspected;
static bool server_was_idle;
static uint64_t server_connections;

static void inspect(void *)
{
    server_was_idle = http_server_idle(server);
    server_connections = http_server_stats(server)->connections;
    atomic_store(&inspected, true);
}

/* Reads the server's state on its own thread. Unlike /stats, this needs no connection. */
static void inspect_server(void)
{
    struct loop_message message = {.fn = inspect};
    atomic_store(&inspected, false);
    loop_post(server_loop, &message);
    while (!atomic_load(&inspected))
        (void)usleep(1000);
}

static bool is_idle(void)
{
    inspect_server();
    return server_was_idle;
}

/* --- Slow clients --- */

START_TEST(slow_heads)
{
    client_send(client, "GET /hello HTTP/1.1\r\nHost:");
    expect_refusal(408);
    ck_assert_uint_eq(stat_of("requests "), 1); /* Only the request for /stats counts. */
}
END_TEST

static int stall_pipe[2];
static struct loop_watch *stall_watch;

static void stall(void *, bool, bool)
{
    loop_watch_free(stall_watch);
    (void)usleep(2 * SHORT_MS * 1000);
}

/* Makes the loop's next iteration read a request, stall, and check the timeouts, in that order. */
static void send_and_stall(void *)
{
    client_send(client, GET("/hello"));
    stall_watch = loop_watch_new(server_loop, stall_pipe[0], true, false, stall, NULL);
    ck_assert_ptr_nonnull(stall_watch);
    ck_assert_int_eq(write(stall_pipe[1], "", 1), 1);
    (void)usleep(SHORT_MS * 1000);
}

START_TEST(a_stalled_server_does_not_blame_the_client)
{
    struct loop_message message = {.fn = send_and_stall};
    ck_assert_int_eq(pipe(stall_pipe), 0);
    do
        inspect_server();
    while (!server_connections);
    loop_post(server_loop, &message);
    struct answer answer = client_answer(client);
    ck_assert_int_eq(answer.status, 200);
    answer_free(&answer);
    (void)close(stall_pipe[0]);
    (void)close(stall_pipe[1]);
}
END_TEST

/* Sending one byte after another does not extend the timeout. */
START_TEST(trickled_heads)
{
    uint64_t began = loop_coarse_ms(); /* The server uses this clock, which may lag. */
    struct pollfd answered = {.fd = client->fd, .events = POLLIN};
    client_send(client, "G");
    while (poll(&answered, 1, 5) == 0) {
        ck_assert_uint_lt(loop_coarse_ms() - began, PATIENCE_MS);
        (void)send(client->fd, "G", loop_now_ms() % 2, MSG_NOSIGNAL);
    }
    ck_assert_uint_ge(loop_coarse_ms() - began, SHORT_MS);
    struct answer answer = client_answer(client);
    ck_assert(answer.status == 408 || answer.status == 400);
    answer_free(&answer);
}
END_TEST

/* A client may connect long before its first request. It would take an unsolicited error for the
 * response to that request. */
START_TEST(clients_that_send_nothing_yet)
{
    struct pollfd answered = {.fd = client->fd, .events = POLLIN};
    ck_assert_int_eq(poll(&answered, 1, SHORT_MS + SHORT_MS / 3), 0);
    client_send(client, GET("/hello"));
    client_expect(client, 200, "hello\n");
}
END_TEST

START_TEST(idle_connections_end_silently)
{
    struct client *unused = client_new();
    client_send(client, GET("/hello"));
    client_expect(client, 200, "hello\n");
    client_expect_end(client);
    client_expect_end(unused);
    client_free(unused);
}
END_TEST

START_TEST(bodies_that_stand_still)
{
    client_send(client, "PUT /echo" HOST "Content-Length: 5\r\n\r\nabc");
    expect_refusal(408);
    ck_assert_int_eq(atomic_load(&last_end), ST_TIMEOUT);
}
END_TEST

/* A client is not timed out while the sink is slow. */
START_TEST(full_sinks_have_time)
{
    client_send(client, "PUT /narrow?0" HOST "Content-Length: 5\r\n\r\nabcde");
    struct pollfd answered = {.fd = client->fd, .events = POLLIN};
    ck_assert_int_eq(poll(&answered, 1, 3 * SHORT_MS), 0);
}
END_TEST

START_TEST(rests_of_bodies_that_do_not_come)
{
    client_send(client, "PUT /hello" HOST "Content-Length: 5\r\n\r\nabc");
    client_expect(client, 200, "hello\n");
    client_expect_end(client);
}
END_TEST

START_TEST(clients_that_do_not_read)
{
    client_send(client, GET("/pieces?1000000"));
    uint64_t give_up = loop_now_ms() + PATIENCE_MS;
    while (atomic_load(&last_alive) != 0)
        ck_assert_msg(loop_now_ms() < give_up, "the answer was not given up");
}
END_TEST

/* --- Memory --- */

/* Sends until the server stops reading, and returns how many bytes the server has read. */
static unsigned long long bytes_in_at_rest(void)
{
    unsigned long long before;
    unsigned long long now = 0;
    uint64_t give_up = loop_now_ms() + PATIENCE_MS;
    do {
        ck_assert_uint_lt(loop_now_ms(), give_up);
        before = now;
        struct pollfd writable = {.fd = client->fd, .events = POLLOUT};
        static const char bytes[64 * 1024];
        while (poll(&writable, 1, 20) == 1 &&
               send(client->fd, bytes, sizeof bytes, MSG_NOSIGNAL | MSG_DONTWAIT) > 0)
            continue;
        now = stat_of(" in ");
    } while (now - before > 1000); /* Each request for /stats adds a few bytes too. */
    return now;
}

START_TEST(full_sinks_hold_the_client_back)
{
    client_send(client, "PUT /narrow?0" HOST "Content-Length: 900000000\r\n\r\n");
    ck_assert_uint_lt(bytes_in_at_rest(), 300000);
    ck_assert_uint_eq(atomic_load(&body_bytes), 0);
}
END_TEST

START_TEST(unwanted_bodies_are_not_read)
{
    client_send(client, "PUT /hold" HOST "Content-Length: 900000000\r\n\r\n");
    ck_assert_uint_lt(bytes_in_at_rest(), 20000);
    client_free(client);
    ck_assert_int_eq(ask(GET("/release"), NULL), 200);
    client = client_new();
}
END_TEST

START_TEST(pipelines_wait)
{
    client_send(client, GET("/hold") "GET /");
    ck_assert_uint_lt(bytes_in_at_rest(), 20000);
    client_free(client);
    ck_assert_int_eq(ask(GET("/release"), NULL), 200);
    client = client_new();
}
END_TEST

/* --- Sizes --- */

START_TEST(long_uris_and_heads)
{
    static char text[HTTP_HEAD_MAX];
    memset(text, 'a', sizeof text);
    client_send(client, "GET /");
    client_send_bytes(client, text, 9000);
    expect_refusal(414);
    client_free(client);
    client = client_new();
    client_send(client, "GET /" HOST "X: ");
    client_send_bytes(client, text, sizeof text);
    expect_refusal(431);
}
END_TEST

/* --- Too many connections --- */

/* Returns an open connection that has had one response, so that the server has surely accepted
 * it. */
static struct client *settled(const char *request, int status)
{
    struct client *other = client_new();
    client_send(other, request);
    client_expect(other, status, NULL);
    return other;
}

START_TEST(too_many_connections)
{
    struct client *others[2];
    client_send(client, GET("/hello"));
    client_expect(client, 200, NULL);
    for (int i = 0; i < 2; i++)
        others[i] = settled(GET("/hello"), 200);
    client_free(settled(GET("/hello"), 503));
    client_free(settled(GET("/admin/hello"), 200));
    client_free(others[0]);
    client_free(others[1]);
    client_send(client, GET("/hello"));
    client_expect(client, 200, NULL);
}
END_TEST

/* Idle connections do not keep new clients out, because the server closes one of them. */
START_TEST(idle_connections_make_room)
{
    struct client *others[2];

    client_send(client, GET("/hello"));
    client_expect(client, 200, NULL);
    for (int i = 0; i < 2; i++)
        others[i] = settled(GET("/hello"), 200);

    /* A new client is soon served. */
    uint64_t give_up = loop_now_ms() + PATIENCE_MS;
    int status;
    do {
        ck_assert_uint_lt(loop_now_ms(), give_up);
        struct client *more = client_new();
        client_send(more, GET("/hello"));
        struct answer answer = client_answer(more);
        status = answer.status;
        answer_free(&answer);
        client_free(more);
    } while (status == 503);
    ck_assert_int_eq(status, 200);

    /* Exactly one of the idle connections was closed for it. */
    struct pollfd all[] = {{.fd = client->fd, .events = POLLIN},
                           {.fd = others[0]->fd, .events = POLLIN},
                           {.fd = others[1]->fd, .events = POLLIN}};
    ck_assert_int_eq(poll(all, 3, PATIENCE_MS), 1);

    client_free(others[0]);
    client_free(others[1]);
    client_free(client);
    client = client_new();
}
END_TEST

/* Paused transfers do not keep new clients out either. The server closes the longest pause
 * first. */
START_TEST(pauses_make_room)
{
    struct client *reader = client_new();
    client_send(reader, GET("/pieces?1000000"));
    client_send(client, "PUT /echo" HOST "Content-Length: 5\r\n\r\nabc");

    /* Two more clients can be served only in place of the paused transfers. */
    struct client *served[3] = {settled(GET("/hello"), 200)};
    uint64_t give_up = loop_now_ms() + PATIENCE_MS;
    for (int count = 1; count < 3;) {
        ck_assert_uint_lt(loop_now_ms(), give_up);
        struct client *more = client_new();
        client_send(more, GET("/hello"));
        struct answer answer = client_answer(more);
        if (answer.status == 200)
            served[count++] = more;
        else
            client_free(more);
        answer_free(&answer);
        for (int i = 0; i < count; i++) { /* Keep these from counting as idle. */
            client_send(served[i], GET("/hello"));
            client_expect(served[i], 200, NULL);
        }
    }

    /* The paused upload gets a 408. */
    expect_refusal(408);

    for (int i = 0; i < 3; i++)
        client_free(served[i]);
    client_free(reader);
}
END_TEST

/* Connections beyond the reserve are refused, until the other clients have gone. */
START_TEST(far_too_many_connections)
{
    struct client *others[20];
    for (int i = 0; i < 20; i++)
        others[i] = client_new();
    client_free(client);

    /* At least 15 of the 20 connections are refused. */
    struct pollfd refused[20];
    for (int i = 0; i < 20; i++)
        refused[i] = (struct pollfd){.fd = others[i]->fd, .events = POLLIN};
    uint64_t give_up = loop_now_ms() + PATIENCE_MS;
    while (poll(refused, 20, 0) < 15) {
        ck_assert_uint_lt(loop_now_ms(), give_up);
        (void)usleep(1000);
    }

    for (int i = 0; i < 20; i++)
        client_free(others[i]);
    do {
        ck_assert_uint_lt(loop_now_ms(), give_up);
        inspect_server();
    } while (server_connections);
    wait_for_stat("connections ", 1);
    client = client_new();
}
END_TEST

/* The clients wait in the kernel meanwhile, and the server does not spin. */
START_TEST(no_descriptors)
{
    client_send(client, GET("/hello"));
    client_expect(client, 200, NULL);
    client_send(client, "GET /hello" HOST); /* An idle connection would be evicted. */
    struct client *waiting = client_new();
    struct client *after = client_new();
    struct rlimit usual;
    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &usual), 0);
    client_send(after, GET("/hello"));
    client_expect(after, 200, NULL);
    client_free(after);

    struct rlimit few = {.rlim_cur = 3, .rlim_max = usual.rlim_max};
    int spare = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons((uint16_t)server_port)};
    to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &few), 0);
    clock_t cpu = clock();
    ck_assert_int_eq(connect(spare, (struct sockaddr *)&to, sizeof to), 0);
    ck_assert_int_gt(send(spare, GET("/hello"), strlen(GET("/hello")), MSG_NOSIGNAL), 0);
    struct pollfd answered = {.fd = spare, .events = POLLIN};
    ck_assert_int_eq(poll(&answered, 1, 350), 0);
    ck_assert_int_lt(clock() - cpu, CLOCKS_PER_SEC / 10);
    client_send(client, "\r\n"); /* Existing connections are still served. */
    client_expect(client, 200, NULL);

    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &usual), 0);
    ck_assert_int_eq(poll(&answered, 1, PATIENCE_MS), 1);
    (void)close(spare);
    client_free(waiting);
}
END_TEST

/* --- Shutting down --- */

/* Runs on the server's thread, so that the drain finds one request unread and one in progress. */
static void drain_now(void *fresh)
{
    client_send(fresh, GET("/slow"));
    http_server_drain(server);
    ck_assert_ptr_nonnull(held);
    http_reply(held, 200, "held\n", 5);
}

START_TEST(drain)
{
    struct client *quiet = settled(GET("/hello"), 200);
    struct client *fresh = client_new();
    uint64_t give_up = loop_now_ms() + PATIENCE_MS;

    client_send(client, GET("/hold"));
    while (is_idle())
        ck_assert_uint_lt(loop_now_ms(), give_up);

    /* The drain closes an idle connection at once. */
    struct loop_message message = {.fn = drain_now, .arg = fresh};
    loop_post(server_loop, &message);
    client_expect_end(quiet);

    /* A request that was sent earlier still gets a response, which announces the close. */
    struct answer answer = client_answer(fresh);
    ck_assert_int_eq(answer.status, 200);
    ck_assert(answer_has(&answer, "\r\nConnection: close\r\n"));
    answer_free(&answer);

    /* The request in progress completes. */
    expect_refusal(200);

    /* A new connection is refused. */
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons((uint16_t)server_port)};
    to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_lt(connect(fd, (struct sockaddr *)&to, sizeof to), 0);
    (void)close(fd);

    while (!is_idle())
        ck_assert_uint_lt(loop_now_ms(), give_up);
    client_free(quiet);
    client_free(fresh);
}
END_TEST

/* The server may be freed while it has connections. */
START_TEST(free_with_connections)
{
    client_send(client, GET("/hold") GET("/hello"));
    struct client *other = settled(GET("/hello"), 200);
    ck_assert(!is_idle());
    client_free(other);
}
END_TEST

START_TEST(listening_fails_with_a_reason)
{
    struct http_server *second = NULL;
    struct http_server_options options = {
        .loop = server_loop, .listen = "203.0.113.1", .handler = handle, .name = "larder-test"};
    log_set_level((enum log_level)(LOG_ERROR + 1));
    ck_assert_int_eq(http_server_start(&second, &options), ST_IO);
    options.listen = "no such name";
    ck_assert_int_eq(http_server_start(&second, &options), ST_IO);
    ck_assert_ptr_null(second);
}
END_TEST

/* Several loops share a port. */
START_TEST(two_servers_on_a_port)
{
    struct loop *loop = loop_new();
    ck_assert_ptr_nonnull(loop);
    struct http_server *second = NULL;
    struct http_server_options options = {.loop = loop,
                                          .listen = "127.0.0.1",
                                          .port = (uint16_t)server_port,
                                          .handler = handle,
                                          .name = "larder-test"};

    ck_assert_int_eq(http_server_start(&second, &options), ST_OK);
    ck_assert_int_eq(http_server_port(second), server_port);
    http_server_free(second);

    /* A program's first server must not share its port with another program. */
    options.exclusive = true;
    log_set_level((enum log_level)(LOG_ERROR + 1));
    ck_assert_int_eq(http_server_start(&second, &options), ST_IO);
    loop_free(loop);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("common_http_limits");
    const struct {
        const char *name;
        const TTest *const *tests;
        void (*start)(void);
    } cases[] = {
        {"slow",
         (const TTest *const[]){slow_heads, trickled_heads, clients_that_send_nothing_yet,
                                idle_connections_end_silently, bodies_that_stand_still,
                                full_sinks_have_time, rests_of_bodies_that_do_not_come,
                                clients_that_do_not_read, NULL},
         start},
        {"stall", (const TTest *const[]){a_stalled_server_does_not_blame_the_client, NULL},
         start_with_short_heads},
        {"many",
         (const TTest *const[]){too_many_connections, idle_connections_make_room,
                                far_too_many_connections, NULL},
         start_few},
        {"pauses", (const TTest *const[]){pauses_make_room, NULL}, start_few_that_pause},
        {"large",
         (const TTest *const[]){full_sinks_hold_the_client_back, unwanted_bodies_are_not_read,
                                pipelines_wait, long_uris_and_heads, no_descriptors, NULL},
         start_patient},
        {"end",
         (const TTest *const[]){drain, free_with_connections, listening_fails_with_a_reason,
                                two_servers_on_a_port, NULL},
         start_patient},
    };
    for (size_t i = 0; i < countof(cases); i++)
        tcase_add_checked_fixture(suite_case(suite, cases[i].name, cases[i].tests), cases[i].start,
                                  end);
    return suite_run(suite);
}
