/* Finds the characters of a secret that look like others, or like nothing. */
#include "tools/larder/terminal/typed_secret.h"

#include <string.h>

#include "common/base/text.h"
#include "common/format/objects/name_filter.h"
#include "tools/larder/terminal/output.h"

#define BRAILLE_BLANK         "\u2800"
#define REPLACEMENT_CHARACTER "\ufffd"

/* Returns whether the text has what an editor makes of an accented letter if it reads UTF-8 as
 * Latin-1, and saves that as UTF-8: U+00C2 or U+00C3, and then a character below U+00C0. */
static bool is_encoded_twice(const char *text)
{
    return strstr(text, "\u00c2\xc2") || strstr(text, "\u00c3\xc2");
}

static bool has_invisible_character(const char *text)
{
    for (const char *at = text; *at;) {
        size_t len = *at == ' ' ? 1 : name_visible_character(at);
        if (!len)
            return true;
        at += len;
    }
    return strstr(text, BRAILLE_BLANK) != NULL;
}

const char *typed_secret_flaw(const char *secret)
{
    if (!text_is_utf8(secret) || strstr(secret, REPLACEMENT_CHARACTER) || is_encoded_twice(secret))
        return "a wrongly encoded character";
    if (has_invisible_character(secret))
        return "an invisible character, such as a tab or a no-break space";
    if (name_has_combining_character(secret))
        return "a combining character, such as an accent that is separate from its letter";
    return NULL;
}

bool typed_secret_check(const char *secret, const char *name)
{
    const char *flaw = typed_secret_flaw(secret);
    if (flaw)
        output_error("cannot use %s, because it has %s. You could not type it again after a loss. "
                     "Type it instead of pasting it, or use only ASCII characters",
                     name, flaw);
    return !flaw;
}
