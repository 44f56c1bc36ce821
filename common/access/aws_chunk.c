/*
 * Decodes aws-chunked framing one byte at a time. A body has this form, in which the last chunk has
 * size 0:
 *
 *   HEX-SIZE[;chunk-signature=S] CRLF DATA CRLF
 *   ...
 *   0[;chunk-signature=S] CRLF
 *   [name:value CRLF]...
 *   CRLF
 */
#include "common/access/aws_chunk.h"

#include <string.h>

#include "common/base/text.h"

enum { SIZE, DATA_CR, DATA_LF, TRAILERS, COMPLETE, BROKEN };
enum { DIGITS_MAX = 16, TRAILERS_MAX = 16 };

static enum aws_chunk_event size_line(struct aws_chunk *chunk)
{
    static const char extension[] = ";chunk-signature=";
    const char *at = chunk->line;
    uint64_t size = 0;
    for (; at < chunk->line + DIGITS_MAX && hex_value(*at) >= 0; at++)
        size = size << 4 | (uint64_t)hex_value(*at);
    if (at == chunk->line || (*at && *at != ';') || size > INT64_MAX)
        return AWS_CHUNK_BAD;

    chunk->value = strncmp(at, extension, strlen(extension)) == 0 ? at + strlen(extension) : "";
    chunk->left = size;
    chunk->state = size ? DATA_CR : TRAILERS;
    return size ? AWS_CHUNK_MORE : AWS_CHUNK_END;
}

static enum aws_chunk_event trailer_line(struct aws_chunk *chunk)
{
    char *rest = chunk->line;
    if (++chunk->trailers > TRAILERS_MAX)
        return AWS_CHUNK_BAD;

    chunk->state = *rest ? TRAILERS : COMPLETE;
    if (!*rest)
        return AWS_CHUNK_MORE;

    chunk->name = strsep(&rest, ":");
    if (!rest)
        return AWS_CHUNK_BAD;
    chunk->value = text_trim(rest);
    return AWS_CHUNK_TRAILER;
}

static enum aws_chunk_event step(struct aws_chunk *chunk, char byte)
{
    if (chunk->state == BROKEN || !byte || chunk->line_len == sizeof chunk->line)
        return AWS_CHUNK_BAD;

    /* The data of each chunk is followed by CRLF. */
    if (chunk->state == DATA_CR) {
        chunk->state = DATA_LF;
        return byte == '\r' ? AWS_CHUNK_MORE : AWS_CHUNK_BAD;
    }
    if (chunk->state == DATA_LF) {
        chunk->state = SIZE;
        return byte == '\n' ? AWS_CHUNK_END : AWS_CHUNK_BAD;
    }

    if (byte != '\n') {
        chunk->line[chunk->line_len++] = byte;
        return AWS_CHUNK_MORE;
    }

    /* The line is complete. A trailer may end without a CR, but a size may not. */
    bool cr = chunk->line_len && chunk->line[chunk->line_len - 1] == '\r';
    chunk->line[chunk->line_len - cr] = 0;
    chunk->line_len = 0;

    if (chunk->state != SIZE)
        return trailer_line(chunk);
    if (!cr)
        return AWS_CHUNK_BAD;
    return size_line(chunk);
}

enum aws_chunk_event aws_chunk_next(struct aws_chunk *chunk, char byte)
{
    enum aws_chunk_event event = step(chunk, byte);
    if (event == AWS_CHUNK_BAD)
        chunk->state = BROKEN;
    return event;
}

bool aws_chunk_complete(const struct aws_chunk *chunk)
{
    return chunk->state == COMPLETE && !chunk->line_len;
}
