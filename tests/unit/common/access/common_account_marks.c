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

static void *parse_policy(const char *document, const char *)
{
    return strdup(document);
}

/* Appends "<NAME KEY PERMISSION POLICIES>" for each permission that the account has on some sample
 * keys. Appends nothing if a policy denies everything. */
static void add_rights(struct buf *out, const struct account *account)
{
    static const char *const keys[] = {"/a/k", "/b/k",           "/admin-logs/k", "/metrics/k",
                                       "/+/k", "/Admin/metrics", "/ciphertext"};
    SCOPED_BUF policies = {};
    for (size_t i = 0; account_policy(account, i); i++)
        buf_adds(&policies, account_policy(account, i));
    if (strstr(buf_text(&policies), POLICY_DENY_ALL))
        return;

    FOR_EACH (key, keys)
        for (unsigned right = RIGHT_DOWNLOAD; right <= RIGHT_CIPHERTEXT; right *= 2)
            if (account_may_by_policy(account, right, *key, strlen(*key)))
                buf_addf(out, "<%s %s %u %s>\n", account_name(account), *key, right,
                         buf_text(&policies));
}

struct survey {
    struct credentials *set;
    struct buf *rights;
    int mistyped;
};

static void survey_line(void *arg, const struct account_line *line)
{
    struct survey *survey = arg;
    struct account *account;
    const char *name = account_is_anonymous(line->account) ? NULL : account_name(line->account);
    survey->mistyped += line->is_mistyped;
    if (credentials_find(survey->set, name, &account))
        add_rights(survey->rights, account);
    account_release(account);
}

enum { FILE_REFUSED = -1 };

/* Appends what a file grants to `rights`. Returns the number of mistyped lines, or FILE_REFUSED. */
static int list_rights(const struct buf *file, struct buf *rights)
{
    static const struct policy_reader reader = {parse_policy, free};
    struct survey survey = {.set = credentials_new(&reader), .rights = rights};
    SCOPED_BUF why = {};

    if (credentials_replace(survey.set, file, NULL))
        ck_assert(!credentials_scan_eager(file, "", survey_line, &survey, &why));
    else
        survey.mistyped = FILE_REFUSED;
    credentials_free(survey.set);
    return survey.mistyped;
}

/* Returns whether the file still grants `rights` after it has passed through the stored
 * accounts. */
static bool grants_same_when_stored(const struct buf *file, const struct buf *rights)
{
    struct account_table table = {};
    SCOPED_BUF why = {};
    SCOPED_BUF lines = {};
    SCOPED_BUF stored_rights = {};
    /* An import refuses a misleading line unless the store has it already. */
    ck_assert_int_eq(account_merge(&table, file, SOURCE_SEPARATE, &why), ST_OK);
    ck_assert_int_eq(account_merge(&table, file, SOURCE_IMPORT, &why), ST_OK);
    const bool only_confirmed = false;
    account_table_add_lines(&table, only_confirmed, &lines);
    account_table_free(&table);

    ck_assert_msg(list_rights(&lines, &stored_rights) != FILE_REFUSED, "%s", lines.data);
    return !strcmp(buf_text(rights), buf_text(&stored_rights));
}

/* Each file in the next two tests starts with this line, which grants RIGHT_DOWNLOAD (1). */
#define ROOT_LINE   "root s download /a/\n"
#define ROOT_RIGHTS "<root /a/k 1 >\n"

