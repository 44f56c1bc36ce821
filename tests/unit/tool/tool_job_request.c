/* Tests the rule that decides whether a start of `larder server` accepts a job's request. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/server/job_request.h"

enum { MINUTE_MS = 60 * 1000, LIFETIME_MS = JOB_REQUEST_MINUTES * MINUTE_MS };

#define CREATED_MS 1800000000000LL

/* Each request has the subject "7". `age_ms` is negative if the clock was set back. */
TEST(a_request_does_not_outlive_its_consent)
{
    static const struct {
        const char *name;
        enum job_request_kind kind;
        bool is_held;
        const char *present_subject;
        long long age_ms;
        const char *flaw; /* It is "" if the request is accepted. */
    } cases[] = {
        {"a takeover whose job waits", JOB_REQUEST_TAKE_OVER, true, "7", 0, ""},
        {"a takeover whose job has ended", JOB_REQUEST_TAKE_OVER, false, "7", 0,
         "its command has ended"},
        {"a takeover of an earlier cluster", JOB_REQUEST_TAKE_OVER, true, "8", 0,
         "the store has changed since"},
        {"a takeover whose job was suspended", JOB_REQUEST_TAKE_OVER, true, "7", LIFETIME_MS + 1,
         "it has expired"},
        {"a replacement whose job has ended", JOB_REQUEST_REPLACE, false, "7", 0, ""},
        {"a replacement at its last moment", JOB_REQUEST_REPLACE, false, "7", LIFETIME_MS, ""},
        {"a forgotten replacement", JOB_REQUEST_REPLACE, false, "7", LIFETIME_MS + 1,
         "it has expired"},
        {"a replacement of an earlier disk", JOB_REQUEST_REPLACE, false, "77", 0,
         "the store has changed since"},
        {"a clock that was corrected", JOB_REQUEST_REPLACE, false, "7", -MINUTE_MS, ""},
        {"a clock that was far ahead", JOB_REQUEST_REPLACE, false, "7", -MINUTE_MS - 1,
         "it has expired"},
        {"a restart whose job has ended", JOB_REQUEST_RESTART, false, "7", 0, ""},
        {"a forgotten restart", JOB_REQUEST_RESTART, false, "7", LIFETIME_MS + 1, "it has expired"},
    };
    FOR_EACH (row, cases) {
        const struct job_request request = {
            .kind = row->kind, .subject = "7", .time_ms = CREATED_MS, .is_held = row->is_held};
        uint64_t now_ms = (uint64_t)(CREATED_MS + row->age_ms);

        const char *flaw = job_request_find_flaw(&request, row->present_subject, now_ms);

        ck_row(strcmp(flaw ? flaw : "", row->flaw) == 0);
    }
}

TEST(only_the_request_for_a_replacement_leaves_a_disk_empty)
{
    static const struct {
        const char *name;
        bool is_ignored;
    } cases[] = {
        {"replace.request", true},
        {"replace.request.new", true},
        {"replace.request.new-0123456789abcdef0123456789abcdef", true},
        {"replace.request.txt", false},
        {"take-over.request", false},
    };
    FOR_EACH (row, cases)
        ck_row(job_request_is_on_new_disk(row->name) == row->is_ignored);
}

/* Appends the names of the files that the watch has reported, each followed by a space. */
static void read_names(int watch, struct buf *names)
{
    alignas(struct inotify_event) char events[4096];
    ssize_t len = read(watch, events, sizeof events);
    for (ssize_t at = 0; at < len;) {
        const struct inotify_event *event = (const void *)(events + at);
        buf_addf(names, "%s ", event->name);
        at += (ssize_t)(sizeof *event + event->len);
    }
}

/* The job withdraws all its requests as soon as the restart is refused. */
TEST(a_restart_is_refused_last_and_only_once)
{
    char dir[] = "/tmp/larder-requests.XXXXXX";
    ck_assert_ptr_nonnull(mkdtemp(dir));
    ck_assert(job_request_create(dir, JOB_REQUEST_REPLACE, "7"));
    ck_assert(job_request_create(dir, JOB_REQUEST_RESTART, ""));
    int watch = inotify_init1(IN_NONBLOCK);
    ck_assert_int_ge(inotify_add_watch(watch, dir, IN_MOVED_TO), 0);

    /* The running machine accepts the restart, and so does the start that follows. */
    ck_assert(job_request_accept(dir, JOB_REQUEST_RESTART, ""));
    ck_assert(job_request_accept(dir, JOB_REQUEST_REPLACE, "7"));
    ck_assert(job_request_accept(dir, JOB_REQUEST_RESTART, ""));
    ck_assert(job_requests_refuse());

    SCOPED_BUF written = {};
    read_names(watch, &written);
    (void)close(watch);
    job_request_withdraw(dir, JOB_REQUEST_RESTART);
    job_request_withdraw(dir, JOB_REQUEST_REPLACE);
    ck_assert_int_eq(rmdir(dir), 0);
    ck_assert_str_eq(buf_text(&written), "replace.request restart.request ");
}

TEST(a_waiting_request_is_replaced_only_on_demand)
{
    char path[] = "/tmp/larder-requests.XXXXXX";
    ck_assert_ptr_nonnull(mkdtemp(path));
    int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    SCOPED_BUF long_text = {}, found = {};
    buf_addf(&long_text, "%*s", 2 * PATH_MAX, "new");

    /* The waiting request is a link, as in release 1.8.0. */
    ck_assert_int_eq(symlinkat("old", dir, "edit.request"), 0);
    ck_assert_int_eq(job_request_write_file(dir, "edit.request", &long_text, false), EEXIST);
    ck_assert(job_request_read_file(dir, "edit.request", &found));
    ck_assert_str_eq(buf_text(&found), "old");

    /* The server's user can read the new request, whatever the command's umask is. */
    struct stat info;
    mode_t mask = umask(0077);
    ck_assert_int_eq(job_request_write_file(dir, "edit.request", &long_text, true), 0);
    (void)umask(mask);
    ck_assert(job_request_read_file(dir, "edit.request", &found));
    ck_assert(buf_equal(&found, &long_text));
    ck_assert_int_eq(fstatat(dir, "edit.request", &info, 0), 0);
    ck_assert(info.st_mode & S_IROTH);

    /* No draft is left. */
    ck_assert_int_eq(unlinkat(dir, "edit.request", 0), 0);
    ck_assert_int_eq(close(dir), 0);
    ck_assert_int_eq(rmdir(path), 0);
}

int main(void)
{
    return run_tests();
}
