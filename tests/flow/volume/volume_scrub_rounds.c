/*
 * Tests the scrub's rounds through the server's API. Each object is read once, wherever it is
 * stored and even across a restart, and no faster than the requested rate.
 *
 * The scrub is a volume server's background check of its files, and a round is one pass over them.
 * Its report calls objects "values". sv00 and sv01 are the volume's disks.
 */
#include "tests/flow/volume/volume_fixture.h"

enum { DEADLINE_MS = 20000 };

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

static void start_scrub(const char *path)
{
    ck_assert_int_eq(ask("POST", path, "", 0, NULL), 200);
    ck_assert(body_has("\"running\":true") || body_has("\"finished\":1"));
}

static void begin(void)
{
    volume_make_dir();
    faults_reset();
}

static void end(void)
{
    volume_stop();
    volume_remove_dir();
}

/* The scrub covers directories of any depth and size, including the files in DIR that are outside
 * its disks. It skips links and larder's own files. */
START_TEST(test_each_object_is_read_once)
{
    enum { MANY = 3000 };
    char path[400], link[400];
    begin();
    write_file("sv00/aa/bb/1", "x");
    write_file("sv00/aa/bb/c/d/e/f/2", "x");
    write_file("sv00/top", "x");
    write_file("sv00/.larder/own", "x");
    write_file("sv01/aa/bb/3", "x");
    write_file("other/4", "x");
    /* Multiplying by a prime shuffles the order in which the files are created. */
    for (unsigned i = 0; i < MANY; i++) {
        (void)snprintf(path, sizeof path, "sv00/many/%u", i * 7919 % MANY);
        write_file(path, "");
    }
    (void)snprintf(path, sizeof path, "%s/sv00/aa", volume_dir);
    (void)snprintf(link, sizeof link, "%s/sv00/link", volume_dir);
    ck_assert_int_eq(symlink(path, link), 0);

    /* Five files of one byte count, in addition to the many empty files. */
    volume_start(&disk_real);
    start_scrub("/admin/scrub");
    wait_for_the_end();
    ck_assert_uint_eq(scrub_report("values"), MANY + 5);
    ck_assert_uint_eq(scrub_report("bytes"), 5);
    end();
}
END_TEST

/* A scrub resumes with the paths that sort after its saved position, whether or not that path still
 * exists. */
static const struct {
    const char *after;
    unsigned values; /* How many of the test's five files remain to be read. */
} places[] = {{"", 5},          {"b/w", 3},
              {"b/x/1", 2},     {"b/x", 1}, /* "b/x" was a file then, and is a directory now. */
              {"b/wx/gone", 3}, {"a/z/nothing/here", 4},
              {"top", 0}};

START_TEST(test_a_round_resumes_after_its_saved_path)
{
    char text[256];
    begin();
    write_file("sv00/b/x/2", "x");
    write_file("sv00/b/x/1", "x");
    write_file("sv00/a/y/3", "x");
    write_file("sv00/top", "x");
    write_file("sv00/b/w", "x");

    /* The saved state belongs to an interrupted round that has read 100 objects. Its rate is
     * UINT64_MAX, so it never pauses. */
    (void)snprintf(text, sizeof text,
                   "scrub 1\nrunning 1\nforced 1\nrate 18446744073709551615\nstarted 1000\n"
                   "finished 0\nvalues 100\nbytes 100\ndamaged 0\ntotal 0\nafter %s\n",
                   places[_i].after);
    write_file("sv00/.larder/scrub", text);

    /* That round continues with the objects after its saved path. */
    volume_start(&disk_real);
    wait_for_the_end();
    ck_assert_uint_eq(scrub_report("values"), 100 + places[_i].values);
    ck_assert_uint_eq(scrub_report("started"), 1000);
    end();
}
END_TEST

/* Each object counts as 16 KiB, so these are 80 KiB. Only one second's worth is read without a
 * pause. */
