/*
 * Tests GETs of objects that are corrupt or unreadable. Whatever the size and the corrupt byte, no
 * complete response has a wrong byte. An object that was verified recently is not verified again.
 */
#include <arpa/inet.h>
#include <netinet/in.h>
#include <stdcountof.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/xattr.h>

#include "tests/flow/volume/volume_fixture.h"
#include "tests/unit/rows.h"

enum {
    CHUNK = 256 * 1024,
    MIB = 1024 * 1024,
    LARGE = 3 * MIB + 17,
    LONG = 5 * MIB + 17,  /* A response of this size reads ahead. */
    HUGE = 17 * MIB + 17, /* An object of this size is written and read in huge pages. */
    MANY_CALLS = 60,
    DEADLINE_MS = 20000
};

static const char path[] = "/sv00/aa/bb/value";
static const size_t sizes[] = {1, 1000, CHUNK + 4000, MIB, MIB + 1, LARGE};
enum { SIZES = countof(sizes), FIRST_LARGE = 4 };

static char value[HUGE]; /* Each test stores the first bytes of this. */

static void begin(const char *at, size_t len)
{
    fill_pattern(value, len > LARGE ? len : LARGE, 2048);
    volume_make_dir();
    faults_reset();
    volume_start(&twin);
    ck_assert_int_eq(ask("PUT", at, value, len, NULL), 201);
}

static void end(void)
{
    volume_stop();
    volume_remove_dir();
}

/* --- The client --- */

/* Sends a GET or a HEAD. Returns ST_OK if the response is complete. */
static enum status get(const char *method, const char *at, const char *field)
{
    char url[512];
    const char *fields[] = {field, NULL};
    (void)snprintf(url, sizeof url, "http://127.0.0.1:%u%s", server_port(volume), at);
    struct http_call_spec spec = {
        .method = method, .url = url, .headers = fields, .timeout_ms = 20000};
    return http_fetch(fetcher, &spec);
}

static bool body_has_bytes(size_t offset, size_t len)
{
    size_t got;
    const char *body = http_fetch_body(fetcher, &got);
    return got == len && (len == 0 || memcmp(body, value + offset, len) == 0);
}

/* Returns a number from /admin/metrics. */
static unsigned metric(const char *name)
{
    char line[100];
    size_t len;
    ck_assert_int_eq(ask_plain("GET", "/admin/metrics"), 200);
    (void)snprintf(line, sizeof line, "\nlarder_volume_%s ", name);
    const char *body = http_fetch_body(fetcher, &len);
    const char *at = memmem(body, len, line, strlen(line));
    ck_assert_ptr_nonnull(at);
    return (unsigned)strtoul(at + strlen(line), NULL, 10);
}

static unsigned bypasses(void)
{
    (void)pthread_mutex_lock(&faults.lock);
    unsigned count = faults.bypasses;
    (void)pthread_mutex_unlock(&faults.lock);
    return count;
}

static unsigned verified(void)
{
    return metric("reads_verified_total");
}

/* --- Corrupting files --- */

static void full_path(const char *at, char full[400])
{
    (void)snprintf(full, 400, "%s%s", volume_dir, at);
}

/* Flips a bit as a failing disk would, without changing the size or the mtime. */
static void flip(const char *at, size_t offset)
{
    char full[400], byte;
    struct stat st;
    full_path(at, full);
    int fd = open(full, O_RDWR);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(fstat(fd, &st), 0);
    ck_assert_int_eq(pread(fd, &byte, 1, (off_t)offset), 1);
    byte ^= 4;
    ck_assert_int_eq(pwrite(fd, &byte, 1, (off_t)offset), 1);
    struct timespec times[] = {st.st_atim, st.st_mtim};
    ck_assert_int_eq(futimens(fd, times), 0);
    (void)close(fd);
}

/* Changes only the ctime, which makes the server verify the file again. */
static void touch(const char *at)
{
    char full[400];
    full_path(at, full);
    ck_assert_int_eq(chmod(full, 0600), 0);
}

static ino_t inode_of(const char *at)
{
    char full[400];
    struct stat st;
    full_path(at, full);
    ck_assert_int_eq(stat(full, &st), 0);
    return st.st_ino;
}

