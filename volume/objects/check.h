/* These functions read an open object for a client and compare it with its MD5. They may block. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "volume/objects/store.h"

struct checksums;

enum check_result {
    CHECK_GOOD,
    CHECK_AGAIN, /* There is no result yet. Call again. */
    CHECK_WAIT,  /* Another request is doing the work. Call again after a pause. */
    /* A checksum does not match, or the file has become shorter. This has been logged. */
    CHECK_CORRUPT,
    CHECK_UNREADABLE, /* A read failed. This has been logged. */
    CHECK_FAILED      /* A read got no memory, or the digest could not be computed. */
};

/* Reads all of a small object into `to`, and compares it with its MD5. */
[[nodiscard]] enum check_result check_small(const struct store_op *op,
                                            const struct store_object *object, char *to);

/* Reads exactly `len` bytes at `offset`, without verifying them. */
[[nodiscard]] enum check_result check_read(const struct store_op *op,
                                           const struct store_object *object, uint64_t offset,
                                           char *to, size_t len);

/* Finishes `md5`, which must cover the whole object, and compares it with the stored MD5. */
[[nodiscard]] enum check_result check_md5(const struct store_op *op,
                                          const struct store_object *object, struct md5 *md5);

/* Finishes `sums`, which must cover the whole object, and compares it with the block digest of an
 * object whose MD5 is pending. */
[[nodiscard]] enum check_result
check_digest(const struct store_op *op, const struct store_object *object, struct checksums *sums);

/* Converts a final result to the status of a request that needed the object to be intact. */
[[nodiscard]] enum status check_status(enum check_result result);

/* Logs why the bytes at `offset` are not sent. The message is `error` followed by `detail`. */
void check_log(const struct store_op *op, uint64_t offset, const char *error, const char *detail);
