/* Inflates a stream, and reads and writes gzip files, with zlib. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct buf;

/* Returns the CRC-32 of two pieces in a row. */
uint32_t compression_crc32_combine(uint32_t first, uint32_t second, uint64_t second_len);

/* --- Raw deflate streams --- */

struct inflater;

[[nodiscard]] struct inflater *inflater_new(void);
void inflater_free(struct inflater *inflater); /* Accepts NULL. */

/* The caller sets the input. The totals count the bytes of the current stream. */
struct inflation {
    const char *input;
    size_t input_len; /* At most UINT32_MAX. */
    uint64_t total_in, total_out;
};

enum inflater_result { INFLATER_CONTINUES, INFLATER_ENDED, INFLATER_FAILED };

/* Writes up to `max` bytes, and advances the input. After INFLATER_ENDED, the next call begins a
 * new stream. */
[[nodiscard]] enum inflater_result inflater_run(struct inflater *inflater,
                                                struct inflation *inflation, char *to, size_t max);

/* --- Gzip files --- */

struct gzip;

/* These use a duplicate of the descriptor, which shares its position. The first appends a member to
 * the file. They return NULL on failure, with errno set. */
[[nodiscard]] struct gzip *gzip_open_writer(int file);
[[nodiscard]] struct gzip *gzip_open_reader(int file);
/* Returns false if a writer's last bytes could not be written. Accepts NULL. */
bool gzip_close(struct gzip *gzip);

[[nodiscard]] bool gzip_write(struct gzip *gzip, const void *data, size_t len);

enum gzip_result {
    GZIP_LINE,
    GZIP_END, /* All checksums were right. */
    /* The file is not gzip, fails a checksum or ends inside a line, or a line is too long or has a
     * NUL. */
    GZIP_CORRUPT,
    GZIP_FAILED /* errno has the reason. */
};

/* Replaces `line` with the next line, including its newline. */
[[nodiscard]] enum gzip_result gzip_read_line(struct gzip *gzip, struct buf *line, size_t max);
[[nodiscard]] bool gzip_rewind(struct gzip *gzip);
