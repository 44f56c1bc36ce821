/* Spells a key for the output of a command. */
#pragma once

#include <stddef.h>

struct buf;

/* Appends a key or a prefix of `len` bytes, percent-encoded. If standard output is a terminal, the
 * visible characters beyond ASCII stay as they are. As an argument, the result still names the same
 * key. `bytes` must be part of a string that ends with a NUL. */
void shown_key_add(struct buf *out, const char *bytes, size_t len);
