/* Text: bytes as hex and base64; what people's programs have written, its encoding and white space.
 */
#ifndef LARDER_COMMON_TEXT_H
#define LARDER_COMMON_TEXT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "common/base/attr.h"

struct buf;

/* A hexadecimal digit: 0 to 15, or -1 where it is none. Not isxdigit(), which asks the locale. */
static inline int hex_value(char c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    if (c >= 'a' && c <= 'f')
        return c - 'a' + 10;
    return c >= 'A' && c <= 'F' ? c - 'A' + 10 : -1;
}

/* Parses exactly `len` decimal digits. Unlike strtoull(), it accepts no sign and no white space.
 * Returns false, and leaves *number unchanged, if `len` is 0, if a byte is not a digit, or if the
 * number does not fit in 64 bits. */
static inline MUST_CHECK bool decimal_parse_bytes(const char *text, size_t len, uint64_t *number)
{
    uint64_t value = 0;
    for (size_t i = 0; i < len; i++) {
        unsigned digit = (unsigned)(text[i] - '0');
        if (digit > 9 || __builtin_mul_overflow(value, 10, &value) ||
            __builtin_add_overflow(value, digit, &value))
            return false;
    }
    if (len)
        *number = value;
    return len > 0;
}

/* Parses a string that consists only of decimal digits. `text` may be NULL, which is an error. */
static inline MUST_CHECK bool decimal_parse(const char *text, uint64_t *number)
{
    return text && decimal_parse_bytes(text, strlen(text), number);
}

/* Parses the decimal digits at the start of the string *text. On success, advances *text past them.
 */
static inline MUST_CHECK bool decimal_next(const char **text, uint64_t *number)
{
    size_t len = strspn(*text, "0123456789");
    if (!decimal_parse_bytes(*text, len, number))
        return false;
    *text += len;
    return true;
}

/* Two lower-case digits a byte, and a NUL. */
static inline void hex_encode(char *to, const unsigned char *bytes, size_t len)
{
    static const char digits[] = "0123456789abcdef";
    for (size_t i = 0; i < len; i++) {
        to[2 * i] = digits[bytes[i] >> 4];
        to[2 * i + 1] = digits[bytes[i] & 15];
    }
    to[2 * len] = 0;
}

/* Decodes 2 * `len` hex digits, in either case, into `len` bytes. Returns false if a character is
 * not a hex digit. */
static inline MUST_CHECK bool hex_decode(unsigned char *to, const char *text, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        int high = hex_value(text[2 * i]), low = hex_value(text[2 * i + 1]);
        if (high < 0 || low < 0)
            return false;
        to[i] = (unsigned char)(high << 4 | low);
    }
    return true;
}

/* Base64 (RFC 4648, section 4), with padding. The characters that `len` bytes take, without a NUL.
 */
#define BASE64_LENGTH(len) (((len) + 2) / 3 * 4)
/* `to` has room for BASE64_LENGTH(len), and gets no NUL. The number of characters. */
size_t base64_encode(char *to, const void *bytes, size_t len);
/* Appends to a buffer. */
void base64_add(struct buf *out, const void *bytes, size_t len);
/* Strict: the canonical form only, as the encoder writes it. The number of bytes; -1 where the text
 * is not that, is empty, or says more than `max` bytes. */
long base64_decode(char *to, size_t max, const char *text, size_t len) MUST_CHECK;

/* Appends it as UTF-8 without a byte-order mark. UTF-16 is known by its mark, or by its first
 * character, which must be ASCII then; bytes of any other encoding stay as they are. False: no
 * memory. */
bool text_decode(struct buf *out, const char *text, size_t len) MUST_CHECK;
/* The length of the valid UTF-8 character that begins here; 0 where there is none. len > 0. */
size_t text_utf8(const void *bytes, size_t len) MUST_CHECK;
/* How many bytes of white space begin here, no-break and other typographic spaces (UTF-8) too. */
size_t text_space(const char *at) MUST_CHECK;
/* In place: the end is cut off, and the result begins within the text. */
char *text_trim(char *text) MUST_CHECK;

/* Returns the position of `word` in a list such as "full|none", ignoring case, or -1 if the word is
 * not in the list. */
int text_choice(const char *choices, const char *word, size_t len) MUST_CHECK;

#endif
