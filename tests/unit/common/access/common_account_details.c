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
#include "tests/unit/rows.h"

/* Sets a detail to between one and four random pieces, most of which have a meaning in a line. */
static void set_random_detail(struct account_text *account, enum account_detail detail,
                              unsigned *seed)
{
    static const char *const pieces[] = {"a", " ", "\n",       "%",       "%41",         "#",
                                         "=", "+", "\xc2\xa0", " #+keys", " parent=root"};
    SCOPED_BUF text = {};
    int count = 1 + rand_r(seed) % 4;
    for (int i = 0; i < count; i++)
        buf_adds(&text, pieces[rand_r(seed) % ROW_COUNT(pieces)]);
    account_text_set(account, detail, text.data);
}

TEST(any_text_survives_the_line)
{
    static const uint64_t expiries_ms[] = {0, 5000, 10000}; /* 0 means never. */
    unsigned seed = 7;
    for (int round = 0; round < 500; round++) {
        struct account_text given = {.expires_ms = expiries_ms[round % ROW_COUNT(expiries_ms)]};
        buf_adds(&given.secret, "secret");
        set_random_detail(&given, DETAIL_PARENT, &seed);
        set_random_detail(&given, DETAIL_NAME, &seed);
        set_random_detail(&given, DETAIL_DESCRIPTION, &seed);
        set_random_detail(&given, DETAIL_DOCUMENT, &seed);

        /* A line with details looks expired, so that releases without details refuse the access
         * key. */
        SCOPED_BUF line = {};
        account_text_compose(&line, "job", &given, &given);
        ck_assert(strstr(line.data, "job secret download,expires=1970-") == line.data);

        /* This release reads the real expiry and the details back. */
        struct account_text parsed = {};
        SCOPED_BUF why = {};
        ck_assert_msg(account_request_read_line(&parsed, line.data, &why), "%s", line.data);
        ck_assert_uint_eq(parsed.permissions, RIGHT_POLICY);
        ck_assert_uint_eq(parsed.expires_ms, given.expires_ms);
        for (enum account_detail detail = 0; detail < DETAIL_COUNT; detail++)
            ck_assert_pstr_eq(parsed.details[detail], given.details[detail]);

        account_text_free(&given);
        account_text_free(&parsed);
    }
}

/* Stands in for the parser of policies, and accepts any document except "invalid". */
static void *parse_policy(const char *document, const char *)
{
    return strcmp(document, "invalid") == 0 ? NULL : strdup(document);
}

static const struct policy_reader reader = {parse_policy, free};

static void load(struct credentials *set, const char *text)
{
    SCOPED_BUF lines = {};
    buf_adds(&lines, text);
    ck_assert(credentials_replace(set, &lines, NULL));
}

/* "readwrite" is a built-in policy. Nothing has the name "gone". */
static const char corrupt_references[] = "missing s admin #+iam policies=readwrite,gone\n"
                                         "invalid s admin #+iam policies=readwrite,bad\n"
                                         "orphan s admin #+iam parent=gone\n"
                                         "loop s admin #+iam parent=loop\n"
                                         "of-policy s admin #+iam parent=policy#readwrite\n"
                                         "policy#bad s admin #+iam document=invalid\n";

TEST(a_policy_cannot_be_used_as_an_access_key)
{
    struct credentials *set = credentials_new(&reader);
    load(set, corrupt_references);

    struct account *account;
    ck_assert(!credentials_find(set, "policy#readwrite", &account));

    credentials_free(set);
}

TEST(corrupt_references_grant_nothing)
{
    static const struct {
        const char *name;
        const char *access_key;
    } rows[] = {
        {"a policy is missing", "missing"},      {"a policy is invalid", "invalid"},
        {"the parent is missing", "orphan"},     {"the account is its own parent", "loop"},
        {"the parent is a policy", "of-policy"},
    };
    struct credentials *set = credentials_new(&reader);
    load(set, corrupt_references);

    FOR_EACH (row, rows) {
        struct account *account;
        ck_row(credentials_find(set, row->access_key, &account));
        ck_row(!account_may(account, RIGHT_ADMIN, "/", strlen("/")));

        /* Either state denies every request. */
        bool has_expired = credentials_have_expired(set, account, 0);
        bool lacks_needed_policy = account_is_restricted(account) && !account_policy(account, 0);
        ck_row(has_expired || lacks_needed_policy);
        account_release(account);
    }

    credentials_free(set);
}

/* The service account "job" belongs to the user "ann", whose policy has this document. */
#define JOB_OF_ANN(document)                                                                       \
    "job s read #+iam parent=ann\n"                                                                \
    "ann s read #+iam policies=p\n"                                                                \
    "policy#p s read #+iam document=" document

TEST(a_change_of_the_parents_policy_is_noticed)
{
    struct credentials *set = credentials_new(&reader);
    load(set, JOB_OF_ANN("text"));
    struct account *job = NULL;
    ck_assert(credentials_find(set, "job", &job));

    /* A reload of the same lines leaves the service account as it is. */
    load(set, JOB_OF_ANN("text"));
    ck_assert(credentials_still_have(set, job));

    load(set, JOB_OF_ANN("text-changed"));
    ck_assert(!credentials_still_have(set, job));

    account_release(job);
    credentials_free(set);
}

int main(void)
{
    return run_tests();
}
