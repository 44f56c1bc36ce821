/*
 * A buf is a byte buffer that grows as needed. Appending cannot fail (alloc.h), so code that
 * appends what a client or a file supplies must limit the length itself.
 *
 * A zeroed struct is an empty buffer. The struct owns its memory. After copying the struct, use
 * only one of the two copies. A buffer has no lock, so only one thread at a time may use it.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"

struct buf {
    char *data; /* The NUL-terminated content, or NULL if nothing has been allocated. */
    size_t len; /* The length of the content in bytes, without the NUL. */
    size_t cap; /* The number of bytes allocated. */
};

/* Declares local buffers that are freed when their scope ends, as in `SCOPED_BUF url = {}`.
 * Do not copy such a struct or keep its memory. */
#define SCOPED_BUF __attribute__((cleanup(buf_free))) struct buf

/* These functions append bytes, a string, a character and formatted text. `data` may contain NULs.
 * No argument may point into the buffer itself, because its memory may move. */
void buf_add(struct buf *b, const void *data, size_t len);
void buf_adds(struct buf *b, const char *text);
void buf_addc(struct buf *b, char c);
void buf_addf(struct buf *b, const char *format, ...) PRINTF_LIKE(2, 3);
/* Appends a decimal number, much faster than buf_addf() does. */
void buf_add_number(struct buf *b, uint64_t number);

/* Allocates space for `more` bytes at once, which saves growing the buffer in small steps. */
void buf_reserve(struct buf *b, size_t more);

/* Appends `len` uninitialized bytes and returns a pointer to them. The caller must fill them before
 * it appends anything else. */
[[nodiscard]] char *buf_extend(struct buf *b, size_t len);

/* Empties the buffer, but keeps the memory. */
void buf_clear(struct buf *b);

/* Replaces the content with that of another buffer. */
void buf_assign(struct buf *b, const struct buf *from);
/* Shortens the content to at most `len` bytes. */
void buf_truncate(struct buf *b, size_t len);

/* Returns the content as a string that belongs to the buffer. The result is never NULL. */
const char *buf_text(const struct buf *b);

/* Returns whether two buffers have the same content. */
[[nodiscard]] bool buf_equal(const struct buf *a, const struct buf *b);

/* Frees the memory and leaves an empty buffer, which can be used again. */
void buf_free(struct buf *b);
