/* Streams an object to larder in one PUT. With a CRC, the body is a single chunk of aws-chunked. */
#include "tools/larder/import/kept_upload.h"

#include <endian.h>
#include <inttypes.h>
#include <stdio.h>

#include "common/base/hashes/crc.h"
#include "common/base/text.h"
#include "common/format/objects/modified_time.h"
#include "common/http/client/http_client.h"

#define TRAILER "x-amz-checksum-crc32c"

struct chunk {
    const struct kept_upload *upload;
    uint64_t left; /* The number of the object's bytes that have not been read yet. */
    uint32_t crc;
    char framing[64]; /* The text before or after the object's bytes. */
    const char *unsent_framing;
};

static size_t frame_start(struct chunk *chunk)
{
    chunk->unsent_framing = chunk->framing;
    return (size_t)snprintf(chunk->framing, sizeof chunk->framing, "%" PRIx64 "\r\n", chunk->left);
}

static size_t frame_end(struct chunk *chunk)
{
    uint32_t crc = htobe32(chunk->crc);
    char text[BASE64_LENGTH(sizeof crc) + 1] = "";
    (void)base64_encode(text, &crc, sizeof crc);
    chunk->unsent_framing = chunk->framing;
    return (size_t)snprintf(chunk->framing, sizeof chunk->framing,
                            "\r\n0\r\n" TRAILER ":%s\r\n\r\n", text);
}

static size_t supply_chunk(void *arg, char *to, size_t max)
{
    struct chunk *chunk = arg;
    size_t len = strnlen(chunk->unsent_framing, max);
    if (len || !chunk->left) {
        memcpy(to, chunk->unsent_framing, len);
        chunk->unsent_framing += len;
        return len;
    }

    len = chunk->upload->read(chunk->upload->arg, to, max < chunk->left ? max : chunk->left);
    if (len == HTTP_READ_ABORT)
        return len;

    chunk->crc = crc32c_update(chunk->crc, to, len);
    chunk->left -= len;
    if (!chunk->left)
        (void)frame_end(chunk);
    return len;
}

bool kept_upload_put(struct remote *larder, const struct kept_upload *upload)
{
    struct remote_request request = {.method = "PUT",
                                     .bucket = upload->bucket,
                                     .key = upload->key,
                                     .headers = upload->headers,
                                     .read = upload->size ? upload->read : NULL,
                                     .is_unframed = true,
                                     .arg = upload->arg,
                                     .length = upload->size};
    if (!upload->adds_crc || !upload->size)
        return remote_send(larder, &request);

    SCOPED_BUF lines = {};
    buf_addf(&lines, "%sx-amz-trailer: " TRAILER "\nx-amz-decoded-content-length: %" PRIu64 "\n",
             upload->headers, upload->size);

    /* This call of frame_end() only measures the end, which later gets the real CRC. */
    struct chunk chunk = {.upload = upload, .left = upload->size};
    request.length += frame_end(&chunk);
    request.length += frame_start(&chunk);
    request.headers = lines.data;
    request.read = supply_chunk;
    request.arg = &chunk;
    request.is_unframed = false;
    return remote_send(larder, &request);
}

bool kept_upload_has_time(const struct remote *larder)
{
    return *remote_header(larder, STORED_MODIFIED) != '\0';
}

bool kept_upload_marker(struct remote *larder, const struct kept_marker *marker)
{
    SCOPED_BUF lines = {};
    buf_adds(&lines, marker->headers ? marker->headers : "");
    if (marker->modified_ms)
        kept_upload_claim(&lines, marker->stamp, marker->modified_ms);
    else
        buf_addf(&lines, IMPORT_HEADER ": %s", marker->stamp);
    buf_addc(&lines, '\n');

    const struct remote_request request = {
        .method = "DELETE", .bucket = marker->bucket, .key = marker->key, .headers = lines.data};
    return remote_send(larder, &request);
}
