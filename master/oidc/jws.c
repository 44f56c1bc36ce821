/*
 * Verifies the signature of a token with libjose.
 *
 * libjose is loaded on demand, because it initializes OpenSSL as soon as it is loaded. If it were
 * linked, every program would start more slowly, and http_tls_init() would come too late.
 *
 * libjose supports far more than a token may use. It therefore gets only one signature and one key
 * at a time, and of the key only the public numbers.
 */
#include "master/oidc/jws.h"

#include <dlfcn.h>
#include <jose/jws.h>
#include <stdcountof.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/http/http_tls.h"

#define LIBRARY "libjose.so.0"

enum {
    TRIES_MAX = 4,     /* The number of keys that are tried for one token. */
    MODULUS_MIN = 342, /* The length of 2,048 bits in base64url. */
};

static const struct algorithm {
    const char *name, *key_type, *curve;
} algorithms[] = {{"RS256", "RSA", ""},     {"RS384", "RSA", ""},     {"RS512", "RSA", ""},
                  {"PS256", "RSA", ""},     {"PS384", "RSA", ""},     {"PS512", "RSA", ""},
                  {"ES256", "EC", "P-256"}, {"ES384", "EC", "P-384"}, {"ES512", "EC", "P-521"}};
enum { ALGORITHMS = countof(algorithms) };

/* libjose's function that verifies a signature, once load_library() has found it. */
static typeof(&jose_jws_ver) verify;
static jose_cfg_t *quiet; /* Without this configuration, libjose prints its errors. */

static void ignore_error(void *, const char *, int, uint64_t, const char *, va_list)
{
}

/* Looks up a function of the library, with the type that its header declares. */
#define FIND(library, name) ((typeof(&(name)))dlsym(library, #name))

static bool load_library(void)
{
    void *library = dlopen(LIBRARY, RTLD_NOW);
    if (!library)
        return false;

    verify = FIND(library, jose_jws_ver);
    if (!verify || !FIND(library, jose_cfg) || !FIND(library, jose_cfg_set_err_func))
        return false;

    quiet = FIND(library, jose_cfg)();
    if (!quiet)
        return false;
    FIND(library, jose_cfg_set_err_func)(quiet, ignore_error, NULL);
    return true;
}

bool jws_setup(struct buf *why)
{
    http_tls_init();
    if (load_library())
        return true;

    buf_adds(why,
             "cannot load " LIBRARY ", which verifies the tokens. Install the package libjose0");
    return false;
}

static const struct algorithm *find_algorithm(const char *name)
{
    for (size_t i = 0; name && i < ALGORITHMS; i++)
        if (!strcmp(name, algorithms[i].name))
            return &algorithms[i];
    return NULL;
}

bool jws_accepts(const char *algorithm)
{
    return find_algorithm(algorithm) != NULL;
}

static bool lacks_or_has(const struct json *key, const char *name, const char *value)
{
    return json_is_absent(json_member(key, name)) || json_has_text(json_member(key, name), value);
}

/* Returns whether a key of the issuer (RFC 7517) may verify signatures of this algorithm. */
static bool suits(const struct json *key, const struct algorithm *algorithm)
{
    if (strcmp(string_member(key, "kty"), algorithm->key_type) != 0)
        return false;

    bool has_right_size = *algorithm->curve ? !strcmp(string_member(key, "crv"), algorithm->curve)
                                            : strlen(string_member(key, "n")) >= MODULUS_MIN;
    return has_right_size && lacks_or_has(key, "alg", algorithm->name) &&
           lacks_or_has(key, "use", "sig") && lacks_or_has(key, "key_ops", "verify");
}

bool jws_has_usable_key(const struct json *key_set)
{
    const struct json *keys = json_member(key_set, "keys");

    /* Try every pair of a key and an algorithm. */
    for (size_t i = 0; i < json_count(keys) * ALGORITHMS; i++)
        if (suits(json_item(keys, i / ALGORITHMS), &algorithms[i % ALGORITHMS]))
            return true;
    return false;
}

static bool is_signed_by(const struct jws *jws, const struct json *key)
{
    static const char *const public_members[] = {"kty", "n", "e", "crv", "x", "y"};
    SCOPED_BUF text = {};

    json_begin(&text);
    json_open_object(&text, "jws");
    json_put_text(&text, "protected", jws->header);
    json_put_text(&text, "payload", jws->payload);
    json_put_text(&text, "signature", jws->signature);
    json_close_object(&text);

    json_open_object(&text, "key");
    for (size_t i = 0; i < countof(public_members); i++)
        if (*string_member(key, public_members[i]))
            json_put_text(&text, public_members[i], string_member(key, public_members[i]));
    json_close_object(&text);
    json_close_object(&text);

    SCOPED_JSON *both = json_parse(text.data, text.len, NULL);
    /* A struct json is jansson's json_t, which libjose uses too. */
    return both && verify(quiet, (const json_t *)json_member(both, "jws"), NULL,
                          (const json_t *)json_member(both, "key"), false);
}

enum jws_result jws_verify(const struct jws *jws, const struct json *key_set)
{
    const struct algorithm *algorithm = find_algorithm(jws->algorithm);
    const struct json *keys = json_member(key_set, "keys");
    size_t tries = 0;

    for (size_t i = 0; algorithm && i < json_count(keys) && tries < TRIES_MAX; i++) {
        const struct json *key = json_item(keys, i);
        if (!suits(key, algorithm) || (jws->key_id && !lacks_or_has(key, "kid", jws->key_id)))
            continue;
        if (is_signed_by(jws, key))
            return JWS_VALID;
        tries++;
    }
    return tries ? JWS_INVALID : JWS_NO_KEY;
}
