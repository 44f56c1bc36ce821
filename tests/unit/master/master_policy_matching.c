/*
 * How the wildcards and the elements of a policy's statements match a request.
 *
 * JSON is written with single quotes. The macros of policy_fixture.h build statements: TO() is an
 * Action, ON() a Resource, USER() and ANYONE a Principal, and WHEN() and PROVIDED() a Condition.
 * POLICY_SILENT means that a policy neither allows nor denies a request.
 */
#include "tests/unit/master/policy_parser_fixture.h"

/* Fills a zeroed array with fewer than `limit` random letters of the alphabet. */
static void random_text(char *text, int limit, const char *alphabet)
{
    for (int i = random_below(limit) - 1; i >= 0; i--)
        text[i] = alphabet[random_below((int)strlen(alphabet))];
}

static bool matches(const char *pattern, const char *text)
{
    const bool ignore_case = false;
    return wildcard_matches(pattern, text, strlen(text), ignore_case);
}

TEST(wildcards_match_like_fnmatch)
{
    for (int round = 0; round < 20000; round++) {
        char pattern[8] = "";
        random_text(pattern, sizeof pattern, "ab/*?");
        char text[8] = "";
        random_text(text, sizeof text, "ab/*");

        bool expected = fnmatch(pattern, text, 0) == 0;
        ck_assert_msg(matches(pattern, text) == expected, "%s against %s", pattern, text);
    }
}

TEST(a_question_mark_matches_a_character_of_several_bytes)
{
    ck_assert(matches("a?b", "aäb"));
}

TEST(escapes_match_like_backslashes_in_fnmatch)
{
    static const struct {
        const char *in_policy, *in_fnmatch;
    } pieces[] = {{"a", "a"},    {"*", "*"},      {"?", "?"},      {"$", "$"},     {"}", "}"},
                  {"${$}", "$"}, {"${*}", "\\*"}, {"${?}", "\\?"}, {"${$}{", "${"}};

    for (int round = 0; round < 100000; round++) {
        char pattern[32] = "";
        char glob[32] = "";
        char *pattern_end = pattern;
        char *glob_end = glob;
        for (int left = random_below(6); left > 0; left--) {
            int piece = random_below(ROW_COUNT(pieces));
            pattern_end = stpcpy(pattern_end, pieces[piece].in_policy);
            glob_end = stpcpy(glob_end, pieces[piece].in_fnmatch);
        }
        char text[6] = "";
        random_text(text, sizeof text, "a*?${}");

        ck_assert_msg(!has_policy_variable(pattern), "%s", pattern);
        bool expected = fnmatch(glob, text, 0) == 0;
        ck_assert_msg(matches(pattern, text) == expected, "%s against %s", pattern, text);
    }
}

TEST(a_dollar_and_a_brace_begin_a_variable_unless_they_are_an_escape)
{
    ck_assert(has_policy_variable("${"));
    ck_assert(has_policy_variable("${$"));
    ck_assert(has_policy_variable("${$}${a}"));
}

/* The Principal, Action or Resource of a statement. */
struct element {
    bool is_negated; /* It is spelled NotPrincipal, NotAction or NotResource. */
    bool names_request;
};

static struct element random_element(bool may_be_negated)
{
    struct element element;
    element.is_negated = may_be_negated && random_below(4) == 0;
    element.names_request = random_below(4) != 0;
    return element;
}

static bool element_matches(struct element element)
{
    return element.names_request != element.is_negated;
}

/* Appends a random statement, and returns its effect on ann's GetObject of "/b/dir/k". */
static enum policy_effect add_random_statement(struct buf *text)
{
    bool denies = random_below(3) == 0;
    struct element principal = random_element(denies); /* Only a Deny may have a NotPrincipal. */
    struct element action = random_element(true);
    struct element resource = random_element(true);

    buf_addf(text, "{'Effect':'%s',", denies ? "Deny" : "Allow");
    buf_addf(text, "'%sPrincipal':{'AWS':'%s'},", principal.is_negated ? "Not" : "",
             principal.names_request ? "ann" : "anna");
    buf_addf(text, "'%sAction':['%s'],", action.is_negated ? "Not" : "",
             action.names_request ? "S3:get*" : "s3:GetObjectAcl");
    buf_addf(text, "'%sResource':'arn:aws:s3:::b/%s'}", resource.is_negated ? "Not" : "",
             resource.names_request ? "d*k" : "dir");

    if (!element_matches(principal) || !element_matches(action) || !element_matches(resource))
        return POLICY_SILENT;
    return denies ? POLICY_DENIES : POLICY_ALLOWS;
}

TEST(a_deny_wins_and_every_element_must_match)
{
    struct policy_request request = request_for(ACTION_GetObject, "/b/dir/k", &plain_get);
    request.account = "ann";

    for (int round = 0; round < 1000; round++) {
        SCOPED_BUF text = {};
        enum policy_effect expected = POLICY_SILENT;
        for (int left = 1 + random_below(4); left > 0; left--) {
            enum policy_effect effect = add_random_statement(&text);
            if (effect != POLICY_SILENT && expected != POLICY_DENIES)
                expected = effect;
        }

        struct policy *policy = parse_as(OF_BUCKET, text.data);

        ck_assert_msg(policy != NULL, "%s", text.data);
        ck_assert_msg(policy_evaluate(policy, &request) == expected, "%s", text.data);
        policy_free(policy);
    }
}

int main(void)
{
    return run_tests();
}
