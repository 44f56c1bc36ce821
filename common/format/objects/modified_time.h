/*
 * An object has two times. `meta.time_ms` is when larder stored it. Files, generations, locks, the
 * trusted clock and the order of versions depend only on that time.
 *
 * An imported object may also have a *kept time*, at which it was last modified at its source.
 * Clients see the kept time instead, and lifecycle rules count the object's age from it. It is a
 * stored header, so repairs and rebuilds preserve it, and an internal one, so copies drop it.
 */
#pragma once

#include <stdint.h>
#include <time.h>

#include "common/base/text.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/stored_headers.h"

/* The value is the kept time in Unix milliseconds. Readers ignore any further words. */
#define STORED_MODIFIED "Larder-Modified"

/* An S3 listing with this header shows when larder stored each object, and no kept times. */
#define HEADER_STORED_TIMES "Larder-Stored-Times"

/* Returns the kept time in an object's stored headers, or 0 if it has none. */
static inline uint64_t kept_time_ms(const char *headers)
{
    size_t len;
    uint64_t ms;
    const char *value = stored_headers_find(headers, STORED_MODIFIED, &len);
    return value && decimal_next(&value, &ms) ? ms : 0;
}

/* Returns the time that clients see. */
static inline uint64_t meta_client_time_ms(const struct meta *meta)
{
    uint64_t kept_ms = kept_time_ms(meta->headers);
    return kept_ms ? kept_ms : meta->time_ms;
}

/* Returns that time in seconds, for Last-Modified and for conditions. */
static inline time_t meta_last_modified(const struct meta *meta)
{
    return (time_t)(meta_client_time_ms(meta) / 1000);
}
