/*
 * These functions compare text, and convert it to and from bytes or numbers (decimal, hex and
 * base64). They also deal with the encodings and white space that occur in files written by hand.
 */
#pragma once

#include <stdckdint.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

struct buf;

/* These compare `len` bytes, which need not end with a NUL, with a string. */
static inline bool text_equals(const char *bytes, size_t len, const char *text)
{
    return len == strlen(text) && memcmp(bytes, text, len) == 0;
}

static inline bool text_begins_with(const char *bytes, size_t len, const char *prefix)
{
    return len >= strlen(prefix) && memcmp(bytes, prefix, strlen(prefix)) == 0;
}

/* Returns what follows the prefix, or NULL if `text` is NULL or does not begin with the prefix. */
static inline const char *text_after_prefix(const char *text, const char *prefix)
{
    return text && !strncmp(text, prefix, strlen(prefix)) ? text + strlen(prefix) : NULL;
}

/* Returns whether one of the `count` strings in `list` equals `text`. */
static inline bool text_is_listed(char *const *list, size_t count, const char *text)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(list[i], text) == 0)
            return true;
    return false;
}

/* Returns the value of a hex digit, or -1 if `c` is not one. It does not depend on the locale. */
static inline int hex_value(char c)
{
    /* A table is several times faster than branches, which random digits would mispredict. */
    /* clang-format off */
    static const unsigned char successors[256] = {
        ['0'] = 1, 2, 3, 4, 5, 6, 7, 8, 9, 10,
        ['A'] = 11, 12, 13, 14, 15, 16,
        ['a'] = 11, 12, 13, 14, 15, 16};
    /* clang-format on */
    return successors[(unsigned char)c] - 1;
}

/* Parses exactly `len` decimal digits. Unlike strtoull(), it accepts no sign and no white space.
 * Returns false, and leaves *number unchanged, if `len` is 0, if a byte is not a digit, or if the
 * number does not fit in 64 bits. */
[[nodiscard]] static inline bool decimal_parse_bytes(const char *text, size_t len, uint64_t *number)
{
    uint64_t value = 0;
    if (len == 0)
        return false;
    for (size_t i = 0; i < len; i++) {
        unsigned digit = (unsigned)(text[i] - '0');
        if (digit > 9 || ckd_mul(&value, value, 10) || ckd_add(&value, value, digit))
            return false;
    }
    *number = value;
    return true;
}

/* Parses a string that consists only of decimal digits. `text` may be NULL, which is an error. */
[[nodiscard]] static inline bool decimal_parse(const char *text, uint64_t *number)
{
    return text && decimal_parse_bytes(text, strlen(text), number);
}

/* Parses the decimal digits at the start of the string *text. On success, advances *text past
 * them. */
[[nodiscard]] static inline bool decimal_next(const char **text, uint64_t *number)
{
    size_t len = strspn(*text, "0123456789");
    if (!decimal_parse_bytes(*text, len, number))
        return false;
    *text += len;
    return true;
}

/* Returns the number in `len` bytes, of which the first is the most significant. */
static inline uint64_t big_endian_decode(const void *bytes, size_t len)
{
    uint64_t number = 0;
    for (size_t i = 0; i < len; i++)
        number = number << 8 | ((const unsigned char *)bytes)[i];
    return number;
}

/* Writes two lower-case hex digits per byte, followed by a NUL. */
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
[[nodiscard]] static inline bool hex_decode(unsigned char *to, const char *text, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        int high = hex_value(text[2 * i]), low = hex_value(text[2 * i + 1]);
        if (high < 0 || low < 0)
            return false;
        to[i] = (unsigned char)(high << 4 | low);
    }
    return true;
}

/* Copies `len` characters, and adds a NUL. Returns whether all are lower-case hex digits. */
[[nodiscard]] static inline bool hex_copy(char *to, const char *from, size_t len)
{
    memcpy(to, from, len);
    to[len] = '\0';
    return strspn(to, "0123456789abcdef") == len;
}

/* The length of `len` bytes in padded base64 (RFC 4648, section 4), not counting a NUL. */
#define BASE64_LENGTH(len) (((len) + 2) / 3 * 4)
/* Writes BASE64_LENGTH(len) characters of base64, without a NUL, and returns that length. */
size_t base64_encode(char *to, const void *bytes, size_t len);
/* Appends the bytes to `out` as base64. */
void base64_add(struct buf *out, const void *bytes, size_t len);
/* Decodes base64, and returns the number of bytes. Only the canonical form, as base64_encode()
 * writes it, is accepted. Returns -1 if the text is invalid or empty, or if the result would be
 * longer than `max`. */
[[nodiscard]] long base64_decode(char *to, size_t max, const char *text, size_t len);

/* Appends the text to `out` as UTF-8 without a byte order mark. The text is taken to be UTF-16 if
 * it has a UTF-16 byte order mark, or if exactly one of its first two bytes is zero, as in an ASCII
 * character in UTF-16. Text in any other encoding is copied unchanged. Returns false if the C
 * library cannot load its module for UTF-16. */
[[nodiscard]] bool text_decode(struct buf *out, const char *text, size_t len);
enum text_encoding { TEXT_BYTES, TEXT_UTF16_LE, TEXT_UTF16_BE };
/* Returns the encoding that text_decode() assumes, and sets *mark_len to the length of the byte
 * order mark, or to 0. */
enum text_encoding text_encoding_of(const char *text, size_t len, size_t *mark_len);
/* Returns the length of the UTF-8 character at `bytes`, or 0 if it is invalid. `len` must not be
 * 0. */
[[nodiscard]] size_t text_utf8(const void *bytes, size_t len);
[[nodiscard]] bool text_is_utf8(const char *text);
[[nodiscard]] bool text_is_printable_ascii(const char *text);
[[nodiscard]] size_t text_characters(const char *text); /* Counts the characters in UTF-8. */
/* Returns the length in bytes of the white space character at `at`, or 0 if there is none. No-break
 * spaces and other typographic spaces in UTF-8 count as white space. */
[[nodiscard]] size_t text_space(const char *at);
/* Returns the next word, terminated in place, and advances *at. Returns "" at the end of the
 * line. */
char *text_next_word(char **at);
/* Removes leading and trailing white space in place, and returns a pointer into `text`. */
[[nodiscard]] char *text_trim(char *text);

/* Appends the text in single quotes, so that a shell reads it unchanged. */
void text_quote_for_shell(struct buf *out, const char *text);

/* Returns the position of `word` in a list such as "full|none", ignoring case, or -1 if the word is
 * not in the list. */
[[nodiscard]] int text_choice(const char *choices, const char *word, size_t len);
/* Returns whether text_choice() finds `word`, which may be NULL. */
[[nodiscard]] bool text_is_one_of(const char *choices, const char *word);
