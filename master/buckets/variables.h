/* The variables in a policy's resources and condition values, such as ${aws:username} and
 * ${jwt:email}. The parser replaces each with a *mark*, which is a byte that no JSON text has. */
#pragma once

#include "common/base/buf.h"

/* Appends the text with marks, and returns the set of claims (claim_text.h) that it uses. */
unsigned variables_mark(struct buf *out, const char *text);

enum expansion {
    EXPAND_TEXT,
    EXPAND_PATTERN, /* The wildcards in a value are escaped. */
    EXPAND_WIDEST   /* The same, but a claim becomes '*' if it has a wildcard or no usable value. */
};
enum { EXPANDED_MAX = 4096 };

/* Returns the text with values in place of its marks, in `space` if it has any. Returns NULL if the
 * result does not fit, or if a variable has no usable value. `name` and `claims` may be NULL. */
const char *variables_expand(const char *text, const char *name, const char *claims,
                             enum expansion how, char space[EXPANDED_MAX]);
