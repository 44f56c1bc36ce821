/*
 * The rules that decide whether files from an old disk may enter the store.
 *
 * An arrival announces files that `larder recover` is about to put on a volume. They are accepted
 * only if they hold the version that the index has for their key. A generation is the number of a
 * version.
 */
#include "common/protocol/arrival.h"

#include <stdio.h>

#include "common/format/objects/meta.h"
#include "tests/unit/suite.h"

#define OTHER_MD5 "0123456789abcdef0123456789abcdef"

/* The files always have MD5_OF_EMPTY, the size 5 and the time 1000. Apart from `file_generation`, a
 * row describes the key in the index, and `meta` is {size, time, headers}. */
START_TEST(only_the_current_object_matches)
{
    static const struct meta same = {5, 1000, ""}, later = {5, 1001, ""}, longer = {6, 1000, ""};
    static const struct {
        uint64_t file_generation, generation;
        const char *md5;
        const struct meta *meta;
        enum key_state state;
        bool matches;
    } cases[] = {
        /* If the index has an MD5, the generation and the MD5 decide. */
        {0, 0, MD5_OF_EMPTY, NULL, KEY_LIVE, true},
        {0, 0, MD5_OF_EMPTY, &later, KEY_LIVE, true}, /* A copy of the disk has lost the times. */
        {7, 7, MD5_OF_EMPTY, &same, KEY_UNLINKED, true},
        {0, 7, MD5_OF_EMPTY, &same, KEY_LIVE, false},
        {0, 0, OTHER_MD5, &same, KEY_LIVE, false},
        /* A key in these states has no object. */
        {0, 0, "", &same, KEY_ABSENT, false},
        {0, 0, "", &same, KEY_PENDING, false},
        {0, 0, "", &same, KEY_DELETED, false},
        /* Generation 0 is reused after a deletion, so without an MD5 the time must match. */
        {0, 0, "", &same, KEY_LIVE, true},
        {0, 0, "", &later, KEY_LIVE, false},
        {0, 0, "", NULL, KEY_LIVE, false},
        /* Any other generation is enough, unless the size differs. */
        {7, 7, "", NULL, KEY_LIVE, true},
        {7, 7, "", &longer, KEY_LIVE, false},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct arrival arrival = {.generation = cases[i].file_generation,
                                        .md5 = MD5_OF_EMPTY,
                                        .size = 5,
                                        .time_ms = 1000};
        struct record rec = {.state = cases[i].state, .generation = cases[i].generation};
        (void)snprintf(rec.md5, sizeof rec.md5, "%s", cases[i].md5);
        ck_assert_msg(arrival_matches(&arrival, &rec, cases[i].meta) == cases[i].matches,
                      "case %zu", i);
    }
}
END_TEST

/* In `files`, bit 0 is a replica and bit N is fragment N. The code is {data, parity}, or {0, 0} for
 * replicas. */
START_TEST(files_must_fit_the_code)
{
    static const struct {
        uint64_t files;
        struct code code;
        bool is_valid;
    } cases[] = {{1, {0, 0}, true},      {0, {0, 0}, false},         {3, {0, 0}, false},
                 {0xe, {2, 1}, true},    {1, {2, 1}, false},         {0x10, {2, 1}, false},
                 {0x1000, {8, 4}, true}, {UINT64_MAX, {8, 4}, false}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct arrival arrival = {.code = cases[i].code, .files = cases[i].files};
        ck_assert_msg(arrival_is_valid(&arrival) == cases[i].is_valid, "case %zu", i);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {only_the_current_object_matches, files_must_fit_the_code, NULL};
    Suite *suite = suite_create("common_arrival");
    suite_case(suite, "rules", tests);
    return suite_run(suite);
}
