/* Keeps zlib's types out of the other modules. */
#include "common/base/compression.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zlib.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"

enum { CHUNK_SIZE = 64 * 1024 };

uint32_t compression_crc32_combine(uint32_t first, uint32_t second, uint64_t second_len)
{
    return (uint32_t)crc32_combine(first, second, (z_off_t)second_len);
}

/* --- Raw deflate streams --- */

struct inflater {
    z_stream stream;
};

struct inflater *inflater_new(void)
{
    struct inflater *inflater = xcalloc(1, sizeof *inflater);
    if (inflateInit2(&inflater->stream, -MAX_WBITS) != Z_OK)
        out_of_memory();
    return inflater;
}

void inflater_free(struct inflater *inflater)
{
    if (inflater)
        inflateEnd(&inflater->stream);
    free(inflater);
}

enum inflater_result inflater_run(struct inflater *inflater, struct inflation *inflation, char *to,
                                  size_t max)
{
    z_stream *stream = &inflater->stream;
    stream->next_in = (Bytef *)inflation->input;
    stream->avail_in = (uInt)inflation->input_len;
    stream->next_out = (Bytef *)to;
    stream->avail_out = (uInt)max;
    int result = inflate(stream, Z_NO_FLUSH);
    if (result == Z_MEM_ERROR)
        out_of_memory();

    *inflation = (struct inflation){.input = (const char *)stream->next_in,
                                    .input_len = stream->avail_in,
                                    .total_in = stream->total_in,
                                    .total_out = stream->total_out};
    if (result == Z_STREAM_END)
        return inflateReset(stream) == Z_OK ? INFLATER_ENDED : INFLATER_FAILED;
    return result == Z_OK ? INFLATER_CONTINUES : INFLATER_FAILED;
}

/* --- Gzip files --- */

static struct gzip *open_gzip(int file, const char *mode)
{
    int duplicate = fcntl(file, F_DUPFD_CLOEXEC, 0);
    if (duplicate < 0)
        return NULL;

    gzFile gzip = allocated(gzdopen(duplicate, mode));
    (void)gzbuffer(gzip, CHUNK_SIZE);
    return (struct gzip *)gzip;
}

struct gzip *gzip_open_writer(int file)
{
    return open_gzip(file, "wb3"); /* Higher levels take much more time, and save little. */
}

struct gzip *gzip_open_reader(int file)
{
    return open_gzip(file, "rb");
}

bool gzip_close(struct gzip *gzip)
{
    return gzip ? gzclose((gzFile)gzip) == Z_OK : true;
}

bool gzip_write(struct gzip *gzip, const void *data, size_t len)
{
    return gzfwrite(data, 1, len, (gzFile)gzip) == len;
}

/* Judges a file from which no complete line could be read. */
static enum gzip_result judge_end(gzFile file, const struct buf *line)
{
    int error;
    (void)gzerror(file, &error);
    if (error == Z_MEM_ERROR)
        out_of_memory();
    if (error == Z_ERRNO)
        return GZIP_FAILED;
    return error == Z_OK && !line->len ? GZIP_END : GZIP_CORRUPT;
}

enum gzip_result gzip_read_line(struct gzip *gzip, struct buf *line, size_t max)
{
    gzFile file = (gzFile)gzip;
    char chunk[CHUNK_SIZE];
    buf_clear(line);

    while (gzgets(file, chunk, sizeof chunk)) {
        size_t len = strlen(chunk);
        bool is_complete = len && chunk[len - 1] == '\n';
        buf_add(line, chunk, len);

        /* zlib passes a file that is not gzip through, and then checks nothing. */
        if (gzdirect(file) || line->len > max || (!is_complete && len < sizeof chunk - 1))
            return GZIP_CORRUPT;
        if (is_complete)
            return GZIP_LINE;
    }
    return judge_end(file, line);
}

bool gzip_rewind(struct gzip *gzip)
{
    return gzrewind((gzFile)gzip) == 0;
}
