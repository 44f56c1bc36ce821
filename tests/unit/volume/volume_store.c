/* Tests how objects are stored on a disk. */
#include "volume/objects/store.h"

#include <fcntl.h>
#include <sys/xattr.h>

#include "common/base/loop.h"
#include "tests/unit/volume/volume_dir.h"

static char *disk_path(const char *file)
{
    static char full[512];
    (void)snprintf(full, sizeof full, "%s/sv00/%s", dir, file);
    return full;
}

static enum status open_value(const char *file, struct store_object *value)
{
    struct store_op where = at(file);
    return store_open(&where, value);
}

/* Opens and closes an object, and returns the status. */
static enum status look(const char *file)
{
    struct store_object value;
    enum status st = open_value(file, &value);
    if (!st)
        (void)close(value.fd);
    return st;
}

TEST(test_put_and_open)
{
    struct store_object value;
    struct store_op where = at("aa/bb/x");
    char text[16];
    ck_assert_int_eq(put_at(&where, "hello", "text/plain"), ST_OK);

    /* The object is read back with its attributes. */
    ck_assert_int_eq(open_value("aa/bb/x", &value), ST_OK);
    ck_assert_uint_eq(value.size, 5);
    ck_assert_str_eq(value.attributes.md5, "5d41402abc4b2a76b9719d911017c592");
    ck_assert_str_eq(value.attributes.type, "text/plain");
    ck_assert(value.attributes.has_size);
    ck_assert_uint_eq(value.attributes.size, 5);
    ck_assert_uint_gt(value.attributes.created, 1000000000000);
    ck_assert(!value.attributes.unlinked);
    ck_assert_int_eq(read(value.fd, text, sizeof text), 5);
    ck_assert_mem_eq(text, "hello", 5);
    (void)close(value.fd);

    /* Every user may read the file. */
    struct stat st;
    ck_assert_int_eq(stat(disk_path("aa/bb/x"), &st), 0);
    ck_assert_int_eq(st.st_mode & 0777, 0644);
}

TEST(test_digest_and_replacing)
{
    struct store_op where = at("x");
    struct writing *writing;
    struct writing_end end = {.expected = "00000000000000000000000000000000"};
    ck_assert_int_eq(put("x", "old"), ST_OK);
    ck_assert_int_eq(writing_begin(&writing, &where), ST_OK);
    ck_assert_int_eq(writing_add(writing, "new", 3), ST_OK);
    ck_assert_int_eq(writing_finish(writing, &end), ST_DIGEST);
    struct store_object value;
    ck_assert_int_eq(open_value("x", &value), ST_OK);
    /* The MD5 of "old". */
    ck_assert_str_eq(value.attributes.md5, "149603e6c03516362a8da23f624db945");
    (void)close(value.fd);

    end = (struct writing_end){.expected = "22af645d1859cb5ca6da0c484f1f37ea"};
    ck_assert_int_eq(writing_begin(&writing, &where), ST_OK);
    ck_assert_int_eq(writing_add(writing, "new", 3), ST_OK);
    ck_assert_int_eq(writing_finish(writing, &end), ST_OK);
    ck_assert(end.replaced);
    ck_assert_str_eq(end.md5, "22af645d1859cb5ca6da0c484f1f37ea");
}

TEST(test_abort_leaves_nothing)
{
    struct store_op where = at("aa/bb/x");
    struct writing *writing;
    ck_assert_int_eq(writing_begin(&writing, &where), ST_OK);
    ck_assert_int_eq(writing_add(writing, "new", 3), ST_OK);
    writing_abort(writing);
    writing_abort(NULL);
    ck_assert(!exists("sv00/aa"));
    ck_assert_int_eq(rmdir(disk_path(".larder/tmp")), 0); /* The directory is empty. */
    /* It is created again if someone has removed it. */
    ck_assert_int_eq(put("aa/bb/x", "x"), ST_OK);
}

TEST(test_empty_value)
{
    struct store_object value;
    ck_assert_int_eq(put("x", ""), ST_OK);
    ck_assert_int_eq(open_value("x", &value), ST_OK);
    ck_assert_uint_eq(value.size, 0);
    (void)close(value.fd);
}

TEST(test_directories_in_the_way)
{
    ck_assert_int_eq(put("aa/bb/x", "x"), ST_OK);
    ck_assert_int_eq(put("aa/bb", "x"), ST_CONFLICT);
    ck_assert_int_eq(put("aa/bb/x/y", "x"), ST_CONFLICT);
    ck_assert_int_eq(look("aa/bb"), ST_CONFLICT);
    ck_assert_int_eq(look("aa/bb/x/y"), ST_NOT_FOUND);
    ck_assert_int_eq(look(""), ST_CONFLICT);
    struct store_op where = at("aa/bb");
    ck_assert_int_eq(store_delete(&where), ST_CONFLICT);
    ck_assert_int_eq(look("aa/bb/x"), ST_OK);
}

