/*
 * Reads a ZIP archive as it arrives, in fixed memory, whereas libzip would need the complete
 * archive. Each entry must be deflated or empty. Checksums are not verified, so the transport must
 * protect the bytes.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

enum { ZIP_NAME_MAX = 8192, ZIP_START_MAX = 256 * 1024 };

/* Gets an entry's name, and its first ZIP_START_MAX bytes. Returns false to stop. */
typedef bool zip_visitor(void *arg, const char *name, const char *start, size_t len);

[[nodiscard]] struct zip_stream *zip_stream_new(zip_visitor *visit, void *arg);
void zip_stream_free(struct zip_stream *zip); /* Accepts NULL. */
/* Returns false if the archive is invalid or the visitor has stopped. Add nothing after that. */
[[nodiscard]] bool zip_stream_add(struct zip_stream *zip, const char *data, size_t len);
/* Returns whether the central directory has begun, which follows the last entry. */
[[nodiscard]] bool zip_stream_is_complete(const struct zip_stream *zip);

/* Computes ZIP's checksum, which S3 calls CRC32. It works like the functions of
 * common/base/hashes/crc.h. */
uint32_t zip_crc32_update(uint32_t crc, const void *data, size_t len);
