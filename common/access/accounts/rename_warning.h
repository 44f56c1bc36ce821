/* The warning for whoever stores a policy that trusts a name from single sign-on. */
#pragma once

#include <string.h>

/* Returns the warning for a policy's text, or NULL if it needs none. */
static inline const char *rename_warning(const char *document)
{
    if (!strcasestr(document, "jwt:preferred_username") && !strcasestr(document, "jwt:email"))
        return NULL;
    return "Some issuers let users change their own user name or email address, and so gain "
           "another person's access under this policy. Turn that off at the issuer, or use "
           "jwt:sub.";
}
