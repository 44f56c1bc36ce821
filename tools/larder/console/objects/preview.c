/* This file recognizes the objects that can be previewed (preview.h). */
#include "tools/larder/console/objects/preview.h"

#include <ctype.h>
#include <stdcountof.h>
#include <string.h>
#include <strings.h>

#include "common/base/buf.h"
#include "common/base/text.h"
#include "tools/larder/files/media_type.h"

static const struct preview_format *find_format(const char *type)
{
    static const struct preview_format formats[] = {
        {"image/avif", PREVIEW_IMAGE},   {"image/bmp", PREVIEW_IMAGE},
        {"image/gif", PREVIEW_IMAGE},    {"image/jpeg", PREVIEW_IMAGE},
        {"image/png", PREVIEW_IMAGE},    {"image/svg+xml", PREVIEW_IMAGE},
        {"image/webp", PREVIEW_IMAGE},   {"image/vnd.microsoft.icon", PREVIEW_IMAGE},
        {"audio/aac", PREVIEW_AUDIO},    {"audio/flac", PREVIEW_AUDIO},
        {"audio/mp4", PREVIEW_AUDIO},    {"audio/mpeg", PREVIEW_AUDIO},
        {"audio/ogg", PREVIEW_AUDIO},    {"audio/wav", PREVIEW_AUDIO},
        {"audio/webm", PREVIEW_AUDIO},   {"audio/x-m4a", PREVIEW_AUDIO},
        {"audio/x-wav", PREVIEW_AUDIO},  {"video/mp4", PREVIEW_VIDEO},
        {"video/ogg", PREVIEW_VIDEO},    {"video/quicktime", PREVIEW_VIDEO},
        {"video/webm", PREVIEW_VIDEO},   {"video/x-matroska", PREVIEW_VIDEO},
        {"application/pdf", PREVIEW_PDF}};
    size_t len = type ? strcspn(type, "; ") : 0;
    for (size_t i = 0; len && i < countof(formats); i++)
        if (strlen(formats[i].type) == len && strncasecmp(type, formats[i].type, len) == 0)
            return &formats[i];
    return NULL;
}

/* Falls back on the key's extension, because many clients store every object with a default
 * type. */
const struct preview_format *preview_format(const char *key, const char *type)
{
    const struct preview_format *found = find_format(type);
    return found ? found : find_format(media_type(key));
}

/* Removes the last character if the end of the preview may have cut it. */
static void drop_cut_character(struct buf *text)
{
    size_t len = text->len;
    while (len && text->len - len < 3 && (text->data[len - 1] & 0xc0) == 0x80)
        len--;
    if (len && !text_utf8(text->data + len - 1, text->len - len + 1))
        buf_truncate(text, len - 1);
}

/* Rejects data with NULs or many control characters as binary. Invalid UTF-8 is accepted, because
 * text may be in an old encoding. UTF-16 needs a byte order mark, because binary data can resemble
 * it. */
bool preview_text(struct buf *text, const struct buf *start)
{
    size_t controls = 0, mark_len;
    if (text_encoding_of(buf_text(start), start->len, &mark_len) != TEXT_BYTES && !mark_len)
        return false;
    if (!text_decode(text, buf_text(start), start->len))
        return false;

    bool has_nul = strlen(buf_text(text)) != text->len;
    if (has_nul || strncmp(buf_text(text), "%PDF-", strlen("%PDF-")) == 0)
        return false;

    if (start->len == PREVIEW_TEXT_MAX)
        drop_cut_character(text);
    for (const char *at = buf_text(text); *at; at++)
        controls += iscntrl((unsigned char)*at) && !strchr("\t\n\f\r\033", *at);
    return text->len && controls <= text->len / 100;
}
