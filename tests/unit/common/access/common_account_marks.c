/*
 * A line with a mistyped mark loads, and grants no more than the intended line.
 *
 * A line of a credentials file is "NAME SECRET-KEY PERMISSIONS [PREFIX...]". Details may follow the
 * mark "#+iam": a user has `policies` and perhaps `groups`, and a service account has a `parent`.
 * The entry "policy#NAME" is a policy with its `document`, and "policy#group#NAME" is a group. The
 * marks "#+groups" and "#+keys" precede a member's real details and grant the permission to manage
 * access keys. "#root-user" marks the root access key.
 *
 * Marks look like comments or like prefixes, such as "/admin/metrics", so that earlier releases can
 * read them. A line with a mistyped mark would lose its restrictions, so larder disables it
 * instead. A mirror is a credentials file with a copy of the stored accounts.
 */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/account_marks.h"
#include "common/access/accounts/account_merge.h"
#include "common/access/accounts/account_text.h"
#include "common/access/accounts/credentials.h"
#include "common/access/accounts/revision_line.h"
#include "tests/unit/rows.h"

#define GROUP  "policy#group#g s download #+iam policies=p\n"
#define POLICY "policy#p s download #+iam document=P\n"
#define MEMBER "ann s download #+iam policies= groups=g\n"

static void *parse_policy(const char *document, const char *dialect UNUSED)
{
    return strdup(document);
}

/* Appends the account's permissions and the policies that limit them, unless it may do nothing. */
static void add_rights(struct buf *out, const struct account *a)
{
    static const char *const keys[] = {"/a/k", "/b/k",           "/admin-logs/k", "/metrics/k",
                                       "/+/k", "/Admin/metrics", "/ciphertext"};
    SCOPED_BUF policies = BUF_INIT;
    for (size_t i = 0; account_policy(a, i); i++)
        buf_adds(&policies, account_policy(a, i));
    if (strstr(buf_text(&policies), POLICY_DENY_ALL))
        return;

    FOR_EACH (key, keys)
        for (unsigned right = RIGHT_DOWNLOAD; right <= RIGHT_CIPHERTEXT; right *= 2)
            if (account_may_by_policy(a, right, *key, strlen(*key)))
                buf_addf(out, "<%s %s %u %s>\n", account_name(a), *key, right, buf_text(&policies));
}

struct survey {
    struct credentials *set;
    struct buf *rights;
    int mistyped;
};

static void visit(void *arg, const struct account_line *line)
{
    struct survey *survey = arg;
    struct account *a;
    const char *name = account_is_anonymous(line->account) ? NULL : account_name(line->account);
    survey->mistyped += line->is_mistyped;
    if (credentials_find(survey->set, name, &a))
        add_rights(survey->rights, a);
    account_release(a);
}

/* Lists what a file grants. Returns the number of mistyped lines, or -1 if the file is refused. */
static int load(const struct buf *file, struct buf *rights)
{
    static const struct policy_reader reader = {parse_policy, free};
    struct survey survey = {credentials_new(&reader), rights, 0};
    SCOPED_BUF why = BUF_INIT;

    if (credentials_replace(survey.set, file, NULL))
        ck_assert(!credentials_scan_eager(file, "", visit, &survey, &why));
    else
        survey.mistyped = -1;
    credentials_free(survey.set);
    return survey.mistyped;
}

/* Returns whether the file still grants `rights` after it has passed through the stored
 * accounts. */
static bool grants_same_when_stored(const struct buf *file, const struct buf *rights)
{
    struct account_table table = {0};
    SCOPED_BUF why = BUF_INIT, lines = BUF_INIT, stored_rights = BUF_INIT;
    /* An import refuses a misleading line unless the store has it already. */
    ck_assert(!account_merge(&table, file, SOURCE_SEPARATE, &why));
    ck_assert(!account_merge(&table, file, SOURCE_IMPORT, &why));
    account_table_add_lines(&table, false, &lines);
    account_table_free(&table);

    ck_assert_msg(load(&lines, &stored_rights) >= 0, "%s", lines.data);
    return !strcmp(buf_text(rights), buf_text(&stored_rights));
}

