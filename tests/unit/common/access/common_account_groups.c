/*
 * Which changes of groups a table accepts, and which policies the members then have.
 *
 * A line of a credentials file is "NAME SECRET-KEY PERMISSIONS [PREFIX...]". Details may follow the
 * mark "#+iam": a user has `policies` and perhaps `groups`, and a service account has a `parent`.
 * The entry "policy#NAME" is a policy with its `document`, and "policy#group#NAME" is a group. A
 * table holds a store's lines.
 *
 * Here, each policy's document is one letter, so "AB" means the policies a and b. An override is a
 * stored policy with the name of a built-in policy, such as "readonly". Requests are JSON with ' in
 * place of each ".
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/account_export.h"
#include "common/access/accounts/account_groups.h"
#include "common/access/accounts/account_links.h"
#include "common/access/accounts/account_merge.h"
#include "common/access/accounts/account_overrides.h"
#include "common/access/accounts/account_request.h"
#include "common/access/accounts/credentials.h"
#include "tests/unit/rows.h"

#define IAM " s download #+iam "
/* The root access key, ann's service account "job", and the policies a and b. */
#define BASE                                                                                       \
    "root s keys\njob" IAM "parent=ann\npolicy#a" IAM "document=A\npolicy#b" IAM "document=B\n"
#define ANN_IN_G "ann" IAM "policies=a groups=g\n"
#define GROUP_G  GROUP_ENTRY "g" IAM
/* ann has the policy a, and gets b from the group g. */
#define ANN_WITH_A_AND_B BASE ANN_IN_G GROUP_G "policies=b\n"

static struct account_table table;
/* The user and the group "filed", from a credentials file that no request can change. */
static struct account_table others;
static struct credentials *credentials;
static struct buf why; /* The reasons for all refusals since the last start. */

static void *parse_policy(const char *document, const char *)
{
    return strcmp(document, "invalid") == 0 ? NULL : strdup(document);
}

/* Imports a credentials file. The table's `refused` then has the names that did not follow it. */
static enum status import_into(struct account_table *into, const char *lines)
{
    SCOPED_BUF file = {};
    buf_adds(&file, lines);
    for (struct account_entry *entry = into->first; entry; entry = entry->next)
        entry->in_file = false;
    enum status st = account_merge(into, &file, SOURCE_IMPORT, &why);
    ck_assert(account_overrides_update(into));
    return st;
}

static void import_file(const char *lines)
{
    ck_assert_int_eq(import_into(&table, lines), ST_OK);
}

/* Empties the table, and imports these lines. */
static enum status try_to_start_with(const char *lines)
{
    static const struct policy_reader reader = {parse_policy, free};
    if (!credentials)
        credentials = credentials_new(&reader);
    account_table_free(&table);
    buf_clear(&why);

    const char *filed = "filed" IAM "policies=\n" GROUP_ENTRY "filed" IAM "policies=\n";
    ck_assert_int_eq(import_into(&others, filed), ST_OK);
    return import_into(&table, lines);
}

static void start_with(const char *lines)
{
    ck_assert_msg(try_to_start_with(lines) == ST_OK, "%s", buf_text(&why));
}

static bool apply_group_request(const struct buf *body)
{
    struct group_change change;
    struct wire_memory memory = {};
    bool is_accepted = false;
    const char *fault = group_change_parse(&change, body, &memory);
    if (fault)
        buf_adds(&why, fault);
    else
        is_accepted = account_groups_apply(&change, &table, &others, &why) == ST_OK;
    wire_memory_free(&memory);
    return is_accepted;
}

static bool apply_account_request(const struct buf *body)
{
    struct account_request request = {};
    bool is_accepted = false;
    const char *fault = account_request_parse(&request, body);
    if (fault)
        buf_adds(&why, fault);
    else
        is_accepted = account_request_apply(&request, &table, &others, &why) == ST_OK;
    account_request_free(&request);
    return is_accepted;
}

/* Applies a request for a group, an access key or a policy. Returns whether it is accepted. */
static bool post(const char *action, const char *json_members)
{
    SCOPED_BUF body = {};
    buf_addf(&body, "{'action':'%s',%s}", action, json_members);
    for (size_t i = 0; i < body.len; i++)
        if (body.data[i] == '\'')
            body.data[i] = '"';

    bool is_for_group = strstr(json_members, "'group'") != NULL;
    bool is_accepted = is_for_group ? apply_group_request(&body) : apply_account_request(&body);

    /* A refused request may leave an invalid line. */
    ck_assert(account_overrides_update(&table) || !is_accepted);
    return is_accepted;
}

