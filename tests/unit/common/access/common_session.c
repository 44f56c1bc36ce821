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

#define ACCESS_KEY      "ASIA0123456789ABCDEF"
#define ANN             "ann secret read,write /ann/\n"
#define SIGN_IN(secret) WEB_SECRET_ENTRY " " secret " download #+iam document={}\n"
#define ISSUER          "https://issuer.example"
#define IN_A_MINUTE     "expires=2027-01-01T00:01:00Z"
#define NOW_S           UINT64_C(1798761600) /* 2027-01-01 */
/* The subject "job" with the audience "jobs". Its name and its policies are empty. */
#define WORKLOAD "s3 job   jobs"

enum { LIFETIME_S = 15 * 60 };

/* `policies` are those that a claim may name, and `subjects` get policies without a claim. The
 * policy "absent" does not exist. */
static const struct oidc_options usual_options = {
    .issuer = ISSUER,
    .client_id = "larder",
    .admin = "operators",
    .audiences = LIST("jobs"),
    .policies = LIST("readonly", "writeonly", "absent"),
    .subjects = LIST("job=readwrite", "job=readonly", "limited=readwrite", "limited=absent")};
static struct credentials *credentials;

/* Replaces all accounts. Unless `why_incomplete` is NULL, further accounts may exist. */
static void load_incomplete(const char *text, const char *why_incomplete)
{
    SCOPED_BUF lines = {};
    buf_adds(&lines, text);
    ck_assert_msg(credentials_replace(credentials, &lines, why_incomplete), "%s", text);
}

static void load(const char *text)
{
    load_incomplete(text, NULL);
}

/* Each test starts with `usual_options`, ann, an anonymous account, root and the sign-in secret 1.
 */
static void setup(void)
{
    static const struct policy_reader reader = {keep_document, free};
    credentials = credentials_new(&reader);
    use_secret(CLUSTER_SECRET);
    web_session_setup(&usual_options);
    load(ANN SIGN_IN("1") "anonymous - read\nroot secret keys,metrics\n");
}

static void teardown(void)
{
    credentials_free(credentials);
}

static struct account *open_token(const char *access_key, const char *content)
{
    SCOPED_BUF token = {};
    base64_add(&token, content, strlen(content));
    return session_open(credentials, access_key, buf_text(&token));
}

/* Each row differs from the valid token "1 9 ann\n" with ACCESS_KEY. Opening a token does not check
 * whether it has expired. */
TEST(malformed_tokens_are_refused)
{
    static const struct {
        const char *name, *access_key, *content;
    } rows[] = {
        {"nothing", ACCESS_KEY, ""},
        {"no newline", ACCESS_KEY, "1 9 ann"},
        {"an unknown format", ACCESS_KEY, "3 9 ann\n"},
        {"the wrong format", ACCESS_KEY, "2 9 ann\n"},
        {"no first space", ACCESS_KEY, "1_9 ann\n"},
        {"no second space", ACCESS_KEY, "1 9_ann\n"},
        {"no expiry", ACCESS_KEY, "1 0 ann\n"},
        {"an expiry that overflows", ACCESS_KEY, "1 18446744073709552 ann\n"},
        {"an unknown parent", ACCESS_KEY, "1 9 bob\n"},
        {"an anonymous parent", ACCESS_KEY, "1 9 anonymous\n"},
        {"a policy as the parent", ACCESS_KEY, "1 9 policy#readwrite\n"},
        {"another prefix", "AKIA0123456789ABCDEF", "1 9 ann\n"},
        {"a longer access key", ACCESS_KEY "0", "1 9 ann\n"},
        {"an access key with other letters", "ASIA0123456789ABCDEG", "1 9 ann\n"},
    };

    FOR_EACH (row, rows)
        ck_assert_msg(!open_token(row->access_key, row->content), "%s", row->name);
}

/* The masters of different releases must derive the same secret key. */
TEST(the_secret_key_covers_the_parent_the_access_key_and_the_token)
{
    struct account *session = open_token(ACCESS_KEY, "1 1800000900 ann\n");
    ck_assert_str_eq(account_secret(session), "a5cc2f480239d668264632c9462e09f917edfad2");
    account_release(session);
}

