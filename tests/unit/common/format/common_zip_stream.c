/* Tests the reader of ZIP archives that arrive in pieces. */
#include <stdlib.h>
#include <zlib.h>

#include "common/base/buf.h"
#include "common/format/zip_stream.h"
#include "tests/unit/suite.h"

/* Every entry consists of the first bytes of this array. */
static const Bytef content[2 * ZIP_START_MAX] = "the start";

/* The reader calls this with the name of each entry, and up to ZIP_START_MAX bytes of its content.
 * Wrong content makes the reader fail. */
static bool log_entry(void *log, const char *name, const char *start, size_t len)
{
    buf_addf(log, "%s %zu\n", name, len);
    return memcmp(start, content, len) == 0;
}

struct archive {
    struct buf bytes;
    struct buf expected_log; /* The lines that log_entry() should write. */
};

static void add_entry(struct archive *archive, size_t name_len, size_t content_len)
{
    enum { NAME_LENGTH_OFFSET = 26, ZLIB_HEADER = 2, ZLIB_CHECKSUM = 4 };

    /* The local header says that the data is deflated, and is followed by a descriptor. */
    char header[30] = "PK\3\4\0\0\10\0\10";
    header[NAME_LENGTH_OFFSET] = (char)name_len;
    header[NAME_LENGTH_OFFSET + 1] = (char)(name_len >> 8);
    buf_add(&archive->bytes, header, sizeof header);

    char name[ZIP_NAME_MAX + 2] = "";
    memset(name, 'n', name_len);
    buf_adds(&archive->bytes, name);

    Bytef packed[4096];
    uLongf packed_len = sizeof packed;
    ck_assert_int_eq(compress(packed, &packed_len, content, content_len), Z_OK);
    buf_add(&archive->bytes, packed + ZLIB_HEADER, packed_len - ZLIB_HEADER - ZLIB_CHECKSUM);

    const char descriptor[16] = "PK\7\10";
    buf_add(&archive->bytes, descriptor, sizeof descriptor);

    size_t reported_len = content_len < ZIP_START_MAX ? content_len : ZIP_START_MAX;
    buf_addf(&archive->expected_log, "%s %zu\n", name, reported_len);
}

/* Returns an archive with two entries. The first has a random size, and the second has a name of
 * `name_len` bytes and up to two bytes of content. */
static struct archive random_archive(size_t name_len, unsigned *seed)
{
    struct archive archive = {.bytes = {}, .expected_log = {}};
    add_entry(&archive, 1, (size_t)rand_r(seed) % sizeof content);
    add_entry(&archive, name_len, (size_t)rand_r(seed) % 3);
    const char central_directory[30] = "PK\1\2"; /* This ends the entries. */
    buf_add(&archive.bytes, central_directory, sizeof central_directory);
    return archive;
}

static void archive_free(struct archive *archive)
{
    buf_free(&archive->bytes);
    buf_free(&archive->expected_log);
}

/* Feeds the bytes in random pieces of up to `piece_max`. Returns false if the reader refuses. */
static bool feed(struct zip_stream *zip, const struct buf *bytes, size_t piece_max, unsigned *seed)
{
    size_t offset = 0;
    while (offset < bytes->len) {
        ck_assert(!zip_stream_is_complete(zip));
        size_t len = 1 + (size_t)rand_r(seed) % piece_max;
        if (len > bytes->len - offset)
            len = bytes->len - offset;
        if (!zip_stream_add(zip, bytes->data + offset, len))
            return false;
        offset += len;
    }
    return true;
}

TEST(any_pieces_give_the_same_entries)
{
    unsigned seed = 1;
    for (size_t piece_max = 1; piece_max <= 50; piece_max++) {
        struct archive archive = random_archive(ZIP_NAME_MAX, &seed);
        SCOPED_BUF log = {};
        struct zip_stream *zip = zip_stream_new(log_entry, &log);

        bool accepted = feed(zip, &archive.bytes, piece_max, &seed);

        ck_assert(accepted);
        ck_assert(zip_stream_is_complete(zip));
        ck_assert(strcmp(buf_text(&log), buf_text(&archive.expected_log)) == 0);
        zip_stream_free(zip);
        archive_free(&archive);
    }
}

TEST(a_name_that_is_too_long_is_refused)
{
    unsigned seed = 1;
    for (size_t piece_max = 1; piece_max <= 50; piece_max += 10) {
        struct archive archive = random_archive(ZIP_NAME_MAX + 1, &seed);
        SCOPED_BUF log = {};
        struct zip_stream *zip = zip_stream_new(log_entry, &log);

        bool accepted = feed(zip, &archive.bytes, piece_max, &seed);

        ck_assert(!accepted);
        ck_assert(!zip_stream_is_complete(zip));
        zip_stream_free(zip);
        archive_free(&archive);
    }
}

int main(void)
{
    return run_tests();
}