/* Reloads the credentials from the table, and returns this account, or NULL. */
static struct account *reload_account(const char *name)
{
    SCOPED_BUF lines = {};
    const bool only_confirmed = false;
    account_table_add_lines(&table, only_confirmed, &lines);
    ck_assert(credentials_replace(credentials, &lines, NULL));

    struct account *found;
    return credentials_find(credentials, name, &found) ? found : NULL;
}

/* `expected` has the documents of ann's policies, or is "disabled". This also asserts that ann may
 * not manage access keys. */
static bool ann_has(const char *expected)
{
    struct account *ann = reload_account("ann");
    ck_assert(!account_may_by_policy(ann, RIGHT_KEYS, "/", strlen("/")));

    SCOPED_BUF actual = {};
    if (account_is_disabled(ann))
        buf_adds(&actual, "disabled");
    else
        for (size_t i = 0; account_policy(ann, i); i++)
            buf_adds(&actual, account_policy(ann, i));
    account_release(ann);
    return strcmp(buf_text(&actual), expected) == 0;
}

TEST(a_member_gets_the_policies_of_its_groups_or_is_disabled)
{
    static const struct {
        const char *name, *lines, *expected;
    } rows[] = {
        {"both", ANN_WITH_A_AND_B, "AB"},
        {"each once", BASE ANN_IN_G GROUP_G "policies=b,a\n", "AB"},
        {"disabled group", BASE ANN_IN_G GROUP_G "policies=b status=disabled\n",
         "A" POLICY_DENY_ALL},
        {"lost group", BASE ANN_IN_G, "disabled"},
        {"lost policy", BASE ANN_IN_G GROUP_G "policies=b,c\n", "disabled"},
        {"invalid policy", BASE ANN_IN_G GROUP_G "policies=c\npolicy#c" IAM "document=invalid\n",
         "disabled"},
        {"lost own policy", BASE "ann" IAM "policies=c groups=g\n" GROUP_G "policies=b\n",
         "disabled"},
        /* Release 1.4.0 knows no groups, so the real details follow "#+groups". The details before
         * that mark are a disguise, with which that release grants nothing. */
        {"narrowed by 1.4.0",
         "ann" IAM "parent=/groups name=n document=D #+groups policies= groups=g\n" GROUP_G
         "policies=\n",
         "disabled"},
        {"only a comment", BASE "ann" IAM "policies=a #+groups are planned\n", "A"},
        {"no disguise", BASE "ann" IAM "policies=a #+groups groups=g\n", "disabled"},
        {"no details", "ann s read #+groups groups=g\n", "disabled"},
    };

    FOR_EACH (row, rows) {
        start_with(row->lines);

        ck_row(ann_has(row->expected));
        ck_row(reload_account(GROUP_ENTRY "g") == NULL); /* A group is no access key. */
    }
}

TEST(a_file_with_misplaced_group_details_is_refused)
{
    static const struct {
        const char *name, *lines;
    } rows[] = {
        {"groups before the mark",
         "ann" IAM "parent=/groups groups=h #+groups policies= groups=g\n"},
        {"policies before the mark", GROUP_G "policies=b #+groups policies=\n"},
        {"a member with permissions", "ann s admin #+iam groups=g\n"},
        {"a service account as a member", "ann" IAM "parent=root groups=g\n"},
        {"a group as a member", GROUP_G "policies= groups=g\n"},
        {"nothing after the mark", "ann" IAM "parent=/groups #+groups\n"},
    };

    FOR_EACH (row, rows) {
        ck_row(try_to_start_with(row->lines) != ST_OK);
    }
}

