/*
 * Reads a volume server's health report and scrub report, and writes them again.
 *
 * In "subvolumes", each member is a disk, and "" is the volume's own directory.
 */
#include "common/protocol/volume_health.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/protocol/features.h"
#include "tests/unit/rows.h"

#define SCRUB                                                                                      \
    "{\"running\":true,\"forced\":false,\"values\":1,\"bytes\":2,\"damaged\":3,"                   \
    "\"total_bytes_estimate\":4,\"started\":5,\"finished\":6,\"untold\":7,\"skipped\":8}"

static const char brief_report[] =
    "{\"server\":\"larder-volume\",\"id\":\"ab\",\"name\":\"\",\"master\":\"\",\"batch_base\":\"\","
    "\"features\":[],\"version\":\"1.3.0\",\"subvolumes\":{\"\":{\"state\":\"up\",\"free\":1,"
    "\"total\":2,\"errors\":0,\"quarantined\":0}},\"state\":\"up\",\"free\":1,\"total\":2,"
    "\"scrub\":" SCRUB "}";

static const char full_report[] =
    "{\"server\":\"larder-volume\",\"id\":\"ab\",\"name\":\"a:1\",\"master\":\"m:1\","
    "\"secret\":true,\"encrypted\":true,\"batch_base\":\"/v\",\"features\":[\"trailers\","
    "\"fragments\"],\"zone\":\"east\",\"weight_millionths\":500000,\"host\":\"a\",\"dir\":\"/d\","
    "\"version\":\"1.3.0\",\"subvolumes\":{\"\":{\"state\":\"read-only\",\"free\":1,\"total\":9,"
    "\"errors\":3,\"quarantined\":4,\"attributes\":false,\"slow\":true,\"stalled_ms\":5,"
    "\"stamps\":[6,7,8],\"id\":\"cd\",\"device\":\"fedcba9876543210\",\"drives\":[4,5],"
    "\"used\":2,\"usable\":0,"
    "\"owner\":\"ours\",\"heard\":true},\"sv00\":{\"state\":\"missing\",\"free\":0,\"total\":0,"
    "\"errors\":0,\"quarantined\":0,\"id\":\"\",\"device\":\"0\",\"used\":0,\"usable\":0,"
    "\"owner\":\"\",\"other\":\"theirs\",\"heard\":false}},\"state\":\"read-only\",\"free\":1,"
    "\"total\":9,\"scrub\":" SCRUB ",\"shard\":1,\"shards\":[1,2],\"others\":[{\"owner\":"
    "\"theirs\",\"heard\":true}],\"tell\":true,\"list\":\"shards\"}";

static struct volume_health parsed(const char *text)
{
    struct volume_health health;
    ck_assert_int_eq(volume_health_read(&health, json_parse(text, strlen(text), NULL)), ST_OK);
    return health;
}

TEST(a_report_is_written_as_it_was_read)
{
    const char *const texts[] = {brief_report, full_report};
    FOR_EACH (text, texts) {
        SCOPED_VOLUME_HEALTH health = parsed(*text);
        SCOPED_BUF out = {};
        volume_health_write(&out, &health);
        ck_assert_str_eq(buf_text(&out), *text);
    }
}

TEST(json_members_fill_the_struct)
{
    SCOPED_VOLUME_HEALTH health = parsed(full_report);
    const struct disk_health *own_directory = volume_health_disk(&health, "");
    ck_assert_uint_eq(health.features, FEATURE_TRAILERS | FEATURE_FRAGMENTS);
    ck_assert(health.has_shards);
    ck_assert(own_directory->has_owners);
    ck_assert(own_directory->no_attributes);
    ck_assert_uint_eq(own_directory->device, 0xfedcba9876543210);
    ck_assert_uint_eq(own_directory->drives.count, 2);
    ck_assert_uint_eq(own_directory->stamps.first, 7); /* This is the middle number of "stamps". */
    ck_assert_uint_eq(own_directory->usable, 0);
    ck_assert_int_eq(volume_health_disk(&health, "sv00")->state, SUBVOLUME_MISSING);
    ck_assert_ptr_null(volume_health_disk(&health, "sv01"));
}

TEST(other_releases_get_fallbacks)
{
    SCOPED_VOLUME_HEALTH health = parsed(
        "{\"server\":\"larder-volume\",\"subvolumes\":{\"\":{\"free\":2,\"total\":9},\"sv00\":"
        "{\"state\":\"full\",\"free\":2},\"sv01\":{\"state\":\"on fire\"}}}");

    ck_assert(!health.has_shards);
    ck_assert(!health.takes_batches);
    ck_assert_uint_eq(health.features, 0);
    ck_assert_str_eq(health.shard_list, "");
    ck_assert(!health.disks[0].has_owners);
    ck_assert(!health.disks[0].no_attributes);
    ck_assert_str_eq(health.disks[0].owner, "");

    /* A disk without a state is up, and its space is derived from what it reports. */
    ck_assert_int_eq(health.disks[0].state, SUBVOLUME_UP);
    ck_assert_uint_eq(health.disks[0].used, 9 - 2);
    ck_assert_uint_eq(health.disks[0].usable, 2);
    ck_assert_uint_eq(health.disks[1].usable, 0); /* A full disk has no usable space. */

    /* A state of a newer release is unknown. */
    ck_assert_int_eq(health.disks[2].state, SUBVOLUME_UNKNOWN);
}

/* A server that has the cluster secret sends this short report if a request is not signed. */
TEST(the_report_for_an_unsigned_request_says_that_there_is_a_secret)
{
    SCOPED_VOLUME_HEALTH health = parsed(VOLUME_HEALTH_UNSIGNED);
    ck_assert(health.has_secret);
}

TEST(the_response_of_another_server_is_no_report)
{
    const char *const texts[] = {"", "<html>nginx</html>", "[]", "{\"server\":\"other\"}"};

    FOR_EACH (text, texts) {
        SCOPED_VOLUME_HEALTH health = {};
        struct json *json = json_parse(*text, strlen(*text), NULL);
        ck_assert_int_eq(volume_health_read(&health, json), ST_NOT_FOUND);
    }
}

TEST(a_scrub_report_is_written_as_it_was_read)
{
    SCOPED_JSON *json = json_parse(SCRUB, strlen(SCRUB), NULL);

    SCOPED_BUF out = {};
    scrub_report_write(&out, scrub_report_read(json));

    ck_assert_str_eq(buf_text(&out), SCRUB);
}

TEST(a_running_scrub_counts_as_forced_if_the_report_does_not_say)
{
    static const char text[] = "{\"running\":true}";
    SCOPED_JSON *json = json_parse(text, strlen(text), NULL);

    ck_assert(scrub_report_read(json).forced);
}

int main(void)
{
    return run_tests();
}
