/*
 * Tests how a volume's zone and weight are parsed and written, as text and as JSON.
 *
 * The parsers return NULL on success, and otherwise a message.
 */
#include "common/format/placement/zoning.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "tests/unit/rows.h"

/* A size counts in TiB. */
TEST(weights_are_numbers_or_sizes)
{
    static const struct {
        const char *typed, *weight;
    } rows[] = {
        {"1", "1"},         {"0.5", "0.5"},         {"1,5", "1.5"},
        {"1.819", "1.819"}, {" 20\r\n", "20"},      {"4T", "4"},
        {"4 tib", "4"},     {"512G", "0.5"},        {"500GB", "0.488281"},
        {"1M", "0.000001"}, {"1000000", "1000000"}, {"2199023255552B", "2"},
    };

    FOR_EACH (row, rows) {
        struct zoning zoning = {.weight = 0};
        const char *problem = zoning_parse_weight(&zoning, row->typed);

        ck_assert_pstr_eq(problem, NULL);
        char text[WEIGHT_TEXT];
        ck_assert_str_eq(zoning_weight_text(&zoning, text), row->weight);
    }
}

TEST(a_bad_weight_is_refused_with_its_cause_and_changes_nothing)
{
    static const struct {
        const char *typed, *part_of_message;
    } rows[] = {
        {"", "not a weight"},
        {"-1", "not a weight"},
        {"heavy", "not a weight"},
        {"0", "smallest"},
        {"1k", "smallest"},
        {"1000001", "largest"},
        {"4000000000000", "needs a unit"},
        {"1,000", "ambiguous"},
    };

    FOR_EACH (row, rows) {
        struct zoning zoning = {.weight = 7};
        const char *problem = zoning_parse_weight(&zoning, row->typed);

        ck_assert_msg(problem, "'%s' was accepted", row->typed);
        ck_assert_msg(strstr(problem, row->part_of_message), "'%s': %s", row->typed, problem);
        ck_assert_uint_eq(zoning.weight, 7);
    }
}

TEST(a_zone_is_trimmed_and_converted_to_lower_case)
{
    struct zoning zoning = {.weight = 0};
    ck_assert_ptr_null(zoning_parse_zone(&zoning, " Host-10.0.0.2\r"));
    ck_assert_str_eq(zoning.zone, "host-10.0.0.2");
}

TEST(a_zone_with_a_space_or_a_quote_is_refused_and_changes_nothing)
{
    struct zoning zoning = {.zone = "host-10.0.0.2"};
    ck_assert_ptr_nonnull(zoning_parse_zone(&zoning, "rack 1"));
    ck_assert_ptr_nonnull(zoning_parse_zone(&zoning, "a\"b"));
    ck_assert_str_eq(zoning.zone, "host-10.0.0.2");
}

TEST(the_length_of_a_zone_is_limited)
{
    struct zoning zoning = {.weight = 0};
    char name[ZONE_MAX + 2] = "";

    memset(name, 'x', ZONE_MAX);
    ck_assert_ptr_null(zoning_parse_zone(&zoning, name));

    memset(name, 'x', ZONE_MAX + 1);
    ck_assert_ptr_nonnull(zoning_parse_zone(&zoning, name));
}

/* A weight is stored in millionths. The factor brings it close to the largest weight, 10^12, and
 * the shift varies its number of digits. */
static struct zoning random_zoning(unsigned round, unsigned *seed)
{
    uint64_t large = (uint64_t)rand_r(seed) * 401;
    unsigned shift = round % 40;
    return (struct zoning){.zone = "a", .weight = 1 + (large >> shift)};
}

TEST(random_weights_survive_a_round_trip_as_text)
{
    unsigned seed = 1;
    for (unsigned round = 0; round < 5000; round++) {
        const struct zoning original = random_zoning(round, &seed);
        char space[WEIGHT_TEXT];
        const char *text = zoning_weight_text(&original, space);

        struct zoning parsed = {.zone = "a"};
        ck_assert_ptr_null(zoning_parse_weight(&parsed, text));
        ck_assert_uint_eq(parsed.weight, original.weight);
    }
}

TEST(random_weights_survive_a_round_trip_as_json)
{
    unsigned seed = 1;
    for (unsigned round = 0; round < 5000; round++) {
        const struct zoning original = random_zoning(round, &seed);
        SCOPED_BUF text = {};
        buf_adds(&text, "{\"id\":1"); /* zoning_describe() adds members to an open object. */
        zoning_describe(&text, &original);
        buf_addc(&text, '}');

        SCOPED_JSON *json = json_parse(text.data, text.len, NULL);
        struct zoning parsed = {.weight = 0};
        zoning_read(&parsed, json);
        ck_assert(zoning_equal(&parsed, &original));
    }
}

int main(void)
{
    return run_tests();
}
