/* With this library in LD_PRELOAD, every file system locks as NFS 4 does, and every process seems
 * to be on a machine of its own. */
#include <fcntl.h>
#include <linux/magic.h>
#include <stdarg.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>

// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name)
/* A file gets a byte-range lock. The lock on a directory never reaches the NFS server. */
int flock(int fd, int operation)
{
    struct stat info;
    struct flock whole = {.l_type = operation & LOCK_UN ? F_UNLCK : F_WRLCK};
    if (fstat(fd, &info) == 0 && S_ISDIR(info.st_mode))
        return 0;
    return (int)syscall(SYS_fcntl, fd, F_OFD_SETLK, &whole);
}

/* F_GETLK overlooks the caller's own flock(), although F_SETLK conflicts with it. */
int fcntl(int fd, int command, ...)
{
    va_list args;
    va_start(args, command);
    void *arg = va_arg(args, void *);
    va_end(args);
    return (int)syscall(SYS_fcntl, fd, command == F_GETLK ? F_OFD_GETLK : command, arg);
}

int fstatfs(int fd, struct statfs *info)
{
    int result = (int)syscall(SYS_fstatfs, fd, info);
    info->f_type = NFS_SUPER_MAGIC;
    return result;
}
// NOLINTEND(readability-inconsistent-declaration-parameter-name)
