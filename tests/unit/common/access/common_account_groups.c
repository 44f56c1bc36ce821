/*
 * Which changes of groups a table accepts, and which policies the members then have.
 *
 * A line of a credentials file is "NAME SECRET-KEY PERMISSIONS [PREFIX...]". Details may follow the
 * mark "#+iam": a user has `policies` and perhaps `groups`, and a service account has a `parent`.
 * The entry "policy#NAME" is a policy with its `document`, and "policy#group#NAME" is a group. A
 * table holds a store's lines.
 *
 * Here, each policy's document is one letter. In START, ann has the policy A, and gets B from the
 * group g. Her service account is "job". An override is a stored policy with the name of a built-in
 * policy, such as "readonly".
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/account_groups.h"
#include "common/access/accounts/account_merge.h"
#include "common/access/accounts/account_overrides.h"
#include "common/access/accounts/account_request.h"
#include "common/access/accounts/credentials.h"
#include "tests/unit/rows.h"

#define IAM " s download #+iam "
#define BASE                                                                                       \
    "root s keys\njob" IAM "parent=ann\npolicy#a" IAM "document=A\npolicy#b" IAM "document=B\n"
#define ANN   "ann" IAM "policies=a groups=g\n"
#define GROUP GROUP_ENTRY "g" IAM
#define START BASE ANN GROUP "policies=b\n"

/* `others` has the user and the group "filed", from a credentials file that no request can change.
 */
static struct account_table table, others;
static struct credentials *set;
static struct buf why;

static void *parse(const char *document, const char *dialect UNUSED)
{
    return strcmp(document, "invalid") == 0 ? NULL : strdup(document);
}

/* Imports a credentials file. The table's `refused` then has the names that did not follow it. */
static enum status merge(struct account_table *into, const char *lines)
{
    SCOPED_BUF file = BUF_INIT;
    buf_adds(&file, lines);
    for (struct account_entry *entry = into->first; entry; entry = entry->next)
        entry->in_file = false;
    enum status st = account_merge(into, &file, SOURCE_IMPORT, &why);
    account_overrides_update(into);
    return st;
}

/* Resets the table to these lines. */
static enum status start(const char *lines)
{
    static const struct policy_reader reader = {parse, free};
    set = set ? set : credentials_new(&reader);
    account_table_free(&table);
    buf_clear(&why);
    ck_assert(!merge(&others, "filed" IAM "policies=\n" GROUP_ENTRY "filed" IAM "policies=\n"));
    return merge(&table, lines);
}

/* Applies a request for a group or an account. `members` has ' in place of each ". */
static bool post(const char *action, const char *members)
{
    struct group_change change;
    struct account_request request = {0};
    struct wire_memory memory = {0};
    SCOPED_BUF body = BUF_INIT;
    buf_addf(&body, "{'action':'%s',%s}", action, members);
    for (char *at; (at = strchr(body.data, '\''));)
        *at = '"';
    bool is_group = strstr(members, "'group'");
    const char *fault = is_group ? group_change_parse(&change, &body, &memory)
                                 : account_request_parse(&request, &body);
    buf_adds(&why, fault ? fault : "");
    bool ok = !fault && !(is_group ? account_groups_apply(&change, &table, &others, &why)
                                   : account_request_apply(&request, &table, &others, &why));
    account_overrides_update(&table);
    account_request_free(&request);
    wire_memory_free(&memory);
    return ok;
}

/* Reloads the credentials from the table, and returns this account, or NULL. */
static struct account *load(const char *name)
{
    struct account *found;
    SCOPED_BUF lines = BUF_INIT;
    account_table_add_lines(&table, false, &lines);
    ck_assert(credentials_replace(set, &lines, NULL));
    return credentials_find(set, name, &found) ? found : NULL;
}

/* `expected` has the documents of ann's policies, or is "disabled". */
static bool ann_has(const char *expected)
{
    struct account *ann = load("ann");
    SCOPED_BUF documents = BUF_INIT;
    for (size_t i = 0; account_policy(ann, i); i++)
        buf_adds(&documents, account_policy(ann, i));
    bool matches = !strcmp(account_is_disabled(ann) ? "disabled" : buf_text(&documents), expected);
    ck_assert(!account_may_by_policy(ann, RIGHT_KEYS, "/", 1));
    account_release(ann);
    return matches;
}

