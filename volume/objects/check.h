/*
 * Reading an open object and comparing it with its MD5, on behalf of a client. These calls block.
 */
#ifndef LARDER_VOLUME_CHECK_H
#define LARDER_VOLUME_CHECK_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "volume/objects/store.h"

enum check_result {
    CHECK_GOOD,
    CHECK_AGAIN,      /* there is no result yet; call again */
    CHECK_WAIT,       /* another request is doing the work; call again after a pause */
    CHECK_CORRUPT,    /* a checksum does not match, or the file has become shorter (logged) */
    CHECK_UNREADABLE, /* a read failed (logged) */
    CHECK_FAILED      /* memory is short, or the digest could not be computed */
};

/* Reads all of a small object into `to`, and compares it with its MD5. */
enum check_result check_small(const struct store_at *op, const struct store_value *object,
                              char *to) MUST_CHECK;

/* Reads exactly `len` bytes at `offset`, without verifying them. */
enum check_result check_read(const struct store_at *op, const struct store_value *object,
                             uint64_t offset, char *to, size_t len) MUST_CHECK;

/* Finishes `md5`, which has seen all of the object, and compares it with the stored MD5. */
enum check_result check_md5(const struct store_at *op, const struct store_value *object,
                            struct md5 *md5) MUST_CHECK;

/* Logs why the bytes at `offset` are not sent. The message is `error` followed by `detail`. */
void check_log(const struct store_at *op, uint64_t offset, const char *error, const char *detail);

#endif
