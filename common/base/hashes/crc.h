/*
 * These functions compute the two CRCs that zlib does not provide. Pass 0 as `crc` for the first
 * piece of the data, and the previous result for each further piece. All functions are thread-safe.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

uint32_t crc32c_update(uint32_t crc, const void *data, size_t len);
uint64_t crc64nvme_update(uint64_t crc, const void *data, size_t len);

/* Returns the CRC of two pieces of data, given the CRC of each and the length of the second. */
uint32_t crc32c_combine(uint32_t first, uint32_t second, uint64_t second_len);
uint64_t crc64nvme_combine(uint64_t first, uint64_t second, uint64_t second_len);