START_TEST(a_member_gets_the_policies_of_its_groups_or_is_disabled)
{
    static const struct {
        const char *name, *lines, *expected; /* `expected` is NULL if the file must be refused. */
    } rows[] = {
        {"both", START, "AB"},
        {"each once", BASE ANN GROUP "policies=b,a\n", "AB"},
        {"disabled group", BASE ANN GROUP "policies=b status=disabled\n", "A" POLICY_DENY_ALL},
        {"lost group", BASE ANN, "disabled"},
        {"lost policy", BASE ANN GROUP "policies=b,c\n", "disabled"},
        {"invalid policy", BASE ANN GROUP "policies=c\npolicy#c" IAM "document=invalid\n",
         "disabled"},
        {"lost own policy", BASE "ann" IAM "policies=c groups=g\n" GROUP "policies=b\n",
         "disabled"},
        /* Release 1.4.0 knows no groups, so the real details follow "#+groups". The details before
         * that mark are a disguise, with which that release grants nothing. */
        {"narrowed by 1.4.0",
         "ann" IAM "parent=/groups name=n document=D #+groups policies= groups=g\n" GROUP
         "policies=\n",
         "disabled"},
        {"only a comment", BASE "ann" IAM "policies=a #+groups are planned\n", "A"},
        {"no disguise", BASE "ann" IAM "policies=a #+groups groups=g\n", "disabled"},
        {"no details", "ann s read #+groups groups=g\n", "disabled"},
        {"early groups", "ann" IAM "parent=/groups groups=h #+groups policies= groups=g\n", NULL},
        {"early policies", GROUP "policies=b #+groups policies=\n", NULL},
        {"permissions", "ann s admin #+iam groups=g\n", NULL},
        {"service account", "ann" IAM "parent=root groups=g\n", NULL},
        {"nested", GROUP "policies= groups=g\n", NULL},
        {"empty disguise", "ann" IAM "parent=/groups #+groups\n", NULL},
    };

    FOR_EACH (row, rows) {
        ck_row(!start(row->lines) == (row->expected != NULL));
        ck_row(!row->expected || (ann_has(row->expected) && !load(GROUP_ENTRY "g")));
    }
}
END_TEST

START_TEST(changes_apply_and_are_noticed)
{
    static const struct {
        const char *action, *name, *expected; /* `name` is also the request's JSON. */
    } rows[] = {
        {"add", "'group':'g','add_members':['ann','ann']", "AB"},
        {"update", "'group':'g','remove_members':['ann']", "A"},
        {"remove", "'group':'g','remove_members':['ann']", "A"},
        {"update", "'group':'g','policies':[]", "A"},
        {"update", "'group':'g','policies':[],'attach':['b']", "AB"},
        {"update", "'group':'g','detach':['b','readonly']", "A"},
        {"update", "'group':'g','status':'disabled'", "A" POLICY_DENY_ALL},
        {"add", "'group':'h','status':'disabled','add_members':['ann']", "AB" POLICY_DENY_ALL},
        {"update", "'policy':'b','document':'C'", "AC"},
        {"update", "'access_key':'ann','policies':[]", "B"},
        {"update", "'access_key':'ann','groups':[]", "A"},
        {"update", "'access_key':'ann','status':'disabled'", "disabled"},
        {"update", "'access_key':'ann','groups':[],'permissions':['read'],'prefixes':['/']", ""},
    };

    FOR_EACH (row, rows) {
        ck_row(!start(START));
        struct account *job = load("job");
        ck_row(post(row->action, row->name) && ann_has(row->expected));
        /* The service account counts as changed exactly if its parent's policies have changed. */
        ck_row(credentials_still_have(set, job) == !strcmp(row->expected, "AB"));
        account_release(job);
    }
}
END_TEST

START_TEST(refusals_name_the_cause)
{
    static const struct {
        const char *action, *name, *why; /* `name` is also the request's JSON. */
    } rows[] = {
        {"delete", "'group':'g'", "'action'"},
        {"add", "'group':'g','members':['ann']", "unknown"},
        {"add", "'group':'g','Detach':['b']", "unknown"},
        {"add", "'group':'g','remove_members':'ann'", "wrong type"},
        {"add", "'group':'g','status':false", "wrong type"},
        {"add", "'group':'g','status':'off'", "the status must be"},
        {"add", "'group':'g h'", "a name must"},
        {"add", "'group':'none'", "another name"},
        {"add", "'group':'filed'", "credentials file"},
        {"add", "'group':'g','add_members':['filed']", "credentials file"},
        {"add", "'group':'g','add_members':['root']", "only an access key with policies"},
        {"add", "'group':'g','add_members':['job']", "only an access key with policies"},
        {"add", "'group':'g','add_members':['policy#group#g']", "no access key"},
        {"add", "'group':'g','remove_members':['anne']", "no access key"},
        {"add", "'group':'g','attach':['c']", "no policy 'c'"},
        {"add", "'group':'g','attach':['group#g']", "no policy"},
        {"update", "'group':'h'", "no group 'h'"},
        {"remove", "'group':'g'", "still has the member 'ann'"},
        {"remove", "'policy':'b'", "the group 'g' has the policy"},
        {"remove", "'policy':'group#g'", "reserved"},
        {"update", "'access_key':'policy#group#g','rotate':true", "reserved"},
        {"update", "'access_key':'ann','groups':['h']", "no group 'h'"},
        {"update", "'access_key':'ann','permissions':['admin'],'prefixes':['/']", "is in a group"},
        {"update", "'access_key':'root','groups':['g']", "only an access key with policies"},
    };

    FOR_EACH (row, rows)
        ck_row(!start(START) && !post(row->action, row->name) && strstr(buf_text(&why), row->why));
}
END_TEST