TEST(test_delete)
{
    struct store_op where = at("aa/bb/x");
    struct store_op nowhere = at("cc/dd/x");
    struct store_op no_subvolume = at("x");
    no_subvolume.subvolume = 9;
    ck_assert_int_eq(put("aa/bb/x", "x"), ST_OK);
    ck_assert_int_eq(store_delete(&where), ST_OK);
    ck_assert_int_eq(store_delete(&where), ST_NOT_FOUND);
    ck_assert_int_eq(store_delete(&nowhere), ST_NOT_FOUND);
    ck_assert_int_eq(store_delete(&no_subvolume), ST_NOT_FOUND);
    ck_assert(!exists("sv08")); /* A read creates nothing. */
}

TEST(test_unlink)
{
    struct store_op where = at("x");
    struct store_object value;
    ck_assert_int_eq(store_unlink(&where), ST_NOT_FOUND);
    ck_assert_int_eq(put("x", "x"), ST_OK);
    ck_assert_int_eq(store_unlink(&where), ST_OK);
    ck_assert_int_eq(open_value("x", &value), ST_OK);
    ck_assert(value.attributes.unlinked);
    (void)close(value.fd);
}

/* A leader has sent a request, but its successor claims the disk before a thread runs it. */
TEST(a_former_epoch_changes_no_object)
{
    struct store_op late = at("x");
    struct store_object value;
    ck_assert_int_eq(put("x", "old"), ST_OK);

    struct epoch current = claim_sv00(&late.epoch);

    /* No change of the former epoch takes effect. */
    ck_assert_int_eq(put_at(&late, "new", NULL), ST_NOT_LEADER);
    ck_assert_int_eq(store_unlink(&late), ST_NOT_LEADER);
    ck_assert_int_eq(store_delete(&late), ST_NOT_LEADER);
    ck_assert_int_eq(open_value("x", &value), ST_OK);
    ck_assert_uint_eq(value.size, 3);
    /* The MD5 of "old". */
    ck_assert_str_eq(value.attributes.md5, "149603e6c03516362a8da23f624db945");
    ck_assert(!value.attributes.unlinked);
    (void)close(value.fd);

    /* The current epoch's changes succeed. */
    late.epoch = current;
    ck_assert_int_eq(store_unlink(&late), ST_OK);
    ck_assert_int_eq(store_delete(&late), ST_OK);
}

TEST(test_damaged_value)
{
    ck_assert_int_eq(put("x", "12345"), ST_OK);
    ck_assert_int_eq(truncate(disk_path("x"), 4), 0);
    ck_assert_int_eq(look("x"), ST_NOT_FOUND);
    ck_assert_int_eq(truncate(disk_path("x"), 6), 0);
    ck_assert_int_eq(look("x"), ST_NOT_FOUND);
    ck_assert_int_eq(truncate(disk_path("x"), 5), 0);
    ck_assert_int_eq(look("x"), ST_OK);
}

/* Files that nginx has stored, or that someone has copied, have no valid attributes. */
TEST(test_attributes_that_are_none)
{
    struct store_object value;
    write_file("sv00/plain", "by hand");
    ck_assert_int_eq(open_value("plain", &value), ST_OK);
    ck_assert_str_eq(value.attributes.md5, "");
    ck_assert(!value.attributes.has_size);
    (void)close(value.fd);

    /* Invalid attributes are ignored. */
    const char *file = disk_path("plain");
    ck_assert_int_eq(setxattr(file, "user.larder.md5", "nonsense", 8, 0), 0);
    ck_assert_int_eq(setxattr(file, "user.larder.size", "-7", 2, 0), 0);
    ck_assert_int_eq(setxattr(file, "user.larder.type", "a\r\nEvil: b", 10, 0), 0);
    ck_assert_int_eq(setxattr(file, "user.larder.created", "99999999999999999999999", 23, 0), 0);
    ck_assert_int_eq(open_value("plain", &value), ST_OK);
    ck_assert_str_eq(value.attributes.md5, "");
    ck_assert_str_eq(value.attributes.type, "");
    ck_assert(!value.attributes.has_size);
    ck_assert_uint_eq(value.attributes.created, 0);
    (void)close(value.fd);
}

static struct store_attributes attributes_with(const char *name, const char *text)
{
    struct store_object value;
    ck_assert_int_eq(setxattr(disk_path("plain"), name, text, strlen(text), 0), 0);
    ck_assert_int_eq(open_value("plain", &value), ST_OK);
    (void)close(value.fd);
    return value.attributes;
}

TEST(test_compact_attribute_overrides_separate_ones)
{
    write_file("sv00/plain", "hello");
    (void)attributes_with("user.larder.md5", "149603e6c03516362a8da23f624db945");
    (void)attributes_with("user.larder.size", "5");
    struct store_attributes got = attributes_with("user.larder.created", "17");
    ck_assert_str_eq(got.md5, "149603e6c03516362a8da23f624db945");
    ck_assert(got.has_size && got.size == 5 && got.created == 17 && !got.no_epoch);
    got = attributes_with("user.larder.info", "5d41402abc4b2a76b9719d911017c592 5 018 more");
    ck_assert_str_eq(got.md5, "5d41402abc4b2a76b9719d911017c592");
    ck_assert(got.has_size && got.size == 5 && got.created == 18 && got.no_epoch && !got.malformed);
    ck_assert(attributes_with("user.larder.info", "5d41402abc4b2a76b9719d911017c592").malformed);
    ck_assert(attributes_with("user.larder.info", " 5 18").malformed);
}

