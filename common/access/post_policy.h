/*
 * Checks the fields of an upload form against its policy, a JSON document in base64 that says what
 * the form may contain (larder-s3(7), 'Uploads from HTML forms'). The function does not block, and
 * may run on any thread.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"

struct buf;

struct post_verdict {
    uint64_t min_size, max_size; /* The sizes that the file may have. */
    char why[320];               /* The reason for a refusal. */
};

/* `fields` has the format of multipart.h, and includes "bucket". Returns ST_BAD_REQUEST if the
 * policy is malformed, or ST_DENIED if it has expired or does not allow the fields. The policy's
 * signature is not checked here. */
[[nodiscard]] enum status post_policy_check(const char *policy, const struct buf *fields,
                                            uint64_t now_ms, struct post_verdict *verdict);
