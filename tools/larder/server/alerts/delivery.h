/*
 * Sends a message or a heartbeat to the operator's URL. Unlike the store's own HTTP client, this
 * trusts the system's CAs, signs nothing with the cluster secret, and can send mail.
 *
 * The functions block for up to DELIVERY_SECONDS. On failure, they append the reason to `why`. It
 * never contains a part of the URL.
 */
#ifndef LARDER_TOOLS_ALERTS_DELIVERY_H
#define LARDER_TOOLS_ALERTS_DELIVERY_H

#include <stdbool.h>

#include "common/base/attr.h"

struct buf;
struct thread;

enum { DELIVERY_SECONDS = 20 };

/* Checks the form of a URL, but sends nothing. A heartbeat cannot go by mail. */
bool delivery_check_url(const char *url, bool allows_mail, struct buf *why) MUST_CHECK;
/* Posts `text` as JSON, or mails it with its first line as the subject. If `text` is NULL, this
 * only fetches the URL. It gives up if `caller`, which may be NULL, is asked to stop. */
bool delivery_send(const char *url, const char *text, struct thread *caller,
                   struct buf *why) MUST_CHECK;

#endif