TEST(only_the_mistyped_line_is_disabled)
{
    static const char *const texts[] = {
        /* The mark "#+iam" is misspelled or misplaced. */
        "ann s download # +iam policies= groups=g",
        "ann s download #iam policies= groups=g",
        "ann s download #+IAM Policies = p",
        "ann s download # +iam polices=p",
        "ann s admin # +keys #+iam status=disabled",
        "ann s read # has left #+iam status=disabled",
        "anonymous - download # +iam policies=p",
        "ann s download #-iam policies= groups=g",
        "ann s download #+aim policies= groups=g",
        "ann s download # + aim policies= groups=g",
        "ann s read #+aim name=Ann description=x status=disabled",
        "ann s read #-iam expires=2030-01-01",
        "ann s admin #+kyes #-iam parent=root",
        "ann s admin #+keys +iam status=disabled",
        "ann s admin #+keys +iam expires=2030-01-01",
        /* Details lack their mark. */
        "ann s download #+ policies= groups=g",
        "ann s download # policies= groups=g",
        "ann s read # groups=staff",
        "ann s admin #+keys policies=p",
        "ann s admin #+keys expires=2030-01-01",
        /* Another mark is misspelled. */
        "ann s download / admin/metrics",
        "ann s download #+iam parent=/groups #+gruops policies= groups=g",
        /* Plain text follows "#+keys" on a line that is no admin's. */
        "ann s read #+keys Bill",
        "ann s read /a/ #+keys /b/",
        /* The line of a group or policy is mistyped, which disables its users too. */
        ("policy#group#g s download # +iam policies=p\n" MEMBER POLICY),
        ("policy#group#g s download #+iam document=D # +groups policies=p\n" MEMBER POLICY),
        ("Policy#group#g s download #+iam policies=p\n" MEMBER POLICY),
        "policy#group# s download",
        "policy#readonly s download #iam document=D\nann s read #+iam policies=readonly",
    };
    FOR_EACH (text, texts) {
        SCOPED_BUF file = {};
        buf_addf(&file, ROOT_LINE "%s\n", *text);

        SCOPED_BUF rights = {};
        int mistyped_lines = list_rights(&file, &rights);

        ck_assert_msg(mistyped_lines == 1, "%s", *text);
        ck_assert_str_eq(buf_text(&rights), ROOT_RIGHTS);
        ck_assert_msg(grants_same_when_stored(&file, &rights), "%s", *text);
    }
}

TEST(text_that_only_resembles_a_mark_disables_nothing)
{
    static const char *const lines[] = {
        "ann s admin #+keys contract expires=2030-01-01",
        "ann s admin #+keys for Bill",
        "ann s admin #+keys IAM name=Bill",
        "ann s read #+keys # for Bill",
        "ann s read # contract expires=2030-01-01",
        "ann s read # IAM user for backups",
        "ann s read # IAM role=backup",
        "ann s read # name=Bill status=active expires=never",
        "ann s read # our policies and groups",
        "ann s read # LDAP has groups=staff",
        "ann s read # for William name=Bill",
        "ann s read # see / admin/metrics",
        "ann s admin # keys are in the safe",
        "ann #iamname= read / /admin/metrics",
        "ann s read #+iam parent=root description=#+iam%20policies=p",
    };
    FOR_EACH (line, lines) {
        SCOPED_BUF file = {};
        buf_addf(&file, ROOT_LINE "%s\n", *line);

        SCOPED_BUF rights = {};
        int mistyped_lines = list_rights(&file, &rights);

        ck_assert_msg(mistyped_lines == 0, "%s", *line);
        ck_assert_str_ne(buf_text(&rights), ROOT_RIGHTS); /* ann has permissions too. */
        ck_assert_msg(grants_same_when_stored(&file, &rights), "%s", *line);
    }
}

