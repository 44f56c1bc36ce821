/*
 * Decodes a chunked request body. A state machine reads the framing (sizes, line ends and trailers)
 * byte by byte. It does not touch the data, which the caller reads in place.
 *
 * White space, bare LFs and overlong sizes are refused, although a lenient parser may accept them.
 * A proxy in front of this server could interpret them differently, and so disagree about where the
 * body ends.
 */
#include "common/http/http_chunk.h"

#include <string.h>

#include "common/base/text.h"
#include "common/http/http_head.h"

enum {
    DIGITS_MAX = 16,        /* The most hex digits in a size, including leading zeros. */
    EXTENSION_MAX = 256,    /* The most bytes of extensions in one chunk. */
    TRAILERS_MAX = 8 * 1024 /* The most bytes in all trailers together. */
};

/* The states of the decoder. Each one names what the next byte belongs to. */
enum {
    IN_SIZE,
    IN_EXTENSION, /* ";name=value" after the size, which is skipped. */
    SIZE_LF,
    IN_DATA, /* The data of a chunk. Only http_chunk_consume() leaves this state. */
    DATA_CR, /* The CRLF after the data. */
    DATA_LF,
    TRAILER_START, /* A trailer, or the empty line that ends the body. */
    TRAILER_NAME,
    TRAILER_VALUE,
    TRAILER_LF,
    LAST_LF, /* The LF of the final empty line. */
    ENDED,
    BROKEN /* A permanent error: the start of the next chunk is unknown. */
};

void http_chunk_init(struct http_chunk *chunk)
{
    *chunk = (struct http_chunk){.state = IN_SIZE};
}

/* Handles a byte of the chunk size, or the byte that ends it. White space is refused, because some
 * parsers read "5 " as 5 and others as 0x50. */
static int read_size(struct http_chunk *chunk, char c)
{
    int digit = hex_value(c);
    if (digit >= 0) {
        /* The size must stay below 2^63, so that it fits into a signed length. */
        if (chunk->digits == DIGITS_MAX || chunk->left >= (uint64_t)1 << 59)
            return BROKEN;
        chunk->left = chunk->left << 4 | (unsigned)digit;
        chunk->digits++;
        return IN_SIZE;
    }

    if (chunk->digits == 0)
        return BROKEN;
    if (c == '\r')
        return SIZE_LF;
    return c == ';' ? IN_EXTENSION : BROKEN;
}

/* Handles a byte of the trailer section. Trailers are discarded, but they must have the syntax of
 * headers. Otherwise, the bytes after a malformed one could be mistaken for the next request. */
static int read_trailer(struct http_chunk *chunk, char c)
{
    if (++chunk->extra > TRAILERS_MAX)
        return BROKEN;

    if (chunk->state == TRAILER_VALUE) {
        if (c == '\r')
            return TRAILER_LF;
        return http_is_value_char(c) ? TRAILER_VALUE : BROKEN;
    }

    if (http_is_token_char(c)) {
        /* Keep the last six letters in lower case, to detect a name that ends in "digest". */
        memmove(chunk->name, chunk->name + 1, sizeof chunk->name - 1);
        chunk->name[sizeof chunk->name - 1] = (char)(c | 0x20);
        return TRAILER_NAME;
    }

    chunk->has_digest |= !memcmp(chunk->name, "digest", sizeof chunk->name);
    memset(chunk->name, 0, sizeof chunk->name);
    if (chunk->state == TRAILER_START)
        return c == '\r' ? LAST_LF : BROKEN;
    return c == ':' ? TRAILER_VALUE : BROKEN;
}

/* Returns the state that follows a byte of framing. It is never called in IN_DATA or ENDED. */
static int next_state(struct http_chunk *chunk, char c)
{
    switch (chunk->state) {
    case IN_SIZE:
        return read_size(chunk, c);
    case IN_EXTENSION:
        if (c == '\r')
            return SIZE_LF;
        if (!http_is_value_char(c))
            return BROKEN;
        chunk->extra++;
        return chunk->extra <= EXTENSION_MAX ? IN_EXTENSION : BROKEN;
    case SIZE_LF:
        if (c != '\n')
            return BROKEN;
        chunk->extra = chunk->digits = 0;
        return chunk->left ? IN_DATA : TRAILER_START; /* The last chunk has size 0. */
    case DATA_CR:
        return c == '\r' ? DATA_LF : BROKEN;
    case DATA_LF:
        return c == '\n' ? IN_SIZE : BROKEN;
    case TRAILER_START:
    case TRAILER_NAME:
    case TRAILER_VALUE:
        return read_trailer(chunk, c);
    case TRAILER_LF:
        return c == '\n' ? TRAILER_START : BROKEN;
    case LAST_LF:
        return c == '\n' ? ENDED : BROKEN;
    default:
        return BROKEN;
    }
}

enum http_chunk_result http_chunk_next(struct http_chunk *chunk, const char *bytes, size_t len,
                                       size_t *used, const char **data, size_t *data_len)
{
    size_t at = 0;
    while (at < len && chunk->state != IN_DATA && chunk->state != ENDED && chunk->state != BROKEN)
        chunk->state = next_state(chunk, bytes[at++]);

    *used = at;
    *data = bytes + at;
    *data_len = 0;

    if (chunk->state == BROKEN)
        return HTTP_CHUNK_BAD;
    if (chunk->state == ENDED)
        return HTTP_CHUNK_END;
    if (chunk->state != IN_DATA || at == len)
        return HTTP_CHUNK_MORE;

    /* If the chunk ends before the input does, the rest of the input is framing again. */
    *data_len = len - at < chunk->left ? len - at : (size_t)chunk->left;
    return HTTP_CHUNK_DATA;
}

void http_chunk_consume(struct http_chunk *chunk, size_t len)
{
    chunk->left -= len;
    if (chunk->left == 0)
        chunk->state = DATA_CR;
}
