/* Edits the lines of a credentials file, and formats the words of an account's line. */
#include "common/access/accounts/credentials_edit.h"

#include <string.h>

#include "common/access/accounts/credentials.h"
#include "common/base/buf.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"

/* As in the parser, a CR separates lines only if the text has no LF. */
static const char *line_ending_of(const struct buf *text)
{
    const char *start = buf_text(text), *lf = memchr(start, '\n', text->len);
    if (!lf)
        return memchr(start, '\r', text->len) ? "\r" : "\n";
    return lf > start && lf[-1] == '\r' ? "\r\n" : "\n";
}

/* Returns the offset of the line after the one at `at`, or the length of the text. */
static size_t next_line(const struct buf *text, size_t at, char separator)
{
    const char *start = buf_text(text), *end = memchr(start + at, separator, text->len - at);
    return end ? (size_t)(end + 1 - start) : text->len;
}

bool credentials_edit_line(struct buf *out, const struct buf *content, unsigned number,
                           const char *line)
{
    SCOPED_BUF text = {};
    if (!text_decode(&text, buf_text(content), content->len))
        return false;

    const char *ending = line_ending_of(&text);
    char separator = ending[strlen(ending) - 1];
    size_t from = number ? 0 : text.len;
    for (unsigned i = 1; i < number; i++)
        from = next_line(&text, from, separator);
    size_t to = next_line(&text, from, separator);

    buf_add(out, buf_text(&text), from);
    if (line) {
        /* The file's last line may lack its line ending. */
        if (from && text.data[from - 1] != separator)
            buf_adds(out, ending);
        buf_addf(out, "%s%s", line, ending);
    }
    buf_add(out, buf_text(&text) + to, text.len - to);
    return true;
}

static void add_permissions_for_keys(struct buf *out, unsigned permissions)
{
    if (permissions & RIGHT_ADMIN) {
        buf_adds(out, permissions & RIGHT_KEYS ? "admin,keys" : "admin");
        return;
    }

    if (permissions & RIGHT_READ)
        buf_adds(out, permissions & RIGHT_LIST ? "read" : "download");
    if (permissions & RIGHT_WRITE)
        buf_adds(out, permissions & RIGHT_READ ? ",write" : "write");
}

void credentials_add_permissions(struct buf *out, unsigned permissions)
{
    add_permissions_for_keys(out, permissions);
    if (permissions == RIGHT_POLICY)
        buf_adds(out, "policy");
    if (permissions & RIGHT_CIPHERTEXT)
        buf_adds(out, ",ciphertext");
    if (permissions & RIGHT_METRICS)
        buf_adds(out, permissions == RIGHT_METRICS ? "metrics" : ",metrics");
}

void credentials_add_prefixes(struct buf *out, const struct account *account)
{
    for (const char *prefix = NULL; (prefix = account_next_prefix(account, prefix));) {
        buf_addc(out, ' ');
        key_encode(out, prefix, strlen(prefix));
    }
}
