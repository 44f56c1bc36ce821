/* Keeps the list of fingerprints, without any I/O; see revocations.h. */
#include "tools/larder/server/security/revocations.h"

#include <string.h>
#include <strings.h>

#include "common/access/secret.h"
#include "common/base/buf.h"
#include "common/base/hashes/crypto.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/text.h"
#include "tools/larder/server/security/certificates.h"

enum ca_request revocations_find_request(const struct buf *secret)
{
    SCOPED_BUF text = {};
    size_t len = strlen(NEW_CA_PREFIX);
    if (!secret_normalize(&text, secret) || strncasecmp(buf_text(&text), NEW_CA_PREFIX, len) != 0)
        return CA_KEPT;
    return text.len - len < CA_SECRET_MIN ? CA_SECRET_TOO_SHORT : CA_REPLACED;
}

bool revocations_is_disguised(const struct revocations *list, const struct buf *secret,
                              const struct buf *last)
{
    SCOPED_BUF text = {}, rest = {};
    if (revocations_find_request(secret) == CA_KEPT || !secret_normalize(&text, secret))
        return false;

    buf_add(&rest, text.data + strlen(NEW_CA_PREFIX), text.len - strlen(NEW_CA_PREFIX));
    return revocations_are_same(&rest, last) || revocations_have(list, &rest);
}

/* The plain SHA-256 of a cluster secret is the key of its signatures, so this uses an HMAC. */
bool revocations_fingerprint(const struct buf *secret, char hex[FINGERPRINT_LENGTH + 1])
{
    static const char purpose[] = "revoked";
    unsigned char digest[SHA256_SIZE];
    SCOPED_BUF text = {};
    bool ok = secret_normalize(&text, secret) && text.len &&
              crypto_hmac(CRYPTO_SHA256, purpose, strlen(purpose), text.data, text.len, digest);
    if (ok)
        hex_encode(hex, digest, FINGERPRINT_LENGTH / 2);
    return ok;
}

static bool has_fingerprint(const struct revocations *list, const char *hex)
{
    for (const char *at = list->hex; *at; at += FINGERPRINT_LENGTH)
        if (memcmp(at, hex, FINGERPRINT_LENGTH) == 0)
            return true;
    return false;
}

static void add_fingerprint(struct revocations *list, const char *hex)
{
    size_t len = strlen(list->hex);
    if (has_fingerprint(list, hex))
        return;

    /* If the list is full, drop the oldest fingerprint. */
    if (len == sizeof list->hex - 1) {
        len -= FINGERPRINT_LENGTH;
        memmove(list->hex, list->hex + FINGERPRINT_LENGTH, len);
    }

    memcpy(list->hex + len, hex, FINGERPRINT_LENGTH);
    list->hex[len + FINGERPRINT_LENGTH] = 0;
}

bool revocations_are_same(const struct buf *secret, const struct buf *other)
{
    SCOPED_BUF first = {}, second = {};
    return secret_normalize(&first, secret) && secret_normalize(&second, other) &&
           buf_equal(&first, &second);
}

bool revocations_have(const struct revocations *list, const struct buf *secret)
{
    char hex[FINGERPRINT_LENGTH + 1];
    return revocations_fingerprint(secret, hex) && has_fingerprint(list, hex);
}

void revocations_add(struct revocations *list, const struct buf *former, const struct buf *present)
{
    char hex[FINGERPRINT_LENGTH + 1];
    if (!revocations_are_same(former, present) && revocations_fingerprint(former, hex))
        add_fingerprint(list, hex);
}

bool revocations_have_ca(const struct revocations *list, const struct buf *ca)
{
    SCOPED_BUF key = {};
    return certificates_public_key(ca, &key) && revocations_have(list, &key);
}

void revocations_add_ca(struct revocations *list, const struct buf *former,
                        const struct buf *present)
{
    SCOPED_BUF former_key = {}, key = {};
    if (certificates_public_key(former, &former_key) && certificates_public_key(present, &key))
        revocations_add(list, &former_key, &key);
}

void revocations_merge(struct revocations *list, const struct revocations *other)
{
    for (const char *at = other->hex; *at; at += FINGERPRINT_LENGTH)
        add_fingerprint(list, at);
}

bool revocations_read(struct revocations *list, const struct json *object)
{
    return json_copy_text(object, "revoked", list->hex, sizeof list->hex) &&
           !list->hex[strspn(list->hex, "0123456789abcdef")] &&
           strlen(list->hex) % FINGERPRINT_LENGTH == 0;
}

void revocations_format(const struct revocations *list, struct buf *out)
{
    if (list->hex[0])
        json_put_text(out, "revoked", list->hex);
}