TEST(a_session_keeps_the_prefixes_of_its_parent_and_its_policy_restricts_it)
{
    struct account *session = open_token(ACCESS_KEY, "1 9 ann\n{}");

    ck_assert(account_may(session, RIGHT_WRITE, "/ann/a", strlen("/ann/a")));
    ck_assert(!account_may(session, RIGHT_WRITE, "/b", strlen("/b")));
    ck_assert(account_is_restricted(session));
    account_release(session);
}

TEST(even_a_session_of_root_can_only_read_and_write)
{
    struct account *session = open_token(ACCESS_KEY, "1 9 root\n");

    ck_assert(!account_is_restricted(session));
    ck_assert_uint_eq(account_permissions(session), RIGHT_READ | RIGHT_WRITE);
    account_release(session);
}

static struct session_key issue_to_ann(void)
{
    struct account *ann = NULL;
    ck_assert(credentials_find(credentials, "ann", &ann));
    ck_assert_ptr_nonnull(ann);

    struct session_key key = {.expires_s = NOW_S + LIFETIME_S};
    ck_assert_int_eq(session_issue(ann, NULL, "", &key), ST_OK);
    account_release(ann);
    return key;
}

static struct session_key issue_to_web_identity(const char *description)
{
    struct account *identity = web_session_open(credentials, description);
    ck_assert_ptr_nonnull(identity);

    struct session_key key = {.expires_s = NOW_S + LIFETIME_S};
    ck_assert_int_eq(session_issue(identity, description, "", &key), ST_OK);
    account_release(identity);
    return key;
}

/* Sends a request that is checked `after_s` seconds after NOW_S, and has arrived `age_s` seconds
 * before that. The signer must be known exactly if the request is accepted or its session has
 * expired. */
static enum status send_request(const struct session_key *key, unsigned after_s, unsigned age_s,
                                bool is_native)
{
    SCOPED_BUF lines = {};
    struct signer signer;
    const struct signature_context context = {.now_ms = (NOW_S + after_s) * 1000,
                                              .age_ms = age_s * UINT64_C(1000),
                                              .sessions = !is_native};
    ck_assert(signature_sign(&lines, key->access_key, key->secret, key->token.data, "GET", "h", "/",
                             context.now_ms));
    credentials_set_time(credentials, context.now_ms);
    enum status status =
        signature_check(credentials, head_of("GET", "/", lines.data), &context, &signer);

    ck_assert(signer.session_expired == (status == ST_EXPIRED));
    bool knows_signer = signer.account != NULL;
    ck_assert(knows_signer == (status == ST_OK || status == ST_EXPIRED));
    account_release(signer.account);
    return status;
}

static bool is_accepted_now(const struct session_key *key)
{
    const unsigned after_s = 0;
    const unsigned age_s = 0;
    const bool is_native = false;
    return send_request(key, after_s, age_s, is_native) == ST_OK;
}

/* Each row issues a session to ann or to `identity`, replaces the accounts if it has `accounts`,
 * and sends a request `after_s` seconds later. With `is_permanent`, it signs with the parent's own
 * access key. */
