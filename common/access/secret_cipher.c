/* Encrypts and decrypts texts with AES-256-GCM, through OpenSSL's EVP interface. */
#include "common/access/secret_cipher.h"

#include <limits.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <stdlib.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/text.h"

enum { NONCE_SIZE = 12, TAG_SIZE = 16, OVERHEAD = NONCE_SIZE + TAG_SIZE };

/* `box` has the nonce, `len` bytes of ciphertext, and the tag. */
static bool encrypt_box(const unsigned char *key, const void *text, int len, unsigned char *box)
{
    unsigned char *tag = box + NONCE_SIZE + len;
    EVP_CIPHER_CTX *cipher = allocated(EVP_CIPHER_CTX_new());
    bool ok = RAND_bytes(box, NONCE_SIZE) == 1 &&
              EVP_EncryptInit_ex2(cipher, EVP_aes_256_gcm(), key, box, NULL) &&
              EVP_EncryptUpdate(cipher, box + NONCE_SIZE, &len, text, len) &&
              EVP_EncryptFinal_ex(cipher, tag, &len) &&
              EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_GET_TAG, TAG_SIZE, tag) > 0;
    EVP_CIPHER_CTX_free(cipher);
    return ok;
}

static bool decrypt_box(const unsigned char *key, unsigned char *box, int len, void *text)
{
    unsigned char *tag = box + NONCE_SIZE + len;
    EVP_CIPHER_CTX *cipher = allocated(EVP_CIPHER_CTX_new());
    bool ok = EVP_DecryptInit_ex2(cipher, EVP_aes_256_gcm(), key, box, NULL) &&
              EVP_DecryptUpdate(cipher, text, &len, box + NONCE_SIZE, len) &&
              EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_SET_TAG, TAG_SIZE, tag) > 0 &&
              EVP_DecryptFinal_ex(cipher, tag, &len) > 0;
    EVP_CIPHER_CTX_free(cipher);
    return ok;
}

bool secret_encrypt_with(const struct cluster_secret *secret, struct buf *out, const char *purpose,
                         const struct buf *text)
{
    unsigned char key[SECRET_DERIVED_SIZE];
    if (text->len >= INT_MAX || !secret_derive_from(secret, purpose, key))
        return false;

    unsigned char *box = xmalloc(text->len + OVERHEAD);
    bool ok = encrypt_box(key, buf_text(text), (int)text->len, box);
    if (ok)
        base64_add(out, box, text->len + OVERHEAD);
    free(box);
    return ok;
}

enum decrypted secret_decrypt_with(const struct cluster_secret *secret, struct buf *out,
                                   const char *purpose, const char *encrypted, size_t len)
{
    buf_clear(out);
    if (len <= OVERHEAD || len >= INT_MAX)
        return DECRYPT_FAILED;

    unsigned char *box = xmalloc(len);
    int size = (int)base64_decode((char *)box, len, encrypted, len) - OVERHEAD;
    char *text = NULL;
    if (size >= 0)
        text = buf_extend(out, (size_t)size);

    unsigned char key[SECRET_DERIVED_SIZE];
    enum decrypted result = DECRYPT_FAILED;
    if (text && secret_derive_from(secret, purpose, key) && decrypt_box(key, box, size, text))
        result = DECRYPTED;
    else if (text && secret_derive_previous(purpose, key) && decrypt_box(key, box, size, text))
        result = DECRYPTED_PREVIOUS;
    else
        buf_clear(out);

    free(box);
    return result;
}

bool secret_encrypt(struct buf *out, const char *purpose, const struct buf *text)
{
    return secret_encrypt_with(secret_of_process(), out, purpose, text);
}

enum decrypted secret_decrypt(struct buf *out, const char *purpose, const char *encrypted,
                              size_t len)
{
    return secret_decrypt_with(secret_of_process(), out, purpose, encrypted, len);
}
