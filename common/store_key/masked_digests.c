/*
 * Masks and unmasks the digests of objects that have the store's key.
 *
 * Each digit is XORed with a byte of a key stream, within its alphabet. So a text keeps its length,
 * and masking it twice restores it. The stream depends on the label's random ID, and is cheap,
 * because a listing needs it for every object.
 */
#include "common/store_key/masked_digests.h"

#include <stdio.h>
#include <string.h>

#include "common/access/stored_checksum.h"
#include "common/base/hashes/crypto.h"
#include "common/base/text.h"
#include "common/format/objects/stored_headers.h"
#include "common/store_key/key_ring.h"

#define MASKED_PREFIX STORED_CHECKSUM ": ~"

/* --- The key --- */

static const struct client_key *read_key(const struct meta *meta, struct cipher_label *label)
{
    if (!cipher_label_read(label, meta) || !label->has_store_key)
        return NULL;
    return key_ring_find(key_ring_of_process(), label->key_id);
}

const struct client_key *meta_store_key(const struct meta *meta)
{
    struct cipher_label label;
    return read_key(meta, &label);
}

const char *store_key_why_missing(const struct meta *meta)
{
    static thread_local char why[160];
    struct cipher_label label = {};
    if (!meta->headers || read_key(meta, &label) || !label.has_store_key)
        return NULL;

    char id[STORE_KEY_ID_TEXT];
    hex_encode(id, label.key_id, sizeof label.key_id);
    (void)snprintf(why, sizeof why,
                   "the object is encrypted with the key %s, which the store lacks; see "
                   "larder-encryption(7), 'A key is missing'",
                   id);
    return why;
}

enum status store_key_verify(const struct meta *meta, const struct key *name)
{
    struct cipher_label label = {};
    struct segment_cursor unused;
    const struct client_key *key = read_key(meta, &label);
    if (!key)
        return store_key_why_missing(meta) ? ST_UNAVAILABLE : ST_ALTERED;

    bool is_valid = cipher_label_segments(&label, meta->stored_size, &unused) &&
                    cipher_label_verify(&label, key, name) == CIPHER_VALID;
    return is_valid ? ST_OK : ST_ALTERED;
}

/* --- The mask --- */

/* The key stream is the SHA-512 of this struct, for each block in turn. */
struct mask {
    unsigned char key[CLIENT_KEY_SIZE], id[OBJECT_ID_SIZE];
    unsigned char field; /* The first letter of the header's own name. */
    unsigned char block;
};

static bool find_mask(const char *lines, struct mask *mask)
{
    struct cipher_label label;
    const struct client_key *key = read_key(&(struct meta){.headers = lines}, &label);
    if (!key)
        return false;

    memcpy(mask->key, key->bytes, sizeof mask->key);
    memcpy(mask->id, label.id, sizeof mask->id);
    return true;
}

/* The alphabet's size is a power of two. Other characters stay as they are. */
static bool toggle(struct mask mask, const char *alphabet, char *text, size_t len)
{
    unsigned char stream[SHA512_SIZE] = {};
    size_t size = strlen(alphabet);
    for (size_t i = 0; i < len; i++) {
        mask.block = (unsigned char)(i / sizeof stream);
        if (i % sizeof stream == 0 && !crypto_digest(CRYPTO_SHA512, &mask, sizeof mask, stream))
            return false;

        const char *digit = text[i] ? strchr(alphabet, text[i]) : NULL;
        if (digit)
            text[i] =
                alphabet[((size_t)(digit - alphabet) ^ stream[i % sizeof stream]) & (size - 1)];
    }
    return true;
}

static bool toggle_checksum(struct mask mask, char *text, size_t len)
{
    mask.field = 'C';
    return toggle(mask, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/", text,
                  len);
}

static void toggle_etag(struct mask mask, struct buf *lines)
{
    size_t len;
    const char *etag = lines->len ? stored_headers_find(lines->data, STORED_MULTIPART, &len) : NULL;
    mask.field = 'J';
    if (etag && len >= MD5_HEX)
        (void)toggle(mask, "0123456789abcdef", lines->data + (etag - lines->data), MD5_HEX);
}

/* Adds the key stream to each half of a stamp that is a number, or subtracts it. An object's stamps
 * differ by known sums, so two of them would reveal bits of each other under an XOR. */
static void shift_stamp(struct mask mask, char *stamp, int sign)
{
    enum { DIGITS = IMPORT_STAMP_LENGTH / 2, BYTES = DIGITS / 2 };
    unsigned char stream[SHA512_SIZE], number[BYTES];
    char shifted[DIGITS + 1];
    mask.field = 'I';
    mask.block = 0;
    if (!crypto_digest(CRYPTO_SHA512, &mask, sizeof mask, stream))
        return;

    for (size_t half = 0; half < 2; half++) {
        if (!hex_decode(number, stamp + half * DIGITS, BYTES))
            continue;

        int carry = 0;
        for (size_t i = BYTES; i--;) {
            int sum = number[i] + sign * stream[half * BYTES + i] + carry;
            number[i] = (unsigned char)sum;
            carry = (sum - number[i]) / 256;
        }
        hex_encode(shifted, number, BYTES);
        memcpy(stamp + half * DIGITS, shifted, DIGITS);
    }
}

