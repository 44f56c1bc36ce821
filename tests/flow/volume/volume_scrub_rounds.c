/*
 * Tests the scrub's rounds through the server's API. Each object is read once, wherever it is
 * stored and even across a restart, and no faster than the requested rate.
 *
 * The scrub is a volume server's background check of its files, and a round is one pass over them.
 * Its report calls objects "values". sv00 and sv01 are the volume's disks.
 */
#include "tests/flow/volume/volume_fixture.h"

#include "tests/unit/rows.h"

enum { DEADLINE_MS = 20000 };

/* Creates a file, and its parent directories, below the volume's directory. */
static void write_file(const char *path, const char *text)
{
    char full[400];
    int len = snprintf(full, sizeof full, "%s/%s", volume_dir, path);
    ck_assert_int_lt(len, (int)sizeof full);
    for (char *slash = full + strlen(volume_dir) + 1; (slash = strchr(slash, '/')); slash++) {
        *slash = 0;
        (void)mkdir(full, 0755);
        *slash = '/';
    }
    FILE *file = fopen(full, "w");
    ck_assert_ptr_nonnull(file);
    (void)fputs(text, file);
    (void)fclose(file);
}

static void link_in_volume(const char *name, const char *target)
{
    char link[400];
    (void)snprintf(link, sizeof link, "%s/%s", volume_dir, name);
    ck_assert_int_eq(symlink(target, link), 0);
}

/* Fetches the scrub's report, and returns a number from it. body_has() then searches that report.
 */
static uint64_t scrub_report(const char *name)
{
    char field[32];
    size_t len;
    ck_assert_int_eq(ask_plain("GET", "/admin/scrub"), 200);
    (void)snprintf(field, sizeof field, "\"%s\":", name);
    const char *body = http_fetch_body(fetcher, &len);
    const char *at = strstr(body, field);
    ck_assert_ptr_nonnull(at);
    return strtoull(at + strlen(field), NULL, 10);
}

static void wait_for_the_end(void)
{
    uint64_t until = loop_now_ms() + DEADLINE_MS;
    while (scrub_report("finished") == 0 || body_has("\"running\":true")) {
        ck_assert_msg(loop_now_ms() < until, "the round does not end");
        (void)usleep(2000);
    }
}

static void wait_until_objects_are_read(uint64_t count)
{
    uint64_t until = loop_now_ms() + DEADLINE_MS;
    while (scrub_report("values") < count)
        ck_assert_msg(loop_now_ms() < until, "the scrub reads too few objects");
}

static bool is_running(void)
{
    ck_assert_int_eq(ask_plain("GET", "/admin/scrub"), 200);
    return body_has("\"running\":true");
}

static void start_scrub(const char *path)
{
    ck_assert_int_eq(ask("POST", path, "", 0, NULL), 200);
    ck_assert(body_has("\"running\":true") || body_has("\"finished\":1"));
}

/* Each test gets an empty `volume_dir`. It writes its files there, and then starts the server. */
static void setup(void)
{
    volume_make_dir();
    faults_reset();
}

static void teardown(void)
{
    volume_stop();
    volume_remove_dir();
}

/* The scrub covers directories of any depth and size, including the volume's files that are outside
 * its disks. It skips links and larder's own files. */
TEST(test_each_object_is_read_once)
{
    enum { EMPTY_FILES = 3000, ONE_BYTE_FILES = 5, PRIME = 7919 };
    write_file("sv00/aa/bb/1", "x");
    write_file("sv00/aa/bb/c/d/e/f/2", "x");
    write_file("sv00/top", "x");
    write_file("sv01/aa/bb/3", "x");
    write_file("other/4", "x");
    write_file("sv00/.larder/own", "x"); /* This file is larder's, and does not count. */

    /* Multiplying by a prime shuffles the order in which the files are created. */
    for (unsigned i = 0; i < EMPTY_FILES; i++) {
        char path[64];
        (void)snprintf(path, sizeof path, "sv00/many/%u", i * PRIME % EMPTY_FILES);
        write_file(path, "");
    }

    /* A scrub that followed this link would count the files in sv00/aa twice. */
    char target[400];
    (void)snprintf(target, sizeof target, "%s/sv00/aa", volume_dir);
    link_in_volume("sv00/link", target);

    volume_start(&disk_real);
    start_scrub("/admin/scrub");
    wait_for_the_end();

    ck_assert_uint_eq(scrub_report("values"), EMPTY_FILES + ONE_BYTE_FILES);
    ck_assert_uint_eq(scrub_report("bytes"), ONE_BYTE_FILES);
}

/* A scrub resumes with the paths that sort after its saved position, whether or not that path still
 * exists. */
static const struct position {
    const char *name;
    const char *saved_path;
    unsigned files_left; /* How many of the test's five files remain to be read. */
} positions[] = {
    {.name = "the beginning", .saved_path = "", .files_left = 5},
    {.name = "a file before a directory", .saved_path = "b/w", .files_left = 3},
    {.name = "the first file in a directory", .saved_path = "b/x/1", .files_left = 2},
    {.name = "a file that has become a directory", .saved_path = "b/x", .files_left = 1},
    {.name = "a removed directory", .saved_path = "b/wx/gone", .files_left = 3},
    {.name = "several removed directories", .saved_path = "a/z/nothing/here", .files_left = 4},
    {.name = "the last file", .saved_path = "top", .files_left = 0},
};

