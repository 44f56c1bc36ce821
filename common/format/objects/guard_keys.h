/*
 * Recognizes the internal objects that guard other objects: sidecars (version.h), and the settings
 * of buckets. If one of them is lost, it must not simply count as absent.
 */
#pragma once

#include <string.h>

#include "common/format/index_keys.h"
#include "common/format/objects/version.h"

static inline bool key_is_settings(const struct key *key)
{
    return key->len > strlen(KEY_SETTINGS) &&
           !memcmp(key->bytes, KEY_SETTINGS, strlen(KEY_SETTINGS));
}

static inline bool key_is_sidecar(const struct key *key)
{
    struct version_parts parts;
    return version_key_split(key->bytes, key->len, &parts) && parts.id.kind == VERSION_SIDECAR;
}

/* Returns whether the key is a client's object, or one of its versions. */
static inline bool key_is_client_object(const struct key *key)
{
    struct version_parts parts;
    (void)version_key_split(key->bytes, key->len, &parts);
    return parts.id.kind != VERSION_SIDECAR && !key_is_internal(parts.key, parts.len);
}
