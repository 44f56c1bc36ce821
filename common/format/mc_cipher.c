/*
 * Encrypts and decrypts the bodies in MinIO's admin API (mc_cipher.h).
 *
 * The fragments of a message are numbered from 1. The IV of a fragment is the nonce, followed by
 * its number in little-endian order. Its associated data is a byte that marks the last fragment,
 * followed by the tag of an empty fragment 0, which has no associated data and is not sent.
 */
#include "common/format/mc_cipher.h"

#include <argon2.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <string.h>

#include "common/base/alloc.h"

enum { NONCE_AT = MC_SALT_SIZE + 1, NONCE_SIZE = 8, HEADER_SIZE = NONCE_AT + NONCE_SIZE };
enum { IV_SIZE = 12, TAG_SIZE = MC_TAG_SIZE, LAST_MARK = 0x80 };
enum { KDF_KIB = 64 * 1024, KDF_LANES = 4, PBKDF2_ROUNDS = 8192 };

bool mc_key_read(struct mc_key *key, const struct buf *message)
{
    if (message->len < HEADER_SIZE || (unsigned char)message->data[MC_SALT_SIZE] >= MC_SUITES)
        return false;
    memcpy(key->salt, message->data, MC_SALT_SIZE);
    key->suite = (enum mc_suite)message->data[MC_SALT_SIZE];
    return true;
}

bool mc_key_choose(struct mc_key *key)
{
    key->suite = MC_ARGON2_AES;
    return RAND_bytes(key->salt, MC_SALT_SIZE) == 1;
}

bool mc_key_derive(struct mc_key *key, const char *password)
{
    if (key->suite == MC_PBKDF2_AES)
        return PKCS5_PBKDF2_HMAC(password, -1, key->salt, MC_SALT_SIZE, PBKDF2_ROUNDS, EVP_sha256(),
                                 MC_KEY_SIZE, key->bytes) == 1;

    /* Use argon2id_ctx(), because argon2id_hash_raw() would start a thread for each lane. */
    argon2_context context = {.out = key->bytes,
                              .outlen = MC_KEY_SIZE,
                              .pwd = (uint8_t *)password,
                              .pwdlen = (uint32_t)strlen(password),
                              .salt = key->salt,
                              .saltlen = MC_SALT_SIZE,
                              .t_cost = 1,
                              .m_cost = KDF_KIB,
                              .lanes = KDF_LANES,
                              .threads = 1,
                              .version = ARGON2_VERSION_13};
    return argon2id_ctx(&context) == ARGON2_OK;
}

struct stream {
    const struct mc_key *key;
    uint32_t number; /* The number of the next fragment. */
    unsigned char iv[IV_SIZE], associated[1 + TAG_SIZE];
};

/* Passes one fragment through an initialized cipher, for convert(). */
static bool run_cipher(EVP_CIPHER_CTX *cipher, const struct stream *stream, bool encrypts,
                       const void *from, size_t len, void *to, void *tag)
{
    int written;
    if (stream->number &&
        !EVP_CipherUpdate(cipher, NULL, &written, stream->associated, sizeof stream->associated))
        return false;
    if (len && !EVP_CipherUpdate(cipher, to, &written, from, (int)len))
        return false;

    if (!encrypts && EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_SET_TAG, TAG_SIZE, tag) <= 0)
        return false;
    if (EVP_CipherFinal_ex(cipher, tag, &written) <= 0)
        return false;
    if (encrypts && EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_GET_TAG, TAG_SIZE, tag) <= 0)
        return false;
    return true;
}

/* Encrypts the next fragment and writes `tag`, or decrypts it and checks `tag`. */
static bool convert(struct stream *stream, bool encrypts, const void *from, size_t len, void *to,
                    void *tag)
{
    const EVP_CIPHER *kind =
        stream->key->suite == MC_ARGON2_CHACHA ? EVP_chacha20_poly1305() : EVP_aes_256_gcm();
    for (unsigned i = 0; i < IV_SIZE - NONCE_SIZE; i++)
        stream->iv[NONCE_SIZE + i] = (unsigned char)(stream->number >> 8 * i);

    EVP_CIPHER_CTX *cipher = allocated(EVP_CIPHER_CTX_new());
    bool ok = false;
    if (EVP_CipherInit_ex2(cipher, kind, stream->key->bytes, stream->iv, encrypts, NULL))
        ok = run_cipher(cipher, stream, encrypts, from, len, to, tag);
    EVP_CIPHER_CTX_free(cipher);

    stream->number++;
    return ok;
}

