/* Converts codes, labels and manifests to and from text. Each has exactly one spelling. */
#include "common/format/erasure/fragment.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/text.h"

enum { CODE_LEN = CODE_TEXT - 1 };
static const char replica_word[LABEL_TEXT] = "replica";

static bool is_valid_code(int data, int parity)
{
    return data >= CODE_DATA_MIN && data <= CODE_DATA_MAX && parity >= 1 &&
           parity <= CODE_PARITY_MAX && parity <= data;
}

bool code_parse(const char *text, size_t len, struct code *code)
{
    if (len != CODE_LEN || text[1] != '+' || !is_valid_code(text[0] - '0', text[2] - '0'))
        return false;
    *code = (struct code){(uint8_t)(text[0] - '0'), (uint8_t)(text[2] - '0')};
    return true;
}

const char *code_text(struct code code, char text[CODE_TEXT])
{
    assert(!code.data || is_valid_code(code.data, code.parity));
    const char digits[CODE_TEXT] = {(char)('0' + code.data), '+', (char)('0' + code.parity)};
    return memcpy(text, code.data ? digits : "off", CODE_TEXT);
}

static bool parse_number(const char *text, size_t len, uint64_t *number)
{
    return decimal_parse_bytes(text, len, number) && (len == 1 || text[0] != '0');
}

bool label_parse(const char *text, size_t len, struct label *label)
{
    if (len == strlen(replica_word) && memcmp(text, replica_word, len) == 0) {
        *label = REPLICA_LABEL;
        return true;
    }

    /* A fragment's label is its number, "of" and its code, as in "3of4+2". */
    if (len <= 2 + CODE_LEN)
        return false;
    size_t digits = len - 2 - CODE_LEN;
    uint64_t number;
    struct code code;
    if (!parse_number(text, digits, &number) || memcmp(text + digits, "of", 2) != 0 ||
        !code_parse(text + digits + 2, CODE_LEN, &code))
        return false;
    if (!number || number > code_fragments(code))
        return false;

    *label = (struct label){code, (uint8_t)number};
    return true;
}

const char *label_text(struct label label, char text[LABEL_TEXT])
{
    assert(label.number <= code_fragments(label.code));
    if (!label_is_fragment(label))
        return memcpy(text, replica_word, LABEL_TEXT);

    int len = snprintf(text, LABEL_TEXT, "%uof", label.number);
    code_text(label.code, text + len);
    return text;
}

uint64_t fragment_width(struct code code, uint64_t object_size)
{
    assert(code.data);
    return object_size / code.data + (object_size % code.data != 0);
}

uint64_t label_file_size(struct label label, uint64_t object_size)
{
    if (!label_is_fragment(label))
        return object_size;

    uint64_t width = fragment_width(label.code, object_size);
    if (label.number > label.code.data)
        return width;

    /* The object may end inside a data fragment, or before it. */
    uint64_t start = (label.number - 1U) * width;
    uint64_t rest = object_size > start ? object_size - start : 0;
    return rest < width ? rest : width;
}

/* Parses a colon and an MD5 in lower case. */
static bool parse_md5(const char *text, char md5[MD5_HEX + 1])
{
    return text[0] == ':' && hex_copy(md5, text + 1, MD5_HEX);
}

bool manifest_parse(const char *text, size_t len, struct manifest *manifest)
{
    *manifest = (struct manifest){};
    if (len <= CODE_LEN || !code_parse(text, CODE_LEN, &manifest->code) || text[CODE_LEN] != ':')
        return false;

    /* The text ends with the MD5s of the object and of each fragment. The size precedes them. */
    size_t count = code_fragments(manifest->code), md5s_len = (1 + count) * (1 + MD5_HEX);
    if (len <= CODE_LEN + 1 + md5s_len)
        return false;
    const char *size = text + CODE_LEN + 1, *md5s = text + len - md5s_len;
    bool valid = parse_number(size, (size_t)(md5s - size), &manifest->size) &&
                 manifest->size <= INT64_MAX && parse_md5(md5s, manifest->md5);
    for (size_t i = 0; i < count && valid; i++)
        valid = parse_md5(md5s + (i + 1) * (1 + MD5_HEX), manifest->fragments[i]);
    return valid;
}

void manifest_encode(struct buf *out, const struct manifest *manifest)
{
    char code[CODE_TEXT];
    buf_addf(out, "%s:%" PRIu64 ":%s", code_text(manifest->code, code), manifest->size,
             manifest->md5);
    for (size_t i = 0; i < code_fragments(manifest->code); i++)
        buf_addf(out, ":%s", manifest->fragments[i]);
}

bool manifest_equal(const struct manifest *a, const struct manifest *b)
{
    bool equal = code_equal(a->code, b->code) && a->size == b->size && !strcmp(a->md5, b->md5);
    for (size_t i = 0; i < code_fragments(a->code) && equal; i++)
        equal = !strcmp(a->fragments[i], b->fragments[i]);
    return equal;
}
