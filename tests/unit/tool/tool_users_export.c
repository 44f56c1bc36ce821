/* Tests that a corrupt export of MinIO's users is never misread, and how two policies are
 * compared. */
#include <stdcountof.h>

#include "tests/fuzz/users_export_checks.h"
#include "tests/unit/suite.h"

enum { ROUNDS = 1000 };

static unsigned seed = 1;

static unsigned random_below(size_t limit)
{
    return (unsigned)rand_r(&seed) % (unsigned)limit;
}

/* The export is a ZIP archive. Each line becomes one of its files: the policies, users, groups and
 * service accounts, and then the policy mappings of users, groups and STS users. check_archive()
 * returns whether the archive is accepted, and appends its content in a canonical form. */
TEST(corruption_is_refused_or_changes_nothing)
{
    SCOPED_BUF archive = {};
    pack_lines(&archive, "{\"p\":{\"Statement\":[{\"Effect\":\"Deny\"}]}}\n"
                         "{\"ann\":{\"secretKey\":\"secret\",\"status\":\"enabled\"}}\n"
                         "{\"g\":{\"status\":\"disabled\",\"members\":[\"ann\"]}}\n"
                         "{\"k\":{\"parent\":\"ann\",\"groups\":null,\"sessionPolicy\":null}}\n"
                         "{}\n{\"g\":{\"policy\":\"p\"}}\n{}");
    SCOPED_BUF expected = {};
    ck_assert(check_archive(&archive, &expected));

    for (unsigned round = 0; round < ROUNDS; round++) {
        size_t offset = random_below(archive.len);
        char original = archive.data[offset];
        archive.data[offset] = (char)random_below(256);

        SCOPED_BUF content = {};
        bool is_accepted = check_archive(&archive, &content);
        if (is_accepted)
            ck_assert(buf_equal(&content, &expected));

        archive.data[offset] = original;
    }
}

/* Writes a policy with actions in any order and with repetitions, and returns their set as a bit
 * mask. It may add a statement for kms: actions, which the comparison must ignore. */
static unsigned write_random_policy(struct buf *text)
{
    static const char *const actions[] = {"s3:Get*", "s3:*", "admin:*"};
    unsigned count = 1 + random_below(4);
    bool is_list = count > 1 || random_below(2); /* A single action needs no brackets. */

    buf_adds(text, "{\"Statement\":[{\"Action\":");
    if (is_list)
        buf_adds(text, "[");
    unsigned set = 0;
    for (unsigned i = 0; i < count; i++) {
        unsigned action = random_below(countof(actions));
        set |= 1U << action;
        if (i > 0)
            buf_adds(text, ",");
        buf_addf(text, "\"%s\"", actions[action]);
    }
    if (is_list)
        buf_adds(text, "]");
    buf_adds(text, "}");

    if (random_below(2))
        buf_adds(text, ",{\"Action\":\"kms:*\"}");
    buf_adds(text, "]}");
    return set;
}

TEST(policies_are_equal_if_their_actions_are)
{
    for (unsigned round = 0; round < ROUNDS; round++) {
        SCOPED_BUF first = {};
        SCOPED_BUF second = {};
        unsigned first_actions = write_random_policy(&first);
        unsigned second_actions = write_random_policy(&second);

        bool are_equal = users_canonical_equal(buf_text(&first), buf_text(&second));

        ck_assert_int_eq(are_equal, first_actions == second_actions);
    }
}

TEST(the_same_value_under_another_name_differs)
{
    ck_assert(!users_canonical_equal("{\"Action\":\"s3:*\"}", "{\"NotAction\":\"s3:*\"}"));
}

TEST(the_same_digits_in_other_items_differ)
{
    ck_assert(!users_canonical_equal("[1,23]", "[12,3]"));
}

TEST(invalid_json_does_not_equal_itself)
{
    ck_assert(!users_canonical_equal("", ""));
}

int main(void)
{
    return run_tests();
}
