/* Encrypts and decrypts a text with a password, in the format of mc_cipher.h. */
#include "common/format/password_cipher.h"

#include "common/format/mc_cipher.h"

bool password_encrypt(const char *password, const struct buf *text, struct buf *out)
{
    struct mc_key key;
    if (!mc_key_choose(&key) || !mc_key_derive(&key, password))
        return false;
    return mc_encrypt(&key, text, out);
}

bool password_decrypt(const char *password, const struct buf *message, struct buf *out)
{
    struct mc_key key;
    if (!mc_key_read(&key, message) || !mc_key_derive(&key, password))
        return false;
    return mc_decrypt(&key, message, out);
}