static void wait_gone(const char *at)
{
    char full[400];
    uint64_t until = loop_now_ms() + DEADLINE_MS;
    full_path(at, full);
    while (access(full, F_OK) == 0) {
        ck_assert_msg(loop_now_ms() < until, "it was not set aside");
        (void)usleep(2000);
    }
}

/* --- What was verified --- */

START_TEST(test_verified_once)
{
    size_t len = sizes[_i];
    bool large = _i >= FIRST_LARGE;          /* A large object is verified on every read. */
    unsigned first = large ? 3 : len == MIB; /* A PUT of one MiB bypasses the page cache. */
    begin(path, len);

    for (int i = 0; i < 3; i++) /* A smaller object counts as verified by its PUT. */
        ck_assert(value_is(path, value, len));
    ck_assert_uint_eq(verified(), first);

    /* After each change of the file, a smaller object is verified once more. */
    for (unsigned round = 1; round <= 2; round++) {
        touch(path);
        for (int i = 0; i < 3; i++)
            ck_assert(value_is(path, value, len));
        ck_assert_uint_eq(verified(), first + round * (large ? 3 : 1));
    }

    ck_assert_uint_eq(metric("reads_damaged_total"), 0);
    end();
}
END_TEST

/* This uses the real page cache. The kernel may drop a page at any time, but not every time. */
START_TEST(test_in_the_real_cache)
{
    enum { READS = 10 };
    begin(path, sizes[_i]);
    volume_stop();
    volume_start(&disk_unsynced);
    for (int i = 0; i < READS; i++)
        ck_assert(value_is(path, value, sizes[_i]));
    ck_assert_uint_gt(verified(), 0);
    ck_assert_uint_lt(verified(), READS);
    end();
}
END_TEST

/* An object that has left the page cache comes from the disk, and is verified on each read. */
START_TEST(test_out_of_the_cache)
{
    size_t len = sizes[_i];
    begin(path, len);
    faults.uncached = true;
    for (unsigned i = 1; i <= 3; i++) {
        ck_assert(value_is(path, value, len));
        ck_assert_uint_eq(verified(), i);
    }
    faults.uncached = false;
    ck_assert(value_is(path, value, len));
    ck_assert_uint_eq(verified(), 3);
    end();
}
END_TEST

START_TEST(test_only_cold_long_responses_bypass_the_cache)
{
    begin(path, LONG);
    faults_reset();
    ck_assert(value_is(path, value, LONG));
    faults.uncached = true;
    ck_assert_int_eq(ask("GET", path, NULL, 0, "Range: bytes=0-2999999"), 206);
    ck_assert_uint_eq(faults.bypasses, 0);
    ck_assert(value_is(path, value, LONG));
    ck_assert_uint_gt(faults.bypasses, 0);
    end();
}
END_TEST

/* A file system may accept O_DIRECT and still refuse the read. That is not corruption. */
START_TEST(test_failed_direct_read_is_repeated)
{
    begin(path, LONG);
    faults_arm(FAULT_ERROR, EINVAL, UINT_MAX);
    faults.uncached = true;
    ck_assert(value_is(path, value, LONG));
    touch(path); /* The server forgets the object, so the next GET makes the same calls. */

    /* The last call reads the unaligned end of the file, and the one before it is a direct read. */
    faults_arm(FAULT_ERROR, EINVAL, faults.calls - 1);
    faults.uncached = true;
    ck_assert(value_is(path, value, LONG));

    faults_disarm();
    ck_assert_str_eq(faults.failed, "read");
    ck_assert_uint_eq(metric("reads_damaged_total"), 0);
    end();
}
END_TEST

START_TEST(test_huge_chunks_are_complete_and_verified)
{
    begin(path, HUGE);
    faults_reset();
    faults.uncached = true;
    ck_assert(value_is(path, value, HUGE));
    ck_assert_int_eq(ask("GET", path, NULL, 0, "Range: bytes=70001-17000000"), 206);
    ck_assert(body_is(value + 70001, 17000000 - 70000));
    flip(path, 13 * MIB + 5);
    ck_assert_int_ne(get("GET", path, NULL), ST_OK);
    wait_gone(path);
    end();
}
END_TEST

START_TEST(test_empty_value)
{
    begin(path, 0);
    touch(path);
    ck_assert(value_is(path, "", 0));
    ck_assert_uint_eq(verified(), 1);
    end();
}
END_TEST

