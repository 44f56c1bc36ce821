/*
 * Edits the lines of a credentials file without decoding it. The content is treated as a sequence
 * of code units, which have two bytes in UTF-16 and one byte otherwise.
 */
#include "common/access/accounts/credentials_edit.h"

#include <stdint.h>
#include <string.h>

#include "common/access/accounts/credentials.h"
#include "common/base/buf.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"

struct layout {
    const unsigned char *bytes;
    size_t start, end; /* The text, without a byte order mark or half a code unit at its end. */
    size_t width;      /* The number of bytes in a code unit. */
    bool big_endian;
    const char *line_ending;
    unsigned separator; /* The last character of `line_ending`. */
};

static unsigned unit_at(const struct layout *file, size_t at)
{
    if (file->width == 1)
        return file->bytes[at];
    return (unsigned)file->bytes[at + !file->big_endian] << 8 | file->bytes[at + file->big_endian];
}

/* Returns the offset of the first `unit` from `at` on, or the end of the text. */
static size_t find_unit(const struct layout *file, size_t at, unsigned unit)
{
    while (at < file->end && unit_at(file, at) != unit)
        at += file->width;
    return at;
}

/* As in the parser, a CR separates lines only if the file has no LF. */
static struct layout layout_of(const struct buf *content)
{
    struct layout file = {.bytes = (const unsigned char *)buf_text(content)};
    enum text_encoding encoding = text_encoding_of(buf_text(content), content->len, &file.start);
    file.width = encoding == TEXT_BYTES ? 1 : 2;
    file.big_endian = encoding == TEXT_UTF16_BE;
    file.end = content->len - content->len % file.width;

    size_t lf = find_unit(&file, file.start, '\n');
    if (lf == file.end)
        file.line_ending = find_unit(&file, file.start, '\r') < file.end ? "\r" : "\n";
    else
        file.line_ending =
            lf > file.start && unit_at(&file, lf - file.width) == '\r' ? "\r\n" : "\n";
    file.separator = strchr(file.line_ending, '\n') ? '\n' : '\r';
    return file;
}

static void add_unit(struct buf *out, const struct layout *file, uint32_t unit)
{
    buf_addc(out, (char)(file->big_endian ? unit >> 8 : unit));
    buf_addc(out, (char)(file->big_endian ? unit : unit >> 8));
}

/* Appends UTF-8 text in the file's encoding. */
static void add_encoded(struct buf *out, const struct layout *file, const char *text)
{
    if (file->width == 1) {
        buf_adds(out, text);
        return;
    }

    for (const char *end = text + strlen(text); text < end;) {
        size_t len = text_utf8(text, (size_t)(end - text));
        uint32_t c = 0xfffd; /* The replacement character stands for an invalid byte. */
        if (len)
            c = (unsigned char)*text & (len == 1 ? 0x7fU : 0x7fU >> len);
        for (size_t i = 1; i < len; i++)
            c = c << 6 | ((unsigned char)text[i] & 0x3fU);

        /* A code point beyond 16 bits needs a surrogate pair. */
        if (c >= 0x10000)
            add_unit(out, file, 0xd800 + ((c - 0x10000) >> 10));
        add_unit(out, file, c >= 0x10000 ? 0xdc00 + (c & 0x3ff) : c);
        text += len ? len : 1;
    }
}

static size_t next_line(const struct layout *file, size_t at)
{
    at = find_unit(file, at, file->separator);
    return at < file->end ? at + file->width : at;
}

bool credentials_edit_line(struct buf *out, const struct buf *content, unsigned number,
                           const char *line)
{
    const struct layout file = layout_of(content);
    size_t from = number ? file.start : file.end;
    for (unsigned i = 1; i < number; i++)
        from = next_line(&file, from);
    size_t to = next_line(&file, from);

    buf_add(out, file.bytes, from);
    if (line) {
        /* The file's last line may lack its line ending. */
        if (from > file.start && unit_at(&file, from - file.width) != file.separator)
            add_encoded(out, &file, file.line_ending);
        add_encoded(out, &file, line);
        add_encoded(out, &file, file.line_ending);
    }
    buf_add(out, file.bytes + to, file.end - to);
    return buf_ok(out);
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
