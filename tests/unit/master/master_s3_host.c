/* Tests which part of a host name could be a bucket that --s3-domain does not cover. */
#include <string.h>

#include "master/config.h"
#include "master/s3/host.h"
#include "tests/unit/rows.h"

TEST(only_a_prefix_of_the_stores_names_could_be_a_bucket)
{
    static char *names[] = {"files.example", "archive.files.example", "minio.localhost"};
    static const struct config config = {.host_name = "store1",
                                         .listen = "0.0.0.0",
                                         .advertise = "store1.lan:3000",
                                         .s3_url = "https://public.example:8443",
                                         .names = {.items = names, .count = 3}};
    static const struct row {
        const char *name; /* The Host header. */
        const char *bucket;
    } rows[] = {
        {"photos.localhost", "/photos/"},
        {"Photos.LOCALHOST.:9000", "/photos/"},
        {"my.photos.localhost", "/my.photos/"},
        {"photos.store1:9000", "/photos/"},
        {"photos.store1.lan", "/photos/"},
        {"photos.public.example", "/photos/"},
        {"photos.files.example", "/photos/"},
        {"photos.archive.files.example", "/photos/"},
        /* These are names of the store. */
        {"localhost:9000", NULL},
        {"minio.localhost", NULL},
        {"archive.files.example", NULL},
        /* These do not end with a name of the store, or have no usable prefix. */
        {"photos.other.example", NULL},
        {"photos.myfiles.example", NULL},
        {".localhost", NULL},
        {"a/b.localhost", NULL},
        {"[::1]:9000", NULL},
        {"", NULL},
    };

    FOR_EACH (row, rows) {
        struct key bucket;
        bool has_prefix = s3_host_has_prefix(&config, row->name, &bucket);
        ck_row(has_prefix == (row->bucket != NULL));
        if (row->bucket)
            ck_row(strcmp(bucket.bytes, row->bucket) == 0);
    }
}

int main(void)
{
    return run_tests();
}
