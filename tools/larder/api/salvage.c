/*
 * Reads an object range by range through the master, which uses the intact blocks of corrupt files.
 * A range fails if any of its blocks is beyond repair. The blocks of fragments begin at arbitrary
 * offsets in the object, so both ends of an unreadable range are found by bisection.
 */
#include "tools/larder/api/salvage.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/hashes/block_digest.h"
#include "common/http/client/http_client.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/download.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/api/versions.h"
#include "tools/larder/terminal/output.h"

enum { RANGE_MAX = 512 * 1024 };

struct salvage {
    const struct download *download;
    struct listed_object object;
    int fd;
    char etag[80]; /* The ETag of the first response, or "". */
    bool failed;   /* An error other than an unreadable range has been printed. */
};

static void fail_to_write(struct salvage *salvage)
{
    output_file_error("could not write", salvage->download->file, strerror(errno));
    salvage->failed = true;
}

/*
 * Returns whether the last response has the object's size and the ETag of the first response. The
 * first call remembers that ETag.
 */
static bool is_same_object(struct salvage *salvage)
{
    const char *etag = client_header(salvage->download->client, "ETag");
    const char *range = client_header(salvage->download->client, "Content-Range");
    char size[sizeof "/18446744073709551615"];
    (void)snprintf(size, sizeof size, "/%" PRIu64, salvage->object.size);
    if (!etag || !range || !strchr(range, '/') || strcmp(strchr(range, '/'), size) != 0)
        return false;

    if (!salvage->etag[0])
        (void)snprintf(salvage->etag, sizeof salvage->etag, "%s", etag);
    return !strcmp(etag, salvage->etag);
}

/* Copies a range to the file. Returns false if it cannot be read, or if `failed` is set. */
static bool copy_range(struct salvage *salvage, uint64_t offset, uint64_t length)
{
    const struct download *download = salvage->download;
    char range[64], version_query[VERSIONS_QUERY];
    if (salvage->failed)
        return false;

    (void)snprintf(range, sizeof range, "Range: bytes=%" PRIu64 "-%" PRIu64, offset,
                   offset + length - 1);
    const char *const headers[] = {range, NULL};
    const struct http_call_spec spec = {.method = "GET", .headers = headers};
    const char *query =
        download->version.kind ? versions_query(download->version, version_query) : "?relay";
    enum status st = client_key_send(download->client, &spec, download->key, query);

    /* These failures mean that the range is unreadable. Any other ends the salvage. */
    int http = client_status(download->client);
    if (st == ST_PEER || (!st && (http == 500 || http == 503)))
        return false;

    size_t len;
    const char *body = client_body(download->client, &len);
    if (st || http != 206 || len != length) {
        client_explain(download->client, st, "salvage", download->key);
        salvage->failed = true;
    } else if (!is_same_object(salvage)) {
        output_error("could not salvage the object, because it was replaced meanwhile");
        salvage->failed = true;
    } else if (lseek(salvage->fd, (off_t)offset, SEEK_SET) < 0 ||
               durable_write_all(salvage->fd, body, len)) {
        fail_to_write(salvage);
    }
    return !salvage->failed;
}

/* Copies the bytes from `offset` on, and returns the offset of the first unreadable one, or the
 * size. The range is halved after each failure, until a single byte has failed. */
static uint64_t copy_readable(struct salvage *salvage, uint64_t offset)
{
    for (uint64_t length = RANGE_MAX; length && offset < salvage->object.size;) {
        uint64_t left = salvage->object.size - offset, part = left < length ? left : length;
        if (copy_range(salvage, offset, part)) {
            offset += part;
            if (length < RANGE_MAX)
                length *= 2;
        } else {
            length = part / 2;
        }
    }
    return offset;
}

