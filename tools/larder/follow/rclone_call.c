/* Starts rclone, and waits for it with a watch on its progress. */
#include "tools/larder/follow/rclone_call.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/files/durable.h"
#include "common/base/loop.h"
#include "tools/larder/follow/rclone_process.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { POLL_MS = 100, EXIT_POLL_MS = 1, MESSAGES_MAX = 16 * 1024, PRINTED_LINES = 5 };
enum { PIPE_SIZE = 256 * 1024 };
enum { GRACE_MS = 3000 }; /* After SIGTERM, rclone has this long to abort multipart uploads. */

/* --- Starting --- */

static void fail_to_start(void)
{
    output_error("cannot start rclone: %s", strerror(errno));
}

/* Creates the pipe for rclone's standard output. rclone could not open a socket as /dev/stdout. */
static bool open_pipe(int ends[2])
{
    if (pipe2(ends, O_CLOEXEC))
        return false;

    (void)fcntl(ends[0], F_SETFL, O_NONBLOCK);
    (void)fcntl(ends[0], F_SETPIPE_SZ, PIPE_SIZE);
    return true;
}

/* Creates the socket for its standard input, which can be written without the risk of SIGPIPE. */
static bool open_socket(int ends[2])
{
    return socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) == 0;
}

/* Starts rclone with the other end of the stream in `*slot`. */
static void start(struct rclone_call *call, bool (*open_stream)(int ends[2]), int *slot)
{
    int ends[2];
    if (interrupt_aborts_requests())
        return;
    if (!open_stream(ends)) {
        fail_to_start();
        return;
    }

    *slot = ends[1];
    if (child_start(&call->child)) {
        call->state = CALL_RUNNING;
        call->stream = ends[0];
    } else {
        (void)close(ends[0]);
    }
    (void)close(ends[1]);
}

static bool fill_input(int file, const struct buf *names)
{
    if (durable_write_all(file, buf_text(names), names->len))
        return false;
    return lseek(file, 0, SEEK_SET) == 0;
}

void rclone_call_start_reading(struct rclone_call *call, const struct buf *names)
{
    if (!names) {
        start(call, open_pipe, &call->child.results);
        return;
    }

    int file = memfd_create("names", MFD_CLOEXEC);
    call->child.input = file;
    if (file >= 0 && fill_input(file, names))
        start(call, open_pipe, &call->child.results);
    else
        fail_to_start();

    if (file >= 0)
        (void)close(file);
}

void rclone_call_start_writing(struct rclone_call *call)
{
    call->child.hides_output = true;
    start(call, open_socket, &call->child.input);
}

/* --- Waiting --- */

/* Prints or keeps the waiting messages. Returns false once rclone has closed its standard error. */
static bool collect_messages(struct rclone_call *call)
{
    if (call->prints_messages)
        return child_relay_output(&call->child);

    char text[4096];
    ssize_t len;
    while ((len = read(call->child.output, text, sizeof text)) > 0)
        if (call->messages.len < MESSAGES_MAX)
            buf_add(&call->messages, text, (size_t)len);
    return len < 0;
}

/* Returns whether rclone is gone, and then sets the child's status. */
static bool reap(struct rclone_call *call)
{
    struct child *child = &call->child;
    if (call->prints_messages)
        return child_poll(child);

    pid_t result = waitpid(child->pid, &child->status, WNOHANG);
    if (!result)
        return false;
    if (result < 0)
        child->status = W_EXITCODE(0, SIGKILL);

    (void)collect_messages(call);
    (void)close(child->output);
    child->pid = 0;
    return true;
}

/* Sleeps briefly, or until the stream has one of the events. Returns whether it has. */
static bool poll_once(struct rclone_call *call, short events)
{
    bool may_log = collect_messages(call);
    struct pollfd sources[] = {{.fd = events ? call->stream : -1, .events = events},
                               {.fd = may_log ? call->child.output : -1, .events = POLLIN}};
    return poll(sources, 2, may_log ? POLL_MS : EXIT_POLL_MS) > 0 && sources[0].revents;
}

