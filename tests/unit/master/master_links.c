/*
 * The rules of lasting links: what their policies allow, when they end, and where they never go.
 *
 * Each test starts with the stored access keys "admin" and "ann". add() makes a link of "ann" that
 * lasts for a day. A link *works* if the accounts that a master would build from the table accept
 * its access key.
 */
#include <inttypes.h>

#include "common/access/accounts/account_export.h"
#include "common/access/accounts/account_merge.h"
#include "common/access/accounts/account_request.h"
#include "common/access/accounts/account_rotation.h"
#include "common/access/accounts/account_space.h"
#include "common/access/accounts/credentials.h"
#include "common/access/accounts/link_entry.h"
#include "common/access/accounts/revision_line.h"
#include "common/access/signature.h"
#include "common/base/json.h"
#include "master/accounts/links.h"
#include "tests/unit/master/policy_parser_fixture.h"
#include "tests/unit/rows.h"

#define NOW_MS   UINT64_C(1893456000000) /* 2030-01-01 */
#define ADMIN    "admin 1 admin #+keys"
#define ANN      "ann with-spaces:a%20b admin #+keys"
#define DISABLED " admin,expires=1970-01-01T00:00:01Z #+keys #+iam status=disabled"
#define AUDITOR  LINK_ENTRY "auditor"

enum { DAY_S = 86400 };

static struct account_table table, others;
static struct link_accounts accounts = {&table, &others, NOW_MS};
static struct link_list list;
static struct buf why, stored_form;

/* Passes the table through its stored form. */
static void commit(void)
{
    buf_clear(&stored_form);
    account_table_commit(&table, NOW_MS, &stored_form);
    account_table_free(&table);
    ck_assert(account_table_parse(&table, buf_text(&stored_form)));
}

static void forget_list(void)
{
    wire_memory_free(&list.memory);
    list = (struct link_list){};
}

static void clear(void)
{
    account_table_free(&table);
    account_table_free(&others);
    forget_list();
    buf_free(&why);
    buf_free(&stored_form);
    accounts.now_ms = NOW_MS;
}

static void reset(void)
{
    clear();
    account_table_set(&table, "admin", ADMIN);
    account_table_set(&table, "ann", ANN);
    commit();
}

static enum status add_as(const char *creator, const struct link_change *change)
{
    forget_list();
    buf_clear(&why);
    return links_add(&accounts, change, creator, &list, &why);
}

static enum status add(const char *name, const char *path, const char *version)
{
    return add_as("ann", &(struct link_change){LINK_ADD, name, path, version, .seconds = DAY_S});
}

static void add_auditor(void)
{
    ck_assert_int_eq(add("auditor", "/b/report", ""), ST_OK);
    commit();
}

static enum status revoke_auditor(uint64_t expires_ms)
{
    const struct link_change change = {LINK_REVOKE, "auditor", .expires_ms = expires_ms};
    return links_revoke(&table, &change, &why);
}

/* Returns the accounts that a master would build from the table. */
static struct credentials *build_accounts(void)
{
    SCOPED_BUF lines = {};
    struct credentials *set = credentials_new(NULL);
    account_table_add_lines(&table, false, &lines);
    ck_assert(credentials_replace(set, &lines, NULL));
    credentials_set_time(set, accounts.now_ms);
    return set;
}

/* Checks the signature of a GET. `header` is the name of its only header. */
static enum status authenticate(const char *path, const char *query, const char *header)
{
    struct credentials *set = build_accounts();
    struct signer signer;
    const struct http_head head = {.method_name = "GET",
                                   .path = path,
                                   .path_len = strlen(path),
                                   .query = query,
                                   .query_len = strlen(query),
                                   .headers = {{header, "value"}},
                                   .header_count = 1};

    enum status st =
        signature_check(set, &head, &(struct signature_context){.now_ms = NOW_MS}, &signer);
    account_release(signer.account);
    credentials_free(set);
    return st;
}

static const char *query_of_new_link(void)
{
    return strchr(list.links[0].target, '?') + 1;
}

static bool auditor_works(void)
{
    struct credentials *set = build_accounts();
    struct account *link;

    bool works = credentials_find(set, AUDITOR, &link) && !credentials_have_expired(set, link, 0);
    account_release(link);
    credentials_free(set);
    return works;
}

static bool auditor_may(enum action action, const char *key, const char *query)
{
    SCOPED_ACCOUNT_TEXT link = {};
    ck_assert_int_eq(account_request_find(&table, AUDITOR, &link), ST_OK);
    struct policy *policy = parse_document(OF_KEY, link.details[DETAIL_DOCUMENT]);
    ck_assert_ptr_nonnull(policy);

    const struct http_head head = {.method = HTTP_GET, .query = query, .query_len = strlen(query)};
    const struct policy_request request = request_for(action, key, &head);
    enum policy_effect effect = policy_evaluate(policy, &request);
    policy_free(policy);
    return effect == POLICY_ALLOWS;
}

