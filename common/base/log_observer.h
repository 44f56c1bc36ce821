/* Lets a command keep a record of what it logs (log.h). */
#pragma once

#include <stddef.h>

#include "common/base/log.h"

/* Gets each line, with its newline, on the thread that logs it. It must not log. */
typedef void log_observer(enum log_level level, const char *line, size_t len);
/* Sets the observer, which may be NULL. Call this while there are no other threads. */
void log_observe(log_observer *observer);
