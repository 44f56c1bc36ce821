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

/* A part sets its upload's part size only if it has at least 5 MiB, and a whole number of MiB. Any
 * other part is probably the last, which may be shorter. */
START_TEST(only_whole_mebibytes_set_the_size)
{
    ck_assert(in_place_sets_size(5 * MIB));
    ck_assert(!in_place_sets_size(4 * MIB));
    ck_assert(!in_place_sets_size(8 * MIB + 4096));
}
END_TEST

/* A part must be larger than 1 MiB, so that it has block checksums, and no larger than the part
 * size. Its place must end within 2 TiB. To avoid a huge hole, its number may be at most 64 plus
 * twice the number of parts that fit into `used`, the bytes that the shared file takes so far. */
START_TEST(a_part_must_fit_its_place)
{
    static const struct {
        const char *name;
        uint64_t size, part_size, used;
        unsigned number;
        bool fits;
    } rows[] = {
        {"full size", 8 * MIB, 8 * MIB, 0, 1, true},
        {"a byte too long", 8 * MIB + 1, 8 * MIB, 0, 1, false},
        {"short", MIB + 1, 8 * MIB, 0, 2, true},
        {"without block checksums", MIB, 8 * MIB, 0, 2, false},
        {"a corrupt part size", 8 * MIB, 0, 0, 1, false},
        {"ahead", 8 * MIB, 8 * MIB, 0, 64, true},
        {"far ahead", 8 * MIB, 8 * MIB, 0, 65, false},
        {"the last of many", 8 * MIB, 8 * MIB, 79000 * MIB, 10000, true},
        {"up to 2 TiB", 1024 * MIB, 1024 * MIB, 2 * MIB * MIB, 2048, true},
        {"beyond 2 TiB", 1024 * MIB, 1024 * MIB, 2 * MIB * MIB, 2049, false},
    };

    FOR_EACH (row, rows)
        ck_row(in_place_fits(row->number, row->size, row->part_size, row->used) == row->fits);
}
END_TEST

START_TEST(a_line_is_valid_only_if_it_is_complete)
{
    unsigned seed = 1;
    for (int round = 0; round < 200; round++) {
        char path[PART_PATH_MAX] = "", line[PART_STUB_LINE];
        uint64_t offset = (uint64_t)rand_r(&seed) * MIB;
        for (int i = rand_r(&seed) % (PART_PATH_MAX - 1); i >= 0; i--)
            path[i] = (char)(' ' + rand_r(&seed) % 95);

        struct part_stub stub;
        part_stub_format(offset, path, line);
        ck_assert(part_stub_parse(line, &stub));
        ck_assert(stub.offset == offset && !strcmp(stub.path, path));

        line[(size_t)rand_r(&seed) % strlen(line)] = '\0';
        ck_assert(!part_stub_parse(line, &stub));
    }
}
END_TEST

START_TEST(a_place_counts_as_used_if_that_cannot_be_checked)
{
    ck_assert(part_is_in_use(-1, 1, PART_WRITING)); /* The descriptor is invalid. */
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {only_whole_mebibytes_set_the_size, a_part_must_fit_its_place,
                                  a_line_is_valid_only_if_it_is_complete,
                                  a_place_counts_as_used_if_that_cannot_be_checked, NULL};
    Suite *suite = suite_create("volume_in_place");
    (void)suite_case(suite, "in_place", tests);
    return suite_run(suite);
}