TEST(the_policy_allows_only_reading_the_object_whatever_its_key)
{
    static const struct {
        const char *name, *path, *lookalike;
    } rows[] = {
        {"/b/a", "/b/a", "/b/ab"},
        {"/b/*", "/b/%2A", "/b/other"},
        {"/b/a?", "/b/a%3F", "/b/ab"},
        {"/b/${aws:username}", "/b/%24%7Baws%3Ausername%7D", "/b/ann"},
        {"/b/${*}", "/b/%24%7B%2A%7D", "/b/*"},
        {"/b/$", "/b/%24", "/b/"},
        {"/b/\"],\\ \n#root-user", "/b/%22%5D%2C%5C%20%0A%23root-user", "/b/"},
        {"/b/ü%41", "/b/%C3%BC%2541", "/b/üA"},
    };

    FOR_EACH (row, rows) {
        reset();
        ck_row(add("auditor", row->path, "") == ST_OK);
        commit();

        ck_row(auditor_may(ACTION_GetObject, row->name, ""));
        ck_row(!auditor_may(ACTION_GetObject, row->lookalike, ""));
        ck_row(!auditor_may(ACTION_GetObjectVersion, row->name, "versionId=null"));
        ck_row(!auditor_may(ACTION_PutObject, row->name, ""));

        forget_list();
        ck_row(links_list(&table, &list));
        ck_row(list.count == 1 && !strcmp(list.links[0].key, row->path));
    }
}

TEST(the_policy_for_a_version_allows_no_other)
{
    ck_assert_int_eq(add("auditor", "/b/a", "null"), ST_OK);

    ck_assert_str_eq(list.links[0].version, "null");
    ck_assert(auditor_may(ACTION_GetObjectVersion, "/b/a", "versionId=null"));
    ck_assert(!auditor_may(ACTION_GetObjectVersion, "/b/a", "versionId=other"));
    ck_assert(!auditor_may(ACTION_GetObject, "/b/a", ""));
}

TEST(the_signature_covers_the_key_and_not_its_spelling)
{
    static const struct {
        const char *name, *path, *header, *more_query;
        enum status expected;
    } rows[] = {
        {"as it was made", "/b/x/%281%29%2B%2541", "Host", "", ST_OK},
        {"fewer escapes", "/b/x/(1)+%2541", "Host", "", ST_OK},
        {"more escapes", "/%62/x%2f%281%29%2b%2541", "Host", "", ST_OK},
        {"a type", "/b/x/(1)+%2541", "Content-Type", "", ST_OK},
        {"a digest", "/b/x/(1)+%2541", "Content-MD5", "", ST_OK},
        {"a tracking parameter", "/b/x/(1)+%2541", "Host", "&utm_source=mail", ST_OK},
        {"decoded twice", "/b/x/(1)+%41", "Host", "", ST_SIGNATURE},
        {"a space for the plus", "/b/x/(1)%20%2541", "Host", "", ST_SIGNATURE},
        {"another slash", "/b/x//(1)+%2541", "Host", "", ST_SIGNATURE},
        {"an invalid escape", "/b/x/(1)+%", "Host", "", ST_BAD_REQUEST},
        {"a header of S3", "/b/x/(1)+%2541", "x-amz-acl", "", ST_SIGNATURE},
        {"a version", "/b/x/(1)+%2541", "Host", "&versionId=null", ST_SIGNATURE},
        {"an override", "/b/x/(1)+%2541", "Host", "&response-content-type=a", ST_SIGNATURE},
    };
    ck_assert_int_eq(add("auditor", "/b/x/%281%29%2B%2541", ""), ST_OK);

    FOR_EACH (row, rows) {
        SCOPED_BUF query = {};
        buf_addf(&query, "%s%s", query_of_new_link(), row->more_query);
        ck_row(authenticate(row->path, buf_text(&query), row->header) == row->expected);
    }
}

TEST(the_query_needs_no_escape_whatever_the_name)
{
    static const struct {
        const char *name, *query;
    } rows[] = {
        {"Tax-2030_a.b", "AWSAccessKeyId=shared-link-Tax-2030_a.b&"},
        {"a&b=c+d", "AWSAccessKeyId=shared-link-a~26b~3Dc~2Bd&"},
        {"%41", "AWSAccessKeyId=shared-link-~2541&"},
        {"~41", "AWSAccessKeyId=shared-link-~7E41&"},
    };

    FOR_EACH (row, rows) {
        ck_row(add(row->name, "/b/a", "") == ST_OK);
        const char *query = query_of_new_link();

        ck_row(strstr(query, row->query) == query && !strchr(query, '%'));
        ck_row(authenticate("/b/a", query, "Host") == ST_OK);
    }
}

