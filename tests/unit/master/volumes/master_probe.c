/* Tests how the master interprets the responses to its health checks. */
#include "master/volumes/checks/probe.h"

#include <stdlib.h>
#include <string.h>

#include "master/volumes/volumes.h"
#include "tests/unit/suite.h"

#define ID       "0123456789abcdef0123456789abcdef"
#define NOT_OURS "{\"server\":\"other\",\"id\":\"0123456789abcdef0123456789abcdef\"}"

static struct volume_report report_of(const char *text)
{
    struct volume_report report = {0};
    probe_parse(&report, text, strlen(text));
    ck_assert(report.responded);
    return report;
}

START_TEST(a_larder_volume_reports_its_id_space_and_disks)
{
    struct volume_report report = report_of(
        "{\"server\":\"larder-volume\",\"id\":\"" ID "\",\"free\":5,\"total\":9,\"subvolumes\":{"
        "\"sv00\":{\"state\":\"up\",\"free\":1,\"total\":2,\"errors\":3},"
        "\"sv01\":{\"state\":\"full\"},\"sv02\":{\"state\":\"read-only\"},"
        "\"sv03\":{\"state\":\"missing\"},\"sv04\":{\"state\":\"on fire\"},\"\":{}}}");
    /* These are the states of sv00 to sv04, and of "", which is the volume's own directory. */
    static const enum volume_state states[] = {VOLUME_UP,   VOLUME_FULL, VOLUME_READ_ONLY,
                                               VOLUME_DOWN, VOLUME_DOWN, VOLUME_UP};

    ck_assert_int_eq(report.kind, VOLUME_LARDER);
    ck_assert_str_eq(report.id, ID);
    ck_assert_uint_eq(report.free, 5);
    ck_assert_uint_eq(report.total, 9);
    ck_assert_uint_eq(report.subvolume_count, 6);

    /* A disk in an unknown state counts as down, and one without a state as up. */
    for (size_t i = 0; i < 6; i++) {
        const struct subvolume_report *sub = &report.subvolumes[i];
        size_t which = sub->name[0] ? (size_t)(sub->name[3] - '0') : 5;
        ck_assert_int_eq(sub->state, states[which]);
        ck_assert_uint_eq(sub->errors, which == 0 ? 3 : 0);
    }

    free(report.subvolumes);
}
END_TEST

START_TEST(any_other_response_means_a_webdav_server)
{
    static const char *const texts[] = {"", "<html>nginx</html>", "[1,2]", NOT_OURS,
                                        "{\"server\":7}"};
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        struct volume_report report = report_of(texts[i]);
        ck_assert_int_eq(report.kind, VOLUME_WEBDAV);
        ck_assert_str_eq(report.id, "");
        ck_assert_uint_eq(report.subvolume_count, 0);
    }
}
END_TEST

START_TEST(invalid_members_are_ignored_or_truncated)
{
    struct volume_report report =
        report_of("{\"server\":\"larder-volume\",\"id\":\"short\",\"free\":\"x\",\"subvolumes\":{"
                  "\"a-name-that-is-much-longer-than-it-may-be\":7}}");
    ck_assert_str_eq(report.id, "");
    ck_assert_uint_eq(report.free, 0);
    ck_assert_uint_eq(strlen(report.subvolumes[0].name), sizeof report.subvolumes[0].name - 1);
    free(report.subvolumes);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_larder_volume_reports_its_id_space_and_disks,
                                  any_other_response_means_a_webdav_server,
                                  invalid_members_are_ignored_or_truncated, NULL};
    Suite *suite = suite_create("master_probe");
    suite_case(suite, "probe", tests);
    return suite_run(suite);
}
