/*
 * What a temporary access key may do, and what ends it.
 *
 * A session is a temporary access key that its parent has issued. Its token is the base64 of
 * "FORMAT EXPIRES PARENT", a newline and an optional policy. In format 1, the parent is a stored
 * account, whose line is "ACCESS-KEY SECRET PERMISSIONS [PREFIX...]". In format 2, it is a web
 * identity from OpenID Connect, with this description, in which a word may be empty:
 *
 *   KIND SUBJECT NAME POLICIES AUDIENCE
 *
 * The secret keys of web identities derive from the cluster secret and the stored sign-in secret,
 * which SIGN_IN() sets. The native port serves larder's own API instead of S3.
 */
#include "common/access/signature.h"
#include "tests/fuzz/web_session_checks.h"
#include "tests/unit/common/access/token_fixture.h"

#define KEY             "ASIA0123456789ABCDEF"
#define ANN             "ann secret read,write /ann/\n"
#define SIGN_IN(secret) WEB_SECRET_ENTRY " " secret " download #+iam document={}\n"
#define ISSUER          "https://issuer.example"
#define IN_A_MINUTE     "expires=2027-01-01T00:01:00Z"
#define NOW_S           UINT64_C(1798761600) /* 2027-01-01 */

/* `policies` are those that a claim may name, and `subjects` get policies without a claim. The
 * policy "absent" does not exist. */
static const struct oidc_options usual = {
    .issuer = ISSUER,
    .client_id = "larder",
    .admin = "operators",
    .audiences = LIST("jobs"),
    .policies = LIST("readonly", "writeonly", "absent"),
    .subjects = LIST("job=readwrite", "job=readonly", "limited=readwrite", "limited=absent")};
static struct credentials *credentials;

/* Replaces all accounts. Unless `why_incomplete` is NULL, further accounts may exist. */
static void load(const char *text, const char *why_incomplete)
{
    SCOPED_BUF lines = BUF_INIT;
    buf_adds(&lines, text);
    ck_assert_msg(credentials_replace(credentials, &lines, why_incomplete), "%s", text);
}

static void setup(void)
{
    static const struct policy_reader reader = {keep_document, free};
    credentials = credentials_new(&reader);
    use_secret(CLUSTER_SECRET);
    web_session_setup(&usual);
    load(ANN SIGN_IN("1") "anonymous - read\nroot secret keys,metrics\n", NULL);
}

static void teardown(void)
{
    credentials_free(credentials);
}

static struct account *open_token(const char *access_key, const char *content)
{
    SCOPED_BUF token = BUF_INIT;
    base64_add(&token, content, strlen(content));
    return session_open(credentials, access_key, buf_text(&token));
}

START_TEST(malformed_tokens_are_refused)
{
    static const struct {
        const char *name, *access_key, *content;
    } rows[] = {
        {"nothing", KEY, ""},
        {"no newline", KEY, "1 9 ann"},
        {"an unknown format", KEY, "3 9 ann\n"},
        {"the wrong format", KEY, "2 9 ann\n"},
        {"no first space", KEY, "1_9 ann\n"},
        {"no second space", KEY, "1 9_ann\n"},
        {"no expiry", KEY, "1 0 ann\n"},
        {"an expiry that overflows", KEY, "1 18446744073709552 ann\n"},
        {"an unknown parent", KEY, "1 9 bob\n"},
        {"an anonymous parent", KEY, "1 9 anonymous\n"},
        {"a policy as the parent", KEY, "1 9 policy#readwrite\n"},
        {"another prefix", "AKIA0123456789ABCDEF", "1 9 ann\n"},
        {"a longer access key", KEY "0", "1 9 ann\n"},
        {"an access key with other letters", "ASIA0123456789ABCDEG", "1 9 ann\n"},
    };

    FOR_EACH (row, rows)
        ck_assert_msg(!open_token(row->access_key, row->content), "%s", row->name);
}
END_TEST

