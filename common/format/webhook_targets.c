/* Parses the file of webhook targets; see webhook_targets.h. */
#include "common/format/webhook_targets.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/files/file_advice.h"
#include "common/base/text.h"
#include "common/format/network/address.h"

#define LINE_FORM "write NAME URL [TOKEN], separated by spaces"

bool webhook_name_parse(char name[WEBHOOK_NAME_MAX + 1], const char *text, size_t len)
{
    if (!len || len > WEBHOOK_NAME_MAX)
        return false;
    for (size_t i = 0; i < len; i++) {
        name[i] = (char)tolower((unsigned char)text[i]);
        if (!name[i] || !strchr("abcdefghijklmnopqrstuvwxyz0123456789_-.", name[i]))
            return false;
    }
    name[len] = '\0';
    return true;
}

const struct webhook_target *webhook_targets_find(const struct webhook_targets *targets,
                                                  const char *name)
{
    for (size_t i = 0; i < targets->count; i++)
        if (!strcmp(targets->list[i].name, name))
            return &targets->list[i];
    return NULL;
}

static const char *read_url(char to[WEBHOOK_URL_MAX + 1], const char *url)
{
    struct address address;
    size_t len = strcspn(url, "#");
    if (!len)
        return "the URL is missing; " LINE_FORM;
    if (len > WEBHOOK_URL_MAX)
        return "the URL is longer than 2,047 bytes";
    if (!text_is_printable_ascii(url) || strchr(url, ' '))
        return "the URL has a space or a character that is not ASCII; percent-encode it";
    if (strncasecmp(url, "http://", 7) != 0 && strncasecmp(url, "https://", 8) != 0)
        return "the URL must begin with http:// or https://";

    size_t scheme_len = strcspn(url, ":") + strlen("://");
    size_t origin_len = scheme_len + strcspn(url + scheme_len, "/?#");
    if (memchr(url, '@', origin_len))
        return "the URL cannot have a user name or password; give 'Basic BASE64' as the token";
    const char *why = address_parse(&address, url, origin_len, ADDRESS_ANY_SCHEME);
    if (why)
        return why;
    if (!*address.host)
        return "the URL has no host";

    (void)snprintf(to, WEBHOOK_URL_MAX + 1, "%.*s", (int)len, url);
    for (size_t i = 0; i < scheme_len; i++)
        to[i] = (char)tolower((unsigned char)to[i]);
    return NULL;
}

const char *webhook_targets_add(struct webhook_targets *targets, const char *name, const char *url,
                                const char *token)
{
    struct webhook_target target = {};
    if (!webhook_name_parse(target.name, name, strlen(name)))
        return "a name must have 1 to 63 letters, digits, '_', '-' and '.'; " LINE_FORM;
    if (webhook_targets_find(targets, target.name))
        return "another target has the same name";
    if (targets->count == WEBHOOK_TARGETS_MAX)
        return "a store can have at most 16 targets";

    const char *why = read_url(target.url, url);
    if (why)
        return why;
    if (strlen(token) > WEBHOOK_TOKEN_MAX || !text_is_printable_ascii(token))
        return "a token must have at most 4,095 printable ASCII characters";
    memcpy(target.token, token, strlen(token) + 1);

    /* Keep the list sorted by name. */
    size_t at = targets->count++;
    for (; at && strcmp(targets->list[at - 1].name, target.name) > 0; at--)
        targets->list[at] = targets->list[at - 1];
    targets->list[at] = target;
    return NULL;
}

/* A comment begins with a '#' that starts a word. */
static void cut_comment(char *line)
{
    bool starts_word = true;
    while (*line && !(starts_word && *line == '#')) {
        size_t space = text_space(line);
        starts_word = space > 0;
        line += space ? space : 1;
    }
    *line = '\0';
}

static char *unquote(char *text)
{
    size_t len = strlen(text);
    if (len < 2 || (*text != '"' && *text != '\'') || text[len - 1] != *text)
        return text;
    text[len - 1] = '\0';
    return text + 1;
}

static const char *parse_line(struct webhook_targets *targets, char *line)
{
    cut_comment(line);
    line = text_trim(line);
    if (!*line)
        return NULL;

    const char *name = unquote(text_next_word(&line));
    const char *url = unquote(text_next_word(&line));
    return webhook_targets_add(targets, name, url, unquote(text_trim(line)));
}

bool webhook_targets_parse(struct webhook_targets *targets, const char *text, size_t len,
                           struct buf *why)
{
    SCOPED_BUF decoded = {};
    const char *cause = NULL;
    size_t number = 0;
    targets->count = 0;
    if (!text_decode(&decoded, text, len))
        cause = "the C library cannot convert the file from UTF-16";
    else if (strlen(buf_text(&decoded)) != decoded.len)
        cause = "the file is not text";

    for (char *line = decoded.data; !cause && line && *line;) {
        char *end = line + strcspn(line, "\r\n");
        char *next = end + (*end != '\0') + (end[0] == '\r' && end[1] == '\n');
        *end = '\0';
        number++;
        cause = parse_line(targets, line);
        line = next;
    }

    if (cause && number)
        buf_addf(why, "line %zu: ", number);
    if (cause)
        buf_adds(why, cause);
    return !cause;
}

bool webhook_targets_read(struct webhook_targets *targets, const char *path, struct buf *why)
{
    SCOPED_BUF text = {}, cause = {};
    enum status st = durable_read(AT_FDCWD, path, &text);
    if (st == ST_CORRUPT)
        buf_adds(&cause, "the file is larger than 1 MiB");
    else if (st)
        buf_adds(&cause, file_advice_unreadable(path, errno));

    bool valid = false;
    if (!st)
        valid = webhook_targets_parse(targets, buf_text(&text), text.len, &cause);
    if (!valid)
        buf_addf(why, "%s: %s", file_advice_secret_name(path), buf_text(&cause));
    return valid;
}