/* A file without attributes has no MD5 to be verified against. */
START_TEST(test_plain_files)
{
    char full[400];
    begin(path, 10);
    full_path("/sv00/aa/bb/plain", full);
    FILE *file = fopen(full, "w");
    ck_assert_ptr_nonnull(file);
    ck_assert_uint_eq(fwrite(value, 1, LARGE, file), LARGE);
    (void)fclose(file);
    ck_assert(value_is("/sv00/aa/bb/plain", value, LARGE));
    ck_assert_uint_eq(verified(), 0);
    end();
}
END_TEST

/* --- Corrupt objects --- */

START_TEST(test_flipped_bits)
{
    size_t len = sizes[_i];
    const struct {
        const char *name;
        size_t position; /* If this is beyond the object, the first byte is flipped. */
    } rows[] = {
        {"the first byte", 0},           {"the last byte", len - 1},
        {"the middle", len / 2},         {"the end of a chunk", CHUNK - 1},
        {"the start of a chunk", CHUNK}, {"the start of the partial block", len - len % 4096},
    };

    FOR_EACH (row, rows) {
        begin(path, len);
        flip(path, row->position < len ? row->position : 0);

        /* A small object gets 404 at once, whereas a large response may break off instead. */
        enum status st = get("GET", path, NULL);
        ck_row(st != ST_OK || http_fetch_status(fetcher) == 404);
        ck_row(_i >= FIRST_LARGE || st == ST_OK);

        wait_gone(path);
        ck_row(metric("reads_damaged_total") == 1);
        ck_row(ask_plain("GET", path) == 404);
        end();
    }
}
END_TEST

static void break_digest(void)
{
    char full[400];
    full_path(path, full);
    bool compact = getxattr(full, "user.larder.info", NULL, 0) > 0;
    const char *name = compact ? "user.larder.info" : "user.larder.md5";
    ck_assert_int_eq(setxattr(full, name, "no digest at all", 16, XATTR_REPLACE), 0);
}

/* A malformed attribute counts as corruption too. */
START_TEST(test_broken_digest)
{
    begin(path, sizes[_i]);
    break_digest();
    enum status st = get("GET", path, NULL);
    ck_assert(st != ST_OK || http_fetch_status(fetcher) == 404);
    wait_gone(path);
    end();
}
END_TEST

START_TEST(test_ranges)
{
    size_t len = sizes[_i];
    bool large = _i >= FIRST_LARGE;
    begin(path, len);
    touch(path);

    /* The first range after a change of the file is verified. */
    ck_assert_int_eq(ask("GET", path, NULL, 0, "Range: bytes=100-199"), 206);
    ck_assert(body_has_bytes(100, 100));
    ck_assert_uint_eq(verified(), 1);

    /* Only a large object is verified again for the next range. */
    ck_assert_int_eq(ask("GET", path, NULL, 0, "Range: bytes=0-"), 206);
    ck_assert(body_has_bytes(0, len));
    ck_assert_uint_eq(verified(), large ? 2 : 1);

    /* A range with a corrupt byte never gets a complete response. */
    flip(path, len - 1);
    enum status st = get("GET", path, "Range: bytes=0-");
    ck_assert(st != ST_OK || http_fetch_status(fetcher) == 404);
    end();
}
END_TEST

/* A repeated range of a large object is served from the page cache, and is still verified. The
 * range spans two pages of checksums, and ends in the second. */
