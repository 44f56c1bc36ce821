/* Tests the writer of ZIP archives, with libzip as the reader. */
#include <fnmatch.h>
#include <sys/mman.h>
#include <unistd.h>
#include <zip.h>

#include "tests/unit/rows.h"
#include "tools/larder/files/zip_writer.h"

static int archive_fd; /* The file in memory to which the writer sends its archive. */

static bool write_piece(void *arg, const char *data, size_t len)
{
    const struct zip_writer *zip = arg;
    return pwrite(archive_fd, data, len, (off_t)zip->sent) == (ssize_t)len;
}

static void start_archive(struct zip_writer *zip)
{
    archive_fd = memfd_create("archive", 0);
    ck_assert_int_ge(archive_fd, 0);
    *zip = (struct zip_writer){.send = write_piece, .arg = zip};
}

static void begin_entry(struct zip_writer *zip, const char *name, uint64_t size)
{
    zip_writer_begin(zip, name, /* is_taken */ false, size, /* modified */ 0);
}

static void add_entry(struct zip_writer *zip, const char *name, const char *content)
{
    begin_entry(zip, name, strlen(content));
    ck_assert(zip_writer_add(zip, content, strlen(content)));
    ck_assert(zip_writer_end(zip));
}

/* Completes the archive, frees the writer, and opens the archive with libzip. */
static zip_t *finish_and_open(struct zip_writer *zip)
{
    ck_assert(zip_writer_finish(zip));
    zip_writer_free(zip);
    zip_t *archive = zip_fdopen(archive_fd, 0, NULL);
    ck_assert_ptr_nonnull(archive);
    return archive;
}

static void expect_entry(zip_t *archive, const char *name, const char *expected)
{
    zip_file_t *entry = zip_fopen(archive, name, 0);
    ck_assert_ptr_nonnull(entry);
    char content[32] = "";
    ck_assert_int_gt(zip_fread(entry, content, sizeof content - 1), 0);
    ck_assert_int_eq(zip_fclose(entry), 0);
    ck_assert_str_eq(content, expected);
}

/* `pattern` is the expected name in the archive, as a pattern of fnmatch(). In an unsafe component,
 * '_' replaces each offending byte, and a checksum and '~' are put in front. The checksum of an
 * empty component is 00000000. A final slash makes a directory only if the object `is_empty`. */
TEST(names_stay_in_their_folder)
{
    static const struct {
        const char *name, *path, *pattern;
        bool is_empty;
    } rows[] = {
        {"a safe path", .path = "a/.b/..c/12:30 é%41", .pattern = "a/.b/..c/12:30 é%41"},
        {"an empty object with a final slash", .path = "a/", .pattern = "a/", .is_empty = true},
        {"content under a final slash", .path = "a/", .pattern = "a/00000000~"},
        {"an empty path", .path = "", .pattern = "00000000~", .is_empty = true},
        {"empty components", .path = "/a//b", .pattern = "00000000~/a/00000000~/b"},
        {"components of dots", .path = "../a/./..", .pattern = "*~__/a/*~_/*~__"},
        {"the parent as a directory", .path = "../", .pattern = "*~__/", .is_empty = true},
        {"dots and a space", .path = ".. /a", .pattern = "*~___/a"},
        {"a backslash", .path = "..\\a.txt", .pattern = "*~.._a.txt"},
        {"a drive letter", .path = "C:/a", .pattern = "*~C_/a"},
        {"control characters", .path = ".\3./a\n", .pattern = "*~._./*~a_"},
        {"invalid UTF-8", .path = "\xc0\xae\xff/\xc3", .pattern = "*~___/*~_"},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF safe_name = {};
        zip_add_safe_name(&safe_name, row->path, row->is_empty, /* is_taken */ false);
        ck_assert_msg(fnmatch(row->pattern, safe_name.data, FNM_PATHNAME) == 0, "%s: %s", row->name,
                      safe_name.data);
    }
}

TEST(many_entries_take_bounded_memory)
{
    enum {
        ENTRIES = 70000, /* This exceeds 65,535, which is the limit without ZIP64. */
        BUFFERS_MAX = 3 * 1024 * 1024
    };
    struct zip_writer zip;
    start_archive(&zip);

    char name[32];
    for (int i = 0; i < ENTRIES; i++) {
        (void)snprintf(name, sizeof name, "folder/%d", i);
        add_entry(&zip, name, /* content */ name);
    }
    ck_assert_uint_lt(zip.directory.cap + zip.unsent.cap, BUFFERS_MAX);

    zip_t *archive = finish_and_open(&zip);
    ck_assert_int_eq(zip_get_num_entries(archive, 0), ENTRIES);
    expect_entry(archive, name, /* expected */ name); /* This is the last entry. */
    zip_discard(archive);
}

/* Writes only the first MiB of the entry. The rest is a hole in the file, which the writer is told
 * that it has sent. */
static void add_sparse_entry(struct zip_writer *zip, const char *name, uint64_t size)
{
    static const char first_mib[1024 * 1024];
    begin_entry(zip, name, size);
    ck_assert(zip_writer_add(zip, first_mib, sizeof first_mib));
    zip->sent += size - sizeof first_mib;
    zip->entry.written = size;
    ck_assert(zip_writer_end(zip));
}

TEST(sizes_and_offsets_may_exceed_32_bits)
{
    static const uint64_t sizes[] = {UINT32_MAX - 1, UINT32_MAX, 5ULL << 30};

    FOR_EACH (size, sizes) {
        struct zip_writer zip;
        start_archive(&zip);
        add_sparse_entry(&zip, "large", *size);
        add_entry(&zip, "after", "after");

        zip_t *archive = finish_and_open(&zip);
        expect_entry(archive, "after", "after");
        zip_stat_t large;
        ck_assert_int_eq(zip_stat(archive, "large", 0, &large), 0);
        ck_assert_uint_eq(large.size, *size);
        zip_discard(archive);
    }
}

TEST(an_entry_that_is_shorter_than_announced_fails_with_a_reason)
{
    struct zip_writer zip = {};
    begin_entry(&zip, "a", /* size */ 2);
    ck_assert(zip_writer_add(&zip, "x", 1));

    ck_assert(!zip_writer_end(&zip));

    ck_assert_uint_gt(zip.why.len, 0);
    zip_writer_free(&zip);
}

int main(void)
{
    return run_tests();
}
