/* Converts the join token to and from JSON. */
#include "tools/larder/server/joining/token.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "common/base/files/file_advice.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/text.h"
#include "common/format/network/address.h"
#include "tools/larder/terminal/output.h"

#define MARK "\"larder_token\""

enum { FORMAT = 1 };

static const char not_a_token[] = "it is not a complete token. Use the output of 'larder token', "
                                  "or the file security/token from a machine of the store";

/* The secret is in base64, because its file may be binary. */
static bool read_secret(struct buf *secret, const char *text)
{
    size_t len = strlen(text);
    long decoded = base64_decode(buf_extend(secret, len), len, text, len);
    buf_truncate(secret, decoded > 0 ? (size_t)decoded : 0);
    return decoded > 0;
}

static bool read_members(struct token *token, const struct json *json)
{
    const char *master = string_member(json, "master");
    int64_t replicas = json_int(json_member(json, "replicas"), 0);
    if (!roster_read_id(json_member(json, "store"), token->store) || replicas < 1 ||
        replicas > PLACEMENT_BEST_MAX)
        return false;

    token->replicas = (unsigned)replicas;
    token->fixed_replicas = json_bool(json_member(json, "fixed_replicas"), false);
    token->tls = json_bool(json_member(json, "tls"), false);
    token->minio_root = json_bool(json_member(json, "minio_root"), false);
    token->minio_options = json_bool(json_member(json, "minio_options"), false);
    token->minio_openid = json_bool(json_member(json, "minio_openid"), false);
    token->minio_openid_full = json_bool(json_member(json, "minio_openid_full"), false);
    token->has_secrets_dir = json_bool(json_member(json, "has_secrets_dir"), false);

    buf_adds(&token->ca, string_member(json, "ca"));
    buf_adds(&token->ca_key, string_member(json, "ca_key"));
    token->roster = roster_read(json_member(json, "roster"));
    return (token->roster || !json_member(json, "roster")) &&
           !address_volume_name(master, strlen(master), token->master) &&
           revocations_read(&token->revoked, json) &&
           read_secret(&token->secret, string_member(json, "secret")) &&
           member_volumes_parse(&token->volumes, json_member(json, "volumes"));
}

/* Ignores any text around the token, such as the greeting of a remote shell. */
static struct json *parse_json(const char *text, size_t len)
{
    struct json *json = json_parse(text, len, NULL);
    const char *mark = memmem(text, len, MARK, strlen(MARK));
    if (json || !mark)
        return json;

    const char *first = memrchr(text, '{', (size_t)(mark - text));
    const char *last = memrchr(mark, '}', len - (size_t)(mark - text));
    return first && last ? json_parse(first, (size_t)(last - first) + 1, NULL) : NULL;
}

const char *token_parse(struct token *token, const char *text, size_t len)
{
    SCOPED_BUF decoded = {};
    SCOPED_JSON *json = NULL;
    if (text_decode(&decoded, text, len))
        json = parse_json(buf_text(&decoded), decoded.len);

    int64_t format = json_int(json_member(json, "larder_token"), 0);
    if (format > FORMAT)
        return "a newer release of larder made it. Upgrade larder on this machine";
    if (format != FORMAT || !read_members(token, json))
        return not_a_token;
    return NULL;
}

bool token_check_arguments(int argc, char *const *argv)
{
    for (int i = 1; i < argc; i++) {
        /* The shell may have removed the quotes from the name of the token's first member. */
        if (!strstr(argv[i], "larder_token\":") && !strstr(argv[i], "larder_token:"))
            continue;
        output_error("the token itself cannot be an argument, because other users can see the "
                     "command line. Pipe it into 'larder join', or save it in a file, and give "
                     "'--token FILE'");
        return false;
    }
    return true;
}

bool token_read(struct token *token, const char *path)
{
    SCOPED_BUF text = {};
    enum status st = durable_read(AT_FDCWD, path, &text);
    const char *why = not_a_token;
    if (st == ST_OK)
        why = token_parse(token, buf_text(&text), text.len);
    else if (st != ST_CORRUPT)
        why = file_advice_unreadable(path, errno);

    if (why)
        output_file_error("cannot use the token", file_advice_secret_name(path), why);
    return !why;
}

bool token_try_read(struct token *token, const char *path)
{
    SCOPED_BUF text = {};
    return !durable_read(AT_FDCWD, path, &text) && !token_parse(token, buf_text(&text), text.len);
}

bool token_is_revoked(const struct token *token, const struct revocations *list)
{
    return revocations_have(list, &token->secret) || revocations_have_ca(list, &token->ca);
}

bool token_file_is_revoked(const char *path, const struct revocations *list)
{
    struct token token = {};
    bool is_revoked =
        list->hex[0] && token_try_read(&token, path) && token_is_revoked(&token, list);
    token_free(&token);
    return is_revoked;
}

void token_format(const struct token *token, struct buf *out)
{
    SCOPED_BUF secret = {};
    base64_add(&secret, buf_text(&token->secret), token->secret.len);

    json_begin(out);
    json_put_int(out, "larder_token", FORMAT);
    json_put_text(out, "store", token->store);
    json_put_text(out, "master", token->master);
    json_put_bool(out, "tls", token->tls);
    if (token->minio_root)
        json_put_bool(out, "minio_root", true);
    if (token->minio_options)
        json_put_bool(out, "minio_options", true);
    if (token->minio_openid)
        json_put_bool(out, "minio_openid", true);
    if (token->minio_openid_full)
        json_put_bool(out, "minio_openid_full", true);
    if (token->has_secrets_dir)
        json_put_bool(out, "has_secrets_dir", true);
    revocations_format(&token->revoked, out);
    json_break(out);

    json_put_uint(out, "replicas", token->replicas);
    json_put_bool(out, "fixed_replicas", token->fixed_replicas);
    json_break(out);
    member_volumes_format(&token->volumes, out);
    json_break(out);
    if (token->roster) {
        roster_format(token->roster, "roster", out);
        json_break(out);
    }

    json_put_text(out, "secret", buf_text(&secret));
    json_break(out);
    json_put_bytes(out, "ca", buf_text(&token->ca), token->ca.len);
    json_break(out);
    json_put_bytes(out, "ca_key", buf_text(&token->ca_key), token->ca_key.len);
    json_close_object(out);
    json_break(out);
}

void token_free(struct token *token)
{
    buf_free(&token->secret);
    buf_free(&token->ca);
    buf_free(&token->ca_key);
    member_volumes_free(&token->volumes);
    roster_free(token->roster);
    memset(token, 0, sizeof *token);
}
