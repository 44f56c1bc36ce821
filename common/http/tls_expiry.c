/* Remembers when this process's certificate chain expires, and warns before it does. */
#include "common/http/tls_expiry.h"

#include <pthread.h>
#include <time.h>

#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/format/iso_time.h"

enum { DAY_S = 24 * 60 * 60, NOTICE_S = 14 * DAY_S };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* Protects the two variables below. */
static struct tls_expiry presented;
static int64_t next_log;

void tls_expiry_add(struct tls_expiry *chain, int64_t not_before, int64_t not_after)
{
    int64_t quarter = (not_after - not_before) / 4;
    int64_t warns_from = not_after - (quarter < NOTICE_S ? quarter : NOTICE_S);
    if (!chain->expires || warns_from < chain->warns_from)
        *chain = (struct tls_expiry){warns_from, not_after};
}

void tls_expiry_set(struct tls_expiry chain)
{
    SCOPED_LOCK(&lock);
    presented = chain;
    next_log = chain.warns_from;
}

uint64_t tls_expiry_announced(void)
{
    (void)pthread_mutex_lock(&lock);
    struct tls_expiry chain = presented;
    (void)pthread_mutex_unlock(&lock);
    return chain.expires > 0 && time(NULL) >= chain.warns_from ? (uint64_t)chain.expires : 0;
}

void tls_expiry_log(void)
{
    char text[ISO_TIME_TEXT];
    int64_t now = time(NULL);

    (void)pthread_mutex_lock(&lock);
    int64_t expires = presented.expires;
    bool is_due = expires > 0 && now >= next_log;
    if (is_due)
        next_log = now + DAY_S;
    (void)pthread_mutex_unlock(&lock);

    if (is_due)
        log_event(LOG_WARN, "tls",
                  "event=certificate-expiring expires=%s advice=\"renew the TLS certificate, or "
                  "that of its CA; see larder-security(7), 'Renew a certificate'\"",
                  iso_time_text((uint64_t)expires * 1000, text));
}
