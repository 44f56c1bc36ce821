/*
 * How `larder import --users` imports service accounts. A service account is an access key that
 * belongs to a user, its parent. Nobody may gain a permission.
 *
 * A row describes MinIO's export file, and what the store has already (`old_...`). Its `requests`
 * lists what the master must be asked to store, such as "add ann +p in g; add job of ann". "+p" is
 * a policy, "in g" a group, and "of ann" a parent. The fake master refuses a request that contains
 * "odd" or "taken", and is unavailable for "down". import_users_fixture.h has the rest of the
 * notation.
 */
#include "tests/flow/tool/import_users_fixture.h"

/* The file has the user ann, and her service account "job" with this policy. Further members of the
 * account may follow the policy. */
#define JOB_OF_ANN(policy) .users = ANN, .service_accounts = SERVICE_ACCOUNT("ann", policy)
#define ADDS_ANN_AND_JOB   "add ann; add job of ann"

TEST(a_service_account_keeps_its_parent_and_its_policy)
{
    static const struct row rows[] = {
        {.name = "no policy",
         .requests = ADDS_ANN_AND_JOB,
         JOB_OF_ANN("null,'expiration':'0001-01-01T00:00:00Z'")},
        {.name = "a blank policy",
         .requests = ADDS_ANN_AND_JOB,
         JOB_OF_ANN("{'Version':'','Statement':null},'expiration':null")},
        {.name = "an empty policy",
         .requests = ADDS_ANN_AND_JOB " ()",
         JOB_OF_ANN("{'Statement':[]}")},
        {.name = "a policy",
         .requests = ADDS_ANN_AND_JOB " (aws:username)",
         JOB_OF_ANN("{'Sid':'aws:username'}")},
        {.name = "a refused policy",
         .requests = ADDS_ANN_AND_JOB " (nothing)",
         JOB_OF_ANN(UNENFORCEABLE),
         .error = "gets no rights"},
        {.name = "an unknown policy",
         .requests = "add ann",
         .users = ANN,
         .service_accounts = "'job':{" SECRET ",'parent':'ann','groups':null}",
         .error = "does not say"},
        {.name = "a warning",
         .requests = ADDS_ANN_AND_JOB " ()",
         JOB_OF_ANN(UPLOADING),
         .says = "'job': uploads that set a lock"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

TEST(an_expiry_is_converted_to_utc_and_an_unclear_expiry_is_refused)
{
    static const struct row rows[] = {
        {.name = "an expiry",
         .requests = ADDS_ANN_AND_JOB " until 2030-01-31T11:00:00Z",
         JOB_OF_ANN("null,'expiration':'2030-01-31T12:00:00+01:00','claims':{'exp':1}")},
        {.name = "no expiry",
         .requests = ADDS_ANN_AND_JOB,
         JOB_OF_ANN("null,'expiration':'1970-01-01T00:00:00Z','claims':{'exp':0}")},
        {.name = "only a claim",
         .requests = "add ann",
         JOB_OF_ANN("null,'claims':{'exp':1}"),
         .error = "expiry"},
        {.name = "a claim as text",
         .requests = "add ann",
         JOB_OF_ANN("null,'claims':{'exp':'1'}"),
         .error = "expiry"},
        {.name = "a malformed expiry",
         .requests = "add ann",
         JOB_OF_ANN("null,'expiration':'soon'"),
         .error = "expiry"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

TEST(a_service_account_of_an_external_identity_is_not_imported)
{
    static const struct row rows[] = {
        {.name = "ldapUser",
         .requests = "add ann",
         JOB_OF_ANN("null,'claims':{'ldapUser':''}"),
         .error = "LDAP"},
        {.name = "ldapUsername",
         .requests = "add ann",
         JOB_OF_ANN("null,'claims':{'ldapUsername':''}"),
         .error = "LDAP"},
        {.name = "sub",
         .requests = "add ann",
         JOB_OF_ANN("null,'claims':{'sub':''}"),
         .error = "LDAP"},
        {.name = "iss",
         .requests = "add ann",
         JOB_OF_ANN("null,'claims':{'iss':''}"),
         .error = "LDAP"},
        {.name = "roleArn",
         .requests = "add ann",
         JOB_OF_ANN("null,'claims':{'roleArn':''}"),
         .error = "LDAP"},
        {.name = "groups",
         .requests = "",
         .service_accounts = "'job':{'parent':'ann','groups':['g']}",
         .error = "LDAP"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

TEST(an_existing_service_account_must_have_the_same_permissions)
{
    static const struct row rows[] = {
        {.name = "the same account",
         .requests = ADDS_ANN_AND_JOB " (read)",
         JOB_OF_ANN(READING),
         .old_keys = KEY("job", "'parent':'ann'," FROM_MINIO)},
        {.name = "another parent",
         .requests = "add ann",
         JOB_OF_ANN("null"),
         .old_keys = KEY("job", "'parent':'bob'"),
         .error = "different rights"},
        {.name = "a new policy",
         .requests = "add ann",
         JOB_OF_ANN(READING),
         .old_keys = KEY("job", "'parent':'ann'"),
         .error = "different rights"},
        {.name = "a removed policy",
         .requests = "add ann",
         JOB_OF_ANN("null"),
         .old_keys = KEY("job", "'parent':'ann'," FROM_MINIO),
         .error = "different rights"},
        {.name = "another expiry",
         .requests = "add ann",
         JOB_OF_ANN("null"),
         .old_keys = KEY("job", "'parent':'ann','expires':'2030-01-31T11:00:00Z'"),
         .error = "different rights"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

TEST(the_parent_of_a_service_account_must_be_an_imported_user)
{
    static const struct row rows[] = {
        {.name = "a deleted parent",
         .requests = "",
         .service_accounts = SERVICE_ACCOUNT("gone", "null"),
         .old_keys = MANAGER("gone"),
         .error = "is not in the file"},
        {.name = "a parent that is a service account",
         .requests = "",
         .service_accounts =
             SERVICE_ACCOUNT("minio", "null") ",'minio':{'parent':'x','groups':null}",
         .old_keys = MANAGER("a"),
         .error = "was not imported"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

TEST(a_service_account_of_root_gets_a_manager_as_its_parent_if_the_choice_is_clear)
{
    static const struct row rows[] = {
        {.name = "root's name",
         .requests = "add job of minio",
         .service_accounts = SERVICE_ACCOUNT("minio", "null"),
         .old_keys = MANAGER("importer") MANAGER("minio")},
        {.name = "the importer",
         .requests = "add job of importer (read)",
         .service_accounts = SERVICE_ACCOUNT("minio", READING),
         .old_keys = MANAGER("a") MANAGER("importer")},
        {.name = "the only manager",
         .requests = "add job of a",
         .service_accounts = SERVICE_ACCOUNT("minio", "null"),
         .old_keys = KEY("minio", "'permissions':['admin']") MANAGER("a")},
        {.name = "two managers",
         .requests = "",
         .service_accounts = SERVICE_ACCOUNT("minio", "null"),
         .old_keys = MANAGER("a") MANAGER("b"),
         .error = "root user"},
        {.name = "a renamed parent",
         .requests = "add job of a (nothing)",
         .service_accounts = SERVICE_ACCOUNT("minio", "{'Sid':'aws:userid'}"),
         .old_keys = MANAGER("a"),
         .error = "parent's name"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

int main(void)
{
    return run_tests();
}
