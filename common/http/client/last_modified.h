/* Reads an object's time from a volume's response. */
#pragma once

#include <stdint.h>
#include <time.h>

#include "common/http/client/http_client.h"
#include "common/http/conditions.h"

/* Returns the Last-Modified header in Unix milliseconds, or 0 if it is missing or invalid. */
static inline uint64_t last_modified_ms(const struct http_call *call)
{
    const char *text = http_call_header(call, "Last-Modified");
    time_t when = 0;
    return text && date_parse(text, &when) && when > 0 ? (uint64_t)when * 1000 : 0;
}