/* Signals rclone's process group, or rclone itself if it has only just started and has none yet. */
static void signal_rclone(const struct rclone_call *call, int number)
{
    if (kill(-call->child.pid, number))
        child_signal(&call->child, number);
}

static void end_rclone(struct rclone_call *call)
{
    const uint64_t kill_ms = loop_now_ms() + GRACE_MS;
    signal_rclone(call, SIGTERM);

    while (!reap(call)) {
        if (loop_now_ms() >= kill_ms)
            signal_rclone(call, SIGKILL);
        (void)poll_once(call, 0);
    }
    call->state = CALL_ENDED;
}

/* Waits until the stream has one of the events, or rclone is no longer running. The time between
 * two waits is the caller's, so it does not count as a stall. */
static void await(struct rclone_call *call, short events)
{
    struct rclone_activity activity = rclone_activity_begin();
    while (call->state == CALL_RUNNING) {
        if (interrupt_aborts_requests() || rclone_has_stalled(&activity, call->child.pid) ||
            (call->may_continue && !call->may_continue(call->arg)))
            end_rclone(call);
        else if (poll_once(call, events))
            return;
        else if (reap(call))
            call->state = CALL_EXITED;
    }
}

size_t rclone_call_read(struct rclone_call *call, void *to, size_t max)
{
    for (;;) {
        await(call, POLLIN);
        if (call->state == CALL_IDLE || call->state == CALL_ENDED)
            return 0;

        ssize_t len = read(call->stream, to, max);
        if (len >= 0)
            return (size_t)len;
        if (call->state == CALL_EXITED)
            return 0;
        if (errno != EAGAIN && errno != EINTR)
            end_rclone(call);
    }
}

bool rclone_call_write(struct rclone_call *call, const char *data, size_t len)
{
    while (len) {
        await(call, POLLOUT);
        if (call->state != CALL_RUNNING)
            return false;

        ssize_t sent = send(call->stream, data, len, MSG_DONTWAIT | MSG_NOSIGNAL);
        if (sent > 0) {
            data += sent;
            len -= (size_t)sent;
        } else if (errno != EAGAIN && errno != EINTR) {
            await(call, 0); /* rclone is about to say why it has stopped reading. */
        }
    }
    return true;
}

bool rclone_call_wait(struct rclone_call *call)
{
    if (call->state == CALL_RUNNING) {
        (void)close(call->stream);
        call->stream = -1;
    }

    await(call, 0);
    return rclone_call_exited_with(call, 0);
}

/* rclone is ended before its stream is closed, so that it cannot mistake a part for the file. */
void rclone_call_free(struct rclone_call *call)
{
    if (call->state == CALL_RUNNING)
        end_rclone(call);
    if (call->state != CALL_IDLE && call->stream >= 0)
        (void)close(call->stream);

    child_free(&call->child);
    buf_free(&call->messages);
    *call = (struct rclone_call){};
}

/* --- The outcome --- */

bool rclone_call_exited_with(const struct rclone_call *call, int status)
{
    return call->state == CALL_EXITED && child_exited_with(&call->child, status);
}

bool rclone_call_mentions(const struct rclone_call *call, const char *const *texts)
{
    for (; *texts; texts++)
        if (strstr(buf_text(&call->messages), *texts))
            return true;
    return false;
}

void rclone_call_print_messages(const struct rclone_call *call)
{
    const char *line = buf_text(&call->messages);
    for (int i = 0; *line && i < PRINTED_LINES; i++) {
        SCOPED_BUF note = {};
        size_t len = strcspn(line, "\n");
        buf_addf(&note, "[rclone] %.*s", (int)len, line);
        output_note(buf_text(&note));
        line += len + (line[len] == '\n');
    }
}
