/* Tests the reader of GET /PREFIX?list&versions&headers, on which a backup relies. */
#include "common/base/buf.h"
#include "common/protocol/reports/version_report.h"
#include "tests/unit/rows.h"

#define MD5           "0123456789abcdef0123456789abcdef"
#define PAGE(members) "{\"has_headers\":true,\"next\":\"\",\"versions\":[{" members "}]}"
#define NAMED         "\"key\":\"/b/k\",\"version\":\"null\""

TEST(a_page_is_read_as_it_was_written)
{
    struct version_entry sent = {.key = "/b/a%20b",
                                 .version = "null",
                                 .latest = true,
                                 .size = 3,
                                 .encrypted_size = 59,
                                 .time_ms = 1234,
                                 .md5 = MD5,
                                 .state = HEADERS_COMPLETE,
                                 .headers = "x-amz-meta-a%3A%20%FF%0AExpires%3A%200%0A"};
    struct version_report report = {.next = "/b/c%01", .entries = &sent, .count = 1};
    SCOPED_BUF body = {}, lines = {};
    struct wire wire = wire_writer(&body);
    wire_version_report(&wire, &report);
    wire_close(&wire);
    ck_assert_ptr_nonnull(strstr(body.data, "\"has_headers\":true")); /* Release 1.8.0 needs it. */

    struct wire_memory memory = {};
    ck_assert_ptr_null(version_report_parse(&report, &memory, body.data, body.len));
    ck_assert_str_eq(report.next, "/b/c%01");
    ck_assert_uint_eq(report.count, 1);

    const struct version_entry *read = &report.entries[0];
    ck_assert_str_eq(read->key, sent.key);
    ck_assert_str_eq(read->md5, MD5);
    ck_assert(read->latest && !read->marker && read->state == HEADERS_COMPLETE);
    ck_assert(read->size == 3 && read->encrypted_size == 59 && read->time_ms == 1234);
    ck_assert(version_entry_headers(read, &lines));
    ck_assert_str_eq(buf_text(&lines), "x-amz-meta-a: \xff\nExpires: 0\n");
    wire_memory_free(&memory);
}

TEST(a_page_that_would_mislead_a_backup_is_refused)
{
    static const struct {
        const char *name, *body, *why;
    } rows[] = {
        {"no JSON", "<html>", "malformed"},
        {"no list", "{\"has_headers\":true,\"next\":\"\"}", "malformed"},
        {"no next page", "{\"has_headers\":true,\"versions\":[]}", "malformed"},
        {"no key", PAGE("\"version\":\"null\""), "malformed"},
        {"no version", PAGE("\"key\":\"/b/k\""), "malformed"},
        {"a short MD5", PAGE(NAMED ",\"md5\":\"01\""), "malformed"},
        {"a bad escape", PAGE(NAMED ",\"headers\":\"%x%0A\""), "malformed"},
        {"an unfinished line", PAGE(NAMED ",\"headers\":\"Expires%3A%200\""), "malformed"},
        {"a NUL", PAGE(NAMED ",\"headers\":\"a%00%0A\""), "malformed"},
        {"a carriage return", PAGE(NAMED ",\"headers\":\"a%0Db%0A\""), "malformed"},
    };

    FOR_EACH (row, rows) {
        struct version_report report;
        struct wire_memory memory = {};
        const char *why = version_report_parse(&report, &memory, row->body, strlen(row->body));
        ck_row(why && strstr(why, row->why));
        wire_memory_free(&memory);
    }
}

TEST(headers_are_complete_only_if_the_entry_says_so)
{
    static const struct {
        const char *name, *body;
        enum version_headers state;
    } rows[] = {
        {"complete", PAGE(NAMED ",\"state\":\"complete\""), HEADERS_COMPLETE},
        {"denied", PAGE(NAMED ",\"state\":\"denied\""), HEADERS_DENIED},
        {"no state", PAGE(NAMED), HEADERS_UNKNOWN},
        {"a state of a later release", PAGE(NAMED ",\"state\":\"archived\""), HEADERS_UNKNOWN},
    };

    FOR_EACH (row, rows) {
        struct version_report report;
        struct wire_memory memory = {};
        ck_row(!version_report_parse(&report, &memory, row->body, strlen(row->body)));
        ck_row(report.entries[0].state == row->state);
        wire_memory_free(&memory);
    }
}

int main(void)
{
    return run_tests();
}