/* Appends `c`, but sometimes inserts a character before it, drops it, or capitalizes it. */
static void add_mistyped(struct buf *out, char c, unsigned *seed)
{
    static const char *const insertions[] = {" ", "+", "\t", "\xc2\xa0"};
    if (rand_r(seed) % 12 == 0)
        buf_adds(out, insertions[rand_r(seed) % ROW_COUNT(insertions)]);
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

TEST(no_spelling_of_a_mark_grants_more)
{
    /* Each round mistypes the text in brackets. */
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
        SCOPED_BUF correct = {};
        SCOPED_BUF intended = {};
        type_file(&correct, *pattern, NULL);
        ck_assert_int_eq(list_rights(&correct, &intended), 0);

        for (int round = 0; round < 300; round++) {
            SCOPED_BUF file = {};
            SCOPED_BUF rights = {};
            type_file(&file, *pattern, &seed);
            if (list_rights(&file, &rights) == FILE_REFUSED)
                continue;

            ck_assert_msg(grants_same_when_stored(&file, &rights), "%s", file.data);
            char *rest = rights.data;
            while (rest) {
                const char *right = strsep(&rest, "\n");
                ck_assert_msg(strstr(buf_text(&intended), right), "%s grants %s", file.data, right);
            }
        }
    }
}

TEST(a_mirror_agrees_with_a_mistyped_line_that_is_stored)
{
    /* This is the stored form of a table at revision 9, with one line from that revision. */
    struct account_table table = {};
    ck_assert(account_table_parse(&table, "9 0\n9 0 0 ann s download # +iam policies=p\n"));

    /* Write a mirror of it, whose revision line describes the accounts in their normalized form. */
    SCOPED_BUF mirror = {};
    const bool only_confirmed = false;
    account_table_add_lines(&table, only_confirmed, &mirror);
    struct account_table normalized = {};
    SCOPED_BUF why = {};
    ck_assert_int_eq(account_merge(&normalized, &mirror, SOURCE_SEPARATE, &why), ST_OK);
    ck_assert(revision_line_add(&mirror, table.revision, &normalized));

    ck_assert_int_eq(account_merge(&table, &mirror, SOURCE_MIRROR, &why), ST_OK);
    ck_assert_str_eq(buf_text(&table.refused), "");
    ck_assert(strstr(account_table_line(&table, "ann"), "#+iam policies= status=disabled"));
    account_table_free(&table);
    account_table_free(&normalized);
}

/* Without the keys permission, the line loses "#+keys". The comment "/b/" after that mark must not
 * turn into a prefix. */
TEST(a_comment_stays_a_comment_without_the_keys_mark)
{
    SCOPED_ACCOUNT_TEXT old = {.permissions = RIGHT_ADMIN | RIGHT_KEYS};
    SCOPED_BUF line = {};
    buf_adds(&old.secret, "s");
    buf_adds(&old.prefixes, " /a/");
    buf_adds(&old.comment, "/b/");

    account_text_compose(&line, "ann", &(struct account_text){.permissions = RIGHT_READ}, &old);
    ck_assert_str_eq(buf_text(&line), "ann s read /a/ # note: /b/");
}

/* Stores the line of "root" that type_file() makes of the pattern, and returns whether the stored
 * line resembles that of the root access key. */
static bool is_stored_like_root(const char *pattern, unsigned *seed)
{
    struct account_table table = {};
    SCOPED_BUF file = {};
    SCOPED_BUF why = {};
    type_file(&file, pattern, seed);
    ck_assert_int_eq(account_merge(&table, &file, SOURCE_MIRROR, &why), ST_OK);

    bool is_root = account_marks_resemble_root(account_table_line(&table, "root"));
    account_table_free(&table);
    return is_root;
}

TEST(every_spelling_resembles_the_root_mark)
{
    unsigned seed = 1;
    for (int round = 0; round < 300; round++)
        ck_assert(is_stored_like_root("root s admin #[+keys #root-user ]", &seed));
}

TEST(an_ordinary_comment_does_not_resemble_the_root_mark)
{

    ck_assert(!is_stored_like_root("root s admin # root user", NULL));
    ck_assert(!is_stored_like_root("root s admin #+keys root-user", NULL));
    ck_assert(!is_stored_like_root("root s read #+keys root-user", NULL));
    ck_assert(!is_stored_like_root("root s admin # root-user of the old store", NULL));
}

int main(void)
{
    return run_tests();
}
