/*
 * The details of an account survive its line, and corrupt references grant nothing.
 *
 * A line of a credentials file is "NAME SECRET-KEY PERMISSIONS [PREFIX...]". Details may follow the
 * mark "#+iam": a user has `policies`, and a service account has a `parent`. The entry
 * "policy#NAME" is a policy with its `document`.
 */
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/account_request.h"
#include "common/access/accounts/credentials.h"
#include "tests/unit/suite.h"

START_TEST(any_text_survives_the_line)
{
    static const char *const pieces[] = {"a", " ", "\n",       "%",       "%41",         "#",
                                         "=", "+", "\xc2\xa0", " #+keys", " parent=root"};
    static const enum account_detail free_text[] = {DETAIL_PARENT, DETAIL_NAME, DETAIL_DESCRIPTION,
                                                    DETAIL_DOCUMENT};

    unsigned seed = 7;
    for (uint64_t round = 0; round < 500; round++) {
        struct account_text given = {.expires_ms = round % 3 * 5000}, read = {0};
        struct buf line = BUF_INIT, text = BUF_INIT;
        buf_adds(&given.secret, "secret");

        for (size_t i = 0; i < sizeof free_text / sizeof *free_text; i++) {
            for (int n = 1 + rand_r(&seed) % 4; n-- > 0;)
                buf_adds(&text, pieces[(size_t)rand_r(&seed) % (sizeof pieces / sizeof *pieces)]);
            account_text_set(&given, free_text[i], text.data);
            buf_clear(&text);
        }

        account_text_compose(&line, "job", &given, &given);
        /* A line with details looks expired, so that releases without details refuse the access
         * key. */
        ck_assert(strstr(line.data, "job secret download,expires=1970-") == line.data);

        ck_assert_msg(account_request_read_line(&read, line.data, &text), "%s", line.data);
        ck_assert(read.permissions == RIGHT_POLICY && read.expires_ms == given.expires_ms);
        for (enum account_detail i = 0; i < DETAIL_COUNT; i++)
            ck_assert_pstr_eq(read.details[i], given.details[i]);

        account_text_free(&given);
        account_text_free(&read);
        buf_free(&line);
        buf_free(&text);
    }
}
END_TEST

/* Stands in for the parser of policies, and accepts any document except "invalid". */
static void *parse(const char *document, const char *dialect UNUSED)
{
    return strcmp(document, "invalid") == 0 ? NULL : strdup(document);
}

START_TEST(corrupt_references_grant_nothing)
{
    static const struct policy_reader reader = {parse, free};
    static const char *const names[] = {"missing", "invalid", "orphan", "loop", "of-policy"};
    struct credentials *set = credentials_new(&reader);
    struct buf lines = BUF_INIT;
    struct account *a;

    buf_adds(&lines, "missing s admin #+iam policies=readwrite,gone\n"
                     "invalid s admin #+iam policies=readwrite,bad\n"
                     "orphan s admin #+iam parent=gone\n"
                     "loop s admin #+iam parent=loop\n"
                     "of-policy s admin #+iam parent=policy#readwrite\n"
                     "policy#bad s admin #+iam document=invalid\n");
    ck_assert(credentials_replace(set, &lines, NULL));

    /* A policy cannot be used as an access key. */
    ck_assert(!credentials_find(set, "policy#readwrite", &a));

    /* Each account with a broken reference is expired, or is restricted without a policy. */
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        ck_assert(credentials_find(set, names[i], &a) && !account_may(a, RIGHT_ADMIN, "/", 1));
        ck_assert(credentials_have_expired(set, a, 0) ||
                  (account_is_restricted(a) && !account_policy(a, 0)));
        account_release(a);
    }

    credentials_free(set);
    buf_free(&lines);
}
END_TEST

START_TEST(a_change_of_the_parents_policy_is_noticed)
{
    static const struct policy_reader reader = {parse, free};
    struct credentials *set = credentials_new(&reader);
    struct buf lines = BUF_INIT;
    struct account *job = NULL;
    buf_adds(&lines, "job s read #+iam parent=ann\nann s read #+iam policies=p\npolicy#p s read "
                     "#+iam document=text");
    ck_assert(credentials_replace(set, &lines, NULL) && credentials_find(set, "job", &job));

    /* A reload changes nothing for the service account until its parent's policy differs. */
    ck_assert(credentials_replace(set, &lines, NULL) && credentials_still_have(set, job));
    buf_adds(&lines, "-changed"); /* This extends the document, which ends the last line. */
    ck_assert(credentials_replace(set, &lines, NULL) && !credentials_still_have(set, job));

    account_release(job);
    credentials_free(set);
    buf_free(&lines);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {any_text_survives_the_line, corrupt_references_grant_nothing,
                                  a_change_of_the_parents_policy_is_noticed, NULL};
    Suite *suite = suite_create("account_details");
    suite_case(suite, "details", tests);
    return suite_run(suite);
}