START_TEST(only_the_mistyped_line_is_disabled)
{
    static const struct {
        const char *name; /* This is also the text that follows root's line in the file. */
        bool is_mistyped;
    } rows[] = {
        {"ann s download # +iam policies= groups=g", true},
        {"ann s download #iam policies= groups=g", true},
        {"ann s download #+IAM Policies = p", true},
        {"ann s download # +iam polices=p", true},
        {"ann s admin # +keys #+iam status=disabled", true},
        {"ann s read # has left #+iam status=disabled", true},
        {"ann s download / admin/metrics", true},
        {"anonymous - download # +iam policies=p", true},
        {"policy#group#g s download # +iam policies=p\n" MEMBER POLICY, true},
        {"policy#group#g s download #+iam document=D # +groups policies=p\n" MEMBER POLICY, true},
        {"Policy#group#g s download #+iam policies=p\n" MEMBER POLICY, true},
        {"policy#group# s download", true},
        {"policy#readonly s download #iam document=D\nann s read #+iam policies=readonly", true},
        {"ann s download #-iam policies= groups=g", true},
        {"ann s download #+aim policies= groups=g", true},
        {"ann s download #+ policies= groups=g", true},
        {"ann s download # policies= groups=g", true},
        {"ann s download # + aim policies= groups=g", true},
        {"ann s read #+aim name=Ann description=x status=disabled", true},
        {"ann s read #-iam expires=2030-01-01", true},
        {"ann s admin #+kyes #-iam parent=root", true},
        {"ann s download #+iam parent=/groups #+gruops policies= groups=g", true},
        {"ann s admin #+keys policies=p", true},
        {"ann s admin #+keys +iam status=disabled", true},
        {"ann s admin #+keys expires=2030-01-01", true},
        {"ann s admin #+keys +iam expires=2030-01-01", true},
        {"ann s admin #+keys contract expires=2030-01-01", false},
        {"ann s admin #+keys for Bill", false},
        {"ann s admin #+keys IAM name=Bill", false},
        {"ann s read #+keys # for Bill", false},
        {"ann s read #+keys Bill", true},
        {"ann s read /a/ #+keys /b/", true},
        {"ann s read # contract expires=2030-01-01", false},
        {"ann s read # groups=staff", true},
        {"ann s read # IAM user for backups", false},
        {"ann s read # IAM role=backup", false},
        {"ann s read # name=Bill status=active expires=never", false},
        {"ann s read # our policies and groups", false},
        {"ann s read # LDAP has groups=staff", false},
        {"ann s read # for William name=Bill", false},
        {"ann s read # see / admin/metrics", false},
        {"ann s admin # keys are in the safe", false},
        {"ann #iamname= read / /admin/metrics", false},
        {"ann s read #+iam parent=root description=#+iam%20policies=p", false},
    };
    FOR_EACH (row, rows) {
        SCOPED_BUF file = BUF_INIT, rights = BUF_INIT;
        buf_addf(&file, "root s download /a/\n%s\n", row->name);

        ck_row(load(&file, &rights) == row->is_mistyped);
        /* If the line is mistyped, only root's permission remains, which is RIGHT_DOWNLOAD (1). */
        ck_row(!strcmp(buf_text(&rights), "<root /a/k 1 >\n") == row->is_mistyped);
        ck_row(grants_same_when_stored(&file, &rights));
    }
}
END_TEST

/* Appends `c`, but sometimes inserts a character before it, drops it, or capitalizes it. */
static void add_mistyped(struct buf *out, char c, unsigned *seed)
{
    static const char *const insertions[] = {" ", "+", "\t", "\xc2\xa0"};
    if (rand_r(seed) % 12 == 0)
        buf_adds(out, insertions[rand_r(seed) % 4]);
    if (strchr(" +", c) && rand_r(seed) % 4 == 0)
        return;
    buf_addc(out, (char)(rand_r(seed) % 12 ? c : toupper(c)));
}

/* Copies the pattern without its brackets. With a seed, it mistypes the text between them. */
static void type_file(struct buf *out, const char *pattern, unsigned *seed)
{
    bool is_in_mark = false;
    for (const char *at = pattern; *at; at++) {
        if (strchr("[]", *at))
            is_in_mark = *at == '[';
        else if (is_in_mark && seed)
            add_mistyped(out, *at, seed);
        else
            buf_addc(out, *at);
    }
}