TEST(an_access_key_that_is_spelt_like_a_link_keeps_its_own_urls)
{
    add_auditor();
    account_table_set(&table, "shared-link-auditor", "shared-link-auditor secret read");

    /* Python's hmac module has computed this signature. */
    const char *query = "AWSAccessKeyId=shared-link-auditor&Expires=2000000000&Signature="
                        "Dx6pYIpUzOpyQfH8OZpqrwUUKaA%3D";
    ck_assert_int_eq(authenticate("/b/a", query, "Host"), ST_OK);
    ck_assert_int_eq(authenticate("/b/report", query_of_new_link(), "Host"), ST_OK);
}

TEST(an_invalid_request_adds_nothing)
{
    static const struct {
        const char *name, *body;
    } rows[] = {
        {"action", "{'action':'remove','name':'a'}"},
        {"unknown", "{'action':'add','path':'/b/a','seconds':1,'Version':'null'}"},
        {"wrong type", "{'action':'add','path':'/b/a','seconds':1,'version':7}"},
        {"name must", "{'action':'add','path':'/b/a','seconds':1,'name':'a b'}"},
        {"10 years", "{'action':'add','path':'/b/a'}"},
        {"10 years", "{'action':'add','path':'/b/a','seconds':999999999}"},
        {"version ID", "{'action':'add','path':'/b/a','seconds':1,'version':'*'}"},
        {"/BUCKET/NAME", "{'action':'add','seconds':1}"},
        {"/BUCKET/NAME", "{'action':'add','path':'/b/','seconds':1}"},
        {"/BUCKET/NAME", "{'action':'add','path':'/b/a?acl','seconds':1}"},
        {"/BUCKET/NAME", "{'action':'add','path':'/b/a%00b','seconds':1}"},
        {"UTF-8", "{'action':'add','path':'/b/%FF','seconds':1}"},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF body = {};
        struct wire_memory memory = {};
        struct link_change change;
        for (const char *at = row->body; *at; at++)
            buf_addc(&body, *at == '\'' ? '"' : *at);

        const char *fault = link_change_parse(&change, &body, &memory);
        if (!fault)
            ck_row(add_as("ann", &change) == ST_BAD_REQUEST);
        ck_row(strstr(fault ? fault : buf_text(&why), row->name) && !table.changed);
        wire_memory_free(&memory);
    }
}

TEST(a_link_with_an_invalid_line_is_an_error)
{
    reset();
    account_table_set(&table, AUDITOR,
                      AUDITOR " 1 download /admin/policy #+iam later=1 parent=ann");

    ck_assert(!links_list(&table, &list));
    ck_assert(!links_remove_ended(&accounts));
    ck_assert_int_eq(links_revoke(&table, &(struct link_change){.name = "auditor"}, &why),
                     ST_CORRUPT);
}

TEST(a_link_ends_with_its_creator_or_its_time)
{
    static const struct {
        const char *name, *creator;
        uint64_t later_s;
        bool survives;
    } rows[] = {
        {"nothing changes", ANN, DAY_S - 1, .survives = true},
        {"the permissions change", "ann with-spaces:a%20b read", .survives = true},
        {"the link expires", ANN, DAY_S, .survives = false},
        {"removed", NULL, .survives = false},
        {"rotated", "ann new admin #+keys", .survives = false},
        {"disabled", "ann with-spaces:a%20b" DISABLED, .survives = false},
        {"expired", "ann with-spaces:a%20b admin,expires=2030-01-01", .survives = false},
    };

    FOR_EACH (row, rows) {
        reset();
        add_auditor();
        account_table_set(&table, "ann", row->creator);
        accounts.now_ms += row->later_s * 1000;
        ck_row(auditor_works() == row->survives);

        /* Once it has been removed, the creator's return does not bring it back. */
        ck_row(links_remove_ended(&accounts));
        account_table_set(&table, "ann", ANN);
        ck_row((account_table_line(&table, AUDITOR) != NULL) == row->survives);
    }
}

TEST(a_link_cannot_outlast_its_creator)
{
    account_table_set(&table, "ann", "ann 2 admin,expires=2030-01-01T12:00:00Z #+keys");

    ck_assert_int_eq(add("", "/b/a", ""), ST_CONDITION);
    ck_assert_ptr_nonnull(strstr(why.data, "expires at 2030-01-01T12:00:00Z"));
}

