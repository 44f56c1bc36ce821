/* Escapes an alert for a chat or a mail, and a server's response for the status and the log. */
#include "tools/larder/server/alerts/escaping.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"

#define FULLWIDTH_LESS_THAN "\xef\xbc\x9c"
#define ZERO_WIDTH_SPACE    "\xe2\x80\x8b"

enum {
    WORD_BYTES = 39, /* The encoded word fits after "Subject: " in a line of 76 characters. */
    QUOTE_MAX = 200,
    SECRET_MIN = 5 /* A shorter part of a URL is more likely an ordinary word, such as "from". */
};

/* This does not use Slack's "&lt;", because ntfy and other targets would show that as it is. */
void escape_chat_text(struct buf *out, const char *text)
{
    for (const char *at = text; *at; at++) {
        if (*at == '<')
            buf_adds(out, FULLWIDTH_LESS_THAN);
        else
            buf_addc(out, *at);

        if (*at == '@' || (*at == ']' && at[1] == '('))
            buf_adds(out, ZERO_WIDTH_SPACE);
    }
}

void escape_mail_subject(struct buf *out, const char *text)
{
    SCOPED_BUF line = {};
    buf_add(&line, text, strcspn(text, "\r\n"));
    const char *rest = buf_text(&line);
    if (text_is_printable_ascii(rest) && !strstr(rest, "=?")) {
        buf_adds(out, rest);
        return;
    }

    while (*rest) {
        /* A word must not end within a character. */
        size_t len = strnlen(rest, WORD_BYTES);
        while (len > 1 && (rest[len] & 0xc0) == 0x80)
            len--;

        buf_adds(out, "=?utf-8?B?");
        base64_add(out, rest, len);
        rest += len;
        buf_adds(out, *rest ? "?=\r\n " : "?=");
    }
}

static void mask(char *text, const char *secret)
{
    size_t len = strlen(secret);
    for (char *at = text; len >= SECRET_MIN && (at = strstr(at, secret)); at += len)
        memset(at, '*', len);
}

void escape_response(struct buf *out, const char *response, const char *url)
{
    SCOPED_BUF line = {}, parts = {};
    buf_add(&line, response, strcspn(response, "\r\n"));
    buf_adds(&parts, url);
    if (!line.len || *line.data == '<' || !parts.len)
        return;

    /* Skip the scheme. A server may quote each other part as it was sent, or decoded. */
    char *rest = strchr(parts.data, ':');
    for (char *part; (part = strsep(&rest, ":/@?&="));) {
        mask(line.data, part);
        if (key_decode_in_place(part))
            mask(line.data, part);
    }

    for (size_t i = 0; i < line.len && i < QUOTE_MAX; i++)
        buf_addc(out, (char)(line.data[i] >= ' ' && line.data[i] <= '~' ? line.data[i] : '?'));
}