START_TEST(no_spelling_of_a_mark_grants_more)
{
    static const char *const patterns[] = {
        "ann s download[ #+iam ]policies= groups=g\n" GROUP POLICY,
        "ann s download[ #+iam ]parent=/groups[ #+groups ]policies= groups=g\n" GROUP POLICY,
        "ann s download /a/ /b/[ #+iam ]status=disabled",
        "ann s admin[ #+keys #+iam ]expires=2030-01-01 status=disabled # note",
        "ann s admin /a/[ #+keys]",
        "ann s read /a/\njob s download[ /admin/policy #+iam ]parent=ann",
        "policy#group#g s download[ #+iam ]policies=p\n" MEMBER POLICY,
        "policy#group#g s download[ #+iam ]document=D[ #+groups ]policies=p\n" MEMBER POLICY,
        "[policy#group#]g s download #+iam policies=p\n" MEMBER POLICY,
        "[policy#]p s download[ #+iam ]document=P\n" MEMBER GROUP,
        "ann s download[ /admin/metrics]",
        "anonymous - download /a/ [/admin/metrics]",
        "ann s read /a/ [/admin/ciphertext] [/admin/metrics]",
    };
    unsigned seed = 1;
    FOR_EACH (pattern, patterns) {
        SCOPED_BUF correct = BUF_INIT, intended = BUF_INIT;
        type_file(&correct, *pattern, NULL);
        ck_assert_int_eq(load(&correct, &intended), 0);

        for (int round = 0; round < 300; round++) {
            SCOPED_BUF file = BUF_INIT, rights = BUF_INIT;
            type_file(&file, *pattern, &seed);
            if (load(&file, &rights) < 0)
                continue;

            ck_assert_msg(grants_same_when_stored(&file, &rights), "%s", file.data);
            for (char *rest = rights.data, *right; (right = strsep(&rest, "\n"));)
                ck_assert_msg(strstr(buf_text(&intended), right), "%s grants %s", file.data, right);
        }
    }
}
END_TEST

START_TEST(a_mirror_agrees_with_a_mistyped_line_that_is_stored)
{
    struct account_table table = {0}, normalized = {0};
    SCOPED_BUF mirror = BUF_INIT, why = BUF_INIT;
    /* This is the stored form of a table at revision 9, with one line from that revision. */
    ck_assert(account_table_parse(&table, "9 0\n9 0 0 ann s download # +iam policies=p\n"));
    account_table_add_lines(&table, false, &mirror);
    ck_assert(!account_merge(&normalized, &mirror, SOURCE_SEPARATE, &why));
    revision_line_add(&mirror, table.revision, &normalized);

    ck_assert(!account_merge(&table, &mirror, SOURCE_MIRROR, &why));
    ck_assert_str_eq(buf_text(&table.refused), "");
    ck_assert(strstr(account_table_line(&table, "ann"), "#+iam policies= status=disabled"));
    account_table_free(&table);
    account_table_free(&normalized);
}
END_TEST

/* Without the keys permission, the line loses "#+keys". The comment "/b/" after that mark must not
 * turn into a prefix. */
START_TEST(a_comment_stays_a_comment_without_the_keys_mark)
{
    SCOPED_ACCOUNT_TEXT old = {.permissions = RIGHT_ADMIN | RIGHT_KEYS};
    SCOPED_BUF line = BUF_INIT;
    buf_adds(&old.secret, "s");
    buf_adds(&old.prefixes, " /a/");
    buf_adds(&old.comment, "/b/");

    account_text_compose(&line, "ann", &(struct account_text){.permissions = RIGHT_READ}, &old);
    ck_assert_str_eq(buf_text(&line), "ann s read /a/ # note: /b/");
}
END_TEST

static bool is_stored_like_root(const char *pattern, unsigned *seed)
{
    struct account_table table = {0};
    SCOPED_BUF file = BUF_INIT, why = BUF_INIT;
    type_file(&file, pattern, seed);
    ck_assert(!account_merge(&table, &file, SOURCE_MIRROR, &why));

    bool is_root = account_marks_resemble_root(account_table_line(&table, "root"));
    account_table_free(&table);
    return is_root;
}

START_TEST(every_spelling_resembles_the_root_mark)
{
    unsigned seed = 1;
    for (int round = 0; round < 300; round++)
        ck_assert(is_stored_like_root("root s admin #[+keys #root-user ]", &seed));

    ck_assert(!is_stored_like_root("root s admin # root user", NULL));
    ck_assert(!is_stored_like_root("root s admin #+keys root-user", NULL));
    ck_assert(!is_stored_like_root("root s read #+keys root-user", NULL));
    ck_assert(!is_stored_like_root("root s admin # root-user of the old store", NULL));
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {only_the_mistyped_line_is_disabled,
                                  no_spelling_of_a_mark_grants_more,
                                  a_mirror_agrees_with_a_mistyped_line_that_is_stored,
                                  a_comment_stays_a_comment_without_the_keys_mark,
                                  every_spelling_resembles_the_root_mark,
                                  NULL};
    Suite *suite = suite_create("account_marks");
    suite_case(suite, "account_marks", tests);
    return suite_run(suite);
}
