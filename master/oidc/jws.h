/* Verifies the signature of a token (RFC 7515) with libjose. Any thread may verify. */
#pragma once

struct buf;
struct json;

#define JWS_ALGORITHMS "RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384 or ES512"

/* A token's three parts, in base64url, and two members of its header. `key_id` may be NULL. */
struct jws {
    const char *header, *payload, *signature;
    const char *algorithm, *key_id;
};

/* Loads libjose. Call it once, before the others. On failure, it appends the reason to `why`. */
[[nodiscard]] bool jws_setup(struct buf *why);

/* Returns whether the algorithm is one of JWS_ALGORITHMS, all of which are asymmetric. */
[[nodiscard]] bool jws_accepts(const char *algorithm);
/* Returns whether a key set (RFC 7517) has a key for any of them. */
[[nodiscard]] bool jws_has_usable_key(const struct json *key_set);

enum jws_result { JWS_VALID, JWS_NO_KEY, JWS_INVALID };
[[nodiscard]] enum jws_result jws_verify(const struct jws *jws, const struct json *key_set);
