/* Makes, formats, parses and verifies the labels of encrypted objects. */
#include "common/encryption/cipher_label.h"

#include <assert.h>
#include <openssl/rand.h>
#include <string.h>

#include "common/base/hashes/crypto.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/stored_headers.h"

/* --- Derived values --- */

static bool derive_check(const struct cipher_label *label, const struct client_key *key,
                         unsigned char check[CLIENT_KEY_SIZE])
{
    const struct derivation how = {"larder check 1", label->id, OBJECT_ID_SIZE, "", 0};
    return client_key_derive(key->bytes, &how, check, CLIENT_KEY_SIZE);
}

static bool derive_layout_key(struct cipher_label *label, const struct client_key *key,
                              const struct key *name)
{
    const struct derivation how = {"larder layout 1", label->id, OBJECT_ID_SIZE, name->bytes,
                                   name->len};
    return client_key_derive(key->bytes, &how, label->layout_key, CLIENT_KEY_SIZE);
}

static bool derive_layout_seal(struct cipher_label *label)
{
    const struct derivation how = {"larder seal 1", label->id, OBJECT_ID_SIZE, label->layout,
                                   strcspn(label->layout, "\n")};
    return client_key_derive(label->layout_key, &how, label->layout_seal, CLIENT_KEY_SIZE);
}

static bool digest_name(const struct key *name, unsigned char out[NAME_DIGEST_SIZE])
{
    unsigned char digest[SHA256_SIZE];
    if (!crypto_digest(CRYPTO_SHA256, name->bytes, name->len, digest))
        return false;
    memcpy(out, digest, NAME_DIGEST_SIZE);
    return true;
}

bool cipher_label_mask(const struct cipher_label *label, const struct client_key *key,
                       const char *algorithm, char *base64)
{
    const struct derivation how = {"larder checksum 1", label->id, OBJECT_ID_SIZE, algorithm,
                                   strlen(algorithm)};
    unsigned char bytes[SHA512_SIZE], mask[SHA512_SIZE];
    long len = base64_decode((char *)bytes, sizeof bytes, base64, strlen(base64));
    if (len <= 0 || !client_key_derive(key->bytes, &how, mask, (size_t)len))
        return false;

    for (long i = 0; i < len; i++)
        bytes[i] ^= mask[i];
    base64[base64_encode(base64, bytes, (size_t)len)] = 0;
    return true;
}

/* --- Writing --- */

bool cipher_label_make(struct cipher_label *label, const struct client_key *key,
                       const struct key *name, const unsigned char *id, bool is_upload)
{
    *label = (struct cipher_label){.kind = is_upload ? CIPHER_UPLOAD : CIPHER_SINGLE,
                                   .has_store_key = key->is_of_store};
    if (key->is_of_store)
        memcpy(label->key_id, key->id, sizeof label->key_id);
    if (id)
        memcpy(label->id, id, OBJECT_ID_SIZE);
    else if (RAND_bytes(label->id, OBJECT_ID_SIZE) != 1)
        return false;

    if (!derive_check(label, key, label->check) || !digest_name(name, label->name))
        return false;
    if (is_upload)
        return derive_layout_key(label, key, name);
    return true;
}

static void add_word(struct buf *line, const unsigned char *bytes, size_t len)
{
    char hex[2 * CLIENT_KEY_SIZE + 1];
    hex_encode(hex, bytes, len);
    buf_addf(line, " %s", hex);
}

static void add_line(struct buf *lines, const char *header, const struct cipher_label *label)
{
    buf_addf(lines, "%s: %c", header, label->has_store_key ? '2' : '1');
    if (label->has_store_key)
        add_word(lines, label->key_id, sizeof label->key_id);
    add_word(lines, label->id, sizeof label->id);
    add_word(lines, label->check, sizeof label->check);
    add_word(lines, label->name, sizeof label->name);

    if (label->kind == CIPHER_UPLOAD)
        add_word(lines, label->layout_key, sizeof label->layout_key);
    if (label->kind == CIPHER_JOINED) {
        add_word(lines, label->layout_seal, sizeof label->layout_seal);
        buf_addf(lines, " %s", label->layout);
    }
    buf_addc(lines, '\n');
}

void cipher_label_add(struct buf *lines, const struct cipher_label *label)
{
    assert(label->kind != CIPHER_JOINED);
    add_line(lines, STORED_ENCRYPTED, label);
}

/* Appends the upload's label with this layout and its seal, as the stored header `header`. */
static bool add_joined(struct buf *lines, const char *header, struct cipher_label label,
                       const struct buf *layout)
{
    label.kind = CIPHER_JOINED;
    label.layout = buf_text(layout);
    if (!derive_layout_seal(&label))
        return false;
    add_line(lines, header, &label);
    return true;
}