TEST(a_request_changes_the_policies_of_a_member_and_its_service_account)
{
    static const struct {
        const char *name, *action, *request, *expected;
    } rows[] = {
        {"adding a member again", "add", "'group':'g','add_members':['ann','ann']", "AB"},
        {"removing the member", "update", "'group':'g','remove_members':['ann']", "A"},
        {"removing the member and the group", "remove", "'group':'g','remove_members':['ann']",
         "A"},
        {"clearing the group's policies", "update", "'group':'g','policies':[]", "A"},
        {"clearing and attaching", "update", "'group':'g','policies':[],'attach':['b']", "AB"},
        {"detaching", "update", "'group':'g','detach':['b','readonly']", "A"},
        {"disabling the group", "update", "'group':'g','status':'disabled'", "A" POLICY_DENY_ALL},
        {"joining a disabled group", "add", "'group':'h','status':'disabled','add_members':['ann']",
         "AB" POLICY_DENY_ALL},
        {"editing the group's policy", "update", "'policy':'b','document':'C'", "AC"},
        {"clearing ann's policies", "update", "'access_key':'ann','policies':[]", "B"},
        {"clearing ann's groups", "update", "'access_key':'ann','groups':[]", "A"},
        {"disabling ann", "update", "'access_key':'ann','status':'disabled'", "disabled"},
        {"permissions instead of policies", "update",
         "'access_key':'ann','groups':[],'permissions':['read'],'prefixes':['/']", ""},
    };

    FOR_EACH (row, rows) {
        start_with(ANN_WITH_A_AND_B);
        struct account *job = reload_account("job");

        ck_row(post(row->action, row->request));

        ck_row(ann_has(row->expected));
        /* The service account counts as changed exactly if its parent's policies have changed. */
        bool is_ann_unchanged = strcmp(row->expected, "AB") == 0;
        ck_row(credentials_still_have(credentials, job) == is_ann_unchanged);
        account_release(job);
    }
}

