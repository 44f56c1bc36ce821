/*
 * Tests the copies that a volume server fetches itself: from another of its disks, from a source
 * that the test plays, or from an unreachable source. It also tests who may ask for a copy, and
 * what a DELETE does to a copy in progress.
 */
#include "tests/flow/volume/volume_fixture.h"

#include <arpa/inet.h>
#include <dlfcn.h>
#include <netdb.h>
#include <sys/socket.h>

#include "common/base/hashes/md5.h"
#include "common/format/objects/stored_headers.h"

#define FROM "/sv00/54/a9/L2s=" /* The path of the key /k. */
#define TO   "/sv01/54/a9/L2s="

enum { SIZE = 2500001 }; /* This is several chunks and a partial block. */

/* --- A memory budget that the test uses up --- */

static atomic_bool is_budget_used_up;

struct memory_budget;
bool __real_memory_budget_take(struct memory_budget *budget, size_t bytes);
bool __wrap_memory_budget_take(struct memory_budget *budget, size_t bytes);
bool __wrap_memory_budget_take(struct memory_budget *budget, size_t bytes)
{
    return !is_budget_used_up && __real_memory_budget_take(budget, bytes);
}

/* --- A host name that the test resolves --- */

static const char *moving;

int getaddrinfo(const char *name, const char *service, const struct addrinfo *req,
                struct addrinfo **pai)
{
    int (*real)(const char *name, const char *service, const struct addrinfo *req,
                struct addrinfo **pai);
    *(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
    return real(strcmp(name, "moving") == 0 ? moving : name, service, req, pai);
}

static char value[SIZE];
static char value_md5[MD5_HEX + 1];

static void setup_as(const struct disk *disk, char *master)
{
    unsigned char digest[MD5_SIZE];
    fill_pattern(value, SIZE, 4099);
    ck_assert_int_eq(md5_pair(value, SIZE, "", 0, digest), ST_OK);
    md5_hex(digest, value_md5);
    volume_make_dir();
    volume_start_with(disk, master);
}

static char a_master[] = "--master=127.0.0.1:1";

static void setup(void)
{
    setup_as(&twin, a_master);
    ck_assert_int_eq(ask("PUT", FROM, value, SIZE, "Content-Type: image/png"), 201);
    ck_assert_int_eq(ask("PUT", "/sv01/other", "x", 1, NULL), 201);
}

static void teardown(void)
{
    faults_disarm();
    ck_assert_uint_eq(files_in("sv01/.larder/tmp"), 0);
    volume_stop();
    volume_remove_dir();
}

/* Asks for a copy to TO, and returns the status. */
static int pull(const char *md5, unsigned port, const char *from)
{
    char field[512];
    (void)snprintf(field, sizeof field, "Larder-Copy-From: %s http://127.0.0.1:%u%s", md5, port,
                   from);
    return ask("PUT", TO, NULL, 0, field);
}

static bool is_stored(void)
{
    return ask_plain("HEAD", TO) == 200;
}

START_TEST(test_copies)
{
    ck_assert_int_eq(pull(value_md5, server_port(volume), FROM), 201);
    ck_assert_str_eq(http_fetch_header(fetcher, "Content-MD5"), value_md5);
    ck_assert_int_eq(ask("GET", TO, NULL, 0, "Range: bytes=2499990-"), 206);
    ck_assert(body_is(value + 2499990, 11));
    ck_assert_str_eq(http_fetch_header(fetcher, "Content-Type"), "image/png");
    ck_assert_int_eq(ask("GET", TO, NULL, 0, "Range: bytes=1048570-1048580"), 206);
    ck_assert(body_is(value + 1048570, 11));
    ck_assert_int_eq(pull(value_md5, server_port(volume), FROM), 204); /* The file is replaced. */
    ck_assert_uint_eq(faults.dirty_count, 0); /* A power loss would discard nothing. */
}
END_TEST

START_TEST(test_refuses_another_value)
{
    char md5[] = "00000000000000000000000000000000";
    ck_assert_int_eq(pull(md5, server_port(volume), FROM), 422);
    ck_assert(!is_stored());
}
END_TEST

START_TEST(test_source_has_not_got_it)
{
    ck_assert_int_eq(ask_plain("DELETE", FROM), 204);
    ck_assert_int_eq(pull(value_md5, server_port(volume), FROM), 502);
    ck_assert_int_eq(pull(value_md5, 1, FROM), 502); /* Nothing listens on this port. */
    ck_assert(!is_stored());
}
END_TEST

START_TEST(test_refuses_what_is_no_such_request)
{
    unsigned port = server_port(volume);
    char field[512];

    /* The header needs an MD5, and a source that is a file of the same version. */
    ck_assert_int_eq(pull("0123", port, FROM), 400);
    ck_assert_int_eq(pull(value_md5, port, "/sv00/other"), 400);
    /* This is another version. */
    ck_assert_int_eq(pull(value_md5, port, "/sv00/54/a9/L2s=.7"), 400);
    ck_assert_int_eq(pull(value_md5, port, FROM " HTTP/1.1"), 400);
    ck_assert_int_eq(pull(value_md5, port, ""), 400);
    ck_assert_int_eq(ask("PUT", TO, NULL, 0, "Larder-Copy-From: here"), 400);

    (void)snprintf(field, sizeof field, "Larder-Copy-From: %s http://127.0.0.1:%u" FROM, value_md5,
                   port);
    /* A PUT has a body or a source, not both. */
    ck_assert_int_eq(ask("PUT", TO, "text", 4, field), 400);
    ck_assert_int_eq(ask("PUT", "/sv01/other", NULL, 0, field), 400);

    ck_assert(!is_stored());
}
END_TEST

/* Other clients must not be able to make the server connect to hosts of their choice. */
START_TEST(test_only_masters_may_ask)
{
    setup_as(&disk_unsynced, NULL);
    ck_assert_int_eq(ask("PUT", FROM, value, SIZE, NULL), 201);

    /* A client that is not known as a master gets 403. */
    ck_assert_int_eq(pull(value_md5, server_port(volume), FROM), 403);
    ck_assert(!is_stored());

    /* The master that has named the volume may ask, also after a restart. */
    ck_assert_int_eq(ask_plain("POST", "/admin/name?name=a:1"), 200);
    ck_assert_int_eq(pull(value_md5, server_port(volume), FROM), 201);
    volume_stop();
    volume_start_with(&disk_unsynced, NULL); /* The server remembers its master. */
    ck_assert_int_eq(pull(value_md5, server_port(volume), FROM), 204);

    /* With --master, only the listed masters may ask. */
    volume_stop();
    char another[] = "--master=127.0.0.9:1";
    volume_start_with(&disk_unsynced, another);
    ck_assert_int_eq(ask_plain("POST", "/admin/name?name=a:1"), 200);
    ck_assert_int_eq(pull(value_md5, server_port(volume), FROM), 403);
    size_t len; /* The response says how to allow this master. */
    ck_assert_ptr_nonnull(
        strstr(http_fetch_body(fetcher, &len), "add 127.0.0.1:PORT to the end of --master"));

    teardown();
}
END_TEST

/* The master's name has a new address, so the server looks it up again before it refuses. */
START_TEST(test_a_master_that_has_moved)
{
    char master[] = "--master=moving:1";
    moving = "127.0.0.9";
    setup_as(&disk_unsynced, master);
    ck_assert_int_eq(ask("PUT", FROM, value, SIZE, NULL), 201);
    moving = "127.0.0.1";
    ck_assert_int_eq(pull(value_md5, server_port(volume), FROM), 201);
    ck_assert_int_eq(pull(value_md5, server_port(volume), FROM), 204);
    teardown();
}
END_TEST

/* Whichever call fails, there is either an error and no file, or a complete copy. */
START_TEST(test_failing_disk)
{
    static const int errors[] = {EIO, ENOSPC};
    bool was_hit = true;
    for (unsigned at = 1; was_hit; at++) {
        setup();
        faults_arm(FAULT_ERROR, errors[_i], at);
        int status = pull(value_md5, server_port(volume), FROM);
        faults_disarm();
        was_hit = faults.failed[0] != 0;

        if (status == 201 || status == 204)
            ck_assert(is_stored());
        else
            ck_assert_msg(faults.renamed || !is_stored(), "%s, %d", faults.failed, status);
        ck_assert(was_hit || status == 201);

        teardown();
    }
}
END_TEST

/* --- A source that the test plays --- */

struct asker {
    pthread_t thread;
    unsigned port;
    int status;
};

static void *ask_once(void *arg)
{
    struct asker *asker = arg;
    struct http_fetcher *own = http_fetcher_new();
    char url[256];
    char field[256];
    (void)snprintf(url, sizeof url, "http://127.0.0.1:%u" TO, server_port(volume));
    (void)snprintf(field, sizeof field, "Larder-Copy-From: %s http://127.0.0.1:%u" FROM, value_md5,
                   asker->port);
    const char *const fields[] = {field, NULL};
    const struct http_call_spec spec = {
        .method = "PUT", .url = url, .headers = fields, .timeout_ms = PATIENCE_MS};
    asker->status = own && !http_fetch(own, &spec) ? http_fetch_status(own) : -1;
    http_fetcher_free(own);
    return NULL;
}

static int listen_somewhere(unsigned *port)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof at;
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&at, len), 0);
    ck_assert_int_eq(listen(fd, 1), 0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *)&at, &len), 0);
    *port = ntohs(at.sin_port);
    return fd;
}

