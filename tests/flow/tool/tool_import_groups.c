/*
 * How `larder import --users` imports groups and their members. Nobody may gain a permission.
 *
 * A row describes MinIO's export file, and what the store has already (`old_...`). Its `requests`
 * lists what the master must be asked to store, such as "add ann +p in g; add job of ann". "+p" is
 * a policy, "in g" a group, and "of ann" a parent. The fake master refuses a request that contains
 * "odd" or "taken", and is unavailable for "down". import_users_fixture.h has the rest of the
 * notation.
 */
#include "tests/flow/tool/import_users_fixture.h"

/* In the store, OLD_GROUP is the group g, and OLD_MEMBER is ann as its member. FILE_GROUP_G puts g
 * into the file. */
#define OLD_GROUP(status, policies) "{'group':'g','status':'" status "','policies':[" policies "]}"
#define OLD_MEMBER                  KEY("ann", "'policies':[],'groups':['g']")
#define FILE_GROUP_G(status, member, policies)                                                     \
    .groups = GROUP("g", status, member), .group_policies = POLICIES_OF("g", policies)

TEST(a_user_is_created_together_with_its_memberships)
{
    static const struct row rows[] = {
        {.name = "two groups",
         .requests = "add g +p +q; add h disabled; add ann +q in g in h",
         ANN_P_AND_Q,
         .old_groups = "",
         .groups = GROUP("g", "enabled", "ann") "," GROUP("h", "disabled", "ann"),
         .group_policies = POLICIES_OF("g", "p,q,p"),
         .user_policies = POLICIES_OF("ann", "q"),
         .says = "Groups: 2 added"},
        {.name = "no member",
         .requests = "add g +p; add ann",
         ANN_P_AND_Q,
         FILE_GROUP_G("enabled", "anna", "p"),
         .old_groups = ""},
        {.name = "a dry run",
         .requests = "",
         ANN_P_AND_Q,
         FILE_GROUP_G("enabled", "ann", "p"),
         .old_groups = "",
         .is_dry_run = true,
         .says = "Groups: 1 to add"},
        {.name = "after an interruption",
         .requests = "add ann in g",
         ANN_P_AND_Q,
         FILE_GROUP_G("enabled", "ann", "p,q"),
         .old_groups = OLD_GROUP("enabled", "'q','p'")},
        {.name = "the group lacks a policy",
         .requests = "add ann",
         ANN_P_AND_Q,
         FILE_GROUP_G("enabled", "ann", "p,gone"),
         .user_policies = POLICIES_OF("ann", "q"),
         .old_groups = "",
         .error = "gets no rights"},
        {.name = "the user lacks a policy",
         .requests = "add g +p; add ann",
         ANN_P_AND_Q,
         FILE_GROUP_G("enabled", "ann", "p"),
         .user_policies = POLICIES_OF("ann", "gone"),
         .old_groups = "",
         .error = "gets no rights"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

TEST(members_get_the_policies_of_an_enabled_group_that_cannot_be_created)
{
    static const struct row rows[] = {
        {.name = "an invalid name",
         .requests = "add g; add ann +p in g",
         ANN_P_AND_Q,
         .old_groups = "",
         .groups = GROUP("a b", "enabled", "ann") "," GROUP("g", "enabled", "ann"),
         .group_policies = POLICIES_OF("a b", "p"),
         .says = "each member gets its policies"},
        {.name = "a refused group",
         .requests = "add ann +p",
         ANN_P_AND_Q,
         .old_groups = "",
         .groups = GROUP("taken", "enabled", "ann"),
         .group_policies = POLICIES_OF("taken", "p"),
         .says = "the master's reason"},
        {.name = "a refused group that is disabled",
         .requests = "add g +p; add ann",
         ANN_P_AND_Q,
         .old_groups = "",
         .groups = GROUP("taken", "disabled", "ann") "," GROUP("g", "enabled", "ann"),
         .group_policies = POLICIES_OF("g", "p"),
         .error = "'taken' is disabled"},
        {.name = "an outage",
         .requests = "",
         ANN_P_AND_Q,
         .old_groups = "",
         .groups = GROUP("down", "enabled", "ann"),
         .error = "stopped"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

TEST(a_user_does_not_join_a_group_that_is_different_in_larder)
{
    static const struct row rows[] = {
        {.name = "more policies in larder",
         .requests = "",
         ANN_P_AND_Q,
         FILE_GROUP_G("enabled", "ann", "p"),
         .old_groups = OLD_GROUP("enabled", "'p','q'"),
         .error = "its group 'g' is different"},
        {.name = "fewer policies in larder",
         .requests = "",
         ANN_P_AND_Q,
         FILE_GROUP_G("enabled", "ann", "p,q"),
         .old_groups = OLD_GROUP("enabled", "'p'"),
         .error = "its policies are p,q"},
        {.name = "a new policy that is missing",
         .requests = "",
         ANN_P_AND_Q,
         FILE_GROUP_G("enabled", "ann", "gone"),
         .old_groups = OLD_GROUP("enabled", ""),
         .error = "its group 'g' is different"},
        {.name = "disabled on MinIO",
         .requests = "",
         ANN_P_AND_Q,
         FILE_GROUP_G("disabled", "ann", "p"),
         .old_groups = OLD_GROUP("enabled", "'p'"),
         .error = "group is disabled"},
        {.name = "a group's built-in",
         .requests = "",
         .policies = "'readonly':" READING,
         .old_groups = OLD_GROUP("enabled", "'readonly'"),
         .old_policies = POLICY("readonly", "'builtin':true"),
         .error = "group 'g' uses it"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

/* The group g has the policy p and the same status on both sides. On MinIO, it has this member. */
#define G_ON_BOTH_SIDES(status, member)                                                            \
    ANN_P_AND_Q, FILE_GROUP_G(status, member, "p"), .old_groups = OLD_GROUP(status, "'p'")

TEST(a_repeated_import_gives_no_member_more)
{
    static const struct row rows[] = {
        {.name = "no change",
         .requests = "add ann in g",
         G_ON_BOTH_SIDES("enabled", "ann"),
         .old_keys = OLD_MEMBER},
        {.name = "removed on MinIO",
         .requests = "add ann in g; update g without ann",
         G_ON_BOTH_SIDES("enabled", "bob"),
         .old_keys = OLD_MEMBER,
         .says = "leaves the group"},
        {.name = "a dry run",
         .requests = "",
         G_ON_BOTH_SIDES("enabled", "bob"),
         .old_keys = OLD_MEMBER,
         .is_dry_run = true,
         .says = "leaves the group"},
        {.name = "a member with other rights",
         .requests = "",
         G_ON_BOTH_SIDES("enabled", "bob"),
         .old_keys = KEY("ann", "'policies':['own'],'groups':['g']"),
         .error = "left as it is"},
        {.name = "removed in larder",
         .requests = "",
         G_ON_BOTH_SIDES("enabled", "ann"),
         .old_keys = OLD_ANN,
         .error = "--group g"},
        {.name = "a disabled group",
         .requests = "",
         G_ON_BOTH_SIDES("disabled", "bob"),
         .old_keys = OLD_MEMBER,
         .error = "--group none"},
        {.name = "a group with a Deny",
         .requests = "",
         .policies = "'p':{'Effect':'Deny'}",
         .users = ANN,
         FILE_GROUP_G("enabled", "bob", "p"),
         .old_policies = POLICY("p", "'dialect':'minio','document':'{\\'Effect\\':\\'Deny\\'}'"),
         .old_groups = OLD_GROUP("enabled", "'p'"),
         .old_keys = OLD_MEMBER,
         .error = "--group none"},
        {.name = "larder's own group",
         .requests = "",
         ANN_P_AND_Q,
         .old_groups = OLD_GROUP("enabled", "'p'"),
         .old_keys = OLD_MEMBER,
         .error = "--group none",
         .says = "'g' is only in larder"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

TEST(a_user_with_copies_of_a_groups_policies_joins_it_only_if_no_permission_changes)
{
    static const struct row rows[] = {
        {.name = "copies",
         .requests = "add g +p; add ann +p +q; update ann +q in g",
         ANN_P_AND_Q,
         FILE_GROUP_G("enabled", "ann", "p"),
         .old_groups = "",
         .user_policies = POLICIES_OF("ann", "q"),
         .old_keys = KEY("ann", "'policies':['p','q']")},
        {.name = "copies in a dry run",
         .requests = "",
         ANN_P_AND_Q,
         FILE_GROUP_G("enabled", "ann", "p"),
         .old_groups = "",
         .is_dry_run = true,
         .old_keys = KEY("ann", "'policies':['p']"),
         .says = "joins its groups"},
        {.name = "a user who was taken out of the group, and also has its policy",
         .requests = "",
         G_ON_BOTH_SIDES("enabled", "ann"),
         .user_policies = POLICIES_OF("ann", "p"),
         .old_keys = KEY("ann", "'policies':['p']"),
         .error = "has different rights"},
        {.name = "a former member's copies",
         .requests = "",
         G_ON_BOTH_SIDES("enabled", "bob"),
         .old_keys = KEY("ann", "'policies':['p']"),
         .error = "policies on MinIO are none"},
        {.name = "copies of a disabled user",
         .requests = "",
         G_ON_BOTH_SIDES("enabled", "ann"),
         .old_keys = KEY("ann", "'policies':['p'],'status':'disabled'"),
         .error = "is disabled"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

/* On MinIO, ann is in the group g, which has the policy p. The store has none of them. */
#define ANN_IN_G_WITH_P                                                                            \
    .policies = "'p':" READING, .users = ANN, FILE_GROUP_G("enabled", "ann", "p"), .old_groups = ""

TEST(a_removed_name_is_not_created_again)
{
    static const struct row rows[] = {
        {.name = "a policy",
         .requests = "add ann",
         ANN_IN_G_WITH_P,
         .removed = "'policy#p'",
         .error = "policy 'p': it was removed from larder"},
        {.name = "a policy with a Deny gets no placeholder",
         .requests = "",
         .policies = "'p':" DENYING,
         .removed = "'policy#p'",
         .error = "policy 'p': it was removed from larder"},
        {.name = "a group, whose member must not get its policies instead",
         .requests = "add p (read)",
         ANN_IN_G_WITH_P,
         .removed = "'policy#group#g'",
         .error = "group 'g': it was removed from larder"},
        {.name = "the same names of other kinds",
         .requests = "add p (read); add g +p; add ann in g",
         ANN_IN_G_WITH_P,
         .removed = "'p','policy#g','policy#group#ann'"},
        {.name = "the store has forgotten some removals",
         .requests = "",
         ANN_IN_G_WITH_P,
         .has_forgotten = true,
         .error = "--add-missing-users"},
        {.name = "the store has forgotten some removals, but lacks nothing",
         .requests = "add ann in g",
         G_ON_BOTH_SIDES("enabled", "ann"),
         .old_keys = OLD_MEMBER,
         .has_forgotten = true},
        {.name = "the option creates only what is not known to be removed",
         .requests = "add p (read); add g +p",
         ANN_IN_G_WITH_P,
         .removed = "'ann'",
         .has_forgotten = true,
         .adds_missing = true,
         .error = "user 'ann': it was removed from larder"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

/* A user can be in at most 32 groups. */
TEST(a_user_in_too_many_groups_gets_their_policies)
{
    enum { GROUPS = 33 };
    SCOPED_BUF groups = {};
    for (int i = 1; i <= GROUPS; i++)
        buf_addf(&groups, "%s" GROUP("g%d", "enabled", "ann"), i > 1 ? "," : "", i);

    /* All groups are created. Only the last has a policy, which ann gets directly. */
    SCOPED_BUF expected = {};
    for (int i = 1; i < GROUPS; i++)
        buf_addf(&expected, "add g%d; ", i);
    buf_adds(&expected, "add g33 +p; add ann +p");

    import_and_check(&(struct row){.name = "33 groups",
                                   ANN_P_AND_Q,
                                   .groups = groups.data,
                                   .group_policies = POLICIES_OF("g33", "p"),
                                   .old_groups = "",
                                   .requests = expected.data,
                                   .says = "joins none"});
}

int main(void)
{
    return run_tests();
}