/* The masters of different releases must derive the same secret key. */
START_TEST(the_secret_key_covers_the_parent_the_access_key_and_the_token)
{
    struct account *session = open_token(KEY, "1 1800000900 ann\n");
    ck_assert_str_eq(account_secret(session), "a5cc2f480239d668264632c9462e09f917edfad2");
    account_release(session);
}
END_TEST

/* A session keeps the prefixes of its parent, and a policy in its token restricts it further. Even
 * a session of root can only read and write. */
START_TEST(a_session_has_less_than_its_parent)
{
    struct account *ann = open_token(KEY, "1 9 ann\n{}"), *root = open_token(KEY, "1 9 root\n");
    ck_assert(account_may(ann, RIGHT_WRITE, "/ann/a", 6) &&
              !account_may(ann, RIGHT_WRITE, "/b", 2));
    ck_assert(account_is_restricted(ann) && !account_is_restricted(root));
    ck_assert_uint_eq(account_permissions(root), RIGHT_READ | RIGHT_WRITE);
    account_release(ann);
    account_release(root);
}
END_TEST

/* Issues a session for 15 minutes, to a web identity or otherwise to "ann". */
static struct session_key issue(const char *description)
{
    struct session_key key = {.expires_s = NOW_S + 900};
    struct account *parent = description ? web_session_open(credentials, description) : NULL;
    ck_assert(description || credentials_find(credentials, "ann", &parent));
    ck_assert(parent && !session_issue(parent, description, "", &key));
    account_release(parent);
    return key;
}

/* Sends a request that has arrived `age_s` before it is checked. */
static enum status send_request(const struct session_key *key, unsigned after_s, unsigned age_s,
                                bool is_native)
{
    SCOPED_BUF lines = BUF_INIT;
    struct signer signer;
    const struct signature_context context = {.now_ms = (NOW_S + after_s) * 1000,
                                              .age_ms = age_s * UINT64_C(1000),
                                              .sessions = !is_native};
    signature_sign(&lines, key->access_key, key->secret, key->token.data, "GET", "h", "/",
                   context.now_ms);
    credentials_set_time(credentials, context.now_ms);
    enum status st =
        signature_check(credentials, head_of("GET", "/", lines.data), &context, &signer);
    ck_assert(signer.session_expired == (st == ST_EXPIRED));
    ck_assert(!signer.account == (st && st != ST_EXPIRED));
    account_release(signer.account);
    return st;
}

/* Each row issues a session, replaces the accounts if it has `accounts`, and sends a request
 * `after_s` seconds later. With `is_permanent`, it signs with the parent's own access key. */
