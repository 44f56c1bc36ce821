/* Writes and reads the word in which a session of single sign-on carries its claims. */
#include "master/buckets/claim_text.h"

#include <string.h>

#include "common/format/objects/key.h"

#define LEFT_OUT "*"

const char *const claim_names[CLAIM_COUNT] = {"preferred_username", "sub", "email", "groups"};

void claim_text_add(struct buf *text, enum claim claim, const struct buf *values, size_t max)
{
    if (text->len + strlen(claim_names[claim]) + strlen("&=" LEFT_OUT) > max)
        return;
    buf_addf(text, "%s%s=", text->len ? "&" : "", claim_names[claim]);

    /* Add each value, and remove it again if it is empty or leaves no space for LEFT_OUT. */
    const char *comma = "";
    bool is_complete = true;
    for (size_t at = 0, len; at < values->len; at += len + 1) {
        size_t start = text->len;
        len = strlen(values->data + at);
        buf_adds(text, comma);
        key_encode(text, values->data + at, len);
        if (len && text->len + strlen("," LEFT_OUT) <= max) {
            comma = ",";
        } else {
            buf_truncate(text, start);
            is_complete = false;
        }
    }

    if (!is_complete)
        buf_addf(text, "%s" LEFT_OUT, comma);
}

const char *claim_text_find(const char *text, enum claim claim)
{
    size_t len = strlen(claim_names[claim]);
    for (; text; text = strchr(text, '&')) {
        /* Skip the separator before each claim but the first. */
        text += *text == '&';
        if (!strncmp(text, claim_names[claim], len) && text[len] == '=')
            return text + len + 1;
    }
    return LEFT_OUT;
}

bool claim_text_next(const char **at, char value[CLAIM_VALUE_SIZE])
{
    const char *encoded = *at;
    size_t encoded_len = strcspn(encoded, ",&");
    long len = key_decode(value, CLAIM_VALUE_SIZE - 1, encoded, encoded_len);

    bool is_unknown = len < 0 || *encoded == *LEFT_OUT || memchr(value, 0, (size_t)len);
    value[is_unknown ? 0 : len] = 0;

    *at += encoded_len + (encoded[encoded_len] == ',');
    return *at != encoded;
}