/* A changed byte in the MD5 or the size never makes the file look as if it had no attributes, which
 * would turn off its verification. */
TEST(test_corrupt_compact_attribute)
{
    unsigned seed = 1;
    write_file("sv00/plain", "hello");

    for (int round = 0; round < 500; round++) {
        char text[] = "5d41402abc4b2a76b9719d911017c592 5 18";
        struct store_object value;
        text[rand_r(&seed) % (MD5_HEX + 3)] = (char)(1 + rand_r(&seed) % 255);
        ck_assert_int_eq(setxattr(disk_path("plain"), "user.larder.info", text, strlen(text), 0),
                         0);

        if (open_value("plain", &value)) {
            ck_assert(value.corrupt);
            continue;
        }
        ck_assert(value.attributes.malformed ||
                  (value.attributes.md5[0] && value.attributes.has_size));
        (void)close(value.fd);
    }
}

static void put_with_checksum(const char *type, bool is_packed)
{
    struct store_op where = at("x");
    struct writing *writing;
    struct writing_end end = {.type = type, .headers = "Larder-Checksum: CRC32 NhCmhg==\n"};
    struct store_object value;
    ck_assert_int_eq(writing_begin(&writing, &where), ST_OK);
    ck_assert_int_eq(writing_add(writing, "hello", 5), ST_OK);
    ck_assert_int_eq(writing_finish(writing, &end), ST_OK);
    ck_assert_int_eq(open_value("x", &value), ST_OK);
    (void)close(value.fd);
    ck_assert_str_eq(value.attributes.md5, "5d41402abc4b2a76b9719d911017c592");
    ck_assert_str_eq(value.attributes.type, type ? type : "");
    ck_assert_str_eq(value.headers, end.headers);
    ck_assert_uint_eq(value.attributes.size, 5);
    ck_assert(value.attributes.no_epoch && value.attributes.created > 1000000000000);
    ck_assert((getxattr(disk_path("x"), "user.larder.fields", NULL, 0) < 0) == is_packed);
    ck_assert((getxattr(disk_path("x"), "user.larder.type", NULL, 0) < 0) == is_packed);
}

TEST(test_checksum_and_type_share_the_compact_attribute)
{
    put_with_checksum(NULL, true);
    put_with_checksum("image/jpeg", true);
    put_with_checksum("application/x-www-form-urlencoded", false);
}

/* No change of one byte turns off the file's verification, or yields a type that breaks a header.
 */
TEST(test_corrupt_packed_attribute)
{
    char intact[64], changed[64];
    put_with_checksum("image/jpeg", true);
    ssize_t len = getxattr(disk_path("x"), "user.larder.info", intact, sizeof intact);
    ck_assert_int_gt(len, 0);

    /* Try every value of every byte. */
    for (ssize_t i = 0; i < len * 256; i++) {
        struct store_object value;
        memcpy(changed, intact, (size_t)len);
        changed[i / 256] = (char)(i % 256);
        ck_assert_int_eq(setxattr(disk_path("x"), "user.larder.info", changed, (size_t)len, 0), 0);

        if (open_value("x", &value)) {
            ck_assert(value.corrupt);
            continue;
        }
        (void)close(value.fd);
        ck_assert(value.attributes.malformed ||
                  (value.attributes.md5[0] && value.attributes.has_size));
        ck_assert(store_is_header_value(value.attributes.type));
    }
}

TEST(test_only_files_are_served)
{
    write_file("secret", "secret");
    write_file("sv00/x", "x");
    ck_assert_int_eq(symlink("../secret", disk_path("link")), 0);
    ck_assert_int_eq(mkfifo(disk_path("pipe"), 0644), 0);

    ck_assert_int_eq(look("link"), ST_NOT_FOUND);
    ck_assert_int_eq(look("pipe"), ST_NOT_FOUND); /* It does not wait for a writer either. */

    /* A PUT replaces the link, and not its target. */
    ck_assert_int_eq(put("link", "new"), ST_OK);
    ck_assert_int_eq(look("link"), ST_OK);
    struct stat st;
    char full[128];
    (void)snprintf(full, sizeof full, "%s/secret", dir);
    ck_assert_int_eq(stat(full, &st), 0);
    ck_assert_int_eq(st.st_size, 6);
}

TEST(test_long_type_is_left_out)
{
    char type[400];
    struct store_object value;
    struct store_op where = at("x");
    memset(type, 't', sizeof type - 1);
    type[sizeof type - 1] = 0;
    ck_assert_int_eq(put_at(&where, "x", type), ST_OK);
    ck_assert_int_eq(open_value("x", &value), ST_OK);
    ck_assert_str_eq(value.attributes.type, "");
    (void)close(value.fd);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
