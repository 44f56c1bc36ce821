/* Tests the forms in which each release series of etcd reports an error. */
#include "common/format/etcd_response.h"

#include <string.h>

#include "tests/unit/suite.h"

#define SPACE "etcdserver: mvcc: database space exceeded"

START_TEST(the_errors_of_every_release_series_are_read)
{
    static const struct {
        const char *text;
        int code;
        const char *message;
    } rows[] = {
        /* etcd 3.4 */
        {"{\"error\":\"" SPACE "\",\"code\":8}", ETCD_EXHAUSTED, SPACE},
        /* etcd 3.4 */
        {"{\"error\":\"" SPACE "\",\"message\":\"" SPACE "\",\"code\":8}", ETCD_EXHAUSTED, SPACE},
        /* etcd 3.5 */
        {"{\"code\":8,\"message\":\"" SPACE "\"}", ETCD_EXHAUSTED, SPACE},
        /* etcd 3.6 */
        {"{\"code\":8,\"message\":\"" SPACE "\",\"details\":[]}", ETCD_EXHAUSTED, SPACE},
        /* The error of a stream */
        {"{\"error\":{\"grpc_code\":5,\"http_code\":404,\"message\":\"gone\"}}", ETCD_NOT_FOUND,
         "gone"},
        {"{\"error\":{\"code\":5,\"message\":\"gone\",\"details\":[]}}", ETCD_NOT_FOUND, "gone"},
        /* Errors without a message. 14 is the gRPC code UNAVAILABLE. */
        {"{\"code\":14}", 14, "no reason given"},
        {"{\"error\":\"\"}", ETCD_UNKNOWN, "no reason given"},
    };

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct etcd_response answer;
        ck_assert_int_eq(etcd_response_parse(&answer, rows[i].text, strlen(rows[i].text)), ST_OK);
        ck_assert_int_eq(answer.code, rows[i].code);
        ck_assert_str_eq(answer.message, rows[i].message);
        etcd_response_free(&answer);
    }
}
END_TEST

START_TEST(other_text_is_no_response_from_etcd)
{
    static const char *const texts[] = {"", "[]", "{}", "404 page not found",
                                        "{\"message\":\"x\"}"};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        struct etcd_response answer;
        ck_assert_int_eq(etcd_response_parse(&answer, texts[i], strlen(texts[i])), ST_PEER);
        etcd_response_free(&answer);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {the_errors_of_every_release_series_are_read,
                                  other_text_is_no_response_from_etcd, NULL};
    Suite *suite = suite_create("etcd_answer");
    (void)suite_case(suite, "etcd_answer", tests);
    return suite_run(suite);
}