START_TEST(a_membership_ends_with_its_user)
{
    ck_assert(!start(START) && post("remove", "'access_key':'ann'"));
    ck_assert(post("add", "'access_key':'ann','policies':[]") && ann_has(""));
}
END_TEST

START_TEST(a_lost_line_unlocks_nobody)
{
    /* ann names a group whose line is lost. A new group of that name would unlock her. */
    ck_assert(!start(BASE ANN) && !post("add", "'group':'g'") && strstr(why.data, "'ann'"));

    /* A group may keep a lost policy in an update, but its members stay disabled. */
    ck_assert(!start(BASE ANN GROUP "policies=lost\n"));
    ck_assert(post("update", "'group':'g','policies':['lost','b']") && ann_has("disabled"));
}
END_TEST

START_TEST(members_expire_with_their_group)
{
    ck_assert(!start(BASE ANN GROUP "policies=b expires=1970-01-02\n"));
    struct account *job = load("job");
    ck_assert_uint_eq(account_expires_ms(job), 86400000); /* 1970-01-02 */
    account_release(job);
}
END_TEST

START_TEST(a_file_ends_only_its_own_memberships)
{
    static const char file[] = BASE GROUP "policies=b\nann" IAM "policies=a\n";
    /* A file made ann a member, so a file can end that membership. */
    ck_assert(!start(START) && !merge(&table, file) && ann_has("A"));

    /* If a request made her a member, the file is refused until a request ends the membership. */
    ck_assert(!start(BASE GROUP "policies=b\n"));
    ck_assert(post("add", "'access_key':'ann','policies':[],'groups':['g']"));
    ck_assert(!merge(&table, file) && !merge(&table, file) && ann_has("B") && table.refused.len);
    ck_assert(post("update", "'access_key':'ann','groups':[]"));
    ck_assert(!merge(&table, file) && ann_has("A"));
}
END_TEST

START_TEST(a_file_cannot_bring_back_a_builtin_policy)
{
    /* A file cannot remove an override while a group uses it. */
    ck_assert(!start(BASE ANN GROUP "policies=readonly\npolicy#readonly" IAM "document=R\n"));
    ck_assert(!merge(&table, BASE ANN GROUP "policies=readonly\n"));
    ck_assert(ann_has("AR") && table.refused.len);

    /* It can remove the override together with the group. */
    ck_assert(!start("policy#readonly" IAM "document=R\n" BASE GROUP "policies=readonly\n"));
    ck_assert(!merge(&table, BASE) && !table.refused.len);
}
END_TEST

#define OVERRIDE  "policy#readonly" IAM "document=R\n"
#define BY_GROUP  BASE ANN GROUP "policies=readonly\n"
#define BY_MEMBER BASE GROUP "policies=b\nann" IAM "policies=readonly groups=g\n"

/* Each row adds an override and loses it, which disables ann. It then sends the update `name`. */
START_TEST(a_builtin_policy_does_not_replace_a_removed_override)
{
    static const struct {
        const char *lines, *name, *expected;
    } rows[] = {
        {BY_GROUP, "'group':'g','status':'enabled'", "disabled"},
        {BY_GROUP, "'group':'g','detach':['readonly']", "A"},
        {BY_GROUP, "'group':'g','remove_members':['ann']", "A"},
        {BY_GROUP, "'policy':'readonly','document':'S'", "AS"},
        {BY_MEMBER, "'access_key':'ann','rotate':true", "disabled"},
        {BY_MEMBER, "'access_key':'ann','groups':[]", ""},
        {BY_MEMBER, "'group':'g','remove_members':['ann']", ""},
        {BY_MEMBER, "'access_key':'ann','policies':['a']", "AB"},
        {BY_MEMBER, "'policy':'readonly','document':'S'", "SB"},
    };

    FOR_EACH (row, rows) {
        ck_row(!start(row->lines) && post("update", "'policy':'readonly','document':'R'"));
        account_table_set(&table, "policy#readonly", NULL); /* Release 1.4.0 allows this. */
        ck_row(ann_has("disabled") && post("update", row->name) && ann_has(row->expected));
        /* Only the line of a member may record its overrides. */
        const char *line = account_table_line(&table, "ann");
        ck_row(strstr(line, GROUPS_MARK) || !strstr(line, "overrides="));
    }
}
END_TEST

