/* Loads credentials from bytes, through a file in memory. */
#pragma once

#include <sys/mman.h>
#include <unistd.h>

#include "common/access/accounts/credentials.h"
#include "common/base/buf.h"
#include "tests/fuzz/fuzz.h"

/* Returns NULL if the credentials are refused. */
static inline struct credentials *credentials_of(const void *bytes, size_t len)
{
    char path[40];
    int fd = memfd_create("credentials", 0);
    check(fd >= 0 && write(fd, bytes, len) == (ssize_t)len, "the file is written");
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    struct credentials *c;
    struct buf why = {};
    enum status st = credentials_open(&c, path, &why);
    check(st ? !c && why.len : c && !why.len, "there are accounts, or a reason");
    buf_free(&why);
    close(fd);
    return c;
}
