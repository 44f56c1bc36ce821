/* Keeps a failure that happens again and again from flooding the log. */
#pragma once

/* Returns true if this thread has logged the same `failure` for the same `subject` within the last
 * ten seconds. Otherwise, it assumes that the caller does so now. It remembers only a few lines. */
[[nodiscard]] bool log_is_repeat(const char *subject, const char *failure);
