/*
 * Classifies failed requests by searching their error messages. The strings here must match the
 * messages in common/http.
 */
#include "tools/larder/terminal/failure.h"

#include <string.h>

#include "common/http/http_signing.h"
#include "common/http/http_tls.h"

bool failure_is_rejection(const char *why)
{
    return strstr(why, "(" HTTP_TLS_FAULT) || strstr(why, "(" HTTP_REFUSED_FAULT);
}

bool failure_is_misconfiguration(const char *why)
{
    return strstr(why, "(" HTTP_TLS_FAULT "its certificate") || strstr(why, "use http") ||
           strstr(why, "(" HTTP_REFUSED_FAULT);
}
