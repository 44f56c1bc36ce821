/* Recognizes the entries of lasting links, spells their access keys for URLs, and ties their secret
 * keys to those of their creators. A link's secret key is a random identity, followed by an HMAC of
 * the creator's secret key under that identity. */
#include "common/access/accounts/link_entry.h"

#include <ctype.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/hashes/crypto.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"

#define LINK_IN_URL "shared-link-"
static_assert(sizeof LINK_IN_URL == sizeof LINK_ENTRY);

const char *link_entry_name(const char *entry_name)
{
    return text_after_prefix(entry_name, LINK_ENTRY);
}

void link_spelling_add(struct buf *out, const char *entry_name)
{
    buf_adds(out, LINK_IN_URL);
    for (const char *at = entry_name + strlen(LINK_ENTRY); *at; at++)
        if (isalnum((unsigned char)*at) || strchr("-._", *at))
            buf_addc(out, *at);
        else
            buf_addf(out, "~%02X", (unsigned char)*at);
}

bool link_spelling_decode(char *text)
{
    if (!text_after_prefix(text, LINK_IN_URL))
        return false;

    text[strlen(LINK_ENTRY) - 1] = '#';
    for (char *at = text; (at = strchr(at, '~'));)
        *at = '%';
    return key_decode_in_place(text);
}

static bool digest_identity(const char *identity, const char *creator_secret,
                            char hex[SHA256_HEX + 1])
{
    unsigned char digest[SHA256_SIZE];
    if (!crypto_hmac(CRYPTO_SHA256, identity, IDENTITY_SIZE, creator_secret, strlen(creator_secret),
                     digest))
        return false;

    crypto_hex(digest, hex);
    return true;
}

bool link_secret_add(struct buf *out, const char *creator_secret)
{
    char identity[IDENTITY_SIZE + 1], hex[SHA256_HEX + 1];
    if (durable_new_identity(identity) || !digest_identity(identity, creator_secret, hex))
        return false;

    buf_addf(out, "%s%s", identity, hex);
    return true;
}

bool link_secret_matches(const char *secret, const char *creator_secret)
{
    char hex[SHA256_HEX + 1];
    return strlen(secret) == IDENTITY_SIZE + SHA256_HEX &&
           digest_identity(secret, creator_secret, hex) && !strcmp(secret + IDENTITY_SIZE, hex);
}
