/* How a command finds the store on its machine, also if it searches more than once. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "tests/unit/rows.h"
#include "tools/larder/terminal/local_config.h"

static void write_file(const char *path, const char *text)
{
    FILE *file = fopen(path, "we");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_ge(fputs(text, file), 0);
    ck_assert_int_eq(fclose(file), 0);
}

static bool equal_or_both_null(const char *found, const char *expected)
{
    return found && expected ? strcmp(found, expected) == 0 : found == expected;
}

TEST(a_search_replaces_the_earlier_results)
{
    static const struct {
        const char *name, *file, *text;
        const char *master, *ca, *secret; /* The expected results, or NULL for none. */
    } rows[] = {
        {.name = "a master",
         .file = "master.conf",
         .text = "port = 3100\nsecret = /first\n",
         .master = "127.0.0.1:3100",
         .secret = "/first"},
        {.name = "a master with TLS",
         .file = "master.conf",
         .text = "tls-cert = /cert\ntls-ca = /ca\nadvertise = store.example:3000\n",
         .master = "https://store.example:3000,https://127.0.0.1:3000",
         .ca = "/ca"},
        {.name = "a volume server",
         .file = "volume.conf",
         .text = "master = store.example:3100\nsecret = /second\n",
         .master = "store.example:3100",
         .secret = "/second"},
        /* The package installs master.conf everywhere, so defaults alone describe no store. */
        {.name = "no store", .file = "master.conf", .text = "port = 3000\n", .master = NULL},
    };
    char dir[] = "/tmp/larder-local-config-XXXXXX";
    ck_assert_ptr_nonnull(mkdtemp(dir));
    ck_assert_int_eq(setenv("LARDER_CONFIG_DIR", dir, 1), 0);

    FOR_EACH (row, rows) {
        SCOPED_BUF path = {};
        buf_addf(&path, "%s/%s", dir, row->file);
        write_file(buf_text(&path), row->text);

        /* The second search must replace the results of the first, and not append to them. */
        local_config_discover();
        local_config_discover();
        ck_assert_int_eq(unlink(buf_text(&path)), 0);

        ck_row(equal_or_both_null(local_config_master(), row->master));
        ck_row(equal_or_both_null(local_config_ca(), row->ca));
        ck_row(equal_or_both_null(local_config_secret(), row->secret));
    }
    ck_assert_int_eq(rmdir(dir), 0);
}

int main(void)
{
    return run_tests();
}
