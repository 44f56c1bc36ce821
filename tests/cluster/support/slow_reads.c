/*
 * A library for LD_PRELOAD that delays each read of a LevelDB table or of a large file. The file in
 * SLOW_READS holds a `struct control`. It is mapped, so a change takes effect at once.
 */
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

struct control {
    _Atomic int64_t delay_ms; /* A read that is waiting follows changes of this value. */
    _Atomic int64_t waiting;  /* The number of reads that are being delayed. */
    _Atomic int64_t releases; /* A change of this value ends the delay of those reads. */
};

static struct control *control;

__attribute__((constructor)) static void map_control(void)
{
    const char *path = getenv("SLOW_READS");
    int fd = path ? open(path, O_RDWR | O_CLOEXEC) : -1;
    void *mapped = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (mapped == MAP_FAILED)
        abort();
    control = mapped;
    (void)close(fd);
}

static bool is_table(int fd)
{
    char link[64], path[4096];
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t len = readlink(link, path, sizeof path);
    return len > 4 && !memcmp(path + len - 4, ".ldb", 4);
}

static bool is_large(int fd)
{
    struct stat file;
    return !fstat(fd, &file) && file.st_size >= 32 << 20;
}

// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name)
ssize_t pread(int fd, void *to, size_t len, off_t offset)
{
    if (control && control->delay_ms && (is_table(fd) || is_large(fd))) {
        int64_t releases = control->releases;
        control->waiting++;
        for (int64_t waited = 0; waited < control->delay_ms && releases == control->releases;
             waited++)
            (void)nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
        control->waiting--;
    }
    return syscall(SYS_pread64, fd, to, len, offset);
}

ssize_t pread64(int fd, void *to, size_t len, off64_t offset)
{
    return pread(fd, to, len, offset);
}
// NOLINTEND(readability-inconsistent-declaration-parameter-name)