/* The store adds "overrides=" to a member's line. A repeated request still matches that line, and
 * the file that wrote the line can still remove it or end its membership. */
START_TEST(a_line_with_overrides_counts_as_unchanged)
{
    const char *ben = "'access_key':'ben','secret_key':'ben-secret','policies':['readonly'],"
                      "'groups':['g'],'force':true";
    ck_assert(!start(BY_MEMBER OVERRIDE) && post("add", ben) && post("add", ben));
    ck_assert(!merge(&table, BASE OVERRIDE GROUP "policies=b\n") && !load("ann"));
    ck_assert(!merge(&table, BY_MEMBER OVERRIDE) && ann_has("RB"));
    ck_assert(!merge(&table, BASE OVERRIDE GROUP "policies=b\nann" IAM "policies=readonly\n"));
    ck_assert(ann_has("R") && !table.refused.len);
}
END_TEST

START_TEST(overrides_stay_recorded)
{
    const char *ann = "'access_key':'ann','secret_key':'new-secret','policies':['readonly'],"
                      "'groups':['g'],'force':true";
    SCOPED_BUF stored = BUF_INIT;

    /* An override is accepted even in a table that is full. */
    ck_assert(!start(BY_MEMBER));
    account_table_commit(&table, 1, &stored);
    table.size_limit = stored.len;
    ck_assert(post("update", "'policy':'readonly','document':'R'"));

    /* After the override is lost, neither a file nor a request unlocks the user. */
    table.size_limit = 0;
    account_table_set(&table, "policy#readonly", NULL);
    ck_assert(!merge(&table, BASE GROUP
                     "policies=b\nann new-secret download #+iam policies=readonly groups=g\n"));
    ck_assert(!post("add", ann) && strstr(why.data, "is locked out") && ann_has("disabled"));
}
END_TEST

START_TEST(the_limits_can_be_reached)
{
    SCOPED_BUF file = BUF_INIT, expected = BUF_INIT;
    char request[64];

    /* Define 33 sets of 32 policies: one set for ann, and one for each of 32 groups. */
    for (int i = 0; i < 33 * 32; i++) {
        buf_addf(&file, "policy#%d" IAM "document=%d\n", i, i);
        buf_addf(&expected, "%d", i);
    }
    buf_adds(&file, "ann" IAM "policies=0");
    for (int i = 1; i < 33 * 32; i++)
        if (i % 32)
            buf_addf(&file, ",%d", i);
        else
            buf_addf(&file, "\n" GROUP_ENTRY "%d" IAM "policies=%d", i / 32, i);
    ck_assert(!start(file.data));

    /* A user can be in 32 groups, and then has every policy. */
    for (int i = 1; i <= 33; i++) {
        (void)snprintf(request, sizeof request, "'group':'%d','add_members':['ann']", i);
        ck_assert(post("add", request) == (i <= 32));
    }
    ck_assert(strstr(why.data, "at most 32 groups") && ann_has(expected.data));

    ck_assert(!post("add", "'group':'1','attach':['0']") &&
              strstr(why.data, "at most 32 policies"));

    /* The listing has all groups with their members and policies. */
    struct group_list list;
    ck_assert(account_groups_list(&table, &list) && list.count == 32);
    const struct group *group = group_list_find(&list, "2");
    ck_assert(group->members.count == 1 && group->policies.count == 32);
    ck_assert_str_eq(group->policies.names[0], "64");
    ck_assert_str_eq(group->policies.names[31], "95");
    wire_memory_free(&list.memory);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_member_gets_the_policies_of_its_groups_or_is_disabled,
                                  changes_apply_and_are_noticed,
                                  refusals_name_the_cause,
                                  a_membership_ends_with_its_user,
                                  a_lost_line_unlocks_nobody,
                                  members_expire_with_their_group,
                                  a_file_ends_only_its_own_memberships,
                                  a_file_cannot_bring_back_a_builtin_policy,
                                  a_builtin_policy_does_not_replace_a_removed_override,
                                  a_line_with_overrides_counts_as_unchanged,
                                  overrides_stay_recorded,
                                  the_limits_can_be_reached,
                                  NULL};
    Suite *suite = suite_create("account_groups");
    suite_case(suite, "groups", tests);
    return suite_run(suite);
}
