/* Tests the writer of ZIP archives, with libzip as the reader. */
#include <fnmatch.h>
#include <sys/mman.h>
#include <unistd.h>
#include <zip.h>

#include "tests/unit/suite.h"
#include "tools/larder/files/zip_writer.h"

static int file;

static bool write_piece(void *arg, const char *data, size_t len)
{
    const struct zip_writer *zip = arg;
    return pwrite(file, data, len, (off_t)zip->sent) == (ssize_t)len;
}

static void start(struct zip_writer *zip)
{
    file = memfd_create("archive", 0);
    *zip = (struct zip_writer){.send = write_piece, .arg = zip};
}

/* Adds an entry whose content is its name. */
static bool add_own_name(struct zip_writer *zip, const char *name)
{
    return zip_writer_begin(zip, name, false, strlen(name), 0) &&
           zip_writer_add(zip, name, strlen(name)) && zip_writer_end(zip);
}

/* Completes and opens the archive, and reads an entry of add_own_name(). */
static zip_t *finish(struct zip_writer *zip, const char *name)
{
    char content[32] = "";
    ck_assert(zip_writer_finish(zip));
    zip_writer_free(zip);
    zip_t *archive = zip_fdopen(file, 0, NULL);
    ck_assert(archive);
    zip_file_t *entry = zip_fopen(archive, name, 0);
    ck_assert(entry && zip_fread(entry, content, sizeof content - 1) > 0 && !zip_fclose(entry));
    ck_assert_str_eq(content, name);
    return archive;
}

/* `pattern` is the expected name in the archive, as a pattern of fnmatch(). In an unsafe component,
 * '_' replaces each offending byte, and a checksum and '~' are put in front. The checksum of an
 * empty component is 00000000. A final slash makes a directory only if the object `is_empty`. */
START_TEST(names_stay_in_their_folder)
{
    static const struct {
        const char *path, *pattern;
        bool is_empty;
    } cases[] = {
        {"a/.b/..c/12:30 é%41", "a/.b/..c/12:30 é%41", false},
        {"a/", "a/", true},
        {"a/", "a/00000000~", false},
        {"", "00000000~", true},
        {"/a//b", "00000000~/a/00000000~/b", false},
        {"../a/./..", "*~__/a/*~_/*~__", false},
        {"../", "*~__/", true},
        {".. /a", "*~___/a", false},
        {"..\\a.txt", "*~.._a.txt", false},
        {"C:/a", "*~C_/a", false},
        {".\3./a\n", "*~._./*~a_", false},
        {"\xc0\xae\xff/\xc3", "*~___/*~_", false},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        SCOPED_BUF name = BUF_INIT;
        zip_add_safe_name(&name, cases[i].path, cases[i].is_empty, false);
        ck_assert_msg(!fnmatch(cases[i].pattern, name.data, FNM_PATHNAME), "%zu: %s", i, name.data);
    }
}
END_TEST

/* The number of entries also exceeds 65,535, which is the limit without ZIP64. The buffers must
 * stay below 3 MiB. */
START_TEST(many_entries_take_bounded_memory)
{
    struct zip_writer zip;
    char name[32];
    bool ok = true;

    start(&zip);
    for (int i = 0; i < 70000 && ok; i++) {
        (void)snprintf(name, sizeof name, "folder/%d", i);
        ok = add_own_name(&zip, name);
    }
    ck_assert(ok && zip.directory.cap + zip.unsent.cap < 3 << 20);

    zip_t *archive = finish(&zip, name);
    ck_assert_int_eq(zip_get_num_entries(archive, 0), 70000);
    zip_discard(archive);
}
END_TEST

/* Most of the large entry is a hole in the file, which the writer is told that it has sent. */
START_TEST(sizes_and_offsets_exceed_32_bits)
{
    static const char first[1 << 20];
    const uint64_t sizes[] = {UINT32_MAX - 1, UINT32_MAX, 5ULL << 30};

    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        struct zip_writer zip;
        zip_stat_t large;
        start(&zip);
        ck_assert(zip_writer_begin(&zip, "large", false, sizes[i], 0) &&
                  zip_writer_add(&zip, first, sizeof first));
        zip.sent += sizes[i] - sizeof first;
        zip.entry.written = sizes[i];
        ck_assert(zip_writer_end(&zip) && add_own_name(&zip, "after"));

        zip_t *archive = finish(&zip, "after");
        ck_assert(!zip_stat(archive, "large", 0, &large) && large.size == sizes[i]);
        zip_discard(archive);
    }
}
END_TEST

/* The entry is announced with two bytes, but gets only one. */
START_TEST(a_short_entry_fails)
{
    struct zip_writer zip = {0};
    ck_assert(zip_writer_begin(&zip, "a", false, 2, 0) && zip_writer_add(&zip, "x", 1));
    ck_assert(!zip_writer_end(&zip) && zip.why.len);
    zip_writer_free(&zip);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {names_stay_in_their_folder, many_entries_take_bounded_memory,
                                  sizes_and_offsets_exceed_32_bits, a_short_entry_fails, NULL};
    Suite *suite = suite_create("tool/zip_writer");
    (void)suite_case(suite, "writer", tests);
    return suite_run(suite);
}
