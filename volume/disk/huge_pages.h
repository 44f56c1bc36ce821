/*
 * Buffers for large direct reads and writes. The kernel pins a huge page in one step, and a disk
 * accepts only a limited number of memory segments in a request, so contiguous memory is
 * transferred faster and with less CPU time than scattered pages.
 */
#pragma once

#include <stdlib.h>
#include <sys/mman.h>

enum { HUGE_PAGE = 2 * 1024 * 1024 };

/* Allocates `size` bytes, a multiple of HUGE_PAGE, which the caller releases with free(). They are
 * ordinary pages if the kernel has no huge ones to spare. Returns NULL if there is no memory. */
[[nodiscard]] static inline char *huge_pages_new(size_t size)
{
    char *buffer = aligned_alloc(HUGE_PAGE, size);
    if (buffer)
        (void)madvise(buffer, size, MADV_HUGEPAGE);
    return buffer;
}
