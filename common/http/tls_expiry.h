/* Announces that the certificate of this process, or one of its issuers, is about to expire. */
#pragma once

#include <stdint.h>

/* The certificate of a chain that needs a warning first. All times are Unix times in seconds. A
 * zeroed struct has no certificate. */
struct tls_expiry {
    int64_t warns_from, expires;
};

/* Adds a certificate to the chain. Its warning begins 14 days before it expires, but only in the
 * last quarter of its life, because a short-lived certificate is renewed late. */
void tls_expiry_add(struct tls_expiry *chain, int64_t not_before, int64_t not_after);

/* Any thread may call the following functions. */

/* Sets the chain that this process presents. */
void tls_expiry_set(struct tls_expiry chain);
/* Returns the time at which that chain expires if its warning has begun, and otherwise 0. */
uint64_t tls_expiry_announced(void);
/* Logs the warning if it is due, and repeats it daily. Call it regularly. */
void tls_expiry_log(void);
