/*
 * Allow lists for the query parameters and headers of a request. A request that asks for something
 * that the server does not know must be refused, because ignoring it could turn, for example, the
 * deletion of a tag into the deletion of the object.
 *
 * A list is a string of entries, each followed by a space:
 *
 *   name         the name with any value
 *   prefix*      every name that starts with the prefix
 *   name=value   the name with this value only, in any letter case
 *   name?        a flag without a value, or with "true", "yes", "y", "on" or "1"
 */
#pragma once

#include "common/format/network/query.h"
#include "common/http/http_head.h"

enum { ALLOW_NAME_SHOWN = 64 }; /* An error message repeats at most this many bytes of a name. */

/* Returns whether the parameter is on the list. Names are case-sensitive. */
[[nodiscard]] bool allow_list_has(const char *list, const struct parameter *parameter);

/* Returns whether the header is on the list. Names are not case-sensitive. */
[[nodiscard]] bool allow_list_has_header(const char *list, const struct http_header *header);

/* Returns whether the parameter is on the list, or cannot change the meaning of any request. There
 * are two kinds of harmless parameter: cache busters and labels. A label's name starts with "x-"
 * but not with "x-amz-". */
[[nodiscard]] bool allow_parameter(const char *list, const struct parameter *parameter);

/* Returns whether the header is on the list, is empty, or is an x-amz- header that is harmless in
 * every request. Names are not case-sensitive. */
[[nodiscard]] bool allow_header(const char *list, const struct http_header *header);

/*
 * Checks the parameters and headers that say what a request changes, or under which condition, such
 * as versionId and If-Match. Returns the name of one that is ambiguous, or NULL if there is none.
 * There are two rules, and each applies only to certain names:
 *
 * - The value must not be empty. An empty value usually comes from a variable that was not set, and
 *   ignoring it would change more than the client intended.
 * - The name must not be sent with two different values.
 */
[[nodiscard]] const char *allow_find_ambiguous(const struct http_head *head);
#define ALLOW_AMBIGUOUS                                                                            \
    "'%.*s' is empty or has two different values, so nothing was changed. Send it once with a "    \
    "value, or leave it out"

/* Returns whether a name starts with "x-amz-", in any letter case. */
[[nodiscard]] bool allow_is_amz(const char *name, size_t len);
