/* Converts an off-site token to and from its text. */
#include "tools/larder/offsite/token.h"

#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/text.h"

static struct json *decode(const char *at)
{
    SCOPED_BUF digits = {}, bytes = {};
    for (; *at; at++)
        if (!strchr(" \t\r\n", *at))
            buf_addc(&digits, *at);

    char *to = buf_extend(&bytes, digits.len);
    long len = base64_decode(to, digits.len, buf_text(&digits), digits.len);
    return len < 0 ? NULL : json_parse(to, (size_t)len, NULL);
}

static bool is_word(const char *text)
{
    return text_is_printable_ascii(text) && !strchr(text, ' ');
}

static bool read_word(const struct json *json, const char *name, char word[OFFSITE_WORD_SIZE])
{
    return json_copy_text(json, name, word, OFFSITE_WORD_SIZE) && is_word(word);
}

static bool read_members(struct offsite_token *token, const struct json *json)
{
    const char *store = string_member(json, "store");
    if (strlen(store) != IDENTITY_SIZE || !hex_copy(token->store, store, IDENTITY_SIZE))
        return false;
    if (!read_word(json, "access_key", token->access_key) ||
        !read_word(json, "secret_key", token->secret_key))
        return false;

    buf_adds(&token->masters, string_member(json, "masters"));
    buf_adds(&token->ca, string_member(json, "ca"));
    buf_adds(&token->tag_readers, string_member(json, "tag_readers"));
    token->has_plain_disks = json_bool(json_member(json, "plain_disks"), false);
    token->restores = json_bool(json_member(json, "restores"), false) || token->tag_readers.len;

    /*
     * The last comparison checks that the access key and the secret key are both set, or both
     * empty.
     */
    return token->masters.len && is_word(buf_text(&token->masters)) &&
           !*token->access_key == !*token->secret_key;
}

const char *offsite_token_parse(struct offsite_token *token, const char *text, size_t len)
{
    SCOPED_BUF utf8 = {};
    if (!text_decode(&utf8, text, len))
        return "it cannot be converted to UTF-8";

    const char *start = strstr(buf_text(&utf8), OFFSITE_TOKEN_PREFIX);
    if (!start)
        return "it is not the output of 'larder offsite token'";

    SCOPED_JSON *json = decode(start + strlen(OFFSITE_TOKEN_PREFIX));
    return read_members(token, json) ? NULL : "it is incomplete or corrupt";
}

void offsite_token_format(const struct offsite_token *token, struct buf *out)
{
    SCOPED_BUF json = {};
    json_begin(&json);
    json_put_text(&json, "store", token->store);
    json_put_text(&json, "masters", buf_text(&token->masters));
    json_put_text(&json, "access_key", token->access_key);
    json_put_text(&json, "secret_key", token->secret_key);
    /* A release that would ignore `tag_readers` must refuse to restore with the token. */
    json_put_bool(&json, "restores", token->restores && !token->tag_readers.len);
    json_put_text(&json, "ca", buf_text(&token->ca));
    if (token->tag_readers.len)
        json_put_text(&json, "tag_readers", token->tag_readers.data);
    if (token->has_plain_disks)
        json_put_bool(&json, "plain_disks", true);
    json_close_object(&json);

    buf_adds(out, OFFSITE_TOKEN_PREFIX);
    base64_add(out, buf_text(&json), json.len);
}

void offsite_token_free(struct offsite_token *token)
{
    buf_free(&token->masters);
    buf_free(&token->ca);
    buf_free(&token->tag_readers);
    *token = (struct offsite_token){};
}
