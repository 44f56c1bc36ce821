/* Allocates memory, and ends the process if there is none. */
#include "common/base/alloc.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

/* This bypasses stdio and the log, which may need memory or a lock that the caller holds. */
void out_of_memory(void)
{
    static char text[] = ": stopped, because the system has refused it more memory. Free some "
                         "memory, or raise the process's limit; see larder-sizing(7).\n";
    const struct iovec line[] = {
        {program_invocation_short_name, strlen(program_invocation_short_name)},
        {text, strlen(text)}};
    (void)!writev(STDERR_FILENO, line, 2);
    _exit(1);
}

/* The C library may return NULL for an empty block, so these ask for at least one byte. */

void *xmalloc(size_t size)
{
    return allocated(malloc(size ? size : 1));
}

void *xcalloc(size_t count, size_t size)
{
    return allocated(count && size ? calloc(count, size) : malloc(1));
}

void *xreallocarray(void *list, size_t count, size_t size)
{
    return allocated(count && size ? reallocarray(list, count, size) : realloc(list, 1));
}

char *xstrdup(const char *text)
{
    return allocated(strdup(text));
}

char *xstrndup(const char *text, size_t len)
{
    return allocated(strndup(text, len));
}

char *xasprintf(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char *text;
    int len = vasprintf(&text, format, args);
    va_end(args);

    if (len < 0)
        out_of_memory();
    return text;
}
