/* Encrypts and decrypts frames with OpenSSL, and checks that they arrive in the expected order. */
#include "common/encryption/frames.h"

#include <assert.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"

enum { FORMAT = 1, AT_LAST = 1, AT_PART = 2, AT_LENGTH = 4, AT_ID = 8, AT_SALT = 24 };
enum { SALT_SIZE = 16, NONCE_SIZE = 12 };

struct frames {
    struct client_key key;
    struct key name;
    unsigned char salt[OBJECT_ID_SIZE + SALT_SIZE]; /* The object's ID, and the segment's salt. */
    EVP_CIPHER_CTX *cipher;
    enum { BEFORE_FIRST, IN_SEGMENT, BETWEEN_SEGMENTS, AFTER_LAST } state;
    uint64_t index; /* The position of the next frame in its segment. */
    unsigned part;  /* The part number of the previous frame. */
    bool has_layout;
    struct segment_cursor expected;
};

struct frames *frames_new(const struct client_key *key, const struct key *name,
                          const unsigned char id[OBJECT_ID_SIZE])
{
    assert(key->is_set);
    struct frames *frames = xcalloc(1, sizeof *frames);
    frames->cipher = allocated(EVP_CIPHER_CTX_new());
    frames->key = *key;
    frames->name = *name;
    memcpy(frames->salt, id, OBJECT_ID_SIZE);
    return frames;
}

void frames_free(struct frames *frames)
{
    if (!frames)
        return;
    EVP_CIPHER_CTX_free(frames->cipher);
    explicit_bzero(&frames->key, sizeof frames->key);
    free(frames);
}

static void put_number(unsigned char *at, size_t len, uint64_t number)
{
    for (; len; number >>= 8)
        at[--len] = (unsigned char)number;
}

bool frame_read_head(struct frame_head *head, const unsigned char *frame)
{
    uint32_t part = (uint32_t)big_endian_decode(frame + AT_PART, 2);
    uint32_t length = (uint32_t)big_endian_decode(frame + AT_LENGTH, 4);
    *head = (struct frame_head){frame[AT_LAST], part, length, frame + AT_ID};
    return frame[0] == FORMAT && frame[AT_LAST] <= 1 &&
           (head->is_last ? head->length <= FRAME_TEXT : head->length == FRAME_TEXT);
}

/* A frame has no magic number, but its ID and salt are 32 random bytes, so this counts their
 * different values. Random bytes have fewer than 20 with a probability below one in a hundred
 * million. A first frame that is not full must also be the entire file. */
bool frames_are_likely(const unsigned char *start, int64_t size)
{
    struct frame_head head;
    unsigned values = 0;
    if (!frame_read_head(&head, start))
        return false;

    for (const unsigned char *at = head.id; at < start + FRAME_HEAD; at++)
        values += !memchr(head.id, *at, (size_t)(at - head.id));
    return values >= 20 && (head.length == FRAME_TEXT ||
                            (head.is_last && (int64_t)head.length + FRAME_OVERHEAD == size));
}

/* Derives the key of the segment whose salt is in `frames`, and gives it to the cipher. */
static bool begin_segment(struct frames *frames, bool encrypts)
{
    const struct derivation how = {"larder frames 1", frames->salt, sizeof frames->salt,
                                   frames->name.bytes, frames->name.len};
    unsigned char key[CLIENT_KEY_SIZE];
    bool ok = client_key_derive(frames->key.bytes, &how, key, sizeof key) &&
              EVP_CipherInit_ex2(frames->cipher, EVP_aes_256_gcm(), key, NULL, encrypts, NULL);
    explicit_bzero(key, sizeof key);
    return ok;
}

