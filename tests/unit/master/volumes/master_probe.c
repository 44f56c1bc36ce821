/* Tests how the master interprets the responses to its health checks. */
#include "master/volumes/checks/probe.h"

#include <stdlib.h>
#include <string.h>

#include "master/volumes/volumes.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

#define ID       "0123456789abcdef0123456789abcdef"
#define NOT_OURS "{\"server\":\"other\",\"id\":\"0123456789abcdef0123456789abcdef\"}"

static struct volume_report report_of(const char *text)
{
    struct volume_report report = {};
    probe_parse(&report, text, strlen(text));
    ck_assert(report.responded);
    return report;
}

static const struct subvolume_report *disk_named(const struct volume_report *report,
                                                 const char *name)
{
    for (size_t i = 0; i < report->subvolume_count; i++)
        if (strcmp(report->subvolumes[i].name, name) == 0)
            return &report->subvolumes[i];
    return NULL;
}

TEST(a_larder_volume_reports_its_id_space_and_disks)
{
    struct volume_report report = report_of(
        "{\"server\":\"larder-volume\",\"id\":\"" ID "\",\"free\":5,\"total\":9,\"subvolumes\":{"
        "\"sv00\":{\"state\":\"up\",\"free\":1,\"total\":2,\"errors\":3},"
        "\"sv01\":{\"state\":\"full\"},\"sv02\":{\"state\":\"read-only\"},"
        "\"sv03\":{\"state\":\"missing\"},\"sv04\":{\"state\":\"on fire\"},\"\":{}}}");

    ck_assert_int_eq(report.kind, VOLUME_LARDER);
    ck_assert_str_eq(report.id, ID);
    ck_assert_uint_eq(report.free, 5);
    ck_assert_uint_eq(report.total, 9);
    ck_assert_uint_eq(report.subvolume_count, 6);

    static const struct {
        const char *name;
        enum volume_state state;
        unsigned errors;
    } disks[] = {
        {"sv00", VOLUME_UP, .errors = 3},
        {"sv01", VOLUME_FULL, .errors = 0},
        {"sv02", VOLUME_READ_ONLY, .errors = 0},
        {"sv03", VOLUME_DOWN, .errors = 0},
        {"sv04", VOLUME_DOWN, .errors = 0}, /* An unknown state counts as down. */
        {"", VOLUME_UP,
         .errors = 0}, /* The volume's own directory has no state here, so it is up. */
    };
    FOR_EACH (row, disks) {
        const struct subvolume_report *disk = disk_named(&report, row->name);
        ck_row(disk != NULL);
        ck_row(disk->state == row->state);
        ck_row(disk->errors == row->errors);
    }

    free(report.subvolumes);
}

TEST(any_other_response_means_a_webdav_server)
{
    static const struct {
        const char *name, *text;
    } rows[] = {
        {"an empty body", ""},
        {"HTML", "<html>nginx</html>"},
        {"a list", "[1,2]"},
        {"another server", NOT_OURS},
        {"a number as the server", "{\"server\":7}"},
    };

    FOR_EACH (row, rows) {
        struct volume_report report = report_of(row->text);

        ck_row(report.kind == VOLUME_WEBDAV);
        ck_row(strcmp(report.id, "") == 0);
        ck_row(report.subvolume_count == 0);
    }
}

#define OF_RELEASE(version) "{\"server\":\"larder-volume\",\"version\":\"" version "\"}"

TEST(a_volume_server_of_a_refused_release_counts_as_not_responding)
{
    struct volume_report previous = report_of(OF_RELEASE(RELEASE_PREVIOUS));
    ck_assert_int_eq(previous.release, RELEASE_BEHIND);

    static const char text[] = OF_RELEASE("1.6.0");
    struct volume_report refused = {};
    probe_parse(&refused, text, strlen(text));
    ck_assert(!refused.responded);
    ck_assert_ptr_nonnull(strstr(refused.why, RELEASE_UPGRADE_STEP));
}

TEST(invalid_members_are_ignored_or_truncated)
{
    struct volume_report report =
        report_of("{\"server\":\"larder-volume\",\"id\":\"short\",\"free\":\"x\",\"subvolumes\":{"
                  "\"a-name-that-is-much-longer-than-it-may-be\":7}}");
    ck_assert_str_eq(report.id, "");
    ck_assert_uint_eq(report.free, 0);
    ck_assert_uint_eq(strlen(report.subvolumes[0].name), sizeof report.subvolumes[0].name - 1);
    free(report.subvolumes);
}

int main(void)
{
    return run_tests();
}