START_TEST(what_ends_a_session)
{
    static const struct {
        const char *name, *identity, *accounts, *incomplete;
        unsigned after_s, age_s;
        bool is_native, is_permanent;
        enum status st;
    } rows[] = {
        {"the last second", .after_s = 899},
        {"its expiry", .after_s = 900, .st = ST_EXPIRED},
        {"a request that arrived in time", .after_s = 909, .age_s = 10},
        {"a request that arrived too late", .after_s = 910, .age_s = 10, .st = ST_EXPIRED},
        {"the parent's last second", .accounts = "ann secret read," IN_A_MINUTE, .after_s = 59},
        {"the parent's expiry", .accounts = "ann secret read," IN_A_MINUTE, .after_s = 60,
         .st = ST_EXPIRED},
        {"a parent that expires later", .accounts = "ann secret read,expires=2030-01-01",
         .after_s = 900, .st = ST_EXPIRED},
        {"a rotated parent", .accounts = "ann other read", .st = ST_SIGNATURE},
        {"a removed parent", .accounts = "bob secret read", .st = ST_SIGNATURE},
        {"a disabled parent", .accounts = "ann secret read #+iam status=disabled",
         .st = ST_NO_ACCOUNT},
        {"a parent that may still arrive", .accounts = "bob secret read", .incomplete = "wait",
         .st = ST_LAGGING},
        {"the native port", .is_native = true, .st = ST_NO_ACCOUNT},
        {"the parent itself, in time", .is_permanent = true,
         .accounts = "ann secret read," IN_A_MINUTE, .after_s = 59},
        {"the parent itself, too late", .is_permanent = true,
         .accounts = "ann secret read," IN_A_MINUTE, .after_s = 60, .st = ST_NO_ACCOUNT},
        {"a workload", "s3 job   jobs", .after_s = 899},
        {"a workload's expiry", "s3 job   jobs", .after_s = 900, .st = ST_EXPIRED},
        {"a workload on the native port", "s3 job   jobs", .is_native = true, .st = ST_NO_ACCOUNT},
        {"the console on the native port", "console job   larder", .is_native = true},
        {"an admin on the native port", "admin job   larder", .is_native = true},
        {"a new sign-in secret", "s3 job   jobs", .accounts = SIGN_IN("2"), .st = ST_SIGNATURE},
        {"no sign-in secret", "s3 job   jobs", .accounts = ANN, .st = ST_SIGNATURE},
    };

    FOR_EACH (row, rows) {
        load(ANN SIGN_IN("1"), NULL);
        struct session_key key = row->is_permanent
                                     ? (struct session_key){.access_key = "ann", .secret = "secret"}
                                     : issue(row->identity);
        if (row->accounts)
            load(row->accounts, row->incomplete);
        enum status st = send_request(&key, row->after_s, row->age_s, row->is_native);
        ck_assert_msg(st == row->st, "%s: %s", row->name, status_text(st));
        buf_free(&key.token);
    }
}
END_TEST

START_TEST(changed_options_end_sessions)
{
    static const struct {
        const char *name;
        struct oidc_options options;
        bool keeps_person, keeps_admin;
        const char *secret;
    } rows[] = {
        {"a final slash",
         {ISSUER "/", "larder", .admin = "operators"},
         .keeps_person = true,
         .keeps_admin = true},
        {"another admin value", {ISSUER, "larder", .admin = "others"}, .keeps_person = true},
        {"no admin value", {ISSUER, .client_id = "larder"}, .keeps_person = true},
        {"another issuer", .options = {ISSUER "/2", "larder", .admin = "operators"}},
        {"another client", .options = {ISSUER, "other", .admin = "operators"}},
        {"another claim", .options = {ISSUER, "larder", .claim = "roles", .admin = "operators"}},
        {"no issuer", .options = {0}},
        {"another cluster secret",
         {ISSUER, "larder", .admin = "operators"},
         .secret = ANOTHER_SECRET},
    };

    struct session_key person = issue("console ann  readonly larder"),
                       admin = issue("admin bob   larder");
    FOR_EACH (row, rows) {
        web_session_setup(row->options.issuer ? &row->options : NULL);
        use_secret(or_else(row->secret, CLUSTER_SECRET));
        ck_assert_msg((send_request(&person, 0, 0, false) == ST_OK) == row->keeps_person, "%s",
                      row->name);
        ck_assert_msg((send_request(&admin, 0, 0, false) == ST_OK) == row->keeps_admin, "%s",
                      row->name);
    }

    buf_free(&person.token);
    buf_free(&admin.token);
}
END_TEST

