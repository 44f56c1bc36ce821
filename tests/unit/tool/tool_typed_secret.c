/* Which secrets a person could type again from a written record. */
#include <string.h>

#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/terminal/typed_secret.h"

TEST(a_secret_has_only_characters_that_can_be_seen)
{
    static const struct {
        const char *name, *secret;
        const char *flaw; /* A word of the explanation, or NULL if the secret is accepted. */
    } cases[] = {
        {"no secret", "", NULL},
        {"ASCII with spaces", "correct horse $t@ple~", NULL},
        {"accented letters", "caf\u00e9 S\u00c3O \u00df", NULL},
        {"other scripts", "\u043f\u0430 \u5bc6\u7801 \ud55c\uae00", NULL},
        {"a tab", "a\tb", "invisible"},
        {"DEL", "a\x7f", "invisible"},
        {"a no-break space", "a\u00a0b", "invisible"},
        {"a soft hyphen", "a\u00adb", "invisible"},
        {"a zero-width space", "\u200bab", "invisible"},
        {"a mark of direction", "ab\u200e", "invisible"},
        {"a line separator", "a\u2028b", "invisible"},
        {"a byte order mark", "a\ufeffb", "invisible"},
        {"a variation selector", "\u2764\ufe0f", "invisible"},
        {"a Korean filler", "a\u3164b", "invisible"},
        {"an empty Braille cell", "a\u2800b", "invisible"},
        {"a separate accent", "cafe\u0301", "combining"},
        {"an accent that fits no letter", "q\u0301", "combining"},
        {"a Korean syllable in pieces", "\u1112\u1161", "combining"},
        {"Latin-1", "caf\xe9", "encoded"},
        {"UTF-8 that was encoded twice", "caf\u00c3\u00a9", "encoded"},
        {"a replacement character", "caf\ufffd", "encoded"},
    };

    FOR_EACH (row, cases) {
        const char *flaw = typed_secret_flaw(row->secret);

        ck_row(row->flaw ? flaw && strstr(flaw, row->flaw) : !flaw);
    }
}

int main(void)
{
    return run_tests();
}
