/*
 * These checks are stricter than the parser of the credentials file. They keep an argument from
 * adding words or lines to the file, and refuse names and secret keys that clients cannot send.
 */
#include "tools/larder/api/account_options.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "common/access/accounts/account_text.h"
#include "common/access/accounts/credentials.h"
#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/files/file_advice.h"
#include "common/base/loop.h"
#include "common/base/options/options.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"
#include "common/format/past_time.h"

#define S3_SCHEME "s3://"

enum { SECRET_FILE_MAX = 4096 };

/* Rounds the time up to a second. Without a zone, it is in UTC, as in the credentials file. */
static const char *parse_typed_time(const char *text, uint64_t now_ms, uint64_t *ms)
{
    const char *fault = future_time_parse(text, now_ms, IN_UTC, ms);
    if (!fault)
        *ms = (*ms + 999) / 1000 * 1000;
    return fault;
}

bool account_options_expiry(const char *label, const char *text, uint64_t *ms, struct buf *why)
{
    uint64_t now_ms = loop_wall_ms();
    const char *fault = NULL;

    if (strcasecmp(text, "never") == 0)
        *ms = EXPIRES_NEVER;
    else if (credentials_parse_time(text, ms))
        fault = *ms <= now_ms ? "is in the past" : NULL;
    else
        fault = parse_typed_time(text, now_ms, ms);

    if (fault)
        buf_addf(why, "%s: '%.100s' %s. For no expiry, write 'never'", label, options_redact(text),
                 fault);
    return !fault;
}

bool account_options_permissions(const struct option_list *words, unsigned *permissions,
                                 struct buf *why)
{
    for (size_t i = 0; i < words->count; i++) {
        const char *word = text_trim(words->items[i]);
        unsigned named = credentials_permission(word);
        if (!named) {
            buf_addf(why,
                     "'%s' is not a permission; use download, read, write, admin, keys, metrics "
                     "or ciphertext, separated by commas",
                     word);
            return false;
        }
        *permissions |= named;
    }
    return true;
}

/*
 * Sets the account's policies or groups, as `detail` says, to a list with commas. Without any
 * names, the account stays unchanged.
 */
static bool parse_names(const struct option_list *names, enum account_detail detail,
                        struct account_text *account, struct buf *why)
{
    SCOPED_BUF list = {};
    const char *fault = NULL;
    for (size_t i = 0; !fault && i < names->count; i++) {
        const char *name = text_trim(names->items[i]);
        fault = account_text_check_name(name);
        if (fault)
            buf_addf(why, "'%.100s' is not the name of a %s: %s", options_redact(name),
                     detail == DETAIL_GROUPS ? "group" : "policy", fault);
        else if (names->count > 1 || strcmp(name, NO_POLICIES) != 0)
            buf_addf(&list, "%s%s", list.len ? "," : "", name);
        account_text_set(account, detail, buf_text(&list));
    }

    return !fault;
}

bool account_options_policies(const struct option_list *names, struct account_text *account,
                              struct buf *why)
{
    return parse_names(names, DETAIL_POLICIES, account, why);
}

bool account_options_groups(const struct option_list *names, struct account_text *account,
                            struct buf *why)
{
    return parse_names(names, DETAIL_GROUPS, account, why);
}

/* Appends a space and the prefix in its stored form, such as "/photos/". Returns why the prefix is
 * invalid, or NULL. */
static const char *add_prefix(const char *text, bool is_bucket, struct buf *out)
{
    bool is_url = strncasecmp(text, S3_SCHEME, strlen(S3_SCHEME)) == 0;
    const char *path = is_url ? text + strlen(S3_SCHEME) : text + (*text == '/');
    const char *slash = strchr(path, '/');

    if (!*text || *path == '/' || strstr(path, "://") || ((is_url || is_bucket) && !*path))
        return "write it like photos/2024/ or s3://photos/";
    if (strchr(path, '*'))
        return "leave out the '*', because a prefix covers all keys that start with it (write a "
               "literal '*' as %2A)";
    if (is_bucket && slash && slash[1])
        return "separate buckets with commas, and use --prefix for a part of a bucket";
    if (is_bucket && strpbrk(path, " ;"))
        return "separate buckets with commas";

    /* Two bytes of the key are reserved for the slashes that may be added. */
    char bytes[KEY_MAX];
    long len = key_decode(bytes, KEY_MAX - 2, path, strlen(path));
    if (len < 0 || memchr(bytes, 0, (size_t)len))
        return "it is too long, or has an invalid escape (write '%' as %25)";

    buf_adds(out, " /");
    key_encode(out, bytes, (size_t)len);
    if ((is_url || is_bucket) && !slash)
        buf_addc(out, '/');
    return NULL;
}

bool account_options_prefixes(const struct option_list *items, bool are_buckets, struct buf *out,
                              struct buf *why)
{
    for (size_t i = 0; i < items->count; i++) {
        const char *text = text_trim(items->items[i]);
        const char *fault = add_prefix(text, are_buckets, out);
        if (fault) {
            buf_addf(why, "'%.100s' is not a valid %s: %s", options_redact(text),
                     are_buckets ? "bucket" : "prefix", fault);
            return false;
        }
    }
    return true;
}

/* Returns why the file cannot be read, or NULL. */
static const char *read_secret(const char *path, struct buf *content)
{
    if (strcmp(path, "-") != 0) {
        enum status st = durable_read(AT_FDCWD, path, content);
        /* ST_CORRUPT means that the file is too large. The check of its content reports that. */
        return st && st != ST_CORRUPT ? file_advice_unreadable(path, errno) : NULL;
    }

    if (isatty(STDIN_FILENO)) {
        const char *typed = getpass("Secret key: ");
        buf_adds(content, typed ? typed : "");
        return NULL;
    }

    char bytes[SECRET_FILE_MAX];
    buf_add(content, bytes, fread(bytes, 1, sizeof bytes, stdin));
    return ferror(stdin) ? strerror(errno) : NULL;
}

bool account_options_secret(const char *path, struct buf *out, struct buf *why)
{
    SCOPED_BUF content = {}, text = {};
    const char *fault = read_secret(path, &content);
    if (!fault && !text_decode(&text, buf_text(&content), content.len))
        fault = "it is in UTF-16, which this system cannot convert";
    if (!fault && strlen(buf_text(&text)) != text.len)
        fault = "it is not text";

    const char *secret = text.len ? text_trim(text.data) : "";
    if (!fault)
        fault = account_text_check_secret(secret);

    if (fault)
        buf_addf(why, "cannot use the file of --import-secret: %s", fault);
    else
        buf_adds(out, secret);
    return !fault;
}
