/*
 * Reads blocks of a large object and compares each with its block checksum. If the checksums are
 * missing or corrupt, they are recreated first (backfill.h).
 */
#ifndef LARDER_VOLUME_BLOCK_READER_H
#define LARDER_VOLUME_BLOCK_READER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "volume/objects/check.h"

struct backfills;
struct block_reader;

/* Blocks. The arguments must outlive the reader. Returns NULL if there is no memory. */
struct block_reader *block_reader_new(struct backfills *backfills, const struct store_at *op,
                                      const struct store_value *object) MUST_CHECK;
/* May be called on an event loop. Accepts NULL. */
void block_reader_free(struct block_reader *reader);

/* Blocks. The range must consist of whole blocks (CHECKSUM_BLOCK), or end where the object ends.
 * The bytes in `to` may be used only if the result is CHECK_GOOD. */
enum check_result block_reader_read(struct block_reader *reader, uint64_t offset, char *to,
                                    size_t len) MUST_CHECK;

/* After CHECK_GOOD: returns true if the whole object was compared with its MD5. */
bool block_reader_verified_all(const struct block_reader *reader) MUST_CHECK;

#endif
