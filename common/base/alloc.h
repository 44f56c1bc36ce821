/*
 * These functions work like those of the C library, but never return NULL. If memory runs out, the
 * process prints one line and exits. A crash loses no data, and the supervisor restarts a server.
 *
 * No client may be able to cause that exit. If a request or a stored file determines a size, check
 * it against a limit before you allocate. For the large buffer of a transfer, call the C library
 * instead, and refuse the request if that fails.
 */
#pragma once

#include <stddef.h>

#include "common/base/attr.h"

/* Ends the process with status 1. It dumps no core, because that would contain the secrets. */
[[noreturn]] void out_of_memory(void);

#define ALLOCATES __attribute__((malloc, returns_nonnull, warn_unused_result))

ALLOCATES void *xmalloc(size_t size);
ALLOCATES void *xcalloc(size_t count, size_t size);
ALLOCATES char *xstrdup(const char *text);
ALLOCATES char *xstrndup(const char *text, size_t len);
ALLOCATES char *xasprintf(const char *format, ...) PRINTF_LIKE(1, 2);
[[nodiscard, gnu::returns_nonnull]] void *xreallocarray(void *list, size_t count, size_t size);

/* Returns the result of a library's function that returns NULL only if memory runs out, as in
 * `allocated(event_new(...))`. */
[[gnu::returns_nonnull]] static inline void *allocated(void *memory)
{
    if (!memory)
        out_of_memory();
    return memory;
}
