/* Tests the forms in which each release series of etcd reports an error. */
#include "common/format/etcd_response.h"

#include <string.h>

#include "tests/unit/rows.h"

#define NO_SPACE "etcdserver: mvcc: database space exceeded"

TEST(the_errors_of_every_release_series_are_read)
{
    static const struct {
        const char *name, *text;
        int code;
        const char *message;
    } rows[] = {
        {"etcd 3.4", "{\"error\":\"" NO_SPACE "\",\"code\":8}", ETCD_EXHAUSTED, NO_SPACE},
        {"etcd 3.4 with a message",
         "{\"error\":\"" NO_SPACE "\",\"message\":\"" NO_SPACE "\",\"code\":8}", ETCD_EXHAUSTED,
         NO_SPACE},
        {"etcd 3.5", "{\"code\":8,\"message\":\"" NO_SPACE "\"}", ETCD_EXHAUSTED, NO_SPACE},
        {"etcd 3.6", "{\"code\":8,\"message\":\"" NO_SPACE "\",\"details\":[]}", ETCD_EXHAUSTED,
         NO_SPACE},
        {"a stream's error with grpc_code",
         "{\"error\":{\"grpc_code\":5,\"http_code\":404,\"message\":\"gone\"}}", ETCD_NOT_FOUND,
         "gone"},
        {"a stream's error with code",
         "{\"error\":{\"code\":5,\"message\":\"gone\",\"details\":[]}}", ETCD_NOT_FOUND, "gone"},
        {"only the gRPC code UNAVAILABLE", "{\"code\":14}", 14, "no reason given"},
        {"neither a code nor a message", "{\"error\":\"\"}", ETCD_UNKNOWN, "no reason given"},
    };

    FOR_EACH (row, rows) {
        struct etcd_response response;
        ck_row(etcd_response_parse(&response, row->text, strlen(row->text)) == ST_OK);

        ck_row(response.code == row->code);
        ck_assert_str_eq(response.message, row->message);
        etcd_response_free(&response);
    }
}

TEST(other_text_is_no_response_from_etcd)
{
    static const char *const texts[] = {"", "[]", "{}", "404 page not found",
                                        "{\"message\":\"x\"}"};
    FOR_EACH (text, texts) {
        struct etcd_response response;
        ck_assert_int_eq(etcd_response_parse(&response, *text, strlen(*text)), ST_PEER);
        etcd_response_free(&response);
    }
}

int main(void)
{
    return run_tests();
}
