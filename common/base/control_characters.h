/* Recognizes the characters that a terminal obeys instead of showing them. */
#pragma once

/* Returns the code point of a valid UTF-8 character if it is a control character, or overrides the
 * direction of text. Otherwise returns -1. */
static inline int control_code(const void *character)
{
    const unsigned char *at = character;
    /* The controls are U+0000 to U+001F, and U+007F to U+009F. */
    if (at[0] < ' ' || at[0] == 0x7f)
        return at[0];
    if (at[0] == 0xc2 && at[1] < 0xa0)
        return at[1];
    if (at[0] != 0xe2)
        return -1;

    /* These two ranges have the embeddings, overrides and isolates of bidirectional text. */
    int code = 0x2000 | (at[1] & 0x3f) << 6 | (at[2] & 0x3f);
    return (code >= 0x202a && code <= 0x202e) || (code >= 0x2066 && code <= 0x2069) ? code : -1;
}