TEST(a_session_ends_with_its_expiry_or_its_parent)
{
    static const struct {
        const char *name, *identity, *accounts, *incomplete;
        unsigned after_s, age_s;
        bool is_native, is_permanent;
        enum status status;
    } rows[] = {
        {"the last second", .after_s = LIFETIME_S - 1, .status = ST_OK},
        {"its expiry", .after_s = LIFETIME_S, .status = ST_EXPIRED},
        {"a request that arrived in time", .after_s = LIFETIME_S + 9, .age_s = 10, .status = ST_OK},
        {"a request that arrived too late", .after_s = LIFETIME_S + 10, .age_s = 10,
         .status = ST_EXPIRED},
        {"the parent's last second", .accounts = "ann secret read," IN_A_MINUTE, .after_s = 59,
         .status = ST_OK},
        {"the parent's expiry", .accounts = "ann secret read," IN_A_MINUTE, .after_s = 60,
         .status = ST_EXPIRED},
        {"a parent that expires later", .accounts = "ann secret read,expires=2030-01-01",
         .after_s = LIFETIME_S, .status = ST_EXPIRED},
        {"a rotated parent", .accounts = "ann other read", .status = ST_SIGNATURE},
        {"a removed parent", .accounts = "bob secret read", .status = ST_SIGNATURE},
        {"a disabled parent", .accounts = "ann secret read #+iam status=disabled",
         .status = ST_NO_ACCOUNT},
        {"a parent that may still arrive", .accounts = "bob secret read", .incomplete = "wait",
         .status = ST_LAGGING},
        {"the native port", .is_native = true, .status = ST_NO_ACCOUNT},
        {"the parent itself, in time", .is_permanent = true,
         .accounts = "ann secret read," IN_A_MINUTE, .after_s = 59, .status = ST_OK},
        {"the parent itself, too late", .is_permanent = true,
         .accounts = "ann secret read," IN_A_MINUTE, .after_s = 60, .status = ST_NO_ACCOUNT},
        {"a workload", .identity = WORKLOAD, .after_s = LIFETIME_S - 1, .status = ST_OK},
        {"a workload's expiry", .identity = WORKLOAD, .after_s = LIFETIME_S, .status = ST_EXPIRED},
        {"a workload on the native port", .identity = WORKLOAD, .is_native = true,
         .status = ST_NO_ACCOUNT},
        {"the console on the native port", .identity = "console job   larder", .is_native = true,
         .status = ST_OK},
        {"an admin on the native port", .identity = "admin job   larder", .is_native = true,
         .status = ST_OK},
        {"a new sign-in secret", .identity = WORKLOAD, .accounts = SIGN_IN("2"),
         .status = ST_SIGNATURE},
        {"no sign-in secret", .identity = WORKLOAD, .accounts = ANN, .status = ST_SIGNATURE},
    };

    FOR_EACH (row, rows) {
        load(ANN SIGN_IN("1"));
        struct session_key key;
        if (row->is_permanent)
            key = (struct session_key){.access_key = "ann", .secret = "secret"};
        else if (row->identity)
            key = issue_to_web_identity(row->identity);
        else
            key = issue_to_ann();
        if (row->accounts)
            load_incomplete(row->accounts, row->incomplete);
        enum status status = send_request(&key, row->after_s, row->age_s, row->is_native);
        ck_assert_msg(status == row->status, "%s: %s", row->name, status_text(status));
        buf_free(&key.token);
    }
}

/* Each row replaces `usual_options` or the cluster secret, and says which sessions stay valid. */
TEST(changed_options_end_sessions)
{
    static const struct {
        const char *name;
        struct oidc_options options;
        bool keeps_person, keeps_admin;
        const char *secret;
    } rows[] = {
        {"a final slash",
         .options = {.issuer = ISSUER "/", .client_id = "larder", .admin = "operators"},
         .keeps_person = true, .keeps_admin = true},
        {"another admin value",
         .options = {.issuer = ISSUER, .client_id = "larder", .admin = "others"},
         .keeps_person = true},
        {"no admin value", .options = {.issuer = ISSUER, .client_id = "larder"},
         .keeps_person = true},
        {"another issuer",
         .options = {.issuer = ISSUER "/2", .client_id = "larder", .admin = "operators"}},
        {"another client",
         .options = {.issuer = ISSUER, .client_id = "other", .admin = "operators"}},
        {"another claim", .options = {.issuer = ISSUER,
                                      .client_id = "larder",
                                      .claim = "roles",
                                      .admin = "operators"}},
        {"no issuer", .options = {}},
        {"another cluster secret",
         .options = {.issuer = ISSUER, .client_id = "larder", .admin = "operators"},
         .secret = ANOTHER_SECRET},
    };

    struct session_key person = issue_to_web_identity("console ann  readonly larder");
    struct session_key admin = issue_to_web_identity("admin bob   larder");
    FOR_EACH (row, rows) {
        web_session_setup(row->options.issuer ? &row->options : NULL);
        use_secret(or_else(row->secret, CLUSTER_SECRET));

        ck_row(is_accepted_now(&person) == row->keeps_person);
        ck_row(is_accepted_now(&admin) == row->keeps_admin);
    }

    buf_free(&person.token);
    buf_free(&admin.token);
}

