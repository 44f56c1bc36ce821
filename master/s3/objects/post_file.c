/* Extracts the file from the body of an upload form, and passes it to a sink. The sink's `end`
 * reports success only after the whole body has arrived and the file's size is in range. Until
 * then, a PUT holds back its last byte and commits nothing. */
#include "master/s3/objects/post_file.h"

#include <inttypes.h>
#include <stdio.h>

void post_file_explain(struct post_file *file, enum multipart_result result)
{
    const char *why = "The body is not valid multipart/form-data. It must use the boundary from "
                      "its Content-Type, end its lines with CRLF, name each field, and have a "
                      "closing boundary. Only the field 'file' may contain binary data";
    file->error = S3_MalformedPOSTRequest;

    if (result == MULTIPART_TOO_LARGE) {
        file->error = S3_MaxPostPreDataLengthExceededError;
        why = "The form's fields exceed 20 KiB. The file must be in the field named 'file'";
    } else if (result == MULTIPART_FILE_COUNT) {
        file->error = S3_IncorrectNumberOfFilesInPostRequest;
        why = "A form must contain exactly one field named 'file'";
    }

    (void)snprintf(file->why, sizeof file->why, "%s", why);
}

bool post_file_exceeds(struct post_file *file, uint64_t size)
{
    if (size <= file->max_size)
        return false;
    file->error = S3_EntityTooLarge;
    (void)snprintf(file->why, sizeof file->why,
                   "The file is too large. The form's policy allows at most %" PRIu64 " bytes",
                   file->max_size);
    return true;
}

static enum status check_end(struct post_file *file)
{
    enum multipart_result result = multipart_end(&file->parser);
    if (result) {
        post_file_explain(file, result);
    } else if (file->size < file->min_size) {
        file->error = S3_EntityTooSmall;
        (void)snprintf(file->why, sizeof file->why,
                       "The file is too small. The form's policy requires at least %" PRIu64
                       " bytes",
                       file->min_size);
    }
    return file->error ? ST_BAD_REQUEST : ST_OK;
}

static void body_ended(void *arg, enum status st)
{
    struct post_file *file = arg;
    const struct http_body_sink *sink = file->sink;
    file->sink = NULL;
    if (!sink)
        return;

    if (!st)
        st = check_end(file);
    sink->end(file->arg, st);
}

static size_t body_received(void *arg, const char *data, size_t len)
{
    struct post_file *file = arg;

    /* The body was paused one byte before the file, so the first call skips that byte. */
    size_t at = file->begun ? 0 : 1;
    file->begun = true;

    while (at < len && file->sink) {
        const char *piece = NULL;
        size_t piece_len = 0;
        at += multipart_next(&file->parser, data + at, len - at, &piece, &piece_len);
        /*
         * If too much follows the file, body_ended() gets ST_OK, and its check_end() reports the
         * error.
         */
        if (multipart_overflows(&file->parser) || post_file_exceeds(file, file->size + piece_len)) {
            body_ended(file, file->error ? ST_TOO_LARGE : ST_OK);
            return len;
        }
        if (!piece_len)
            continue;

        /* The sink may end the request, which frees `file`. */
        bool freed = false;
        file->freed = &freed;
        size_t taken = file->sink->data(file->arg, piece, piece_len);
        if (freed)
            return len;
        file->freed = NULL;

        file->size += taken;
        at += multipart_take(&file->parser, taken);
        if (taken < piece_len)
            break;
    }
    return at;
}

static void source_read(struct http_source *source, const struct http_body_sink *sink, void *arg)
{
    static const struct http_body_sink request_sink = {body_received, body_ended};
    struct post_file *file = (struct post_file *)source;
    file->sink = sink;
    file->arg = arg;
    http_request_read_body(file->req, &request_sink, file);
}

static void source_resume(struct http_source *source)
{
    struct post_file *file = (struct post_file *)source;
    if (file->sink)
        http_request_resume_body(file->req);
}

void post_file_open(struct post_file *file, struct http_request *req)
{
    file->source = (struct http_source){.length = -1, .read = source_read, .resume = source_resume};
    file->req = req;
    file->max_size = UINT64_MAX;
}

void post_file_free(struct post_file *file)
{
    if (file->freed)
        *file->freed = true;
    multipart_free(&file->parser);
}
