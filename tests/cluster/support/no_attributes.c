/* With this library in LD_PRELOAD, no file system seems to have extended attributes. */
#include <errno.h>
#include <sys/xattr.h>

int fsetxattr(int, const char *, const void *, size_t, int)
{
    errno = EOPNOTSUPP;
    return -1;
}

ssize_t fgetxattr(int, const char *, void *, size_t)
{
    errno = EOPNOTSUPP;
    return -1;
}