/* `grants` lists the policies that the identity gets, or is NULL if the identity is refused. */
TEST(an_identity_gets_what_the_options_grant_now)
{
    static const struct {
        const char *name, *description, *grants, *incomplete;
    } rows[] = {
        {"listed policies", "s3 ann  readonly,writeonly larder", .grants = "readonly,writeonly"},
        {"a policy that is no longer listed", "s3 ann  readwrite,readonly jobs",
         .grants = "readonly"},
        {"a removed policy", "s3 ann  absent,readonly jobs", .grants = "readonly"},
        {"a policy that may still arrive", "s3 ann  absent,readonly jobs", .grants = "",
         .incomplete = "wait"},
        {"a claim and a subject", "s3 job  readonly jobs", .grants = "readonly,readwrite"},
        {"a name is no subject", "s3 ann job  jobs", .grants = ""},
        {"a subject with a missing policy", "s3 limited  readonly jobs", .grants = ""},
        {"the console", "console ann   larder", .grants = ""},
        {"an admin", "admin ann   larder", .grants = "(admin)"},
        {"an unknown kind", .description = "root ann   larder"},
        {"another audience", .description = "s3 job   other"},
        {"33 claimed policies",
         .description =
             "s3 ann  a,b,c,d,e,f,g,h,i,j,k,l,m,n,o,p,q,r,s,t,u,v,w,x,y,z,0,1,2,3,4,5,6 jobs"},
        {"a NUL", .description = "s3 job%00x   jobs"},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF grants = {};
        load_incomplete(SIGN_IN("1"), row->incomplete);
        struct account *identity = web_session_open(credentials, row->description);
        if (identity)
            add_grants(&grants, identity);
        assert_text(row->name, identity ? buf_text(&grants) : NULL, row->grants);
        account_release(identity);
    }
}

/* Opens a web identity whose subject is this digit after 254 zeros. */
static struct account *open_long_subject(int last_digit)
{
    SCOPED_BUF description = {};
    buf_addf(&description, "s3 %0255d   jobs", last_digit);
    return web_session_open(credentials, description.data);
}

TEST(long_subjects_that_differ_only_at_the_end_get_different_names)
{
    struct account *first = open_long_subject(0);
    struct account *second = open_long_subject(1);

    ck_assert_str_ne(account_name(first), account_name(second));
    account_release(first);
    account_release(second);
}

/* Each row opens a token while the accounts are `before`, and then replaces them with `after`. */
TEST(a_request_in_progress_notices_a_revocation)
{
#define CHILD "app secret download #+iam parent=ann\n"
#define USER(document)                                                                             \
    "app secret download #+iam policies=p\npolicy#p x download #+iam document=" document
    static const struct {
        const char *name, *token, *before, *after;
        bool stays_valid;
    } rows[] = {
        {"another account", "1 9 ann\n", .before = ANN, .after = ANN CHILD, .stays_valid = true},
        {"a removal", "1 9 ann\n", .before = ANN, .after = CHILD, .stays_valid = false},
        {"a rotation", "1 9 ann\n", .before = ANN, .after = "ann other read,write /ann/",
         .stays_valid = false},
        {"fewer permissions", "1 9 ann\n", .before = ANN, .after = "ann secret read /ann/",
         .stays_valid = false},
        {"another prefix", "1 9 ann\n", .before = ANN, .after = "ann secret read,write /bob/",
         .stays_valid = false},
        {"an expiry", "1 9 ann\n", .before = ANN,
         .after = "ann secret read,write," IN_A_MINUTE " /ann/", .stays_valid = false},
        {"a disabled account", "1 9 ann\n", .before = ANN,
         .after = "ann secret read,write /ann/ #+iam status=disabled", .stays_valid = false},
        {"no more public access", "1 9 ann\n", .before = ANN "anonymous - read", .after = ANN,
         .stays_valid = false},
        {"a disabled parent", "1 9 app\n", .before = CHILD ANN,
         .after = CHILD "ann secret read,write /ann/ #+iam status=disabled", .stays_valid = false},
        {"the same policy", "1 9 app\n", .before = USER("{}"), .after = USER("{}"),
         .stays_valid = true},
        {"an edited policy", "1 9 app\n", .before = USER("{}"), .after = USER("{1}"),
         .stays_valid = false},
        {"a new sign-in secret", "2 9 s3 job   jobs\n", .before = SIGN_IN("1"),
         .after = SIGN_IN("2"), .stays_valid = false},
    };

    FOR_EACH (row, rows) {
        load(row->before);
        struct account *session = open_token(ACCESS_KEY, row->token);
        ck_row(session != NULL);
        ck_row(credentials_still_have(credentials, session));

        load(row->after);

        ck_row(credentials_still_have(credentials, session) == row->stays_valid);
        account_release(session);
    }
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
