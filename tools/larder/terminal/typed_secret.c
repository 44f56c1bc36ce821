/* Finds the characters of a secret that look like others, or like nothing. */
#include "tools/larder/terminal/typed_secret.h"

#include <stdint.h>
#include <unictype.h>
#include <uninorm.h>
#include <unistr.h>

#include "tools/larder/terminal/output.h"

enum { BRAILLE_BLANK = 0x2800, REPLACEMENT_CHARACTER = 0xfffd };

/* Returns whether the two characters are what Latin-1 makes of one of its own letters or signs in
 * UTF-8, as when an editor has encoded a file twice. */
static bool is_encoded_twice(ucs4_t first, ucs4_t second)
{
    return (first == 0xc2 || first == 0xc3) && second >= 0x80 && second <= 0xbf;
}

/* Category C has the control, formatting, private and unassigned characters, and Z the spaces. */
static bool is_invisible(ucs4_t c)
{
    return c != ' ' &&
           (uc_is_general_category_withtable(c, UC_CATEGORY_MASK_C | UC_CATEGORY_MASK_Z) ||
            uc_is_property_default_ignorable_code_point(c) || c == BRAILLE_BLANK);
}

/* Korean letters combine into a syllable although they are no marks. */
static bool combines(ucs4_t previous, ucs4_t c)
{
    return uc_is_general_category_withtable(c, UC_CATEGORY_MASK_M) || uc_composition(previous, c);
}

const char *typed_secret_flaw(const char *secret)
{
    const uint8_t *at = (const uint8_t *)secret;
    for (ucs4_t previous = 0, c; *at; previous = c) {
        at = u8_next(&c, at);
        if (!at || c == REPLACEMENT_CHARACTER || is_encoded_twice(previous, c))
            return "a wrongly encoded character";
        if (is_invisible(c))
            return "an invisible character, such as a tab or a no-break space";
        if (combines(previous, c))
            return "a combining character, such as an accent that is separate from its letter";
    }
    return nullptr;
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