START_TEST(test_repeated_range)
{
    enum { FROM = 63 * 32 * 1024 - 1000, LENGTH = 64 * 1024 };
    char range[64], full[400];
    (void)snprintf(range, sizeof range, "Range: bytes=%d-%d", FROM, FROM + LENGTH - 1);
    begin(path, LARGE);

    /* After the first store through a mapping, later ones do not change the ctime. */
    full_path(path, full);
    int fd = open(full, O_RDWR);
    volatile char *map = mmap(NULL, LARGE, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    ck_assert(map != MAP_FAILED);
    size_t victim = _i ? FROM + LENGTH - 1 : FROM;
    map[victim] = value[victim];

    /* Each of three reads of the range is verified. */
    for (unsigned i = 1; i <= 3; i++) {
        ck_assert_int_eq(ask("GET", path, NULL, 0, range), 206);
        ck_assert(body_has_bytes(FROM, LENGTH));
        ck_assert_str_eq(http_fetch_header(fetcher, "Larder-Verified"), "blocks");
        ck_assert_uint_eq(verified(), i);
    }

    /* A flipped bit at either end of the range is found, although the ctime is unchanged. */
    map[victim] ^= 4;
    ck_assert_int_eq(ask("GET", path, NULL, 0, range), 404);

    (void)munmap((void *)(uintptr_t)map, LARGE);
    (void)close(fd);
    wait_gone(path);
    end();
}
END_TEST

/* A range of a small object is served only if the entire object is intact. */
START_TEST(test_range_of_a_damaged_value)
{
    begin(path, 1000);
    flip(path, 999);
    ck_assert_int_eq(ask("GET", path, NULL, 0, "Range: bytes=0-9"), 404);
    wait_gone(path);
    end();
}
END_TEST

/* larder's own copies verify the MD5 themselves, and responses without a body need no check. */
START_TEST(test_not_verified)
{
    size_t len = sizes[_i];
    begin(path, len);
    flip(path, len / 2);
    value[len / 2] ^= 4;

    ck_assert_int_eq(ask("GET", path, NULL, 0, "Larder-Check: none"), 200);
    ck_assert(body_has_bytes(0, len));
    ck_assert_int_eq(ask_plain("HEAD", path), 200);
    ck_assert_int_eq(ask("GET", path, NULL, 0, "If-None-Match: *"), 304);
    ck_assert_int_eq(ask("GET", path, NULL, 0, "Range: bytes=9999999-"), 416);

    ck_assert_uint_eq(verified(), 0);
    ck_assert_uint_eq(metric("reads_damaged_total"), 0);
    end();
}
END_TEST

/* --- Disks that fail --- */

START_TEST(test_unreadable)
{
    begin(path, sizes[_i]);
    touch(path);
    faults.unreadable = inode_of(path);
    ck_assert_int_eq(get("GET", path, NULL), ST_OK);
    ck_assert_int_eq(http_fetch_status(fetcher), 500);
    wait_gone(path);
    end();
}
END_TEST

/* Fails the k-th call of a GET, which must yield the right bytes, an error or a broken
 * connection. */
static bool try_fault(size_t len, int err, unsigned k)
{
    begin(path, len);
    touch(path);
    faults_arm(FAULT_ERROR, err, k);
    enum status st = get("GET", path, NULL);
    faults_disarm();
    bool fired = faults.failed[0] != 0;
    int http = st == ST_OK ? http_fetch_status(fetcher) : 0;
    ck_assert_msg(http != 200 || body_has_bytes(0, len), "%s: wrong bytes", faults.failed);
    ck_assert_msg(http == 200 || fired, "nothing failed: %d", http);
    end();
    return fired;
}

static const struct failing_read {
    size_t len;
    int error;
    unsigned step; /* Which call fails matters more than the error, so only EIO tries them all. */
} failing_reads[] = {
    {1000, EIO, 1},     {LARGE, EIO, 1},  {1000, ENOMEM, 3},
    {LARGE, ENOMEM, 3}, {1000, EINTR, 3}, {LARGE, EINTR, 3},
};

START_TEST(test_every_call_fails_once)
{
    const struct failing_read *row = &failing_reads[_i];
    unsigned k = 1;
    while (k < MANY_CALLS && try_fault(row->len, row->error, k))
        k += row->step;
    ck_assert_msg(k > 8 && k < MANY_CALLS, "%u calls", k);
}
END_TEST

/* --- Clients that do not read --- */

enum { READERS = 100 };

static int connect_slowly(const char *at)
{
    char text[256];
    int small = 4096;
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(server_port(volume))};
    to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &small, sizeof small), 0);
    ck_assert_int_eq(connect(fd, (struct sockaddr *)&to, sizeof to), 0);
    int len =
        snprintf(text, sizeof text, "GET %s HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n", at);
    ck_assert_int_eq(write(fd, text, (size_t)len), len);
    return fd;
}

