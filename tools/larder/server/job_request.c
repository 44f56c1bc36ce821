/* Creates, judges and deletes the requests of jobs; see job_request.h. */
#include "tools/larder/server/job_request.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "tools/larder/server/files.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/output_observer.h"

#define REPLACE_FILE "replace.request"

enum { MINUTE_MS = 60 * 1000, REQUEST_MAX = 256 * 1024 };

static const char *const file_names[] = {[JOB_REQUEST_RESTART] = "restart.request",
                                         [JOB_REQUEST_TAKE_OVER] = "take-over.request",
                                         [JOB_REQUEST_REPLACE] = REPLACE_FILE};

/* --- The rule --- */

const char *job_request_find_flaw(const struct job_request *request, const char *subject,
                                  uint64_t now_ms)
{
    /* A small correction of the clock may put a new request into the future. */
    bool is_from_future = request->time_ms > now_ms + MINUTE_MS;
    if (is_from_future || now_ms > request->time_ms + (uint64_t)JOB_REQUEST_MINUTES * MINUTE_MS)
        return "it has expired";
    if (strcmp(request->subject, subject) != 0)
        return "the store has changed since";

    /* The lost machines may return at any moment, and the record would not show that. */
    if (request->kind == JOB_REQUEST_TAKE_OVER && !request->is_held)
        return "its command has ended";
    return NULL;
}

bool job_request_is_on_new_disk(const char *name)
{
    return !strcmp(name, REPLACE_FILE) || text_after_prefix(name, REPLACE_FILE ".new");
}

/* --- The files --- */

/* Returns 0 or an errno. The mode ignores the umask, because the server must read a file of root.
 */
