/*
 * Loads the user's access key and secret key from a file or the environment, and signs every HTTP
 * request with them.
 */
#include "tools/larder/terminal/access_key.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/credentials.h"
#include "common/access/signature.h"
#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/files/file_advice.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "common/http/client/http_signing.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

enum { WORD_SIZE = 1024 };

static char name[WORD_SIZE], secret[WORD_SIZE];

bool access_key_sign(const char *access_key, const char *secret_key, const char *token,
                     struct buf *lines, const struct http_head *head)
{
    /* A request that has x-amz- headers of its own includes this one, and needs them all signed. */
    if (!token && http_head_header(head, "x-amz-content-sha256"))
        return signature_sign_headers(lines, access_key, secret_key, "us-east-1", head,
                                      loop_wall_ms());

    char target[HTTP_HEAD_MAX];
    (void)snprintf(target, sizeof target, "%.*s?%.*s", (int)head->path_len, head->path,
                   (int)head->query_len, head->query);
    return signature_sign(lines, access_key, secret_key, token, head->method_name,
                          http_head_header(head, "Host"), target, loop_wall_ms());
}

static bool sign(struct buf *lines, const struct http_head *head)
{
    return access_key_sign(name, secret, NULL, lines, head);
}

/* Copies the next word of `text` to `word`, and returns the text after the word's delimiter. A word
 * ends at white space or at `stop`. A NULL `text` is treated as empty. */
static const char *read_word(char word[WORD_SIZE], const char *text, char stop)
{
    size_t len = 0;
    text = text ? text : "";
    while (text_space(text))
        text += text_space(text);
    while (text[len] && text[len] != stop && !text_space(text + len))
        len++;
    (void)snprintf(word, WORD_SIZE, "%.*s", (int)len, text);
    return text + len + (text[len] != 0);
}

static void decode_secret(void)
{
    const char *decoded = credentials_decode_secret(secret);
    memmove(secret, decoded, strlen(decoded) + 1);
}

/* Reads the first access key in a credentials file. It skips comments, and also lines that have "-"
 * as their secret key. It ignores further columns, so a line from the master's credentials file
 * works too. */
static bool read_file(const char *path)
{
    SCOPED_BUF raw = {}, text = {};
    enum status st = durable_read(AT_FDCWD, path, &raw);
    const char *why = st && st != ST_CORRUPT ? file_advice_unreadable(path, errno)
                                             : "expected a line ACCESS-KEY SECRET";

    char *rest = NULL;
    if (!st && text_decode(&text, buf_text(&raw), raw.len))
        rest = text.data;

    bool found = false;
    while (rest && !found) {
        const char *after_name = read_word(name, strsep(&rest, "\r\n"), ':');
        (void)read_word(secret, after_name, 0);
        found = *name && *name != '#' && strcmp(secret, "-") != 0;
    }
    found = found && *secret;
    decode_secret();

    if (!found)
        output_error("--credentials or LARDER_CREDENTIALS: cannot use %s: %s",
                     file_advice_secret_name(path), why);
    return found;
}

/* Sets the secret key from the value of LARDER_SECRET_KEY. Only the first word counts, so that a
 * comment or the rest of a credentials line may follow. Any other second word is probably part of
 * the secret key, and causes a warning. */
static void read_secret(const char *text)
{
    char second[WORD_SIZE];
    const char *after_secret = read_word(secret, text, 0);
    (void)read_word(second, after_secret, ',');
    if (*second && *second != '#' && !credentials_permission(second))
        output_error("only the first word of LARDER_SECRET_KEY is used. If the secret key is 'open "
                     "sesame', write it as with-spaces:open%%20sesame");
    decode_secret();
}

static bool read_environment(void)
{
    (void)read_word(name, getenv("LARDER_ACCESS_KEY"), 0);
    read_secret(getenv("LARDER_SECRET_KEY"));

    /* Either both variables must be set, or neither. */
    if (!*name == !*secret)
        return true;
    output_error("LARDER_ACCESS_KEY and LARDER_SECRET_KEY must be set together, but %s is not set",
                 *name ? "LARDER_SECRET_KEY" : "LARDER_ACCESS_KEY");
    return false;
}

bool access_key_setup(const char *path)
{
    static struct http_signer signer = {.sign = sign};
    bool ok = path ? read_file(path) : read_environment();
    if (ok && *name)
        http_signing_add(&signer);
    return ok;
}

bool access_key_is_set(void)
{
    return *name != 0;
}

const char *access_key_name(void)
{
    return name;
}

const char *access_key_secret(void)
{
    return secret;
}

/* Chooses the access key among the unexpired admins of the whole store: the one that is called
 * "admin", or else the first. */
static void keep_if_admin(void *, const struct account_line *line)
{
    const struct account *account = line->account;
    uint64_t expires_ms = account_expires_ms(account);
    if (account_is_anonymous(account) || !account_may(account, RIGHT_ADMIN, "/", 1))
        return;
    if (expires_ms && expires_ms <= loop_wall_ms())
        return;
    if (*name && strcmp(account_name(account), "admin") != 0)
        return;

    (void)snprintf(name, sizeof name, "%s", account_name(account));
    (void)snprintf(secret, sizeof secret, "%s", account_secret(account));
}

static void load_local_admin(const char *path)
{
    SCOPED_BUF text = {}, why = {};
    if (durable_read(AT_FDCWD, path, &text) ||
        credentials_scan_eager(&text, path, keep_if_admin, NULL, &why))
        *name = *secret = 0;
}

static bool sign_if_set(void *, struct buf *lines, const struct http_head *head)
{
    return *name ? sign(lines, head) : true;
}

void access_key_drop_secret(void)
{
    http_signing_override(sign_if_set, NULL);
}

void access_key_use_alone(void)
{
    if (!*name && local_config_accounts())
        load_local_admin(local_config_accounts());
    access_key_drop_secret();
}
