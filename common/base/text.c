/*
 * This file implements base64, the validation and conversion of Unicode text, and the handling of
 * white space.
 */
#include "common/base/text.h"

#include <ctype.h>
#include <errno.h>
#include <iconv.h>
#include <stdint.h>
#include <string.h>
#include <strings.h>

#include "common/base/buf.h"

/* --- Base64 --- */

static const char alphabet[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/* Maps each base64 character to its value plus 1, and all other bytes to 0. A table is used for
 * speed, because entries of the replicated log arrive as megabytes of base64. */
#define D(c, bits) [(unsigned char)(c)] = ((bits) + 1)
static const unsigned char digits[256] = {
    D('A', 0),  D('B', 1),  D('C', 2),  D('D', 3),  D('E', 4),  D('F', 5),  D('G', 6),  D('H', 7),
    D('I', 8),  D('J', 9),  D('K', 10), D('L', 11), D('M', 12), D('N', 13), D('O', 14), D('P', 15),
    D('Q', 16), D('R', 17), D('S', 18), D('T', 19), D('U', 20), D('V', 21), D('W', 22), D('X', 23),
    D('Y', 24), D('Z', 25), D('a', 26), D('b', 27), D('c', 28), D('d', 29), D('e', 30), D('f', 31),
    D('g', 32), D('h', 33), D('i', 34), D('j', 35), D('k', 36), D('l', 37), D('m', 38), D('n', 39),
    D('o', 40), D('p', 41), D('q', 42), D('r', 43), D('s', 44), D('t', 45), D('u', 46), D('v', 47),
    D('w', 48), D('x', 49), D('y', 50), D('z', 51), D('0', 52), D('1', 53), D('2', 54), D('3', 55),
    D('4', 56), D('5', 57), D('6', 58), D('7', 59), D('8', 60), D('9', 61), D('+', 62), D('/', 63),
};
#undef D

size_t base64_encode(char *to, const void *bytes, size_t len)
{
    const unsigned char *in = bytes;
    size_t n = 0;
    for (size_t i = 0; i < len; i += 3) {
        unsigned b1 = i + 1 < len ? in[i + 1] : 0u;
        unsigned b2 = i + 2 < len ? in[i + 2] : 0u;
        unsigned bits = (unsigned)in[i] << 16 | b1 << 8 | b2;
        to[n++] = alphabet[bits >> 18];
        to[n++] = alphabet[bits >> 12 & 63];
        to[n++] = i + 1 < len ? alphabet[bits >> 6 & 63] : '=';
        to[n++] = i + 2 < len ? alphabet[bits & 63] : '=';
    }
    return n;
}

void base64_add(struct buf *out, const void *bytes, size_t len)
{
    enum { PIECE = 3 * 1024 };
    char text[BASE64_LENGTH(PIECE)];
    const char *at = bytes;
    while (len) {
        size_t piece = len < PIECE ? len : PIECE;
        buf_add(out, text, base64_encode(text, at, piece));
        at += piece;
        len -= piece;
    }
}

/* Decodes four digits into three bytes. An invalid digit wraps around, and so sets the top bits. */
static inline bool decode_group(char *to, const char *text)
{
    const unsigned char *at = (const unsigned char *)text;
    uint32_t bits = (digits[at[0]] - 1U) << 18 | (digits[at[1]] - 1U) << 12 |
                    (digits[at[2]] - 1U) << 6 | (digits[at[3]] - 1U);
    to[0] = (char)(bits >> 16);
    to[1] = (char)(bits >> 8);
    to[2] = (char)bits;
    return bits >> 24 == 0;
}

long base64_decode(char *to, size_t max, const char *text, size_t len)
{
    if (len == 0 || len % 4)
        return -1;
    size_t pad = 0;
    if (text[len - 1] == '=')
        pad = text[len - 2] == '=' ? 2 : 1;
    size_t bytes = len / 4 * 3 - pad;
    if (bytes > max)
        return -1;

    for (; len > 4; len -= 4, text += 4, to += 3)
        if (!decode_group(to, text))
            return -1;

    /* The padding counts as zeros. The unused bits must be zero too in canonical base64. */
    char group[] = "AAAA", last[3];
    memcpy(group, text, 4 - pad);
    if (!decode_group(last, group) || (pad && last[3 - pad]))
        return -1;
    memcpy(to, last, 3 - pad);
    return (long)bytes;
}

/* --- Unicode --- */

/* Returns the length of a character that starts with this byte, or 0 if no character does. */
static size_t utf8_length(unsigned char first)
{
    if (first < 0x80)
        return 1;
    if (first < 0xc2)
        return 0;
    if (first < 0xe0)
        return 2;
    if (first < 0xf0)
        return 3;
    return first < 0xf5 ? 4 : 0;
}

/* The rules are those of RFC 3629, section 4. They must be applied strictly, because json.c relies
 * on this check when it writes a string. A client's JSON parser would reject the whole document if
 * one invalid character got through. */
size_t text_utf8(const void *bytes, size_t len)
{
    const unsigned char *s = bytes;
    size_t n = utf8_length(s[0]);
    if (n == 0 || n > len)
        return 0;

    for (size_t i = 1; i < n; i++)
        if ((s[i] & 0xc0) != 0x80)
            return 0;

    /* The second byte reveals overlong forms (after e0 and f0), surrogates (after ed) and code
     * points above U+10FFFF (after f4). */
    if (n == 3 && ((s[0] == 0xe0 && s[1] < 0xa0) || (s[0] == 0xed && s[1] > 0x9f)))
        return 0;
    if (n == 4 && ((s[0] == 0xf0 && s[1] < 0x90) || (s[0] == 0xf4 && s[1] > 0x8f)))
        return 0;
    return n;
}

bool text_is_utf8(const char *text)
{
    size_t n = 1;
    for (size_t len = strlen(text); n && len; text += n, len -= n)
        n = text_utf8(text, len);
    return n > 0;
}

size_t text_characters(const char *text)
{
    size_t count = 0;
    for (; *text; text++)
        count += ((unsigned char)*text & 0xc0) != 0x80;
    return count;
}

bool text_is_printable_ascii(const char *text)
{
    while (*text >= ' ' && *text <= '~')
        text++;
    return !*text;
}

/* Converts UTF-16 to UTF-8. An unpaired surrogate becomes U+FFFD, the replacement character, and an
 * incomplete character at the end is dropped. That must not change, because the key of a binary
 * cluster secret depends on it if the secret happens to begin like UTF-16. Returns false if the C
 * library has no converter. */
static bool add_utf16(struct buf *out, const char *text, size_t len, bool big_endian)
{
    iconv_t converter = iconv_open("UTF-8", big_endian ? "UTF-16BE" : "UTF-16LE");
    if ((intptr_t)converter == -1)
        return false;

    for (char *from = (char *)text; len;) {
        char piece[1024], *to = piece;
        size_t space = sizeof piece;
        int error = iconv(converter, &from, &len, &to, &space) == (size_t)-1 ? errno : 0;
        buf_add(out, piece, sizeof piece - space);

        if (error == EILSEQ) {
            buf_adds(out, "\xef\xbf\xbd");
            from += 2;
            len -= 2;
        } else if (error != E2BIG) {
            break;
        }
    }
    (void)iconv_close(converter);
    return true;
}

enum text_encoding text_encoding_of(const char *text, size_t len, size_t *mark_len)
{
    const unsigned char *bytes = (const unsigned char *)text;
    *mark_len = len >= 3 && memcmp(text, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
    if (len < 2)
        return TEXT_BYTES;

    if ((bytes[0] ^ bytes[1]) == 1 && (bytes[0] | 1) == 0xff) { /* FF FE or FE FF */
        *mark_len = 2;
        return bytes[0] == 0xfe ? TEXT_UTF16_BE : TEXT_UTF16_LE;
    }
    /* An ASCII character in UTF-16 has exactly one zero byte. */
    if (!bytes[0] != !bytes[1])
        return bytes[0] ? TEXT_UTF16_LE : TEXT_UTF16_BE;
    return TEXT_BYTES;
}

bool text_decode(struct buf *out, const char *text, size_t len)
{
    size_t mark_len;
    enum text_encoding encoding = text_encoding_of(text, len, &mark_len);
    const char *start = mark_len ? text + mark_len : text; /* An empty text may be NULL. */
    if (encoding != TEXT_BYTES)
        return add_utf16(out, start, len - mark_len, encoding == TEXT_UTF16_BE);

    buf_add(out, start, len - mark_len);
    return true;
}

/* --- White space and words --- */

size_t text_space(const char *at)
{
    const unsigned char *c = (const unsigned char *)at;
    if (*c > ' ' && *c <= '~') /* This is by far the most common case. */
        return 0;

    if (isspace(*c))
        return 1;
    if (c[0] == 0xc2 && c[1] == 0xa0) /* U+00A0 */
        return 2;
    if (c[0] == 0xe2 && c[1] == 0x80 && ((c[2] >= 0x80 && c[2] <= 0x8b) || c[2] == 0xaf))
        return 3; /* U+2000 to U+200B, U+202F */

    /* These are U+3000, the ideographic space, and U+FEFF, a byte order mark. */
    return strncmp(at, "\xe3\x80\x80", 3) == 0 || strncmp(at, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
}

char *text_next_word(char **at)
{
    while (text_space(*at))
        *at += text_space(*at);
    char *word = *at, *end = word;
    while (*end && !text_space(end))
        end++;
    *at = end + text_space(end);
    *end = 0;
    return word;
}

char *text_trim(char *text)
{
    size_t space;
    while ((space = text_space(text)) > 0)
        text += space;

    char *end = text; /* Points just past the last byte that is not white space. */
    for (char *at = text; *at;) {
        space = text_space(at);
        at += space ? space : 1;
        end = space ? end : at;
    }
    *end = 0;
    return text;
}

int text_choice(const char *choices, const char *word, size_t len)
{
    for (int i = 0; *choices; i++) {
        size_t choice_len = strcspn(choices, "|");
        if (choice_len == len && strncasecmp(choices, word, len) == 0)
            return i;
        choices += choice_len + (choices[choice_len] == '|');
    }
    return -1;
}

bool text_is_one_of(const char *choices, const char *word)
{
    return word && text_choice(choices, word, strlen(word)) >= 0;
}

void text_quote_for_shell(struct buf *out, const char *text)
{
    buf_addc(out, '\'');
    for (; *text; text++)
        if (*text == '\'')
            buf_adds(out, "'\\''");
        else
            buf_addc(out, *text);
    buf_addc(out, '\'');
}