/* Reads the response to its end, and checks that its body is the object. */
static void finish_reading(int fd, size_t len)
{
    static char text[HUGE + 2000];
    int large = MIB;
    size_t got = 0;
    ssize_t n;
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &large, sizeof large);
    while ((n = read(fd, text + got, sizeof text - 1 - got)) > 0)
        got += (size_t)n;
    (void)close(fd);
    text[got] = 0;
    ck_assert_msg(strncmp(text, "HTTP/1.1 200 ", 13) == 0, "%.100s", text);
    const char *body = strstr(text, "\r\n\r\n") + 4;
    ck_assert_uint_eq((size_t)(text + got - body), len);
    ck_assert_int_eq(memcmp(body, value, len), 0);
}

/* There are more readers than there is memory for. The others get the object from the page cache,
 * still verified, and every reader gets all of it. */
START_TEST(test_slow_readers)
{
    size_t len = sizes[_i];
    int fds[READERS];
    begin(path, len);
    faults.uncached = true; /* Each reader then causes a verification. */

    for (unsigned i = 0; i < READERS; i++)
        fds[i] = connect_slowly(path);
    uint64_t until = loop_now_ms() + DEADLINE_MS;
    while (metric("operations_total{kind=\"get\"}") < READERS && loop_now_ms() < until)
        (void)usleep(2000);

    for (unsigned i = 0; i < READERS; i++)
        finish_reading(fds[i], len);
    ck_assert_uint_eq(verified(), READERS);
    end();
}
END_TEST

/* The server frees the buffers of a client that pauses for a second, and reads the data again. A
 * second client disconnects during its pause. */
START_TEST(test_stalled_readers)
{
    const size_t lengths[] = {MIB, LARGE, LONG};
    begin(path, lengths[_i]);
    faults.uncached = true;
    int stays = connect_slowly(path), leaves = connect_slowly(path);
    (void)usleep(1300 * 1000);
    (void)close(leaves);
    finish_reading(stays, lengths[_i]);
    ck_assert_uint_eq(metric("reads_damaged_total"), 0);
    end();
}
END_TEST

/* Only a response that reads ahead bypasses the page cache. */
START_TEST(test_reading_ahead_resumes_after_a_stall)
{
    begin(path, HUGE);
    faults_reset();
    faults.uncached = true;
    int fd = connect_slowly(path);
    (void)usleep(1500 * 1000);
    unsigned before = bypasses();

    finish_reading(fd, HUGE);

    ck_assert_uint_gt(bypasses(), before);
    end();
}
END_TEST

/* The client disconnects in the middle of a response. The sanitizer checks that nothing leaks. */
START_TEST(test_readers_that_go)
{
    size_t len = _i ? LONG : LARGE;
    begin(path, len);
    faults.uncached = true;
    for (unsigned i = 0; i < 20; i++)
        (void)close(connect_slowly(path));
    ck_assert(value_is(path, value, len));
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("volume get checks");
    TCase *tcase = tcase_create("get");
    tcase_set_timeout(tcase, 110);
    tcase_add_loop_test(tcase, test_verified_once, 0, SIZES);
    tcase_add_loop_test(tcase, test_in_the_real_cache, 0, FIRST_LARGE);
    tcase_add_loop_test(tcase, test_out_of_the_cache, 0, FIRST_LARGE);
    tcase_add_test(tcase, test_only_cold_long_responses_bypass_the_cache);
    tcase_add_test(tcase, test_failed_direct_read_is_repeated);
    tcase_add_test(tcase, test_huge_chunks_are_complete_and_verified);
    tcase_add_test(tcase, test_empty_value);
    tcase_add_test(tcase, test_plain_files);
    tcase_add_loop_test(tcase, test_flipped_bits, 0, SIZES);
    tcase_add_loop_test(tcase, test_broken_digest, 0, SIZES);
    tcase_add_loop_test(tcase, test_ranges, 1, SIZES);
    tcase_add_loop_test(tcase, test_repeated_range, 0, 2);
    tcase_add_test(tcase, test_range_of_a_damaged_value);
    tcase_add_loop_test(tcase, test_not_verified, 0, SIZES);
    tcase_add_loop_test(tcase, test_unreadable, 0, SIZES);
    tcase_add_loop_test(tcase, test_every_call_fails_once, 0, countof(failing_reads));
    tcase_add_loop_test(tcase, test_slow_readers, 3, 5);
    tcase_add_loop_test(tcase, test_stalled_readers, 0, 3);
    tcase_add_test(tcase, test_reading_ahead_resumes_after_a_stall);
    tcase_add_loop_test(tcase, test_readers_that_go, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