LOOP_TEST(test_a_round_resumes_after_its_saved_path, ROW_COUNT(positions))
{
    enum { READ_BEFORE = 100, STARTED = 1000 };
    const struct position *row = &positions[_i];

    /* The sorted order is a/y/3, b/w, b/x/1, b/x/2, top. */
    write_file("sv00/b/x/2", "x");
    write_file("sv00/b/x/1", "x");
    write_file("sv00/a/y/3", "x");
    write_file("sv00/top", "x");
    write_file("sv00/b/w", "x");

    /* The saved state belongs to an interrupted round. Its rate is UINT64_MAX, so it never pauses.
     */
    char saved_state[256];
    (void)snprintf(saved_state, sizeof saved_state,
                   "scrub 1\nrunning 1\nforced 1\nrate 18446744073709551615\nstarted %d\n"
                   "finished 0\nvalues %d\nbytes 100\ndamaged 0\ntotal 0\nafter %s\n",
                   STARTED, READ_BEFORE, row->saved_path);
    write_file("sv00/.larder/scrub", saved_state);

    volume_start(&disk_real);
    wait_for_the_end();

    ck_row(scrub_report("values") == READ_BEFORE + row->files_left);
    ck_row(scrub_report("started") == STARTED);
}

/* A small object counts as 16 KiB, so a rate of 16384 bytes allows one object per second. */
TEST(test_a_round_continues_at_its_rate_after_a_restart)
{
    enum { OBJECTS = 5, NEARLY_A_SECOND_MS = 900 };
    for (unsigned i = 0; i < OBJECTS; i++) {
        char path[64];
        (void)snprintf(path, sizeof path, "sv00/aa/bb/%u", i);
        write_file(path, "x");
    }

    /* The server stops in the middle of the round. */
    volume_start(&disk_real);
    start_scrub("/admin/scrub?rate=16384");
    wait_until_objects_are_read(2);
    uint64_t started = scrub_report("started");
    ck_assert(is_running());
    volume_stop();

    /* It continues the same round. */
    uint64_t stopped_ms = loop_now_ms();
    volume_start(&disk_real);
    wait_until_objects_are_read(1);
    ck_assert_uint_eq(scrub_report("started"), started);

    /* It counts no object twice, and still pauses between objects. */
    wait_for_the_end();
    ck_assert_uint_eq(scrub_report("values"), OBJECTS);
    ck_assert_uint_eq(scrub_report("started"), started);
    ck_assert_uint_ge(loop_now_ms() - stopped_ms, NEARLY_A_SECOND_MS);
}

/* A request changes the rate of a running round at once, even in the middle of a long pause. */
TEST(test_a_request_speeds_up_a_running_round)
{
    write_file("sv00/aa/bb/1", "x");
    write_file("sv00/aa/bb/2", "x");
    volume_start(&disk_real);

    /* At 100 bytes per second, the round would take minutes. The second request lifts the limit. */
    start_scrub("/admin/scrub?rate=100");
    start_scrub("/admin/scrub");
    wait_for_the_end();

    ck_assert_uint_eq(scrub_report("values"), 2);
}

static atomic_bool hangs;
static atomic_bool is_stuck; /* A read has been blocked. */

/* Blocks the reads of the only file with four bytes, "hang", while `hangs` is set. */
static ssize_t hanging_read(int fd, void *to, size_t len, uint64_t offset)
{
    struct stat file;
    while (!fstat(fd, &file) && file.st_size == 4 && atomic_load(&hangs)) {
        atomic_store(&is_stuck, true);
        (void)usleep(1000);
    }
    return disk_real.read(fd, to, len, offset);
}

static dev_t device_of(const char *path)
{
    struct stat info;
    ck_assert_int_eq(stat(path, &info), 0);
    return info.st_dev;
}

/* The scrub reads two disks independently only if they are on different devices. sv00 is in /tmp,
 * so sv01 is a link to a directory in /dev/shm. */
TEST(test_a_hanging_disk_does_not_delay_the_other_disk)
{
    if (device_of(volume_dir) == device_of("/dev/shm")) {
        suite_skip("volume_scrub_rounds", "needs /tmp and /dev/shm on different file systems");
        return;
    }

    char other_disk[] = "/dev/shm/larder-volume-XXXXXX";
    ck_assert_ptr_nonnull(mkdtemp(other_disk));
    link_in_volume("sv01", other_disk);
    write_file("sv00/aa/bb/1", "hang");
    write_file("sv01/aa/bb/2", "x");
    write_file("sv01/aa/bb/3", "x");

    static struct disk hanging_disk; /* The server uses it until teardown(). */
    hanging_disk = disk_real;
    hanging_disk.read = hanging_read;
    atomic_store(&hangs, true);
    volume_start(&hanging_disk);

    /* While sv00 hangs, both objects on sv01 are read. */
    start_scrub("/admin/scrub");
    wait_until_set(&is_stuck);
    wait_until_objects_are_read(2);
    ck_assert(is_running());

    /* The round completes once sv00 responds again. */
    atomic_store(&hangs, false);
    wait_for_the_end();
    ck_assert_uint_eq(scrub_report("values"), 3);

    (void)nftw(other_disk, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
