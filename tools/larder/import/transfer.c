/*
 * Sends an object to larder in one PUT, and fetches each piece when that PUT asks for it.
 *
 * If the source's ETag is an MD5, it goes along as Content-MD5, and larder verifies the whole path.
 * Otherwise, a CRC in a trailer protects the way to larder. The ETag of a multipart upload is
 * recomputed here from the parts, before the last piece is sent.
 */
#include "tools/larder/import/transfer.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "common/base/alloc.h"
#include "common/base/hashes/md5.h"
#include "common/base/text.h"
#include "common/format/xml.h"
#include "tools/larder/import/kept_upload.h"

#define MISMATCH                                                                                   \
    "the object's bytes do not match its ETag. If the object is intact, but this store's ETags "   \
    "are not MD5s, use --ignore-etags"

enum { PARTS_MAX = 10000 };

struct transfer {
    const struct transfer_order *order;
    struct remote *source;
    bool has_source_failed;
    uint64_t offset;    /* The number of bytes that have been fetched. */
    const char *unsent; /* The bytes that the PUT takes next. */
    size_t unsent_len;
    /* `part_ends` has the offset at which each part ends. It is NULL if the parts are not known. */
    uint64_t *part_ends, parts, part;
    bool verifies_parts; /* The parts are known, and the ETag can be computed from them. */
    /* The ETag of a multipart upload is the MD5 of its parts' MD5s. */
    struct md5 *of_part, *of_digests;
};

/* --- Verifying --- */

/* Returns what follows the MD5 in the ETag, or "?" if it does not begin with one. */
static const char *etag_suffix(const struct transfer_order *order)
{
    const char *etag = order->original->etag;
    if (order->job->import->ignores_etags || order->original->has_opaque_etag ||
        strspn(etag, "0123456789abcdefABCDEF") != MD5_HEX)
        return "?";
    return etag + MD5_HEX;
}

bool transfer_knows_md5(const struct transfer_order *order)
{
    return !*etag_suffix(order);
}

/* Asks for the size of each part. Returns false if the source does not report them. */
static bool measure_parts(struct transfer *transfer)
{
    const struct transfer_order *order = transfer->order;
    char query[32];
    const struct remote_request request = {.method = "HEAD",
                                           .bucket = order->job->bucket,
                                           .key = order->key,
                                           .version = order->version,
                                           .query = query};

    uint64_t end = 0, size;
    for (uint64_t i = 0; i + 1 < transfer->parts; i++) {
        (void)snprintf(query, sizeof query, "partNumber=%" PRIu64, i + 1);
        if (!remote_send(transfer->source, &request))
            return false;
        if (!*remote_header(transfer->source, "x-amz-mp-parts-count") ||
            !decimal_parse(remote_header(transfer->source, "Content-Length"), &size) ||
            size > order->original->size - end)
            return false;

        end += size;
        transfer->part_ends[i] = end;
    }

    transfer->part_ends[transfer->parts - 1] = order->original->size;
    return true;
}

/* Finds where the parts of a multipart upload end. It is no failure if the object has no parts, or
 * if the source does not report their sizes. */
static bool find_parts(struct transfer *transfer)
{
    const char *dash = strchr(transfer->order->original->etag, '-');
    if (!dash || !decimal_parse(dash + 1, &transfer->parts) || !transfer->parts ||
        transfer->parts > PARTS_MAX)
        return true;

    transfer->part_ends = xcalloc(transfer->parts, sizeof *transfer->part_ends);
    transfer->of_part = md5_new();
    transfer->of_digests = md5_new();
    if (!transfer->of_part || !transfer->of_digests)
        return remote_reject(transfer->source,
                             "its bytes cannot be verified, because OpenSSL lacks MD5");

    if (measure_parts(transfer)) {
        transfer->verifies_parts = etag_suffix(transfer->order) == dash;
        return true;
    }

    free(transfer->part_ends);
    transfer->part_ends = NULL;

    /* If the source has merely refused, the object is copied without verification, and gets a new
     * ETag. */
    return transfer->source->http && !remote_failed_temporarily(transfer->source);
}

static bool end_part(struct transfer *transfer)
{
    unsigned char digest[MD5_SIZE];
    if (md5_finish(transfer->of_part, digest))
        return false;

    md5_update(transfer->of_digests, digest, sizeof digest);
    md5_free(transfer->of_part);
    transfer->of_part = md5_new();
    return transfer->of_part != NULL;
}

/* Hashes the piece that has just been fetched. Returns false if it completes a wrong ETag. */
static bool verify_parts(struct transfer *transfer)
{
    char hex[MD5_HEX + 1];
    uint64_t start = transfer->offset - transfer->unsent_len, at = start;

    for (; transfer->part < transfer->parts; transfer->part++) {
        uint64_t part_end = transfer->part_ends[transfer->part];
        uint64_t end = part_end < transfer->offset ? part_end : transfer->offset;
        assert(at <= end);
        md5_update(transfer->of_part, transfer->unsent + (at - start), end - at);
        at = end;
        if (end < part_end)
            return true;
        if (!end_part(transfer))
            return false;
    }

    return !md5_finish_hex(transfer->of_digests, hex) &&
           !strncasecmp(hex, transfer->order->original->etag, MD5_HEX);
}