static int write_draft(int dir, const char *name, const struct buf *text)
{
    int fd = openat(dir, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    if (fd < 0)
        return errno;

    bool ok = !fchmod(fd, 0644) && !durable_write_all(fd, buf_text(text), text->len) && !fsync(fd);
    int error = ok ? 0 : errno;
    (void)close(fd);
    return error;
}

/* The draft has a random name, because several commands may run at once, and because root must not
 * open a file that the directory's owner has prepared. */
int job_request_write_file(int dir, const char *name, const struct buf *text, bool replaces)
{
    char id[IDENTITY_SIZE + 1], draft[NAME_MAX + 1];
    if (text->len > REQUEST_MAX)
        return EFBIG;
    if (durable_new_identity(id))
        return EIO;
    (void)snprintf(draft, sizeof draft, "%s.new-%s", name, id);

    int error = write_draft(dir, draft, text);
    if (!error && (replaces ? renameat(dir, draft, dir, name) : linkat(dir, draft, dir, name, 0)))
        error = errno;
    (void)unlinkat(dir, draft, 0);
    if (!error && fsync(dir))
        error = errno;
    return error;
}

bool job_request_read_file(int dir, const char *name, struct buf *text)
{
    /* Up to release 1.8.0, a request of `larder config` was the text of a symbolic link. */
    int fd = openat(dir, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0 && errno != ELOOP)
        return false;

    buf_clear(text);
    char *bytes = buf_extend(text, REQUEST_MAX);
    ssize_t len = fd < 0 ? readlinkat(dir, name, bytes, REQUEST_MAX) : read(fd, bytes, REQUEST_MAX);
    buf_truncate(text, len > 0 ? (size_t)len : 0);

    if (fd >= 0)
        (void)close(fd);
    return len > 0;
}

static const char *find_path(const char *dir, enum job_request_kind kind, struct buf *path)
{
    buf_addf(path, "%s/%s", dir, file_names[kind]);
    return buf_text(path);
}

/* Returns NULL if the file is missing or invalid. */
static struct json *read_request(const char *path)
{
    SCOPED_BUF text = {};
    if (!job_request_read_file(AT_FDCWD, path, &text))
        return NULL;
    return json_parse_names(buf_text(&text), text.len, NULL);
}

/* Writes a request with the time, and with one other member. Returns 0 or an errno. */
static int write_request(const char *path, const char *member, const char *value)
{
    SCOPED_BUF text = {}, dir = {};
    json_begin(&text);
    json_put_uint(&text, "time_ms", loop_wall_ms());
    json_put_text(&text, member, value);
    json_close_object(&text);

    const char *slash = strrchr(path, '/');
    buf_add(&dir, path, (size_t)(slash - path) + 1);
    int fd = open(buf_text(&dir), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno;

    int error = job_request_write_file(fd, slash + 1, &text, true);
    (void)close(fd);
    return error;
}

/* Returns a descriptor that holds the request's lock, or -1 with errno. */
static int lock_request(const char *path)
{
    int fd = open(path, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0 || !flock(fd, LOCK_EX | LOCK_NB))
        return fd;

    int error = errno;
    (void)close(fd);
    errno = error;
    return -1;
}

static bool is_held(const char *path)
{
    int fd = lock_request(path);
    if (fd < 0)
        return errno == EWOULDBLOCK;
    (void)close(fd);
    return false;
}

/* --- For the job --- */

bool job_request_create(const char *dir, enum job_request_kind kind, const char *subject)
{
    SCOPED_BUF path = {};
    int error = write_request(find_path(dir, kind, &path), "subject", subject);

    /* The descriptor stays open, so that the kernel releases the lock when the job ends. */
    if (!error && kind == JOB_REQUEST_TAKE_OVER && lock_request(buf_text(&path)) < 0)
        error = errno;
    if (error)
        files_report_directory("cannot write to", dir, error);
    return !error;
}

bool job_request_is_waiting(const char *dir, enum job_request_kind kind)
{
    SCOPED_BUF path = {};
    SCOPED_JSON *json = read_request(find_path(dir, kind, &path));
    return json && !json_member(json, "refusal");
}

void job_request_withdraw(const char *dir, enum job_request_kind kind)
{
    SCOPED_BUF path = {};
    SCOPED_JSON *json = read_request(find_path(dir, kind, &path));
    const char *refusal = string_member(json, "refusal");
    if (*refusal)
        output_error("'larder server' has refused the change:\n%s", refusal);
    (void)unlink(buf_text(&path));
}

/* --- For `larder server` --- */

static struct buf accepted; /* The paths of the accepted requests, each followed by a NUL. */
static struct buf restart;  /* The path of an accepted restart, which is not among those. */
static struct buf errors;   /* What the present start has printed with output_error(). */
static bool has_refused;

static void note_error(enum output_kind kind, const char *text)
{
    if (kind == OUTPUT_ERROR)
        buf_addf(&errors, "%s%s", errors.len ? "\n" : "", text);
}

void job_requests_begin(void)
{
    buf_free(&errors);
    output_observe(note_error);
}

bool job_request_accept(const char *dir, enum job_request_kind kind, const char *subject)
{
    SCOPED_BUF path = {};
    SCOPED_JSON *json = read_request(find_path(dir, kind, &path));
    if (!json || has_refused || json_member(json, "refusal"))
        return false;

    const struct job_request request = {.kind = kind,
                                        .subject = string_member(json, "subject"),
                                        .time_ms = json_unsigned(json, "time_ms"),
                                        .is_held = is_held(buf_text(&path))};
    const char *flaw = job_request_find_flaw(&request, subject, loop_wall_ms());
    if (flaw) {
        output_error("%s is ignored, because %s. If you still want that change, run its command "
                     "again",
                     buf_text(&path), flaw);
        (void)unlink(buf_text(&path));
        return false;
    }

    if (kind == JOB_REQUEST_RESTART)
        buf_assign(&restart, &path);
    else
        buf_add(&accepted, buf_text(&path), path.len + 1);
    return true;
}

bool job_requests_are_open(void)
{
    return accepted.len > 0 || restart.len > 0;
}

static void end_start(void)
{
    output_observe(NULL);
    buf_free(&accepted);
    buf_free(&restart);
    buf_free(&errors);
}

void job_requests_finish(void)
{
    for (size_t at = 0; at < accepted.len; at += strlen(accepted.data + at) + 1)
        (void)unlink(accepted.data + at);
    if (restart.len)
        (void)unlink(buf_text(&restart));

    has_refused = false;
    end_start();
}

bool job_requests_refuse(void)
{
    for (size_t at = 0; at < accepted.len; at += strlen(accepted.data + at) + 1)
        (void)write_request(accepted.data + at, "refusal", buf_text(&errors));

    /* The restart comes last, because its job then withdraws the other requests. */
    if (restart.len)
        (void)write_request(buf_text(&restart), "refusal", buf_text(&errors));

    has_refused = job_requests_are_open();
    end_start();
    return has_refused;
}