static void send_all(int fd, const char *data, size_t len)
{
    while (len) {
        ssize_t n = send(fd, data, len, MSG_NOSIGNAL);
        ck_assert_int_gt(n, 0);
        data += n;
        len -= (size_t)n;
    }
}

/* Runs a copy up to the first half of the object, and returns the source's connection. */
static int begin_pull(struct asker *asker)
{
    char request[2048];
    char head[64];
    int listener = listen_somewhere(&asker->port);
    ck_assert_int_eq(pthread_create(&asker->thread, NULL, ask_once, asker), 0);
    int fd = accept(listener, NULL, NULL);
    ck_assert_int_ge(fd, 0);
    (void)close(listener);
    ssize_t n = recv(fd, request, sizeof request - 1, 0);
    ck_assert_int_gt(n, 0);
    request[n] = 0;
    ck_assert_int_eq(strncmp(request, "GET " FROM " HTTP/1.1\r\n", 29), 0);
    ck_assert_ptr_nonnull(strstr(request, "Larder-Check: none\r\n"));
    int len = snprintf(head, sizeof head, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n", SIZE);
    send_all(fd, head, (size_t)len);
    send_all(fd, value, SIZE / 2);
    return fd;
}

static int end_pull(struct asker *asker, int fd)
{
    (void)close(fd);
    ck_assert_int_eq(pthread_join(asker->thread, NULL), 0);
    return asker->status;
}

START_TEST(test_source_ends_well)
{
    struct asker asker;
    int fd = begin_pull(&asker);
    send_all(fd, value + SIZE / 2, SIZE - SIZE / 2);
    ck_assert_int_eq(end_pull(&asker, fd), 201);
}
END_TEST

START_TEST(test_source_breaks_off)
{
    struct asker asker;
    int fd = begin_pull(&asker);
    ck_assert_int_eq(end_pull(&asker, fd), 502);
    ck_assert(!is_stored());
}
END_TEST

START_TEST(test_source_stands_still)
{
    struct asker asker;
    int fd = begin_pull(&asker);
    ck_assert_int_eq(pthread_join(asker.thread, NULL), 0);
    ck_assert_int_eq(asker.status, 504);
    (void)close(fd);
    ck_assert(!is_stored());
}
END_TEST

/* The master has given the copy up, and deletes its file. The file must not appear afterwards. */
START_TEST(test_delete_gives_up_what_is_under_way)
{
    struct asker asker;
    int fd = begin_pull(&asker);
    ck_assert_int_eq(ask_plain("DELETE", TO), 404);
    (void)send(fd, value + SIZE / 2, SIZE - SIZE / 2, MSG_NOSIGNAL);
    ck_assert_int_eq(end_pull(&asker, fd), 400);
    ck_assert(!is_stored());
}
END_TEST

/* --- A disk whose fsync waits --- */

static atomic_bool holds, is_held, let_go;

static int holding_sync(int)
{
    if (!atomic_load(&holds))
        return 0;
    atomic_store(&is_held, true);
    wait_until_set(&let_go);
    return 0;
}

START_TEST(test_delete_of_one_that_is_about_to_end)
{
    struct disk disk = disk_real;
    disk.sync = holding_sync;
    atomic_store(&holds, false);
    atomic_store(&is_held, false);
    atomic_store(&let_go, false);
    setup_as(&disk, a_master);
    ck_assert_int_eq(ask("PUT", FROM, value, SIZE, NULL), 201);

    /* The copy is held in its sync, where a DELETE can no longer cancel it. */
    struct asker asker = {.port = server_port(volume)};
    atomic_store(&holds, true);
    ck_assert_int_eq(pthread_create(&asker.thread, NULL, ask_once, &asker), 0);
    wait_until_set(&is_held);
    ck_assert_int_eq(ask_plain("DELETE", TO), 503); /* The master must try again. */

    /* The copy completes, and the repeated DELETE removes it. */
    atomic_store(&let_go, true);
    ck_assert_int_eq(pthread_join(asker.thread, NULL), 0);
    ck_assert_int_eq(asker.status, 201);
    ck_assert_int_eq(ask_plain("DELETE", TO), 204);

    teardown();
}
END_TEST

START_TEST(test_a_list_of_parts_is_refused_without_memory)
{
    static const char list[] = "54/a9/L2s=\n";
    is_budget_used_up = true;
    int status = ask("POST", TO, list, strlen(list), STORED_MULTIPART ": " MD5_OF_EMPTY "-1");
    is_budget_used_up = false;
    ck_assert_int_eq(status, 503);
}
END_TEST

int main(void)
{
    static const TTest *tests[10];
    tests[0] = test_copies;
    tests[1] = test_refuses_another_value;
    tests[2] = test_source_has_not_got_it;
    tests[3] = test_refuses_what_is_no_such_request;
    tests[4] = test_source_ends_well;
    tests[5] = test_source_breaks_off;
    tests[6] = test_source_stands_still;
    tests[7] = test_delete_gives_up_what_is_under_way;
    tests[8] = test_a_list_of_parts_is_refused_without_memory;
    static const TTest *own[4];
    own[0] = test_only_masters_may_ask;
    own[1] = test_delete_of_one_that_is_about_to_end;
    own[2] = test_a_master_that_has_moved;
    Suite *suite = suite_create("volume pull");
    tcase_add_checked_fixture(suite_case(suite, "pull", tests), setup, teardown);
    tcase_add_loop_test(suite_case(suite, "own", own), test_failing_disk, 0, 2);
    return suite_run(suite);
}