bool cipher_label_join(struct buf *lines, struct buf *index_lines,
                       const struct cipher_label *upload, const struct segment *segments,
                       size_t count)
{
    SCOPED_BUF sized = {}, unsized = {};
    size_t before = lines->len;
    segments_add_layout(&sized, segments, count, true);
    if (upload->kind != CIPHER_UPLOAD || !add_joined(lines, STORED_ENCRYPTED, *upload, &sized))
        return false;
    if (lines->len - before <= CIPHER_LABEL_USUAL)
        return true;

    /* The label with the sizes is too long, so only the index gets the sizes. */
    buf_truncate(lines, before);
    segments_add_layout(&unsized, segments, count, false);
    return add_joined(lines, STORED_ENCRYPTED, *upload, &unsized) &&
           add_joined(index_lines, INDEXED_LABEL, *upload, &sized);
}

/* --- Reading --- */

static bool read_word(const char **at, unsigned char *bytes, size_t len)
{
    if (**at != ' ' || strcspn(*at + 1, " \n") != 2 * len || !hex_decode(bytes, *at + 1, len))
        return false;
    *at += 1 + 2 * len;
    return true;
}

bool cipher_label_parse(struct cipher_label *label, const char *text)
{
    unsigned char word[CLIENT_KEY_SIZE];
    char format = *text++;
    *label = (struct cipher_label){.kind = CIPHER_SINGLE};
    label->has_store_key = format == '2' && read_word(&text, label->key_id, sizeof label->key_id);
    if ((format != '1' && !label->has_store_key) ||
        !read_word(&text, label->id, sizeof label->id) ||
        !read_word(&text, label->check, sizeof label->check) ||
        !read_word(&text, label->name, sizeof label->name))
        return false;

    /* A fourth word is the layout key if it ends the line, and the layout seal if a layout follows
     * it. */
    if (*text != ' ')
        return true;
    if (!read_word(&text, word, sizeof word))
        return false;

    label->kind = *text == ' ' ? CIPHER_JOINED : CIPHER_UPLOAD;
    label->layout = label->kind == CIPHER_JOINED ? text + 1 : NULL;
    memcpy(label->layout ? label->layout_seal : label->layout_key, word, sizeof word);
    return true;
}

static const char *find(const struct meta *meta, const char *header)
{
    size_t len;
    return stored_headers_find(meta->headers, header, &len);
}

bool cipher_label_read(struct cipher_label *label, const struct meta *meta)
{
    const char *text = find(meta, STORED_ENCRYPTED);
    if (!text)
        return false;

    const char *indexed = find(meta, INDEXED_LABEL);
    return cipher_label_parse(label, indexed ? indexed : text);
}

bool meta_is_encrypted(const struct meta *meta)
{
    return find(meta, STORED_ENCRYPTED) != NULL;
}

bool meta_has_store_key(const struct meta *meta)
{
    const char *label = find(meta, STORED_ENCRYPTED);
    return label && *label == '2';
}

uint64_t meta_client_size(const struct meta *meta)
{
    struct cipher_label label;
    uint64_t size;
    if (!meta_is_encrypted(meta))
        return meta->stored_size;

    /* A layout starts with the plain size. Without a layout, the object has a single segment. */
    if (cipher_label_read(&label, meta) && label.layout && decimal_next(&label.layout, &size))
        return size;
    return segment_plain_size(meta->stored_size);
}

/* --- Verifying --- */

bool cipher_label_has_name(const struct cipher_label *label, const struct key *name)
{
    unsigned char digest[NAME_DIGEST_SIZE];
    return digest_name(name, digest) && !memcmp(digest, label->name, sizeof digest);
}

bool cipher_label_segments(const struct cipher_label *label, uint64_t stored,
                           struct segment_cursor *cursor)
{
    if (label->kind == CIPHER_JOINED)
        return segments_read_layout(cursor, label->layout, stored);
    *cursor = segments_single(segment_plain_size(stored));
    return label->kind == CIPHER_SINGLE && segment_stored_size(cursor->segment.size) == stored;
}

enum cipher_verdict cipher_label_verify(const struct cipher_label *label,
                                        const struct client_key *key, const struct key *name)
{
    struct cipher_label own = *label; /* It receives the values that this client's key yields. */
    if (!derive_check(label, key, own.check) ||
        !crypto_equal(own.check, label->check, sizeof own.check))
        return CIPHER_OTHER_KEY;
    if (!cipher_label_has_name(label, name))
        return CIPHER_OTHER_NAME;
    if (label->kind == CIPHER_SINGLE)
        return CIPHER_VALID;

    bool is_valid = derive_layout_key(&own, key, name);
    if (is_valid && label->kind == CIPHER_UPLOAD)
        is_valid = crypto_equal(own.layout_key, label->layout_key, sizeof own.layout_key);
    else if (is_valid)
        is_valid = derive_layout_seal(&own) &&
                   crypto_equal(own.layout_seal, label->layout_seal, sizeof own.layout_seal);
    explicit_bzero(own.layout_key, sizeof own.layout_key);
    return is_valid ? CIPHER_VALID : CIPHER_ALTERED;
}