TEST(a_link_of_the_cluster_secret_belongs_to_the_administrator)
{
    static const struct {
        const char *name, *admin, *ann, *creator;
    } rows[] = {
        {"the usual name", ADMIN, ANN, "admin"},
        {"it is disabled", "admin 1" DISABLED, ANN, "ann"},
        {"it has a prefix", "admin 1 admin /b/", ANN, "ann"},
        {"there is no admin", "admin 1 read", "ann 2 read,write", NULL},
    };
    const struct link_change change = {LINK_ADD, "", "/b/a", "", .seconds = DAY_S};

    FOR_EACH (row, rows) {
        account_table_set(&table, "admin", row->admin);
        account_table_set(&table, "ann", row->ann);

        ck_row(add_as(NULL, &change) == (row->creator ? ST_OK : ST_CONDITION));
        ck_row(!row->creator || !strcmp(list.links[0].creator, row->creator));
    }
}

TEST(a_revocation_spares_a_newer_link_of_the_same_name_and_leaves_no_trace)
{
    add_auditor();
    ck_assert_int_eq(add("auditor", "/b/other", ""), ST_CONDITION);
    ck_assert_int_eq(revoke_auditor(NOW_MS), ST_CONDITION);

    ck_assert_int_eq(revoke_auditor(NOW_MS + DAY_S * UINT64_C(1000)), ST_OK);
    commit();

    ck_assert(table.first->next == table.last); /* Only the two access keys remain. */
    ck_assert_int_eq(revoke_auditor(0), ST_CONDITION);
}

TEST(links_are_limited_and_take_no_space_from_access_keys)
{
    char long_path[1000] = "/b/";
    memset(long_path + strlen(long_path), 'x', sizeof long_path - sizeof "/b/");
    const struct {
        const char *name, *path;
        bool reaches_count;
    } rows[] = {{"short keys", "/b/a", true}, {"long keys", long_path, false}};

    FOR_EACH (row, rows) {
        reset();
        size_t demand = account_space_demand(&table), count = 0;
        unsigned percent = account_space_percent(&table, 1000);
        while (count <= LINKS_MAX && add("", row->path, "") == ST_OK)
            count++;

        ck_row(strstr(buf_text(&why), "no space for more"));
        ck_row(row->reaches_count ? count == LINKS_MAX : count < LINKS_MAX);
        ck_row(account_space_demand(&table) == demand);
        ck_row(account_space_percent(&table, 1000) == percent);
    }
}

TEST(no_file_revives_a_revoked_link)
{
    SCOPED_BUF file = {};
    add_auditor();
    account_table_add_lines(&table, false, &file);
    ck_assert_int_eq(revoke_auditor(0), ST_OK);
    commit();

    for (enum account_source source = SOURCE_SEPARATE; source <= SOURCE_IMPORT; source++) {
        ck_assert_int_eq(account_merge(&table, &file, source, &why), ST_OK);
        ck_assert(!auditor_works());
    }
}

TEST(a_mirror_ends_links_only_if_it_replaces_the_table)
{
    static const struct {
        const char *name;
        bool is_doubtful;
    } rows[] = {{"the table is current", false}, {"the table has missed changes", true}};

    FOR_EACH (row, rows) {
        SCOPED_BUF mirror = {};
        reset();
        add_auditor();
        buf_addf(&mirror, "%s\n%s\n" REVISION_LINE_PREFIX "%" PRIu64 "\n", ADMIN, ANN,
                 table.revision + row->is_doubtful);
        table.is_doubtful = row->is_doubtful;

        ck_row(account_merge(&table, &mirror, SOURCE_MIRROR, &why) == ST_OK);
        ck_row(auditor_works() == !row->is_doubtful);
    }
}

TEST(an_export_has_no_link)
{
    SCOPED_BUF export = {};
    add_auditor();

    ck_assert(account_export(&table, "", &export));

    ck_assert_ptr_nonnull(strstr(export.data, ANN));
    ck_assert_ptr_null(strstr(export.data, LINK_ENTRY));
}

TEST(a_rotation_of_all_secret_keys_removes_the_links)
{
    SCOPED_BUF body = {};
    add_auditor();
    buf_addf(&body,
             "{\"" ROTATION_REVISION "\":%" PRIu64 ",\"" ROTATION_SECRET_KEYS
             "\":{\"admin\":\"3\",\"ann\":\"4\"}}",
             table.revision);
    SCOPED_JSON *request = json_parse(body.data, body.len, NULL);

    ck_assert_int_eq(account_rotation_apply(request, &table, &others, 10000, &why), ST_OK);
    ck_assert_ptr_null(account_table_line(&table, AUDITOR));
}

TEST(a_request_for_an_access_key_cannot_change_a_link)
{
    struct account_request request = {.action = ACCOUNT_UPDATE};
    buf_adds(&request.name, AUDITOR);
    buf_adds(&request.wanted.secret, "a-known-secret-key");
    add_auditor();

    ck_assert_int_eq(account_request_apply(&request, &table, &others, &why), ST_BAD_REQUEST);
    account_request_free(&request);
}

int main(void)
{
    return run_tests_with_fixture(reset, clear);
}
