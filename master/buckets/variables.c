/* Replaces the variables in a policy with marks, and the marks with the values of a request. */
#include "master/buckets/variables.h"

#include <stdcountof.h>
#include <string.h>

#include "master/buckets/claim_text.h"

/* The marks are bytes that UTF-8 never uses. A claim's mark is CLAIM_MARK plus its enum claim. */
#define MARKS "\xfc\xfd\xfe\xff"
enum { CLAIM_MARK = 0xfc, NAME_MARK = 0xff };

static const struct variable {
    const char *name;
    unsigned char mark;
} variables[] = {{"${aws:username}", NAME_MARK},
                 {"${aws:userid}", NAME_MARK},
                 {"${jwt:preferred_username}", CLAIM_MARK + CLAIM_USERNAME},
                 {"${jwt:sub}", CLAIM_MARK + CLAIM_SUBJECT},
                 {"${jwt:email}", CLAIM_MARK + CLAIM_EMAIL}};

static const struct variable *variable_at(const char *text)
{
    for (size_t i = 0; *text == '$' && i < countof(variables); i++)
        if (!strncmp(text, variables[i].name, strlen(variables[i].name)))
            return &variables[i];
    return NULL;
}

unsigned variables_mark(struct buf *out, const char *text)
{
    unsigned claims = 0;
    while (*text) {
        const struct variable *variable = variable_at(text);
        buf_addc(out, (char)(variable ? variable->mark : *text));
        text += variable ? strlen(variable->name) : 1;
        if (variable && variable->mark != NAME_MARK)
            claims |= 1U << (variable->mark - CLAIM_MARK);
    }
    return claims;
}

/* Returns the claim's first value if it can be used in a variable, and otherwise NULL. The value
 * must name exactly one folder, because "ann/private" is inside another person's folder. It must
 * therefore have no '/', and not only dots. A value with "${" is not usable either, because MinIO
 * may expand it again. */
static const char *usable_claim(const char *claims, enum claim claim, char value[CLAIM_VALUE_SIZE])
{
    const char *at = claim_text_find(claims, claim);
    bool is_usable = claim_text_next(&at, value) && value[strspn(value, ".")] &&
                     !strchr(value, '/') && !strstr(value, "${");
    return is_usable ? value : NULL;
}

const char *variables_expand(const char *text, const char *name, const char *claims,
                             enum expansion how, char space[EXPANDED_MAX])
{
    if (!strpbrk(text, MARKS))
        return text;

    char *end = space, claim[CLAIM_VALUE_SIZE];
    const char *limit = space + EXPANDED_MAX - sizeof "${$}";
    for (; *text && end < limit; text++) {
        unsigned char mark = (unsigned char)*text;
        if (mark < CLAIM_MARK) {
            *end++ = *text;
            continue;
        }

        const char *at = mark == NAME_MARK ? name : usable_claim(claims, mark - CLAIM_MARK, claim);
        if (how == EXPAND_WIDEST && mark != NAME_MARK && (!at || strpbrk(at, "*?"))) {
            *end++ = '*';
            continue;
        }
        if (!at)
            return NULL;

        /* Copy the value. In a pattern, its special characters become escapes such as ${*}. */
        for (; *at && end < limit; at++)
            if (how != EXPAND_TEXT && strchr("$*?", *at))
                end = stpcpy(end, (const char[]){'$', '{', *at, '}', 0});
            else
                *end++ = *at;
    }

    *end = 0;
    return end < limit ? space : NULL;
}
