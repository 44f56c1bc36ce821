/* With this library in LD_PRELOAD, no file system seems to have extended attributes. */
#include <errno.h>
#include <sys/xattr.h>

#include "common/base/attr.h"

int fsetxattr(int fd UNUSED, const char *name UNUSED, const void *value UNUSED, size_t size UNUSED,
              int flags UNUSED)
{
    errno = EOPNOTSUPP;
    return -1;
}

ssize_t fgetxattr(int fd UNUSED, const char *name UNUSED, void *value UNUSED, size_t size UNUSED)
{
    errno = EOPNOTSUPP;
    return -1;
}
