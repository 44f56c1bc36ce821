/*
 * A join may create a large object without computing its MD5. While the MD5 is pending, the block
 * digest in the file's attributes takes its place: the block checksums name the digest, and if they
 * are lost, they are recomputed and compared with it. The functions here block.
 */
#pragma once

#include "volume/objects/store.h"

/* Reads the digest that an open object was joined with, even if it has its MD5 by now. The result
 * is "" if the file has no such attribute. */
[[nodiscard]] enum status late_md5_read_digest(const struct store_op *op,
                                               const struct store_object *object,
                                               char digest[BLOCK_DIGEST_HEX + 1]);

/* Durably stores the MD5 of the object that has this block digest. It succeeds if the object has
 * that MD5 already. Returns ST_DIGEST if the object has another MD5 or digest, and ST_CONFLICT if
 * it has neither. */
[[nodiscard]] enum status late_md5_store(const struct store_op *op, const char *digest,
                                         const char *md5);

/* Keeps an object verifiable if its file has lost all attributes while the MD5 was pending. If
 * `object` has neither an MD5 nor a digest, it gets the digest that its block checksums name. */
void late_md5_recover_digest(const struct store_op *op, struct store_object *object);
