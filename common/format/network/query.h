/*
 * This module iterates over the parameters of a query string. To look up a single parameter, use
 * key_query().
 */
#pragma once

#include <stddef.h>

/* The name and the value point into the query. They are not decoded and not NUL-terminated. */
struct parameter {
    const char *name, *value;
    size_t name_len, value_len;
};

/* Reads the parameter at offset `*at`, which starts at 0, and advances the offset. Empty parameters
 * ("a&&b") are skipped. Returns false at the end of the query. */
[[nodiscard]] bool query_next(const char *query, size_t len, size_t *at,
                              struct parameter *parameter);
