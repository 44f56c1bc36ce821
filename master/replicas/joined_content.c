/* Collects the hashes that the replicas of a multipart object report (joined_content.h). */
#include "master/replicas/joined_content.h"

#include <string.h>

#include "common/base/table.h"
#include "common/base/text.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/stored_headers.h"

struct joined_content joined_content_parse(const char *upload, const char *etag, const char *digest)
{
    struct joined_content file = {};
    if (!upload)
        return file;
    file.upload = hash_bytes(0, upload, strlen(upload));

    if (etag && strlen(etag) == MD5_HEX + 2 && !hex_copy(file.md5, etag + 1, MD5_HEX))
        file.md5[0] = '\0';
    if (digest && strlen(digest) == MD5_HEX && !hex_copy(file.digest, digest, MD5_HEX))
        file.digest[0] = '\0';
    return file;
}

bool joined_content_matches(const struct joined_content *file, const struct meta *object)
{
    if (!file->upload || !object->headers)
        return false;

    size_t len;
    const char *upload = stored_headers_find(object->headers, STORED_MULTIPART, &len);
    return upload && hash_bytes(0, upload, len) == file->upload;
}

void joined_content_learn(struct joined_content *known, const struct joined_content *file,
                          const struct meta *object)
{
    if (!joined_content_matches(file, object))
        return;

    if (!known->md5[0])
        memcpy(known->md5, file->md5, sizeof known->md5);
    if (!known->digest[0])
        memcpy(known->digest, file->digest, sizeof known->digest);
}

const char *joined_content_hash(const struct joined_content *known, const char *recorded_md5)
{
    if (recorded_md5[0])
        return recorded_md5;
    return known->md5[0] ? known->md5 : known->digest;
}
