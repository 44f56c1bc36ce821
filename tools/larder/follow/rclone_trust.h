/* Passes the CA certificates that this command trusts on to rclone. */
#ifndef LARDER_TOOLS_RCLONE_TRUST_H
#define LARDER_TOOLS_RCLONE_TRUST_H

#include <stdbool.h>

#include "common/base/attr.h"

/* Makes every later rclone also trust the CAs of http_tls_setup(), and those in `other_file`, which
 * may be NULL. This changes the environment, so call it before starting a thread. On failure, it
 * prints an error and returns false. */
bool rclone_trust_extend(const char *other_file) MUST_CHECK;

#endif
