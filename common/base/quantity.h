/*
 * This module parses durations and sizes as people write them. Examples of durations are "90",
 * "1m30s", "1.5h" and "2 min". Examples of sizes are "64k", "1 GiB" and "1,5G".
 */
#ifndef LARDER_COMMON_QUANTITY_H
#define LARDER_COMMON_QUANTITY_H

#include <stddef.h>

#include "common/base/attr.h"

enum quantity {
    QUANTITY_DURATION, /* The result is in milliseconds. A number without a unit means seconds. */
    QUANTITY_SIZE      /* The result is in bytes. All units are powers of 1024. */
};

/* The two results of quantity_parse() that a caller may want to tell from a malformed text. */
extern const char quantity_ambiguous[], quantity_too_large[];

/* Parses all `len` bytes of the text, and rounds the result up to a whole millisecond or byte.
 * Returns NULL on success. Otherwise, returns a phrase such as "is too large", which the caller can
 * print after the quoted text. */
const char *quantity_parse(enum quantity kind, const char *text, size_t len,
                           unsigned long long *to) MUST_CHECK;

#endif
