/* The claims in a session: the input is tried as their text, and as the value of one claim. */
#include "master/buckets/claim_text.h"

#include <string.h>

#include "master/buckets/condition.h"
#include "master/buckets/variables.h"
#include "tests/fuzz/fuzz.h"

static void try_value(const char *given, size_t max)
{
    char value[CLAIM_VALUE_SIZE], space[EXPANDED_MAX];
    SCOPED_BUF values = {}, text = {}, marked = {};
    buf_add(&values, given, strlen(given) + 1);
    claim_text_add(&text, CLAIM_EMAIL, &values, max);
    check(text.len <= max && !strpbrk(buf_text(&text), " \n&"), "it is one claim that fits");
    const char *at = claim_text_find(text.data, CLAIM_EMAIL);
    check(claim_text_next(&at, value) && (!*value || !strcmp(value, given)),
          "the value is intact or unknown");
    check(!claim_text_next(&at, value), "it is one value");
    variables_mark(&marked, "${jwt:email}");
    const char *pattern = variables_expand(marked.data, NULL, text.data, EXPAND_PATTERN, space);
    check(!pattern || (wildcard_matches(pattern, given, strlen(given), false) &&
                       wildcard_matches(pattern, "a", 1, false) == !strcmp(given, "a")),
          "the value matches only itself");
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    char value[CLAIM_VALUE_SIZE];
    SCOPED_BUF input = {};
    buf_add(&input, bytes, len);
    for (enum claim claim = 0; claim < CLAIM_COUNT; claim++)
        for (const char *at = claim_text_find(input.data, claim); claim_text_next(&at, value);)
            check(strlen(value) <= len, "a value comes from the text");
    try_value(buf_text(&input), 2 * len);
    try_value(buf_text(&input), SIZE_MAX);
    return 0;
}
