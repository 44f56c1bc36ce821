/* Reads a local file or a stream, and sends it to the master in a PUT request; see upload.h. */
#include "tools/larder/api/upload.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/format/objects/key.h"
#include "common/http/client/http_client.h"
#include "common/protocol/encryption_header.h"
#include "common/protocol/headers.h"
#include "tools/larder/api/client.h"
#include "tools/larder/terminal/interrupt.h"

/* An upload has no overall timeout, because the object may be large. STALL_MS is long because the
 * connection is idle while the volume servers sync the replicas. */
enum { STALL_MS = 300 * 1000, PIECE = 64 * 1024 };

/* Prints an error, marks the upload as failed, and returns false. */
static bool upload_fail(struct upload *upload, const char *what, const char *why)
{
    output_file_error(what, upload->file, why);
    upload->failed = true;
    return false;
}

/* Returns the length of a regular file, or -1 if it must be read as a stream. The files in /proc
 * and /sys have no blocks, and report a size of 0 or one page, whatever they contain. */
static int64_t find_length(int fd, const struct stat *info)
{
    char byte;
    if (info->st_size && (info->st_blocks || pread(fd, &byte, 1, info->st_size - 1) == 1))
        return info->st_size;
    return pread(fd, &byte, 1, 0) == 0 ? 0 : -1;
}

static uint64_t modified_ms(const struct stat *info)
{
    return (uint64_t)info->st_mtim.tv_sec * 1000 + (uint64_t)info->st_mtim.tv_nsec / 1000000;
}

bool upload_open(struct upload *upload, int dir, const char *file, int flags)
{
    struct stat info;
    *upload = (struct upload){.file = file ? file : "standard input", .length = -1};
    upload->fd = file ? openat(dir, file, O_RDONLY | O_CLOEXEC | flags) : STDIN_FILENO;
    if (upload->fd < 0 || fstat(upload->fd, &info) != 0)
        return upload_fail(upload, "could not open", strerror(errno));
    if (S_ISDIR(info.st_mode))
        return upload_fail(upload, "could not read",
                           "it is a directory; use 'larder put -r DIR PREFIX/'");

    /* Standard input counts as a stream even if it is a regular file, because another program may
     * already have read part of it. */
    upload->is_regular = file && S_ISREG(info.st_mode);
    if (upload->is_regular)
        upload->length = find_length(upload->fd, &info);
    upload->modified_ms = modified_ms(&info);
    return true;
}

bool upload_expect_empty(struct upload *upload)
{
    char byte;
    if (upload->length < 0 && !isatty(upload->fd) && read(upload->fd, &byte, 1) == 0)
        upload->length = 0;
    return upload->length == 0;
}

void upload_close(struct upload *upload)
{
    if (upload->fd > STDIN_FILENO)
        (void)close(upload->fd);
}

/* Reads the next part of the input. It never reads past the announced length, so a file that grows
 * during the upload is stored with its original length. */
static size_t read_piece(void *arg, char *to, size_t max)
{
    struct upload *upload = arg;
    bool stream = upload->length < 0;
    if (!stream && (uint64_t)(upload->length - upload->sent) < max)
        max = (size_t)(upload->length - upload->sent);
    if (!max)
        return 0;

    ssize_t n;
    do
        n = stream ? read(upload->fd, to, max) : pread(upload->fd, to, max, upload->sent);
    while (n < 0 && errno == EINTR);
    if (n < 0 || (n == 0 && upload->sent < upload->length)) {
        (void)upload_fail(upload, "could not read",
                          n ? strerror(errno)
                            : "it was truncated while being read; nothing was stored");
        return HTTP_READ_ABORT;
    }

    upload->sent += n;
    progress_share_update(upload->share, (uint64_t)upload->sent);
    return (size_t)n;
}

bool upload_digest(struct upload *upload, struct progress_share *share)
{
    unsigned char digest[MD5_SIZE];
    if (upload->md5[0] || upload->length < 0)
        return true;

    upload->share = share;
    struct md5 *md5 = md5_new();
    for (upload->sent = 0; md5 && upload->sent < upload->length;) {
        char piece[PIECE];
        size_t n = read_piece(upload, piece, sizeof piece);
        if (n == HTTP_READ_ABORT || interrupt_seen()) {
            md5_free(md5);
            return false;
        }
        md5_update(md5, piece, n);
    }

    enum status st = md5 ? md5_finish(md5, digest) : ST_INTERNAL;
    md5_free(md5);
    if (st)
        return upload_fail(upload, "could not compute the MD5 of", status_text(st));
    md5_hex(digest, upload->md5);
    return true;
}

static bool has_changed(const struct upload *upload)
{
    struct stat info;
    return !fstat(upload->fd, &info) && modified_ms(&info) != upload->modified_ms;
}

enum status upload_send(struct upload *upload, struct client *client, const struct key *key,
                        const char *type, struct progress_share *share)
{
    char md5[64];
    const char *headers[6] = {NULL};
    size_t count = 0;
    SCOPED_BUF type_header = {};

    (void)snprintf(md5, sizeof md5, "Content-MD5: %s", upload->md5);
    if (upload->md5[0])
        headers[count++] = md5;
    if (type && *type) {
        buf_addf(&type_header, "Content-Type: %s", type);
        headers[count++] = buf_text(&type_header);
    }
    if (upload->length == 0)
        headers[count++] = HEADER_EMPTY ": 1";
    if (upload->is_encrypted)
        headers[count++] = ENCRYPTION_HEADER ": " ENCRYPTION_ALGORITHM;
    if (upload->only_creates)
        headers[count] = "If-None-Match: *";

    upload->sent = 0;
    upload->share = share;
    const struct http_call_spec spec = {.method = "PUT",
                                        .headers = headers,
                                        .has_body = true,
                                        .body_length = upload->length,
                                        .read = read_piece,
                                        .arg = upload,
                                        .stall_ms = STALL_MS};

    enum status st = client_key_send(client, &spec, key, "");
    if (upload->sent < upload->length)
        client_note_incomplete(client);

    bool has_wrong_md5 = !st && client_status(client) == 422;
    if (has_wrong_md5 && has_changed(upload))
        (void)upload_fail(upload, "could not store",
                          "it changed while being read. Try again when no program writes to it");
    return st;
}