/* Returns the offset of the next readable byte after the unreadable one at `bad`, or the size. */
static uint64_t skip_unreadable(struct salvage *salvage, uint64_t bad)
{
    uint64_t size = salvage->object.size, good = bad + BLOCK_DIGEST_BLOCK;

    /* Advance block by block until a byte can be read. */
    while (good < size && !salvage->failed) {
        if (copy_range(salvage, good, 1))
            break;
        bad = good;
        good += BLOCK_DIGEST_BLOCK;
    }
    if (good > size)
        good = size;

    /* Find the first readable byte by bisection. */
    while (good - bad > 1) {
        uint64_t middle = bad + (good - bad) / 2;
        if (copy_range(salvage, middle, 1))
            good = middle;
        else
            bad = middle;
    }
    return good;
}

/* Returns the number of unreadable bytes. */
static uint64_t copy_object(struct salvage *salvage)
{
    uint64_t lost = 0;
    for (uint64_t offset = 0; offset < salvage->object.size && !salvage->failed;) {
        uint64_t bad = copy_readable(salvage, offset);
        offset = bad;
        if (bad < salvage->object.size)
            offset = skip_unreadable(salvage, bad);
        if (offset > bad && !salvage->failed)
            say("unreadable: bytes %" PRIu64 "-%" PRIu64 "\n", bad, offset - 1);
        lost += offset - bad;
    }
    return lost;
}

/* Gives the file the object's size, and syncs it. Returns false, and sets errno, on failure. */
static bool finish_file(const struct salvage *salvage)
{
    if (ftruncate(salvage->fd, (off_t)salvage->object.size) != 0)
        return false;
    return fsync(salvage->fd) == 0;
}

static bool find_object(const struct download *download, struct listed_object *object)
{
    SCOPED_BUF why = {};
    enum status st = ST_OK;
    enum object_lookup found = OBJECT_FOUND;
    if (!download->version.kind)
        found = object_list_find(download->client, download->key, object, &st);
    else if (!versions_find(download->client, download->key, download->version, object, &why))
        found = OBJECT_ABSENT;

    if (found == OBJECT_UNKNOWN)
        client_explain(download->client, st, "find the size of", download->key);
    else if (found == OBJECT_ABSENT)
        output_error("could not salvage the object%s",
                     why.len ? buf_text(&why) : ": the key does not exist");
    return found == OBJECT_FOUND;
}

bool salvage_run(const struct download *download)
{
    struct salvage salvage = {.download = download};
    if (!find_object(download, &salvage.object))
        return false;
    if (salvage.object.encrypted_size) {
        output_error(
            "could not salvage the object, because it is encrypted with a client's key (SSE-C).\n"
            "An S3 client with that key can still read the ranges before and after a corrupt\n"
            "block, for example with 'aws s3api get-object --range bytes=FIRST-LAST'.");
        return false;
    }

    if (salvage.object.stored_size != salvage.object.size) {
        output_error("could not salvage the object, because it is encrypted with the store's key. "
                     "You can still read the ranges before and after a corrupt block, for example "
                     "with 'curl -r FIRST-LAST'");
        return false;
    }

    /* An existing file may be a better copy, so it is never replaced. */
    salvage.fd = open(download->file, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666);
    if (salvage.fd < 0) {
        output_file_error("could not create", download->file,
                          errno == EEXIST ? "it exists; choose another name" : strerror(errno));
        return false;
    }

    uint64_t lost = copy_object(&salvage);
    if (!salvage.failed && !finish_file(&salvage))
        fail_to_write(&salvage);
    (void)close(salvage.fd);

    bool printed = output_flush();
    if (salvage.failed)
        (void)unlink(download->file);
    else if (lost)
        output_error("%" PRIu64 " of %" PRIu64 " bytes could not be read, and are now zeros.\n"
                     "If a volume is down, bring it back and try again. For small objects, see\n"
                     "larder-recovery(7), 'An object is beyond repair'.",
                     lost, salvage.object.size);
    return printed && !salvage.failed && !lost;
}