/* Starts a stream, and computes the tag of fragment 0, which is part of all associated data. */
static bool begin(struct stream *stream, const struct mc_key *key, const void *nonce)
{
    *stream = (struct stream){.key = key};
    memcpy(stream->iv, nonce, NONCE_SIZE);
    return convert(stream, true, NULL, 0, NULL, stream->associated + 1);
}

bool mc_encrypt(const struct mc_key *key, const struct buf *text, struct buf *out)
{
    struct stream stream;
    unsigned char nonce[NONCE_SIZE];
    if (RAND_bytes(nonce, NONCE_SIZE) != 1 || !begin(&stream, key, nonce))
        return false;

    buf_add(out, key->salt, MC_SALT_SIZE);
    buf_addc(out, (char)key->suite);
    buf_add(out, nonce, NONCE_SIZE);

    for (size_t at = 0; stream.associated[0] != LAST_MARK; at += MC_FRAGMENT) {
        size_t len = text->len - at;
        if (len > MC_FRAGMENT)
            len = MC_FRAGMENT;
        else
            stream.associated[0] = LAST_MARK;

        char *to = buf_extend(out, len + TAG_SIZE);
        if (!convert(&stream, true, buf_text(text) + at, len, to, to + len))
            return false;
    }
    return true;
}

bool mc_decrypt(const struct mc_key *key, const struct buf *message, struct buf *out)
{
    struct stream stream;
    if (message->len < HEADER_SIZE || !begin(&stream, key, message->data + NONCE_AT))
        return false;

    for (size_t at = HEADER_SIZE; stream.associated[0] != LAST_MARK; at += MC_FRAGMENT + TAG_SIZE) {
        if (message->len - at < TAG_SIZE)
            return false;
        size_t len = message->len - at - TAG_SIZE;
        if (len > MC_FRAGMENT)
            len = MC_FRAGMENT;
        else
            stream.associated[0] = LAST_MARK;

        char *from = message->data + at, *to = buf_extend(out, len);
        if (!convert(&stream, false, from, len, to, from + len))
            return false;
    }
    return true;
}

/* Decrypts the fragment that has been collected, and passes its text to `write`. */
static bool pass_fragment(struct mc_download *download, unsigned char mark)
{
    const size_t header_size = 1 + MC_KEY_SIZE;
    const char nonce[NONCE_SIZE] = {};
    struct mc_key key = {.suite = MC_ARGON2_AES};
    struct stream stream;
    memcpy(key.bytes, download->bytes + 1, MC_KEY_SIZE);
    if (download->len < header_size + TAG_SIZE || download->bytes[0] != 1 ||
        download->fragments == UINT32_MAX)
        return false;
    if (!begin(&stream, &key, nonce))
        return false;

    char *text = download->bytes + header_size;
    size_t len = download->len - header_size - TAG_SIZE;
    stream.number = ++download->fragments;
    stream.associated[0] = mark;
    download->len = header_size;
    if (!convert(&stream, false, text, len, text, text + len))
        return false;

    return download->write(download->arg, text, len);
}

bool mc_download_add(struct mc_download *download, const char *data, size_t len)
{
    for (size_t taken; len; data += taken, len -= taken) {
        /*
         * A full buffer is decrypted only once more bytes arrive, because it might be the last
         * fragment.
         */
        if (download->len == sizeof download->bytes && !pass_fragment(download, 0))
            return false;

        size_t room = sizeof download->bytes - download->len;
        taken = len < room ? len : room;
        memcpy(download->bytes + download->len, data, taken);
        download->len += taken;
    }
    return true;
}

bool mc_download_end(struct mc_download *download)
{
    return pass_fragment(download, LAST_MARK);
}
