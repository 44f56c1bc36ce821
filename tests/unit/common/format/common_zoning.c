/* Zones and weights, as people write them and as JSON. */
#include "common/format/placement/zoning.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "tests/unit/suite.h"

/* Each row has the typed text and its weight. A size counts in TiB. */
START_TEST(weights_are_numbers_or_sizes)
{
    static const char *const rows[][2] = {
        {"1", "1"},         {"0.5", "0.5"},         {"1,5", "1.5"},
        {"1.819", "1.819"}, {" 20\r\n", "20"},      {"4T", "4"},
        {"4 tib", "4"},     {"512G", "0.5"},        {"500GB", "0.488281"},
        {"1M", "0.000001"}, {"1000000", "1000000"}, {"2199023255552B", "2"}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct zoning zoning = {.weight = 0};
        char text[WEIGHT_TEXT];
        ck_assert_pstr_eq(zoning_parse_weight(&zoning, rows[i][0]), NULL);
        ck_assert_str_eq(zoning_weight_text(&zoning, text), rows[i][1]);
    }
}
END_TEST

START_TEST(bad_weights_name_their_cause)
{
    static const char *const rows[][2] = {{"", "not a weight"},
                                          {"-1", "not a weight"},
                                          {"heavy", "not a weight"},
                                          {"0", "smallest"},
                                          {"1k", "smallest"},
                                          {"1000001", "largest"},
                                          {"4000000000000", "needs a unit"},
                                          {"1,000", "ambiguous"}};

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct zoning zoning = {.weight = 7};
        const char *problem = zoning_parse_weight(&zoning, rows[i][0]);
        ck_assert_msg(problem && strstr(problem, rows[i][1]), "'%s'", rows[i][0]);
        ck_assert_uint_eq(zoning.weight, 7);
    }
}
END_TEST

START_TEST(zones_are_host_names_in_lower_case)
{
    struct zoning zoning = {.weight = 0};
    char name[ZONE_MAX + 2] = "";
    ck_assert_ptr_null(zoning_parse_zone(&zoning, " Host-10.0.0.2\r"));
    ck_assert_ptr_nonnull(zoning_parse_zone(&zoning, "rack 1"));
    ck_assert_ptr_nonnull(zoning_parse_zone(&zoning, "a\"b"));
    /* The refused names have left the zone unchanged. */
    ck_assert_str_eq(zoning.zone, "host-10.0.0.2");
    memset(name, 'x', ZONE_MAX + 1);
    ck_assert_ptr_nonnull(zoning_parse_zone(&zoning, name));
    ck_assert_ptr_null(zoning_parse_zone(&zoning, name + 1));
}
END_TEST

START_TEST(random_weights_survive_text_and_json)
{
    unsigned seed = 1;
    for (unsigned i = 0; i < 5000; i++) {
        uint64_t large = (uint64_t)rand_r(&seed) * 401;
        struct zoning zoning = {.zone = "a", .weight = 1 + (large >> i % 40)},
                      again = {.zone = "a"};
        char text[WEIGHT_TEXT];
        struct buf out = BUF_INIT;

        ck_assert_ptr_null(zoning_parse_weight(&again, zoning_weight_text(&zoning, text)));
        ck_assert_uint_eq(again.weight, zoning.weight);

        buf_adds(&out, "{\"id\":1");
        zoning_describe(&out, &zoning);
        buf_addc(&out, '}');
        struct json *json = json_parse(out.data, out.len, NULL);
        zoning_read(&again, json);
        ck_assert(zoning_equal(&again, &zoning));
        json_free(json);
        buf_free(&out);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {weights_are_numbers_or_sizes, bad_weights_name_their_cause,
                                  zones_are_host_names_in_lower_case,
                                  random_weights_survive_text_and_json, NULL};
    Suite *suite = suite_create("zoning");
    suite_case(suite, "zoning", tests);
    return suite_run(suite);
}
