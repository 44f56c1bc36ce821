/* Builds URLs and their query parameters (url.h). */
#include "common/format/network/url.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/format/network/scheme.h"
#include "common/format/objects/key.h"

void url_begin(struct buf *url, const char *address, const char *path)
{
    buf_adds(url, url_scheme());
    buf_adds(url, address);
    buf_adds(url, path);
}

void url_put_flag(struct buf *url, const char *name)
{
    buf_addc(url, memchr(buf_text(url), '?', url->len) ? '&' : '?');
    buf_adds(url, name);
}

void url_put_bytes(struct buf *url, const char *name, const void *bytes, size_t len)
{
    url_put_flag(url, name);
    buf_addc(url, '=');
    key_encode(url, bytes, len);
}

void url_put_text(struct buf *url, const char *name, const char *text)
{
    url_put_bytes(url, name, text, strlen(text));
}

void url_put_uint(struct buf *url, const char *name, uint64_t number)
{
    url_put_flag(url, name);
    buf_addc(url, '=');
    buf_add_number(url, number);
}