TEST(refusals_name_the_cause)
{
    static const struct {
        const char *action, *request, *cause;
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

    FOR_EACH (row, rows) {
        start_with(ANN_WITH_A_AND_B);

        ck_assert_msg(!post(row->action, row->request), "accepted %s", row->request);

        ck_assert_msg(strstr(buf_text(&why), row->cause), "%s: %s", row->request, buf_text(&why));
    }
}

TEST(a_membership_ends_with_its_user)
{
    start_with(ANN_WITH_A_AND_B);

    ck_assert(post("remove", "'access_key':'ann'"));
    ck_assert(post("add", "'access_key':'ann','policies':[]"));

    ck_assert(ann_has(""));
}

/* ann is disabled because the line of her group is lost. A new group would unlock her. */
TEST(a_new_group_cannot_take_the_name_of_a_lost_group_with_members)
{
    start_with(BASE ANN_IN_G);

    ck_assert(!post("add", "'group':'g'"));

    ck_assert_ptr_nonnull(strstr(why.data, "'ann'"));
}

TEST(a_group_may_keep_a_lost_policy_but_its_members_stay_disabled)
{
    start_with(BASE ANN_IN_G GROUP_G "policies=lost\n");

    ck_assert(post("update", "'group':'g','policies':['lost','b']"));

    ck_assert(ann_has("disabled"));
}

TEST(the_service_account_of_a_member_expires_with_the_group)
{
    const uint64_t one_day_ms = 86400000;
    start_with(BASE ANN_IN_G GROUP_G "policies=b expires=1970-01-02\n");

    struct account *job = reload_account("job");

    ck_assert_uint_eq(account_expires_ms(job), one_day_ms);
    account_release(job);
}

#define ANN_OUTSIDE_G BASE GROUP_G "policies=b\nann" IAM "policies=a\n"

TEST(a_file_ends_a_membership_that_a_file_began)
{
    start_with(ANN_WITH_A_AND_B);

    import_file(ANN_OUTSIDE_G);

    ck_assert(ann_has("A"));
}

TEST(a_file_cannot_end_a_membership_that_a_request_began)
{
    start_with(BASE GROUP_G "policies=b\n");
    ck_assert(post("add", "'access_key':'ann','policies':[],'groups':['g']"));

    /* The file's line for ann is refused, even when the file is imported again. */
    import_file(ANN_OUTSIDE_G);
    import_file(ANN_OUTSIDE_G);
    ck_assert(ann_has("B"));
    ck_assert_uint_gt(table.refused.len, 0);

    /* The line applies after a request has ended the membership. */
    ck_assert(post("update", "'access_key':'ann','groups':[]"));
    import_file(ANN_OUTSIDE_G);
    ck_assert(ann_has("A"));
}

#define OVERRIDE            "policy#readonly" IAM "document=R\n"
#define GROUP_USES_READONLY BASE ANN_IN_G GROUP_G "policies=readonly\n"
#define ANN_USES_READONLY   BASE GROUP_G "policies=b\nann" IAM "policies=readonly groups=g\n"

TEST(a_file_cannot_remove_an_override_that_a_group_uses)
{
    start_with(GROUP_USES_READONLY OVERRIDE);

    import_file(GROUP_USES_READONLY);

    ck_assert(ann_has("AR"));
    ck_assert_uint_gt(table.refused.len, 0);
}

TEST(a_file_can_remove_an_override_together_with_its_group)
{
    start_with(OVERRIDE BASE GROUP_G "policies=readonly\n");

    import_file(BASE);

    ck_assert_uint_eq(table.refused.len, 0);
}

TEST(a_builtin_policy_does_not_replace_a_removed_override)
{
    static const struct {
        const char *name, *lines, *update, *expected;
    } rows[] = {
        {"enabling the group", GROUP_USES_READONLY, "'group':'g','status':'enabled'", "disabled"},
        {"detaching the policy", GROUP_USES_READONLY, "'group':'g','detach':['readonly']", "A"},
        {"leaving the policy's group", GROUP_USES_READONLY, "'group':'g','remove_members':['ann']",
         "A"},
        {"a new override for the group", GROUP_USES_READONLY, "'policy':'readonly','document':'S'",
         "AS"},
        {"a rotation", ANN_USES_READONLY, "'access_key':'ann','rotate':true", "disabled"},
        {"clearing ann's groups", ANN_USES_READONLY, "'access_key':'ann','groups':[]", ""},
        {"leaving the group", ANN_USES_READONLY, "'group':'g','remove_members':['ann']", ""},
        {"another policy for ann", ANN_USES_READONLY, "'access_key':'ann','policies':['a']", "AB"},
        {"a new override for ann", ANN_USES_READONLY, "'policy':'readonly','document':'S'", "SB"},
    };

    FOR_EACH (row, rows) {
        /* An override is added and then lost, which disables ann. */
        start_with(row->lines);
        ck_row(post("update", "'policy':'readonly','document':'R'"));
        account_table_set(&table, "policy#readonly", NULL); /* Release 1.4.0 allows this. */
        ck_row(ann_has("disabled"));

        ck_row(post("update", row->update));

        ck_row(ann_has(row->expected));
        /* Only the line of a member may record its overrides. */
        const char *line = account_table_line(&table, "ann");
        if (!strstr(line, GROUPS_MARK))
            ck_row(!strstr(line, "overrides="));
    }
}

/* The store adds "overrides=" to a member's line, but that line must still count as unchanged. */
TEST(a_line_with_overrides_counts_as_unchanged)
{
    start_with(ANN_USES_READONLY OVERRIDE);

    /* A repeated request still matches the line that it has added. */
    const char *ben = "'access_key':'ben','secret_key':'ben-secret','policies':['readonly'],"
                      "'groups':['g'],'force':true";
    ck_assert(post("add", ben));
    ck_assert(post("add", ben));

    /* The file that wrote ann's line can remove it, and add it again. */
    import_file(BASE OVERRIDE GROUP_G "policies=b\n");
    ck_assert_ptr_null(reload_account("ann"));
    import_file(ANN_USES_READONLY OVERRIDE);
    ck_assert(ann_has("RB"));

    /* The file can also end her membership. */
    import_file(BASE OVERRIDE GROUP_G "policies=b\nann" IAM "policies=readonly\n");
    ck_assert(ann_has("R"));
    ck_assert_uint_eq(table.refused.len, 0);
}

TEST(an_override_is_recorded_even_in_a_full_table)
{
    start_with(ANN_USES_READONLY);
    SCOPED_BUF stored = {};
    const uint64_t now_ms = 1;
    account_table_commit(&table, now_ms, &stored);
    table.size_limit = stored.len;

    ck_assert(post("update", "'policy':'readonly','document':'R'"));

    /* After the override is lost, neither a file nor a request unlocks ann. */
    table.size_limit = 0;
    account_table_set(&table, "policy#readonly", NULL);
    import_file(BASE GROUP_G
                "policies=b\nann new-secret download #+iam policies=readonly groups=g\n");
    ck_assert(!post("add", "'access_key':'ann','secret_key':'new-secret','policies':['readonly'],"
                           "'groups':['g'],'force':true"));
    ck_assert_ptr_nonnull(strstr(why.data, "is locked out"));
    ck_assert(ann_has("disabled"));
}

enum { MOST_GROUPS = 32, MOST_POLICIES = 32 };

/* Appends the detail "policies=" with MOST_POLICIES numbers from `first`, and ends the line. */
static void add_most_policies(struct buf *file, int first)
{
    buf_addf(file, "policies=%d", first);
    for (int i = 1; i < MOST_POLICIES; i++)
        buf_addf(file, ",%d", first + i);
    buf_adds(file, "\n");
}

static bool add_ann_to_group(int group)
{
    char request[64];
    (void)snprintf(request, sizeof request, "'group':'%d','add_members':['ann']", group);
    return post("add", request);
}

TEST(a_user_can_be_in_32_groups_of_32_policies_but_no_more)
{
    /* Policies and groups have numbers as names. ann has the policies 0 to 31, the group 1 has 32
     * to 63, and so on. */
    SCOPED_BUF file = {};
    SCOPED_BUF all_documents = {};
    for (int policy = 0; policy < (1 + MOST_GROUPS) * MOST_POLICIES; policy++) {
        buf_addf(&file, "policy#%d" IAM "document=%d\n", policy, policy);
        buf_addf(&all_documents, "%d", policy);
    }
    buf_adds(&file, "ann" IAM);
    add_most_policies(&file, 0);
    for (int group = 1; group <= MOST_GROUPS; group++) {
        buf_addf(&file, GROUP_ENTRY "%d" IAM, group);
        add_most_policies(&file, group * MOST_POLICIES);
    }
    start_with(file.data);

    /* ann can join every group, but no further one, and then has every policy. */
    for (int group = 1; group <= MOST_GROUPS; group++)
        ck_assert(add_ann_to_group(group));
    ck_assert(!add_ann_to_group(MOST_GROUPS + 1));
    ck_assert_ptr_nonnull(strstr(why.data, "at most 32 groups"));
    ck_assert(ann_has(all_documents.data));

    /* A group accepts no further policy. */
    ck_assert(!post("add", "'group':'1','attach':['0']"));
    ck_assert_ptr_nonnull(strstr(why.data, "at most 32 policies"));

    /* The listing has all groups with their members and policies. */
    struct group_list list;
    ck_assert(account_groups_list(&table, &list));
    ck_assert_uint_eq(list.count, MOST_GROUPS);
    const struct group *group = group_list_find(&list, "2");
    ck_assert_uint_eq(group->members.count, 1);
    ck_assert_uint_eq(group->policies.count, MOST_POLICIES);
    ck_assert_str_eq(group->policies.names[0], "64");
    ck_assert_str_eq(group->policies.names[MOST_POLICIES - 1], "95");
    wire_memory_free(&list.memory);
}

/* A later release may store a line that this one cannot parse. That line may be a member's or a
 * service account's, so nothing that depends on those may succeed. */
TEST(an_invalid_stored_line_is_not_skipped)
{
    struct account_table stored = {};
    ck_assert(account_table_parse(&stored, "5 0\n"
                                           "5 0 0 root s admin #+keys\n"
                                           "5 0 0 " GROUP_G "policies=\n"));
    account_table_set(&stored, "ann", "ann" IAM "later=1 parent=root #+groups overrides=readonly");

    SCOPED_ACCOUNT_TEXT ann = {};
    ck_assert_int_eq(account_request_find(&stored, "ann", &ann), ST_CORRUPT);
    ck_assert(!account_links_remove_children(&stored, "root"));
    ck_assert(!account_overrides_update(&stored));

    account_text_set(&ann, DETAIL_POLICIES, "readonly");
    ck_assert(!account_overrides_keep(&stored, "ann", &ann));

    struct group_list list;
    ck_assert(!account_groups_list(&stored, &list));
    wire_memory_free(&list.memory);

    SCOPED_BUF text = {};
    ck_assert(!account_export(&stored, "", &text));
    ck_assert_uint_eq(text.len, 0);

    buf_adds(&text, "bob s read\n");
    ck_assert_int_eq(account_merge(&stored, &text, SOURCE_IMPORT, &why), ST_CORRUPT);
    account_table_free(&stored);
}

int main(void)
{
    return run_tests();
}
