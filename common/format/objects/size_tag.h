/*
 * A *size tag* is an entity tag that makes an edit depend on the object's size. It goes into the
 * edit's `match`. It has the form "size=BYTES" or "size=BYTES;ETAG", including the quotes.
 *
 * The size is part of the tag because a shard of an earlier release would ignore a new header, and
 * delete the object whatever its size. With a size tag, such a shard finds that the ETag does not
 * match, and refuses the edit.
 */
#pragma once

#include "common/base/buf.h"
#include "common/format/objects/meta.h"

/* Adds a size to `match`, which is empty, "*" or one quoted tag. Returns false for other text. */
[[nodiscard]] bool size_tag_add(struct buf *match, uint64_t size);
/* Returns false unless `match` is a size tag. Otherwise sets `size`, and writes the remaining
 * condition to `rest`: a quoted tag or "*". `match` may be NULL. */
[[nodiscard]] bool size_tag_split(const char *match, uint64_t *size, char rest[META_ETAG]);
