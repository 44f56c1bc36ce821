/* What the modules for lifecycle rules, CORS rules and policy statements share to describe them. */
#pragma once

#include <ctype.h>

#include "common/base/buf.h"

/* Selects the rules to describe. Each rule gets one sentence on a line of its own. */
enum rule_selection {
    RULES_BESIDE,     /* They affect what a field is about, but its value does not express them. */
    RULES_IN_THE_WAY, /* They would keep the wanted value from taking effect. */
    RULES_REPLACED    /* Other clients wrote them, and the wanted value changes or removes them. */
};

/* Control characters are replaced, so that the text stays on its line. `text` may be NULL. */
static inline void rule_text_add(struct buf *out, const char *before, const char *text)
{
    buf_adds(out, before);
    for (; text && *text; text++)
        buf_addc(out, iscntrl((unsigned char)*text) ? '?' : *text);
}

static inline void rule_text_quote(struct buf *out, const char *before, const char *text)
{
    buf_adds(out, before);
    rule_text_add(out, "\"", text);
    buf_addc(out, '"');
}

/* Appends `before`, and then a rule's ID, or its position from 1 on if it has no ID. */
static inline void rule_text_name(struct buf *out, const char *before, const char *id,
                                  size_t position)
{
    if (id && *id)
        rule_text_quote(out, before, id);
    else
        buf_addf(out, "%sat position %zu", before, position);
}
