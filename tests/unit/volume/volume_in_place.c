/*
 * Which parts are written in place, and the line of their stubs.
 *
 * The parts of a multipart upload can be written straight to their places in one shared file, so
 * that completing the upload need not copy them. The part's own file is then a stub, whose line has
 * the offset of the place and the stub's path.
 */
#include <stdlib.h>
#include <string.h>

#include "tests/unit/rows.h"
#include "volume/objects/in_place.h"

#define MIB (UINT64_C(1) << 20)
#define TIB (UINT64_C(1) << 40)

/* A part sets its upload's part size only if it has at least 5 MiB, and a whole number of MiB. Any
 * other part is probably the last, which may be shorter. */
TEST(only_whole_mebibytes_set_the_size)
{
    ck_assert(in_place_sets_size(5 * MIB));
    ck_assert(!in_place_sets_size(4 * MIB));
    ck_assert(!in_place_sets_size(8 * MIB + 4096));
}

/* A part must be larger than 1 MiB, so that it has block checksums, and no larger than the part
 * size. Its place must end within 2 TiB. To avoid a huge hole, its number may be at most 64 plus
 * twice the number of parts that fit into `used`, the bytes that the shared file takes so far. */
TEST(a_part_must_fit_its_place)
{
    static const struct {
        const char *name;
        uint64_t size, part_size, used;
        unsigned number;
        bool fits;
    } rows[] = {
        {"full size", .size = 8 * MIB, .part_size = 8 * MIB, .used = 0, .number = 1, .fits = true},
        {"a byte too long", .size = 8 * MIB + 1, .part_size = 8 * MIB, .used = 0, .number = 1,
         .fits = false},
        {"short", .size = MIB + 1, .part_size = 8 * MIB, .used = 0, .number = 2, .fits = true},
        {"without block checksums", .size = MIB, .part_size = 8 * MIB, .used = 0, .number = 2,
         .fits = false},
        {"a corrupt part size", .size = 8 * MIB, .part_size = 0, .used = 0, .number = 1,
         .fits = false},
        {"ahead", .size = 8 * MIB, .part_size = 8 * MIB, .used = 0, .number = 64, .fits = true},
        {"far ahead", .size = 8 * MIB, .part_size = 8 * MIB, .used = 0, .number = 65,
         .fits = false},
        {"the last of many", .size = 8 * MIB, .part_size = 8 * MIB, .used = 79000 * MIB,
         .number = 10000, .fits = true},
        {"up to 2 TiB", .size = 1024 * MIB, .part_size = 1024 * MIB, .used = 2 * TIB,
         .number = 2048, .fits = true},
        {"beyond 2 TiB", .size = 1024 * MIB, .part_size = 1024 * MIB, .used = 2 * TIB,
         .number = 2049, .fits = false},
    };

    FOR_EACH (row, rows)
        ck_row(in_place_fits(row->number, row->size, row->part_size, row->used) == row->fits);
}

static char random_printable_character(unsigned *seed)
{
    return (char)(' ' + rand_r(seed) % ('~' - ' ' + 1));
}

TEST(a_line_is_valid_only_if_it_is_complete)
{
    unsigned seed = 1;
    for (int round = 0; round < 200; round++) {
        uint64_t offset = (uint64_t)rand_r(&seed) * MIB;
        char path[PART_PATH_MAX] = "";
        for (int i = rand_r(&seed) % (PART_PATH_MAX - 1); i >= 0; i--)
            path[i] = random_printable_character(&seed);
        char line[PART_STUB_LINE];
        part_stub_format(offset, path, line);

        struct part_stub stub;
        ck_assert(part_stub_parse(line, &stub));
        ck_assert_uint_eq(stub.offset, offset);
        ck_assert_str_eq(stub.path, path);

        size_t truncated_len = (size_t)rand_r(&seed) % strlen(line);
        line[truncated_len] = '\0';
        ck_assert(!part_stub_parse(line, &stub));
    }
}

TEST(a_place_counts_as_used_if_that_cannot_be_checked)
{
    const int invalid_fd = -1;
    const unsigned part_number = 1;
    ck_assert(part_is_in_use(invalid_fd, part_number, PART_WRITING));
}

int main(void)
{
    return run_tests();
}
