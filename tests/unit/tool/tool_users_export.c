/* MinIO's exported users, with seeded corruption, and the comparison of policies. */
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
START_TEST(corruption_is_refused_or_changes_nothing)
{
    struct buf archive = BUF_INIT, expected = BUF_INIT, content = BUF_INIT;
    pack_lines(&archive, "{\"p\":{\"Statement\":[{\"Effect\":\"Deny\"}]}}\n"
                         "{\"ann\":{\"secretKey\":\"secret\",\"status\":\"enabled\"}}\n"
                         "{\"g\":{\"status\":\"disabled\",\"members\":[\"ann\"]}}\n"
                         "{\"k\":{\"parent\":\"ann\",\"groups\":null,\"sessionPolicy\":null}}\n"
                         "{}\n{\"g\":{\"policy\":\"p\"}}\n{}");
    ck_assert(check_archive(&archive, &expected));

    for (unsigned round = 0; round < ROUNDS; round++) {
        char *byte = &archive.data[random_below(archive.len)], old = *byte;
        *byte = (char)random_below(256);
        ck_assert(!check_archive(&archive, &content) || buf_equal(&content, &expected));
        *byte = old;
        buf_free(&content);
    }

    buf_free(&archive);
    buf_free(&expected);
}
END_TEST

/* Writes a policy with actions in any order and with repetitions, and returns their set as a bit
 * mask. It may add a statement for kms: actions, which the comparison must ignore. */
static unsigned random_policy(struct buf *text)
{
    static const char *const actions[] = {"s3:Get*", "s3:*", "admin:*"};
    unsigned set = 0, count = 1 + random_below(4);
    bool is_list = count > 1 || random_below(2);
    buf_addf(text, "{\"Statement\":[{\"Action\":%s", is_list ? "[" : "");
    while (count--) {
        unsigned action = random_below(3);
        set |= 1U << action;
        buf_addf(text, "\"%s\"%s", actions[action], count ? "," : "");
    }
    buf_addf(text, "%s}%s]}", is_list ? "]" : "", random_below(2) ? ",{\"Action\":\"kms:*\"}" : "");
    return set;
}

START_TEST(policies_are_equal_if_their_actions_are)
{
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct buf first = BUF_INIT, second = BUF_INIT;
        unsigned a = random_policy(&first), b = random_policy(&second);
        ck_assert(users_canonical_equal(first.data, second.data) == (a == b));
        buf_free(&first);
        buf_free(&second);
    }
    /* Members' names and the boundaries of items count, and invalid JSON equals nothing. */
    ck_assert(!users_canonical_equal("{\"Action\":\"s3:*\"}", "{\"NotAction\":\"s3:*\"}"));
    ck_assert(!users_canonical_equal("[1,23]", "[12,3]") && !users_canonical_equal("", ""));
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {corruption_is_refused_or_changes_nothing,
                                  policies_are_equal_if_their_actions_are, NULL};
    Suite *suite = suite_create("users_export");
    suite_case(suite, "users_export", tests);
    return suite_run(suite);
}
