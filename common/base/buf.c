/*
 * This file implements the growable byte buffer of buf.h. If `data` is not NULL, then cap > len and
 * data[len] is 0, so the content can always be used as a C string.
 */
#include "common/base/buf.h"

#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"

/* Ensures that there is space for `more` bytes and a NUL. The capacity doubles, so that appending
 * byte by byte needs few reallocations. The size is limited to half of the address space, so that
 * neither the sum nor the doubling can overflow. */
static void reserve(struct buf *b, size_t more)
{
    if (more >= SIZE_MAX / 2 - b->len)
        out_of_memory();

    size_t need = b->len + more + 1;
    if (b->data && need <= b->cap)
        return;

    size_t cap = b->cap ? b->cap : 64;
    while (cap < need)
        cap *= 2;
    b->data = allocated(realloc(b->data, cap));
    b->cap = cap;
}

void buf_reserve(struct buf *b, size_t more)
{
    reserve(b, more);
    b->data[b->len] = 0;
}

char *buf_extend(struct buf *b, size_t len)
{
    reserve(b, len);
    char *at = b->data + b->len;
    b->len += len;
    b->data[b->len] = 0;
    return at;
}

void buf_add(struct buf *b, const void *data, size_t len)
{
    char *at = buf_extend(b, len);
    if (len)
        memcpy(at, data, len);
}

void buf_adds(struct buf *b, const char *text)
{
    buf_add(b, text, strlen(text));
}

void buf_addc(struct buf *b, char c)
{
    buf_add(b, &c, 1);
}

void buf_add_number(struct buf *b, uint64_t number)
{
    char digits[24];
    char *at = digits + sizeof digits;
    do
        *--at = (char)('0' + number % 10);
    while (number /= 10);
    buf_add(b, at, (size_t)(digits + sizeof digits - at));
}

/* Formats directly into the unused space, which is usually large enough. Otherwise, the first
 * vsnprintf() has returned the required length, and the text is formatted again after growing the
 * buffer. */
void buf_addf(struct buf *b, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    va_list args_copy;
    va_copy(args_copy, args);

    size_t space = b->data ? b->cap - b->len : 0;
    int len = vsnprintf(space ? b->data + b->len : NULL, space, format, args);
    if (len < 0)
        out_of_memory(); /* The C library has no memory, or the text exceeds 2 GiB. */
    if ((size_t)len >= space) {
        reserve(b, (size_t)len);
        (void)vsnprintf(b->data + b->len, (size_t)len + 1, format, args_copy);
    }
    b->len += (size_t)len;

    va_end(args_copy);
    va_end(args);
}

void buf_clear(struct buf *b)
{
    buf_truncate(b, 0);
}

void buf_assign(struct buf *b, const struct buf *from)
{
    buf_clear(b);
    buf_add(b, buf_text(from), from->len);
}

void buf_truncate(struct buf *b, size_t len)
{
    if (len >= b->len)
        return;
    b->len = len;
    b->data[len] = 0;
}

const char *buf_text(const struct buf *b)
{
    return b->data ? b->data : "";
}

bool buf_equal(const struct buf *a, const struct buf *b)
{
    return a->len == b->len && memcmp(buf_text(a), buf_text(b), a->len) == 0;
}

void buf_free(struct buf *b)
{
    free(b->data);
    *b = (struct buf){};
}