/* `grants` lists the policies that the identity gets, or is NULL if the identity is refused. */
START_TEST(an_identity_gets_what_the_options_grant_now)
{
    static const struct {
        const char *name, *description, *grants, *incomplete;
    } rows[] = {
        {"listed policies", "s3 ann  readonly,writeonly larder", .grants = "readonly,writeonly"},
        {"a policy that is no longer listed", "s3 ann  readwrite,readonly jobs",
         .grants = "readonly"},
        {"a removed policy", "s3 ann  absent,readonly jobs", .grants = "readonly"},
        {"a policy that may still arrive", "s3 ann  absent,readonly jobs", "", "wait"},
        {"a claim and a subject", "s3 job  readonly jobs", .grants = "readonly,readwrite"},
        {"a name is no subject", "s3 ann job  jobs", .grants = ""},
        {"a subject with a missing policy", "s3 limited  readonly jobs", .grants = ""},
        {"the console", "console ann   larder", .grants = ""},
        {"an admin", "admin ann   larder", .grants = "(admin)"},
        {"an unknown kind", .description = "root ann   larder"},
        {"another audience", .description = "s3 job   other"},
        {"a NUL", .description = "s3 job%00x   jobs"},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF grants = BUF_INIT;
        load(SIGN_IN("1"), row->incomplete);
        struct account *identity = web_session_open(credentials, row->description);
        if (identity)
            add_grants(&grants, identity);
        assert_text(row->name, identity ? buf_text(&grants) : NULL, row->grants);
        account_release(identity);
    }
}
END_TEST

START_TEST(long_subjects_stay_distinct)
{
    struct account *identities[2];
    for (int i = 0; i < 2; i++) {
        SCOPED_BUF description = BUF_INIT;
        buf_addf(&description, "s3 %0255d   jobs", i);
        identities[i] = web_session_open(credentials, description.data);
    }
    ck_assert_str_ne(account_name(identities[0]), account_name(identities[1]));
    account_release(identities[0]);
    account_release(identities[1]);
}
END_TEST

START_TEST(a_request_in_progress_notices_a_revocation)
{
#define CHILD "app secret download #+iam parent=ann\n"
#define USER(document)                                                                             \
    "app secret download #+iam policies=p\npolicy#p x download #+iam document=" document
    static const struct {
        const char *name, *token, *before, *after;
        bool stays_valid;
    } rows[] = {
        {"another account", "1 9 ann\n", ANN, ANN CHILD, true},
        {"a removal", "1 9 ann\n", ANN, CHILD, false},
        {"a rotation", "1 9 ann\n", ANN, "ann other read,write /ann/", false},
        {"fewer permissions", "1 9 ann\n", ANN, "ann secret read /ann/", false},
        {"another prefix", "1 9 ann\n", ANN, "ann secret read,write /bob/", false},
        {"an expiry", "1 9 ann\n", ANN, "ann secret read,write," IN_A_MINUTE " /ann/", false},
        {"a disabled account", "1 9 ann\n", ANN,
         "ann secret read,write /ann/ #+iam status=disabled", false},
        {"no more public access", "1 9 ann\n", ANN "anonymous - read", ANN, false},
        {"a disabled parent", "1 9 app\n", CHILD ANN,
         CHILD "ann secret read,write /ann/ #+iam status=disabled", false},
        {"the same policy", "1 9 app\n", USER("{}"), USER("{}"), true},
        {"an edited policy", "1 9 app\n", USER("{}"), USER("{1}"), false},
        {"a new sign-in secret", "2 9 s3 job   jobs\n", SIGN_IN("1"), SIGN_IN("2"), false},
    };

    FOR_EACH (row, rows) {
        load(row->before, NULL);
        struct account *session = open_token(KEY, row->token);
        ck_assert_msg(session && credentials_still_have(credentials, session), "%s", row->name);
        load(row->after, NULL);
        ck_assert_msg(credentials_still_have(credentials, session) == row->stays_valid, "%s",
                      row->name);
        account_release(session);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {malformed_tokens_are_refused,
                                  the_secret_key_covers_the_parent_the_access_key_and_the_token,
                                  a_session_has_less_than_its_parent,
                                  what_ends_a_session,
                                  changed_options_end_sessions,
                                  an_identity_gets_what_the_options_grant_now,
                                  long_subjects_stay_distinct,
                                  a_request_in_progress_notices_a_revocation,
                                  NULL};
    Suite *suite = suite_create("session");
    tcase_add_checked_fixture(suite_case(suite, "session", tests), setup, teardown);
    return suite_run(suite);
}