/* Encrypts or decrypts the next frame in place, and advances the position in the segment. */
static bool transform(struct frames *frames, unsigned char *frame, size_t len, bool encrypts)
{
    EVP_CIPHER_CTX *cipher = frames->cipher;
    unsigned char nonce[NONCE_SIZE], *text = frame + FRAME_HEAD, *tag = text + len;
    int unused;
    put_number(nonce, sizeof nonce, frames->index);
    frames->index++;

    /* The head is authenticated, but only the text is encrypted. */
    if (!EVP_CipherInit_ex2(cipher, NULL, NULL, nonce, encrypts, NULL) ||
        !EVP_CipherUpdate(cipher, NULL, &unused, frame, FRAME_HEAD) ||
        !EVP_CipherUpdate(cipher, text, &unused, text, (int)len))
        return false;

    if (encrypts)
        return EVP_CipherFinal_ex(cipher, tag, &unused) > 0 &&
               EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_GET_TAG, FRAME_TAG, tag) > 0;
    return EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_SET_TAG, FRAME_TAG, tag) > 0 &&
           EVP_CipherFinal_ex(cipher, tag, &unused) > 0;
}

bool frames_seal(struct frames *frames, unsigned char *frame, size_t len, unsigned part,
                 bool is_last)
{
    assert(frames->state != AFTER_LAST && (is_last ? len <= FRAME_TEXT : len == FRAME_TEXT));

    if (frames->state == BEFORE_FIRST) {
        if (RAND_bytes(frames->salt + OBJECT_ID_SIZE, SALT_SIZE) != 1)
            return false;
        if (!begin_segment(frames, true))
            return false;
    }
    frames->state = is_last ? AFTER_LAST : IN_SEGMENT;

    frame[0] = FORMAT;
    frame[AT_LAST] = is_last;
    put_number(frame + AT_PART, 2, part);
    put_number(frame + AT_LENGTH, 4, len);
    memcpy(frame + AT_ID, frames->salt, sizeof frames->salt);
    return transform(frames, frame, len, true);
}

/* --- Opening --- */

void frames_expect(struct frames *frames, const struct frame_span *span)
{
    frames->has_layout = true;
    frames->expected = span->cursor;
    frames->index = span->index;
}

/*
 * Returns whether a frame with this head may come next. It must have the object's ID. Without a
 * layout, a new segment needs a higher part number. With a layout, the frame must have the
 * predicted part number, and must fit the segment's size if that is known.
 */
static bool is_expected(const struct frames *frames, const struct frame_head *head)
{
    const struct segment *segment = &frames->expected.segment;
    if (frames->state == AFTER_LAST || memcmp(head->id, frames->salt, OBJECT_ID_SIZE) != 0)
        return false;
    if (!frames->has_layout)
        return frames->state != BETWEEN_SEGMENTS || head->part > frames->part;

    uint64_t end = frames->index * FRAME_TEXT + head->length;
    return head->part == segment->part &&
           (!frames->expected.has_size ||
            (head->is_last ? end == segment->size : end < segment->size));
}

bool frames_open(struct frames *frames, unsigned char *frame)
{
    struct frame_head head;
    if (!frame_read_head(&head, frame) || !is_expected(frames, &head))
        return false;

    if (frames->state != IN_SEGMENT) {
        memcpy(frames->salt + OBJECT_ID_SIZE, frame + AT_SALT, SALT_SIZE);
        if (!begin_segment(frames, false))
            return false;
    }

    if (!transform(frames, frame, head.length, false))
        return false;

    frames->part = head.part;
    frames->state = IN_SEGMENT;
    if (head.is_last) {
        /* The part number 0 means a single PUT, which has only one segment. */
        bool continues = frames->has_layout ? segments_next(&frames->expected) : head.part != 0;
        frames->state = continues ? BETWEEN_SEGMENTS : AFTER_LAST;
        frames->index = 0;
    }
    return true;
}

bool frames_may_end(const struct frames *frames)
{
    return frames->state == AFTER_LAST ||
           (frames->state == BETWEEN_SEGMENTS && !frames->has_layout);
}
