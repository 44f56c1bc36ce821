/* Logs the few ordinary events that an operator must see even at the level "warn" (log.h). */
#pragma once

#include "common/base/attr.h"
#include "common/base/log.h"

/* Works like log_event(), but omits the line only if the lowest level is LOG_ERROR. */
void log_notice(enum log_level level, const char *component, const char *format, ...)
    PRINTF_LIKE(3, 4);