/* --- Reading --- */

static bool fetch_range(struct transfer *transfer, uint64_t len)
{
    const struct transfer_order *order = transfer->order;
    char headers[ETAG_SIZE + 96];
    (void)snprintf(headers, sizeof headers,
                   "If-Match: \"%s\"\nRange: bytes=%" PRIu64 "-%" PRIu64 "\n",
                   order->original->etag, transfer->offset, transfer->offset + len - 1);
    const struct remote_request request = {.method = "GET",
                                           .bucket = order->job->bucket,
                                           .key = order->key,
                                           .version = order->version,
                                           .headers = headers};
    return remote_send(transfer->source, &request);
}

/* Makes the next piece `unsent`. */
static bool fetch_piece(struct transfer *transfer)
{
    const struct transfer_order *order = transfer->order;
    const struct buf *piece = order->has_bytes ? &order->job->bytes : &transfer->source->body;
    uint64_t len = order->original->size - transfer->offset;
    if (!order->has_bytes) {
        len = len < TRANSFER_PIECE ? len : TRANSFER_PIECE;
        if (!fetch_range(transfer, len))
            return false;
    }
    if (piece->len != len)
        return remote_reject(transfer->source, "it sent the wrong number of bytes");

    transfer->unsent = piece->data;
    transfer->unsent_len = piece->len;
    transfer->offset += len;
    progress_share_update(&order->job->share, transfer->offset);

    if (transfer->verifies_parts && !verify_parts(transfer))
        return remote_reject(transfer->source, MISMATCH);
    return true;
}

struct remote *transfer_compare(const struct transfer_order *order, const char *md5, bool *matches)
{
    char hex[MD5_HEX + 1];
    struct transfer transfer = {.order = order, .source = &order->job->source};
    struct md5 *digest = md5_new();
    bool ok = true;
    if (!digest)
        ok = remote_reject(transfer.source,
                           "its bytes cannot be verified, because OpenSSL lacks MD5");

    while (ok && transfer.offset < order->original->size) {
        ok = fetch_piece(&transfer);
        if (ok)
            md5_update(digest, transfer.unsent, transfer.unsent_len);
    }

    *matches = ok && !md5_finish_hex(digest, hex) && !strcmp(hex, md5);
    md5_free(digest);
    return ok ? NULL : transfer.source;
}

/* --- Writing --- */

/* Supplies the next bytes of the PUT. Fetching them blocks the PUT's event loop, which is harmless
 * because that loop serves nothing else, and the source has its own. */
static size_t supply(void *arg, char *to, size_t max)
{
    struct transfer *transfer = arg;
    if (!transfer->unsent_len)
        transfer->has_source_failed = !fetch_piece(transfer);
    if (transfer->has_source_failed)
        return HTTP_READ_ABORT;

    size_t len = transfer->unsent_len < max ? transfer->unsent_len : max;
    memcpy(to, transfer->unsent, len);
    transfer->unsent += len;
    transfer->unsent_len -= len;
    return len;
}

static bool put(struct transfer *transfer, const char *conditions)
{
    const struct transfer_order *order = transfer->order;
    struct import_job *job = order->job;

    SCOPED_BUF lines = {};
    buf_adds(&lines, conditions);
    description_add_headers(&lines, order->original, transfer->part_ends);
    if (transfer_knows_md5(order))
        buf_addf(&lines, "Content-MD5: %s\n", order->original->etag);

    const struct kept_upload upload = {.bucket = job->bucket,
                                       .key = order->key,
                                       .headers = lines.data,
                                       .size = order->original->size,
                                       .read = supply,
                                       .arg = transfer,
                                       .adds_crc = !order->has_bytes || !transfer_knows_md5(order)};
    bool ok = kept_upload_put(&job->larder, &upload);
    if (xml_has_text(job->larder.error, "Code", "BadDigest"))
        return remote_reject(&job->larder, MISMATCH);
    return ok;
}

struct remote *transfer_store(const struct transfer_order *order, const char *conditions)
{
    struct import_job *job = order->job;
    struct transfer transfer = {.order = order, .source = &job->source};
    struct remote *failed = NULL;

    if (!find_parts(&transfer))
        failed = &job->source;
    else if (!put(&transfer, conditions))
        failed = transfer.has_source_failed ? &job->source : &job->larder;
    else if (!transfer.verifies_parts && !transfer_knows_md5(order))
        job->import->counts[COUNT_UNVERIFIED]++;

    free(transfer.part_ends);
    md5_free(transfer.of_part);
    md5_free(transfer.of_digests);
    return failed;
}
