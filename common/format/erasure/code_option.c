/* Reads the value of --erasure. See code_option.h. */
#include "common/format/erasure/code_option.h"

#include <strings.h>

#include "common/base/text.h"

static_assert(CODE_DATA_MIN == 2 && CODE_DATA_MAX == 8 && CODE_PARITY_MAX == 4,
              "the messages name these limits");

static const char *skip_spaces(const char *text)
{
    while (text_space(text))
        text += text_space(text);
    return text;
}

static bool next_number(const char **text, uint64_t *number)
{
    *text = skip_spaces(*text);
    bool found = decimal_next(text, number);
    *text = skip_spaces(*text);
    return found;
}

const char *code_option_parse(const char *text, struct code *code)
{
    uint64_t data, parity;
    text = skip_spaces(text);
    if (!strncasecmp(text, "off", 3) && !*skip_spaces(text + 3)) {
        *code = NO_CODE;
        return NULL;
    }

    if (!strncasecmp(text, "EC:", 3))
        return "MinIO's notation does not give the number of data fragments";
    if (!next_number(&text, &data) || *text++ != '+' || !next_number(&text, &parity) || *text)
        return "it must be two numbers with a '+' between them";

    if (data < CODE_DATA_MIN || data > CODE_DATA_MAX)
        return "the number of data fragments must be from 2 to 8";
    if (parity < 1 || parity > CODE_PARITY_MAX)
        return "the number of parity fragments must be from 1 to 4";
    if (parity > data)
        return "there cannot be more parity fragments than data fragments";

    *code = (struct code){(uint8_t)data, (uint8_t)parity};
    return NULL;
}
