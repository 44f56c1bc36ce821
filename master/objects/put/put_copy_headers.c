/* Gives a PUT the headers of the object that it copies (put.h). */
#include <stdlib.h>

#include "common/access/stored_checksum.h"
#include "common/base/alloc.h"
#include "common/format/objects/stored_headers.h"
#include "master/objects/put/put.h"
#include "master/objects/stored.h"

void copy_object_headers(struct put_operation *put, const struct stored *original,
                         const struct checksum_value *checksum, struct buf *text)
{
    size_t len = 0;
    const char *type = stored_headers_find(original->meta.headers, "Content-Type", &len);
    char *lines = xstrdup(original->meta.headers);
    char *at = lines;
    buf_clear(text);

    /* Internal headers are left out, because they describe how the original was stored. */
    for (const char *name, *value; stored_headers_next(&at, &name, &value);)
        if (!stored_headers_is_internal(name))
            stored_headers_collect(text, name, value);
    if (checksum)
        stored_checksum_add(text, checksum, NULL);

    /* The type follows the headers in the same buffer, after their NUL. */
    buf_addc(text, 0);
    buf_add(text, type ? type : "", len);

    free(lines);
    put->headers = buf_text(text);
    put->type = type ? text->data + text->len - len : NULL;
}
