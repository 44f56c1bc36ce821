/* Presents bytes in memory as an http_source, so that a PUT can store them. */
#pragma once

#include <stddef.h>

#include "common/http/http_source.h"

struct loop;

/* Creates a source. The bytes are not copied. */
[[nodiscard]] struct http_source *text_source_new(struct loop *loop, const char *text, size_t len);
/* Cancels and frees a source. It may be called even from within the sink. `source` may be NULL. */
void text_source_free(struct http_source *source);