static void copy_stamp(const char *lines, const char *stamp, char *to, int sign)
{
    struct mask mask;
    memcpy(to, stamp, IMPORT_STAMP_LENGTH);
    if (find_mask(lines, &mask))
        shift_stamp(mask, to, sign);
}

/* --- Storing --- */

void masked_digests_hide_stamp(const char *lines, const char *stamp, char to[IMPORT_STAMP_LENGTH])
{
    copy_stamp(lines, stamp, to, 1);
}

static bool format_masked(struct buf *value, struct mask mask, const char *md5,
                          const struct checksum_value *checksum, const char *parts)
{
    char formatted[CHECKSUM_TEXT];
    buf_clear(value);
    buf_addf(value, "~%s", md5);
    if (checksum->base64[0])
        buf_addf(value, " %s %s%s", checksum_name(checksum->algorithm),
                 checksum_format(checksum, formatted), parts);
    return value->len > 1 && toggle_checksum(mask, value->data + 1, value->len - 1);
}

void masked_digests_add(struct buf *lines, const char *md5, const struct checksum_value *checksum,
                        const char *parts, bool is_for_index)
{
    SCOPED_BUF value = {};
    struct mask mask;
    size_t len;
    if (!find_mask(buf_text(lines), &mask) ||
        stored_headers_find(lines->data, STORED_CHECKSUM, &len))
        return;

    if (parts && format_masked(&value, mask, md5, checksum, parts) &&
        !stored_headers_add(lines, STORED_CHECKSUM, value.data))
        return;
    if (!format_masked(&value, mask, md5, checksum, ""))
        return;

    if (is_for_index)
        buf_addf(lines, STORED_CHECKSUM ": %s\n", value.data);
    else
        stored_headers_collect(lines, STORED_CHECKSUM, value.data);
}

void masked_digests_hide_etag(struct buf *lines)
{
    struct mask mask;
    if (find_mask(buf_text(lines), &mask))
        toggle_etag(mask, lines);
}

/* --- Showing --- */

void masked_digests_show_stamp(const char *lines, const char *stamp, char to[IMPORT_STAMP_LENGTH])
{
    copy_stamp(lines, stamp, to, -1);
}

static void unmask_stamp(struct mask mask, struct buf *lines)
{
    size_t len;
    const char *stamp = lines->len ? stored_headers_find(lines->data, IMPORT_STAMP, &len) : NULL;
    if (stamp && len == IMPORT_STAMP_LENGTH)
        shift_stamp(mask, lines->data + (stamp - lines->data), -1);
}

/* Takes the MD5 from the masked text, and appends the checksum's usual line. */
static void unmask_line(struct client_meta *shown, struct mask mask, const char *masked, size_t len)
{
    char text[STORED_HEADERS_MAX];
    if (len >= sizeof text)
        return;
    *(char *)mempcpy(text, masked, len) = '\0';
    if (!toggle_checksum(mask, text, len))
        return;

    size_t digits = strspn(text, "0123456789abcdef");
    if (digits == MD5_HEX)
        *(char *)mempcpy(shown->md5, text, MD5_HEX) = '\0';
    if (text[digits] == ' ') {
        buf_adds(&shown->lines, STORED_CHECKSUM ":");
        buf_add(&shown->lines, text + digits, len - digits);
        buf_addc(&shown->lines, '\n');
    }
}

struct client_meta client_meta_of(const struct meta *stored, const char *md5)
{
    struct client_meta shown = {.meta = *stored};
    struct mask mask;
    if (!meta_has_store_key(stored)) {
        memcpy(shown.md5, md5, strnlen(md5, MD5_HEX));
        return shown;
    }
    if (!find_mask(stored->headers, &mask))
        return shown;

    for (const char *line = stored->headers, *end; (end = strchr(line, '\n')); line = end + 1) {
        const char *masked = text_after_prefix(line, MASKED_PREFIX);
        if (masked)
            unmask_line(&shown, mask, masked, (size_t)(end - masked));
        else
            buf_add(&shown.lines, line, (size_t)(end + 1 - line));
    }

    toggle_etag(mask, &shown.lines);
    unmask_stamp(mask, &shown.lines);
    shown.meta.headers = buf_text(&shown.lines);
    return shown;
}

void client_meta_free(struct client_meta *shown)
{
    buf_free(&shown->lines);
}

void client_etag(const struct meta *stored, const char *md5, char etag[META_ETAG])
{
    SCOPED_CLIENT_META shown = client_meta_of(stored, md5);
    meta_etag(&shown.meta, shown.md5, etag);
}
