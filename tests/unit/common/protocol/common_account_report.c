/* Tests how the master's JSON report of an account's permissions is read and written. */
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/protocol/reports/account_report.h"
#include "tests/unit/suite.h"

TEST(a_report_survives_a_round_trip)
{
    const char *text =
        "{\"prefix\":\"/\",\"list\":false,\"download\":false,\"write\":false,\"settings\":false,"
        "\"has_policies\":true,\"admin\":false,\"keys\":false,\"overwrite\":true,"
        "\"encryption\":\"ignored\",\"s3\":\"\","
        "\"name\":\"app\",\"prefixes\":[{\"prefix\":\"/a%20b/\",\"list\":true,\"download\":true,"
        "\"write\":false,\"settings\":false}]}\n";
    SCOPED_JSON *json = json_parse(text, strlen(text), NULL);

    struct account_report report;
    account_report_read(&report, json);
    ck_assert_uint_eq(report.prefix_count, 1);
    ck_assert(report.prefixes[0].list);

    SCOPED_BUF out = {};
    account_report_write(&out, &report);
    ck_assert_str_eq(buf_text(&out), text);
    wire_memory_free(&report.memory);
}

TEST(a_missing_response_grants_no_permission)
{
    struct account_report report;
    account_report_read(&report, NULL);

    ck_assert(!report.admin);
    ck_assert(!report.may.settings);
    ck_assert_uint_eq(report.prefix_count, 0);
    wire_memory_free(&report.memory);
}

int main(void)
{
    return run_tests();
}
