/* Reads from a disk and writes to it in a child process, whose exit status is the errno. */
#include "tools/larder/server/disks/probe.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/disks/inspection.h"

#define PROBE_FILE ".probe"

enum {
    TIMEOUT_MS = 20000, /* A hard disk may have to spin up first. */
    DESCRIPTORS = 1024  /* The supervisor's descriptors are all below this number. */
};

void probe_await(struct probe *probe)
{
    enum { POLL_NS = 1000 * 1000 };
    while (!probe_poll(probe))
        (void)nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
    probe_cancel(probe);
}

bool probe_is_disk_failure(int error)
{
    return error == EIO || error == EROFS || error == ETIMEDOUT || error == ENXIO ||
           error == ENODEV || error == ENOTCONN || error == ESTALE || error == EUCLEAN ||
           error == EBADMSG;
}

/* --- The child, whose exit closes its files --- */

static int try_reading(int dir_fd, const char *name)
{
    char byte;
    int fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || read(fd, &byte, 1) < 0)
        return errno;
    return 0;
}

static int try_writing(int dir_fd)
{
    int fd = openat(dir_fd, ".", O_WRONLY | O_TMPFILE | O_CLOEXEC, 0600);
    if (fd < 0 && errno == EOPNOTSUPP) { /* NFS has no O_TMPFILE. */
        fd = openat(dir_fd, PROBE_FILE, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
        if (fd >= 0)
            (void)unlinkat(dir_fd, PROBE_FILE, 0);
    }

    if (fd < 0 || write(fd, "", 1) < 0 || fdatasync(fd))
        return errno;
    return 0;
}

/* Returns 0 or an errno. A disk that is full, or has no volume yet, still works. */
static int try_disk(const char *path)
{
    int dir_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd < 0)
        return errno;

    int error = try_reading(dir_fd, RECORD_FILE);
    if (error)
        return error;

    error = try_reading(dir_fd, VOLUME_EVIDENCE);
    if (!probe_is_disk_failure(error))
        error = try_writing(dir_fd);
    return probe_is_disk_failure(error) ? error : 0;
}

/* --- The parent --- */

/* The child closes its descriptors, so that it does not keep the locks of the other directories if
 * it hangs. */
void probe_start(struct probe *probe, const char *path)
{
    (void)signal(SIGCHLD, SIG_DFL); /* If it were ignored, waitpid() would find no children. */

    pid_t pid = fork();
    if (pid == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        for (int fd = STDERR_FILENO + 1; fd < DESCRIPTORS; fd++)
            (void)close(fd);
        _exit(try_disk(path));
    }

    *probe = (struct probe){.pid = pid < 0 ? 0 : pid, .started_ms = loop_now_ms(), .error = EAGAIN};
}

bool probe_poll(struct probe *probe)
{
    int status;
    if (!probe->pid)
        return true;

    if (waitpid(probe->pid, &status, WNOHANG) == probe->pid) {
        probe->pid = 0;
        probe->error = WIFEXITED(status) ? WEXITSTATUS(status) : EAGAIN;
    } else if (loop_now_ms() - probe->started_ms >= TIMEOUT_MS) {
        probe->error = ETIMEDOUT;
    }
    return !probe->pid || probe->error == ETIMEDOUT;
}

/* A process that waits for a disk may not react to SIGKILL, so this does not wait for it. */
void probe_cancel(struct probe *probe)
{
    if (probe->pid && waitpid(probe->pid, NULL, WNOHANG) == 0)
        (void)kill(probe->pid, SIGKILL);
    probe->pid = 0;
}
