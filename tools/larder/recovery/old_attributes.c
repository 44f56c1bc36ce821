/* Describes a file as its volume server's listing would have. See old_attributes.h. */
#include "tools/larder/recovery/old_attributes.h"

#include <errno.h>
#include <stdio.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/base/text.h"
#include "common/format/objects/compact_attribute.h"

/* Reads an attribute as a string, and returns its length. A missing attribute is empty. One that
 * cannot be read sets `bad_headers`. */
static size_t get(const char *path, const char *name, char *to, size_t size, struct scan_file *file)
{
    ssize_t len = getxattr(path, name, to, size - 1);
    if (len < 0) {
        file->bad_headers |= errno != ENODATA && errno != EOPNOTSUPP;
        len = 0;
    }
    to[len] = '\0';
    return (size_t)len;
}

/* Appends the Content-Type and the stored headers. Sets `bad_headers` if either is malformed. */
static void read_headers(const char *path, struct scan_file *file, struct buf *headers)
{
    char type[META_TYPE_MAX + 1], text[STORED_HEADERS_MAX + 1], *rest = text;
    (void)get(path, "user.larder.type", type, sizeof type, file);
    size_t len = get(path, "user.larder.fields", text, sizeof text, file);

    /* Parse the lines and write them again. That drops a malformed line, which may have been a lock
     * or an encryption label, so the length must not change. */
    SCOPED_BUF lines = {};
    for (const char *name, *value; stored_headers_next(&rest, &name, &value);)
        stored_headers_collect(&lines, name, value);
    file->bad_headers |=
        lines.len != len || strchr(buf_text(&lines), '\r') || strpbrk(type, "\r\n");

    meta_add_type(headers, type);
    buf_adds(headers, buf_text(&lines));
}

/* Reads the MD5 and the creation time, from the compact attribute if the file has one. */
static void read_identity(const char *path, struct compact_content *compact, struct scan_file *file)
{
    char md5[COMPACT_ATTRIBUTE_SIZE], created[COMPACT_ATTRIBUTE_SIZE];
    struct compact_fields fields = {.md5 = md5, .created = created};
    if (compact->text[0]) {
        fields = compact_attribute_split(compact->text);
    } else {
        (void)get(path, "user.larder.md5", md5, sizeof md5, file);
        (void)get(path, "user.larder.created", created, sizeof created, file);
    }

    if (md5_parse(fields.md5, file->md5))
        file->md5[0] = '\0';

    /* A leading zero marks a file that was written without a master's epoch. */
    if (fields.created[0] == '0' || !decimal_parse(fields.created, &file->created))
        file->created = 0;
}

void old_attributes_read(const char *path, struct scan_file *file, struct buf *headers)
{
    char value[MANIFEST_TEXT];
    struct compact_content compact = {};
    size_t len = get(path, COMPACT_ATTRIBUTE, value, COMPACT_ATTRIBUTE_SIZE, file);
    if (len)
        compact_attribute_decode(&compact, value, len);
    read_identity(path, &compact, file);

    if (compact.packed) {
        meta_add_type(headers, compact.type);
        buf_adds(headers, compact.headers);
    } else {
        read_headers(path, file, headers);
    }
    file->headers = buf_text(headers);

    file->unlinked = get(path, "user.larder.unlinked", value, sizeof value, file) > 0;
    if (label_is_fragment(file->label)) {
        len = get(path, "user.larder.manifest", value, sizeof value, file);
        file->has_manifest = manifest_parse(value, len, &file->manifest) &&
                             code_equal(file->manifest.code, file->label.code);
    }
}

/* Returns whether the file could be read, and has this block digest. */
static bool has_digest(int fd, const char *expected)
{
    struct block_digest *digest = block_digest_new();
    char block[BLOCK_DIGEST_BLOCK], actual[BLOCK_DIGEST_HEX + 1];
    ssize_t len;
    for (off_t at = 0; (len = pread(fd, block, sizeof block, at)) > 0; at += len)
        block_digest_add(digest, block, (size_t)len);

    block_digest_finish(digest, actual);
    block_digest_free(digest);
    return len == 0 && !strcmp(actual, expected);
}

enum old_check old_attributes_check(int fd, const char *md5)
{
    SCOPED_BUF headers = {};
    struct scan_file file = {};
    char path[32];
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    old_attributes_read(path, &file, &headers);
    if (file.md5[0])
        return strcmp(file.md5, md5) == 0 ? OLD_INTACT : OLD_CORRUPT;

    char digest[BLOCK_DIGEST_HEX + 1] = "";
    if (fgetxattr(fd, "user.larder.digest", digest, BLOCK_DIGEST_HEX) != BLOCK_DIGEST_HEX)
        return OLD_UNVERIFIABLE;
    return has_digest(fd, digest) ? OLD_INTACT : OLD_CORRUPT;
}
