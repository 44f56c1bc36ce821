/* Reads a file that may have a content already, and otherwise downloads and verifies it. */
#include "tools/larder/offsite/job/transfer.h"

#include "common/http/client/http_client.h"
#include "tools/larder/terminal/interrupt.h"

enum {
    /* A volume server may verify all of a large object before it sends any. */
    STALL_MS = 5 * 60 * 1000,
    REFUSAL_MAX = 500
};

bool downloader_open(struct downloader *downloader, const struct offsite_store *store)
{
    if (downloader->client)
        return true;

    downloader->client = offsite_token_further_client(&store->token);
    if (!downloader->client)
        return false;
    return offsite_store_open_s3(store, &downloader->s3);
}

void downloader_close(struct downloader *downloader)
{
    client_free(downloader->client);
    remote_close(&downloader->s3);
    *downloader = (struct downloader){};
}

/* --- Downloading --- */

struct download {
    struct transfer *transfer;
    struct client *client;
    struct medium_writer *writer; /* This is NULL until the first byte has arrived. */
    struct md5 *digest;
    uint64_t missing; /* The number of bytes that have not arrived. */
    struct buf refusal;
};

static bool fail(struct transfer *transfer, const char *why)
{
    if (!transfer->why.len)
        buf_adds(&transfer->why, why);
    return false;
}

static bool write_content(void *arg, const char *data, size_t len)
{
    struct download *download = arg;
    struct transfer *transfer = download->transfer;
    if (len > download->missing)
        return fail(transfer, "the store has sent more than its listed size");

    if (!download->writer)
        download->writer = medium_create(transfer->medium, transfer->name.data, download->missing,
                                         transfer->creation);
    if (!download->writer || !medium_write(download->writer, data, len))
        return fail(transfer, "TARGET did not accept its file");

    md5_update(download->digest, data, len);
    download->missing -= len;
    return true;
}

static bool receive_native(void *arg, const char *data, size_t len)
{
    struct download *download = arg;
    if (client_status(download->client) == 200)
        return write_content(download, data, len);

    buf_add(&download->refusal, data, len);
    buf_truncate(&download->refusal, REFUSAL_MAX);
    return true;
}

/* Lets the master relay the object, because a second site may not reach the volume servers. */
static bool download_native(struct download *download, const char *version_query)
{
    struct transfer *transfer = download->transfer;
    SCOPED_BUF query = {}, why = {};
    buf_addf(&query, "?%s&relay", version_query);

    const struct http_call_spec spec = {
        .method = "GET", .write = receive_native, .arg = download, .stall_ms = STALL_MS};
    enum status st =
        client_key_send(download->client, &spec, &transfer->lines->key, buf_text(&query));
    if (!st && client_status(download->client) == 200)
        return true;

    const char *refusal = buf_text(&download->refusal);
    if (st)
        client_why(download->client, st, &why);
    else
        buf_addf(&why, "the store responded with %d: %.*s", client_status(download->client),
                 (int)strcspn(refusal, "\n"), refusal);
    return fail(transfer, buf_text(&why) + strspn(buf_text(&why), ": "));
}

static bool download_ciphertext(struct download *download, struct remote *s3,
                                const char *version_query)
{
    struct key path = download->transfer->lines->key;
    char *key = path.bytes + 1;
    const char *bucket = strsep(&key, "/");

    const struct remote_request request = {.method = "GET",
                                           .bucket = bucket,
                                           .key = key,
                                           .query = version_query,
                                           .write = write_content,
                                           .arg = download};
    return remote_send(s3, &request) ? true : fail(download->transfer, s3->why);
}

/* Checks the content's size and MD5. An empty content gets its file only now. */
static bool verify(struct download *download)
{
    struct transfer *transfer = download->transfer;
    const char *listed = transfer->line->version.md5;
    if (download->missing)
        return fail(transfer, "the store has sent less than its listed size");
    if (md5_finish_hex(download->digest, transfer->md5))
        return fail(transfer, "its MD5 cannot be computed");
    if (*listed && strcmp(listed, transfer->md5) != 0)
        return fail(transfer, "the store has sent a content that lacks its listed MD5");
    return download->writer ? true : write_content(download, "", 0);
}

static bool copy_content(struct transfer *transfer, struct downloader *downloader)
{
    const struct version_entry *version = &transfer->line->version;
    SCOPED_BUF query = {};
    buf_addf(&query, "versionId=%s", version->version);
    struct download download = {.transfer = transfer,
                                .client = downloader->client,
                                .digest = md5_new(),
                                .missing = line_stored_size(version)};

    bool has_arrived;
    if (!download.digest)
        has_arrived = fail(transfer, "its MD5 cannot be computed");
    else if (version->encrypted_size)
        has_arrived = download_ciphertext(&download, &downloader->s3, query.data);
    else
        has_arrived = download_native(&download, query.data);

    bool is_copied = has_arrived ? verify(&download) : false;
    if (is_copied && !medium_finish(download.writer))
        is_copied = fail(transfer, "TARGET did not accept its file");
    else if (!is_copied && download.writer)
        medium_discard(download.writer);

    md5_free(download.digest);
    buf_free(&download.refusal);
    return is_copied;
}

/* --- The transfer --- */

void transfer_run(struct transfer *transfer, struct downloader *downloader)
{
    if (interrupt_seen() || medium_is_full(transfer->medium))
        return;

    if (transfer->found.len) {
        char md5[MD5_HEX + 1];
        enum status st = copy_hash_file(transfer->medium, transfer->found.data, true, md5);
        if (!st && !strcmp(md5, transfer->line->version.md5)) {
            transfer->result = TRANSFER_ADOPTED;
            return;
        }
    }

    if (copy_content(transfer, downloader))
        transfer->result = TRANSFER_COPIED;
}

void transfer_free(struct transfer *transfer)
{
    buf_free(&transfer->found);
    buf_free(&transfer->name);
    buf_free(&transfer->why);
}
