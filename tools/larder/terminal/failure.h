/* Classifies failed requests. `why` is any message that contains the text of http_fetch_why(). */
#ifndef LARDER_TOOLS_FAILURE_H
#define LARDER_TOOLS_FAILURE_H

#include <stdbool.h>

#include "common/base/attr.h"

/* Returns whether the server was reached, but the TLS handshake failed or the server refused the
 * signature. In that case the server is running, so the caller must not advise the user to start
 * it. `why` already says what to do. */
bool failure_is_rejection(const char *why) MUST_CHECK;

/* Returns whether the cause is a wrong certificate, scheme or secret, so that retrying is futile.
 */
bool failure_is_misconfiguration(const char *why) MUST_CHECK;

#endif
