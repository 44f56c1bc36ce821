/*
 * The name that a volume server gives a download.
 *
 * A replica's path is /aa/bb/NAME[.GENERATION], where NAME is the object's key in base64. For
 * example, "L2E=" is the key "/a". The download gets the key's last component, percent-encoded. A
 * naming is one of the variants of that path.
 */
#include "common/format/objects/download_name.h"

#include <stdlib.h>

#include "common/base/buf.h"
#include "common/format/objects/name.h"
#include "tests/unit/rows.h"

TEST(a_download_is_named_after_the_key_in_the_replicas_path)
{
    static const struct {
        const char *name, *path;
        const char *encoded; /* NULL if the download gets no name. */
    } rows[] = {
        {"a version of /docs/report.xlsx", "/sv00/aa/bb/L2RvY3MvcmVwb3J0Lnhsc3g=.17v",
         "report.xlsx"},
        {"escaped padding", "/aa/bb/L2E%3D", "a"},
        {"a volume with a path", "/Larder/aa/bb/L2E=", "a"},
        {"a line break and a quote", "/aa/bb/Lw0KIg==", "%0d%0a%22"},
        {"UTF-8", "/aa/bb/L8Ok", "%c3%a4"},
        {"Latin-1, whose byte E4 is replaced", "/aa/bb/L+Rh", "_a"},
        {"the folder /a/", "/aa/bb/L2Ev", NULL},
        {"the key .ab without a leading slash", "/aa/bb/LmFi", NULL},
        {"another file", "/aa/bb/LICENSE", NULL},
        {"a bad escape", "/aa/bb/L2E%3", NULL},
        {"no name", "/aa/bb/", NULL},
    };

    FOR_EACH (row, rows) {
        char value[DOWNLOAD_NAME_HEADER];
        bool has_name = download_name_header(value, row->path, strlen(row->path));

        ck_row(has_name == (row->encoded != NULL));
        if (has_name)
            ck_row(strcmp(value + strlen(DOWNLOAD_NAME_PREFIX), row->encoded) == 0);
    }
}

TEST(every_naming_gives_the_end_of_the_key)
{
    unsigned seed = 1;
    for (int round = 0; round < 1000; round++) {
        /* The key has random ASCII characters, and does not end with a slash. */
        struct key key = {.len = 2 + (size_t)rand_r(&seed) % (KEY_MAX - 2), .bytes = "/"};
        for (size_t i = 1; i < key.len; i++)
            key.bytes[i] = (char)(1 + rand_r(&seed) % 127);
        key.bytes[key.len - 1] = 'x';

        /* Of an overlong last component, the download gets the end. */
        const char *expected = strrchr(key.bytes, '/') + 1;
        if (strlen(expected) > DOWNLOAD_NAME_MAX)
            expected = key.bytes + key.len - DOWNLOAD_NAME_MAX;

        SCOPED_BUF path = {};
        enum naming naming = (enum naming)(round % (NAMING_VERSION + 1)); /* Each in turn. */
        uint64_t generation = naming == NAMING_MKV ? 0 : 7; /* minikeyvalue has no generations. */
        ck_assert_int_eq(name_path(&path, &key, generation, naming, REPLICA_LABEL), ST_OK);

        char value[DOWNLOAD_NAME_HEADER];
        ck_assert(download_name_header(value, path.data, path.len));
        ck_assert(key_decode_in_place(value));
        ck_assert_str_eq(value + strlen(DOWNLOAD_NAME_PREFIX), expected);
    }
}

int main(void)
{
    return run_tests();
}
