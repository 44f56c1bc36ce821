/* Tests the reader of ZIP archives that arrive in pieces. */
#include <stdlib.h>
#include <zlib.h>

#include "common/base/buf.h"
#include "common/format/zip_stream.h"
#include "tests/unit/suite.h"

static const Bytef content[2 * ZIP_START_MAX] = "the start";

/* The reader passes the name of each entry, and up to ZIP_START_MAX bytes of its content. */
static bool record(void *log, const char *name, const char *start, size_t len)
{
    buf_addf(log, "%s %zu\n", name, len);
    return !memcmp(start, content, len);
}

/* Appends an entry to `archive`, and the line that record() should write for it to `log`. The local
 * header says that the data is deflated and followed by a descriptor. Its bytes 26 and 27 are the
 * length of the name. */
static void add_entry(struct buf *archive, struct buf *log, size_t name_len, size_t len)
{
    char header[30] = "PK\3\4\0\0\10\0\10", name[ZIP_NAME_MAX + 2] = "", descriptor[16] = "PK\7\10";
    Bytef packed[4096];
    uLongf packed_len = sizeof packed;
    header[26] = (char)name_len;
    header[27] = (char)(name_len >> 8);
    memset(name, 'n', name_len);
    ck_assert(compress(packed, &packed_len, content, len) == Z_OK);
    buf_add(archive, header, sizeof header);
    buf_adds(archive, name);
    buf_add(archive, packed + 2, packed_len - 6); /* Without zlib's header and checksum. */
    buf_add(archive, descriptor, sizeof descriptor);
    buf_addf(log, "%s %zu\n", name, len < ZIP_START_MAX ? len : ZIP_START_MAX);
}

START_TEST(any_pieces_give_the_same_entries)
{
    unsigned seed = 1;
    for (int round = 0; round < 50; round++) {
        struct buf archive = BUF_INIT, expected = BUF_INIT, log = BUF_INIT;
        const char directory[30] = "PK\1\2"; /* The central directory ends the entries. */
        bool is_too_long = round % 10 == 0, ok = true;

        add_entry(&archive, &expected, 1, (size_t)rand_r(&seed) % sizeof content);
        add_entry(&archive, &expected, (size_t)ZIP_NAME_MAX + is_too_long, (size_t)round % 3);
        buf_add(&archive, directory, sizeof directory);

        struct zip_stream *zip = zip_stream_new(record, &log);
        for (size_t at = 0, len; ok && at < archive.len; at += len) {
            len = 1 + (size_t)(rand_r(&seed) % (round + 1)) % (archive.len - at);
            ok = !zip_stream_is_complete(zip) && zip_stream_add(zip, archive.data + at, len);
        }

        /* Only an archive with an overlong name is refused. */
        ck_assert(ok == !is_too_long && zip_stream_is_complete(zip) == ok);
        ck_assert(!ok || !strcmp(buf_text(&log), buf_text(&expected)));

        zip_stream_free(zip);
        buf_free(&archive);
        buf_free(&expected);
        buf_free(&log);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {any_pieces_give_the_same_entries, NULL};
    Suite *suite = suite_create("common/zip_stream");
    (void)suite_case(suite, "reader", tests);
    return suite_run(suite);
}