START_TEST(test_restart_in_the_middle_of_a_slow_round)
{
    enum { VALUES = 5 };
    char path[64];
    begin();
    for (unsigned i = 0; i < VALUES; i++) {
        (void)snprintf(path, sizeof path, "sv00/aa/bb/%u", i);
        write_file(path, "x");
    }

    /* The server stops after at least two of the five objects. */
    volume_start(&disk_real);
    start_scrub("/admin/scrub?rate=16384");
    uint64_t until = loop_now_ms() + DEADLINE_MS;
    while (scrub_report("values") < 2)
        ck_assert(loop_now_ms() < until);
    uint64_t started = scrub_report("started");
    ck_assert(body_has("\"running\":true"));
    volume_stop();

    /* It continues the same round at the same rate, and counts no object twice. */
    uint64_t stopped = loop_now_ms();
    volume_start(&disk_real);
    while (scrub_report("values") == 0)
        ck_assert(loop_now_ms() < until);
    ck_assert_uint_eq(scrub_report("started"), started);
    wait_for_the_end();
    ck_assert_uint_eq(scrub_report("values"), VALUES);
    ck_assert_uint_eq(scrub_report("started"), started);
    ck_assert_uint_ge(loop_now_ms() - stopped, 900); /* The rate allows one object per second. */
    end();
}
END_TEST

/* A request changes the rate of a running round at once, even in the middle of a long pause. */
START_TEST(test_a_request_speeds_up_a_running_round)
{
    begin();
    write_file("sv00/aa/bb/1", "x");
    write_file("sv00/aa/bb/2", "x");
    volume_start(&disk_real);
    start_scrub("/admin/scrub?rate=100");
    start_scrub("/admin/scrub");
    wait_for_the_end();
    ck_assert_uint_eq(scrub_report("values"), 2);
    end();
}
END_TEST

static atomic_bool hangs, is_stuck;

/* Blocks the reads of the only file with four bytes, "hang", while `hangs` is set. */
static ssize_t hanging_read(int fd, void *to, size_t len, uint64_t offset)
{
    struct stat is;
    while (!fstat(fd, &is) && is.st_size == 4 && atomic_load(&hangs)) {
        atomic_store(&is_stuck, true);
        (void)usleep(1000);
    }
    return disk_real.read(fd, to, len, offset);
}

/* /dev/shm serves as the other disk. */
START_TEST(test_a_hanging_disk_does_not_delay_the_other_disk)
{
    char other[] = "/dev/shm/larder-volume-XXXXXX", link[400];
    struct disk disk = disk_real;
    struct stat here, there;
    begin();
    disk.read = hanging_read;
    ck_assert_ptr_nonnull(mkdtemp(other));
    (void)snprintf(link, sizeof link, "%s/sv01", volume_dir);
    ck_assert_int_eq(symlink(other, link), 0);
    write_file("sv00/aa/bb/1", "hang");
    write_file("sv01/aa/bb/2", "x");
    write_file("sv01/aa/bb/3", "x");
    bool has_two_devices =
        !stat(volume_dir, &here) && !stat(other, &there) && here.st_dev != there.st_dev;

    /* While one disk hangs, the other is read. That can be checked only on two devices. */
    atomic_store(&hangs, true);
    volume_start(&disk);
    start_scrub("/admin/scrub");
    if (has_two_devices) {
        uint64_t until = loop_now_ms() + DEADLINE_MS;
        wait_until_set(&is_stuck);
        while (scrub_report("values") < 2)
            ck_assert_msg(loop_now_ms() < until, "the other disk is not read");
        ck_assert(body_has("\"running\":true"));
    }

    /* The round completes once the disk responds again. */
    atomic_store(&hangs, false);
    wait_for_the_end();
    ck_assert_uint_eq(scrub_report("values"), 3);

    volume_stop();
    (void)nftw(other, remove_one, 16, FTW_DEPTH | FTW_PHYS);
    volume_remove_dir();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("volume scrub rounds");
    TCase *tcase = tcase_create("rounds");
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, test_each_object_is_read_once);
    tcase_add_loop_test(tcase, test_a_round_resumes_after_its_saved_path, 0,
                        sizeof places / sizeof places[0]);
    tcase_add_test(tcase, test_restart_in_the_middle_of_a_slow_round);
    tcase_add_test(tcase, test_a_request_speeds_up_a_running_round);
    tcase_add_test(tcase, test_a_hanging_disk_does_not_delay_the_other_disk);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
