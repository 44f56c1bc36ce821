/* A store may begin to use versions or encrypted objects unless a volume may be a WebDAV server. */
#include "master/volumes/webdav_limits.h"

#include "tests/unit/master/volumes/volumes_fixture.h"
#include "tests/unit/rows.h"

static const struct volume {
    const char *name;
    const char *saved_id; /* The identity in the index, or NULL. */
    bool responds;
    enum volume_kind kind;
    enum status versions;
    bool allows_client_keys;
} rows[] = {
    {"a larder-volume", NULL, true, VOLUME_LARDER, ST_OK, true},
    {"a larder-volume that has been offline since the start", ID_A, false, VOLUME_LARDER, ST_OK,
     true},
    {"nginx", NULL, true, VOLUME_WEBDAV, ST_CONFLICT, false},
    {"a volume that has never responded", NULL, false, VOLUME_WEBDAV, ST_UNAVAILABLE, true},
};

LOOP_TEST(only_a_possible_webdav_volume_is_an_obstacle, ROW_COUNT(rows))
{
    const struct volume *row = &rows[_i];
    char why[VOLUMES_WHY];
    be_quiet();
    volumes = volumes_new(1, 600000);
    add("a:1", row->saved_id);

    struct volume_report report = {.address = "a:1", .responded = row->responds, .kind = row->kind};
    if (row->kind == VOLUME_LARDER)
        report.features = FEATURE_VERSIONS | FEATURE_CLIENT_KEYS;
    (void)volumes_checked(volumes, 0, &report);

    ck_row(webdav_check_versions(volumes, why) == row->versions);
    ck_row(webdav_allows_client_keys(volumes, why) == row->allows_client_keys);
}

int main(void)
{
    return run_tests_with_fixture(NULL, no_volumes);
}
