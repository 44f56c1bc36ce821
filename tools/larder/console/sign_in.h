/* This header declares the handlers with which users of `larder console --login` sign in and out.
 */
#ifndef LARDER_TOOLS_SIGN_IN_H
#define LARDER_TOOLS_SIGN_IN_H

#include <stdbool.h>

#include "common/base/attr.h"

struct visit;

/* Handles POST /sign-in. It begins the visit's session itself. */
void sign_in(struct visit *visit);
/* Handles POST /sign-out. */
void sign_out(struct visit *visit);

/* Sets visit->login from the request's cookie. If the user has not signed in, it renders the
 * sign-in page and returns false. It sends no request. */
bool sign_in_find(struct visit *visit) MUST_CHECK;
/* Asks the master whether the login's access key is still valid, and whether it is an admin's.
 * Renders a page and returns false if the request must not continue. */
bool sign_in_confirm(struct visit *visit) MUST_CHECK;

#endif
