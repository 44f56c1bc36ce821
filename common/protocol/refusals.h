/*
 * Names the reasons for which a server refuses a request. Several refusals share one HTTP status,
 * so an error response also has a code in HEADER_ERROR. Programs decide by that code.
 */
#pragma once

#include "common/base/status.h"

enum refusal {
    REFUSAL_OTHER,
    REFUSAL_KEY_EXISTS,
    REFUSAL_NO_PERMISSION,    /* The access key lacks a permission. */
    REFUSAL_DENIED_BY_BUCKET, /* The bucket's settings deny the request. */
    REFUSAL_PROTECTED,
    REFUSAL_QUOTA,
    REFUSAL_LAST_ADMIN,
    REFUSAL_BUCKET_HAS_OBJECTS,
    REFUSAL_BUCKET_HAS_VERSIONS,
    REFUSAL_SHARD_UNAVAILABLE
};

/* Returns the refusal with which a server reports `st`. */
enum refusal refusal_for_status(enum status st);
/* Returns the value of HEADER_ERROR. */
const char *refusal_code(enum refusal refusal);
/* Returns whether an error response is this refusal. `code` is the value of its HEADER_ERROR, or
 * NULL if it has none. */
[[nodiscard]] bool refusal_matches(enum refusal refusal, const char *code);
