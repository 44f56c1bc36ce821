/* Parses the responses of etcd's JSON gateway. etcd_response.h describes the format. */
#include "common/format/etcd_response.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/text.h"

/* Parses a 64-bit number, which etcd writes as a string and omits if it is 0. */
static bool parse_number(const struct json *object, const char *name, int64_t *to)
{
    const struct json *value = json_member(object, name);
    const char *text = json_text(value);
    char *end;

    /*
     * A missing member and a plain integer are valid too. Only an integer gives the same result
     * with both fallbacks.
     */
    if (!text) {
        *to = json_int(value, 0);
        return !value || json_int(value, -1) == *to;
    }

    errno = 0;
    *to = strtoll(text, &end, 10);
    return *text && !*end && errno == 0;
}

/* Decodes a base64 member into a new NUL-terminated buffer. The caller must free *to, even after a
 * failure. */
static enum status parse_bytes(const struct json *object, const char *name, char **to, size_t *len)
{
    const struct json *value = json_member(object, name);
    const char *text = json_text(value);
    size_t text_len = text ? strlen(text) : 0;
    *len = 0;
    if (value && !text)
        return ST_PEER;

    *to = xmalloc(text_len / 4 * 3 + 1);
    long n = text_len ? base64_decode(*to, text_len / 4 * 3, text, text_len) : 0;
    *len = n > 0 ? (size_t)n : 0;
    (*to)[*len] = 0;
    return text_len && !*len ? ST_PEER : ST_OK;
}

/* Parses a key-value pair. After a failure, *kv keeps what was parsed, so that etcd_response_free()
 * can free it. */
static enum status parse_kv(struct etcd_kv *kv, const struct json *json)
{
    enum status st = parse_bytes(json, "key", &kv->key, &kv->key_len);
    if (!st)
        st = parse_bytes(json, "value", &kv->value, &kv->value_len);
    if (st)
        return st;

    bool valid = kv->key_len && parse_number(json, "create_revision", &kv->create_revision) &&
                 parse_number(json, "mod_revision", &kv->mod_revision) &&
                 parse_number(json, "lease", &kv->lease);
    return valid ? ST_OK : ST_PEER;
}

/* Appends the key-value pairs of a range to the response. */
static enum status parse_range(struct etcd_response *response, const struct json *range)
{
    const struct json *kvs = json_member(range, "kvs");
    size_t count = json_count(kvs);
    response->more = response->more || json_bool(json_member(range, "more"), false);
    if (!count)
        return ST_OK;

    response->kvs = xreallocarray(response->kvs, response->count + count, sizeof *response->kvs);
    for (size_t i = 0; i < count; i++) {
        struct etcd_kv *kv = &response->kvs[response->count++];
        memset(kv, 0, sizeof *kv);
        enum status st = parse_kv(kv, json_item(kvs, i));
        if (st)
            return st;
    }
    return ST_OK;
}

/* Returns true if the JSON is an error. The gateway has three forms, all with gRPC status codes:
 *   {"error":TEXT,"code":N}                    etcd 3.4
 *   {"code":N,"message":TEXT}                  etcd 3.5 and later
 *   {"error":{"grpc_code":N,"message":TEXT}}   streams; may have "code" instead */
static bool is_error(const struct json *json)
{
    return json_member(json, "error") ||
           (json_member(json, "code") && !json_member(json, "header"));
}

static void parse_error(struct etcd_response *response, const struct json *json)
{
    const struct json *error = json_member(json, "error");
    const struct json *from = json_member(error, "message") ? error : json;
    const char *text = json_text(json_member(from, "message"));
    if (!text)
        text = json_text(error);

    int64_t code = json_int(json_member(from, "code"), json_int(json_member(from, "grpc_code"), 0));
    response->code = code > 0 && code <= ETCD_CODE_MAX ? (int)code : ETCD_UNKNOWN;
    (void)snprintf(response->message, sizeof response->message, "%s",
                   text && *text ? text : "no reason given");
}

/* Parses a successful response. Every such response has a "header" member, so JSON without one is
 * rejected as not coming from etcd. */
static enum status parse_result(struct etcd_response *response, const struct json *json)
{
    const struct json *header = json_member(json, "header");
    const struct json *responses = json_member(json, "responses");
    enum status st = parse_range(response, json);
    for (size_t i = 0; i < json_count(responses) && !st; i++)
        st = parse_range(response, json_member(json_item(responses, i), "response_range"));
    if (st)
        return st;

    response->cluster_id = strtoull(string_member(header, "cluster_id"), NULL, 10);
    response->succeeded = json_bool(json_member(json, "succeeded"), false);
    bool valid = header && parse_number(header, "revision", &response->revision) &&
                 parse_number(json, "ID", &response->lease) &&
                 parse_number(json, "TTL", &response->ttl);
    return valid ? ST_OK : ST_PEER;
}

enum status etcd_response_parse(struct etcd_response *response, const char *text, size_t len)
{
    memset(response, 0, sizeof *response);
    SCOPED_JSON *json = json_parse(text, len, NULL);

    /* The gateway wraps the responses of gRPC streams in "result". */
    const struct json *inner = json_member(json, "result");
    if (!is_error(json))
        return parse_result(response, inner ? inner : json);
    parse_error(response, json);
    return ST_OK;
}

void etcd_response_free(struct etcd_response *response)
{
    for (size_t i = 0; i < response->count; i++) {
        free(response->kvs[i].key);
        free(response->kvs[i].value);
    }
    free(response->kvs);
    memset(response, 0, sizeof *response);
}

const struct etcd_kv *etcd_response_find(const struct etcd_response *response, const char *key)
{
    size_t len = strlen(key);
    for (size_t i = 0; i < response->count; i++)
        if (response->kvs[i].key_len == len && memcmp(response->kvs[i].key, key, len) == 0)
            return &response->kvs[i];
    return NULL;
}
