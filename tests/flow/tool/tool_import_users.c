/*
 * Which users and policies `larder import --users` asks a master to store. Nobody may gain a
 * permission.
 *
 * A row describes MinIO's export file, and what the store has already (`old_...`). Its `requests`
 * lists what the master must be asked to store, such as "add ann +p in g; add job of ann". "+p" is
 * a policy, "in g" a group, and "of ann" a parent. The fake master refuses a request that contains
 * "odd" or "taken", and is unavailable for "down". import_users_fixture.h has the rest of the
 * notation.
 */
#include "tests/flow/tool/import_users_fixture.h"

TEST(a_policy_is_added_unless_its_name_has_another_meaning_in_larder)
{
    static const struct row rows[] = {
        {.name = "a Deny comes first",
         .requests = "add d (nothing); add p (read); update d (deny)",
         .policies = "'p':" READING ",'d':" DENYING,
         .says = "Policies: 2 added, 0 already"},
        {.name = "a dry run",
         .requests = "",
         .policies = "'d':" DENYING,
         .users = ANN,
         .is_dry_run = true,
         .says = "Users: 1 to add"},
        {.name = "an identical policy",
         .requests = "",
         .policies = "'p':" READING,
         .old_policies = POLICY("p", FROM_MINIO),
         .says = "Policies: 0 added, 1 already"},
        {.name = "another text",
         .requests = "",
         .policies = "'p':" DENYING,
         .users = ANN,
         .old_policies = POLICY("p", FROM_MINIO),
         .error = "'p' is different"},
        {.name = "another dialect",
         .requests = "",
         .policies = "'p':" READING,
         .old_policies = POLICY("p", OLD_READING),
         .error = "'p' is different"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

TEST(an_unenforceable_policy_becomes_a_placeholder_that_denies_everything)
{
    static const struct row rows[] = {
        {.name = "an unenforceable policy",
         .requests = "add p (nothing)",
         .policies = "'p':" UNENFORCEABLE,
         .error = "denies everything",
         .says = "1 not imported"},
        {.name = "an unenforceable built-in",
         .requests = "add readonly (nothing); update readonly (nothing)",
         .policies = "'readonly':" UNENFORCEABLE,
         .error = "denies everything"},
        {.name = "a placeholder stays",
         .requests = "",
         .policies = "'p':" UNENFORCEABLE,
         .old_policies = POLICY("p", PLACEHOLDER),
         .error = "denies everything"},
        {.name = "a placeholder is replaced",
         .requests = "update p (read); update d (deny)",
         .policies = "'p':" READING ",'d':" DENYING,
         .old_policies = POLICY("p", PLACEHOLDER) POLICY("d", PLACEHOLDER)},
        {.name = "a placeholder in use",
         .requests = "",
         .policies = "'p':" READING,
         .old_keys = KEY("own", "'policies':['p']"),
         .old_policies = POLICY("p", PLACEHOLDER),
         .error = "'own' uses it"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

TEST(a_built_in_policy_is_replaced_only_if_nothing_uses_it)
{
    static const struct row rows[] = {
        {.name = "another built-in",
         .requests = "add readonly (nothing); update readonly (read)",
         .policies = "'readonly':" READING,
         .old_policies = POLICY("readonly", "'builtin':true"),
         .says = "replaces"},
        {.name = "the same built-in",
         .requests = "",
         .policies = "'readonly':" READING,
         .old_policies = POLICY("readonly", "'builtin':true," FROM_MINIO)},
        {.name = "a built-in in use",
         .requests = "",
         .policies = "'readonly':" READING,
         .old_keys = OLD_ANN KEY("own", "'policies':['a','readonly']"),
         .old_policies = POLICY("readonly", "'builtin':true"),
         .error = "'own' uses it"},
        {.name = "a subject's built-in",
         .requests = "",
         .policies = "'readonly':" READING,
         .old_policies = POLICY("readonly", "'builtin':true,'has_subject':true"),
         .error = "--oidc-subject"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

TEST(the_import_stops_if_the_master_does_not_settle_a_policy)
{
    static const struct row rows[] = {
        {.name = "a name that was just taken",
         .requests = "",
         .policies = "'taken':" READING,
         .users = ANN,
         .error = "stopped"},
        {.name = "no verdict",
         .requests = "",
         .policies = "'p':" READING ",'q':{'Sid':'down'}",
         .users = ANN,
         .error = "stopped"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

TEST(conditions_on_addresses_need_trust_source_ip)
{
    static const struct row rows[] = {
        {.name = "addresses",
         .requests = "",
         .policies = "'p':{'AWS:sourceip':1},'q':" READING,
         .error = "--trust-source-ip"},
        {.name = "trusted addresses",
         .requests = "add p ()",
         .policies = "'p':{'aws:SourceIp':1}",
         .trusts_source_ip = true},
        {.name = "a service account's addresses",
         .requests = "",
         .users = ANN,
         .service_accounts = SERVICE_ACCOUNT("ann", "{'aws:SourceIp':1}"),
         .error = "--trust-source-ip"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

TEST(a_user_gets_all_of_its_policies_or_none)
{
    static const struct row rows[] = {
        {.name = "its own",
         .requests = "add ann +q +p",
         ANN_P_AND_Q,
         .user_policies = POLICIES_OF("ann", "q,,p,q")},
        /* larder cannot store a group whose name has a space, so its members get its policies. */
        {.name = "its groups",
         .requests = "add ann +p +q",
         ANN_P_AND_Q,
         .groups = GROUP("g 1", "enabled", "ann") "," GROUP("h 1", "enabled", "ann"),
         .group_policies = POLICIES_OF("g 1", "p") "," POLICIES_OF("h 1", "q")},
        {.name = "another's group",
         .requests = "add ann",
         ANN_P_AND_Q,
         .groups = GROUP("g 1", "disabled", "anna"),
         .group_policies = POLICIES_OF("g 1", "p")},
        {.name = "a disabled group",
         .requests = "add ann",
         ANN_P_AND_Q,
         .user_policies = POLICIES_OF("ann", "p"),
         .groups = GROUP("g 1", "disabled", "ann") "," GROUP("h 1", "enabled", "ann"),
         .error = "'g 1' is disabled"},
        {.name = "a missing policy",
         .requests = "add ann",
         ANN_P_AND_Q,
         .user_policies = POLICIES_OF("ann", "p,gone,q"),
         .error = "gets no rights"},
        {.name = "a refused policy",
         .requests = "add p (nothing); add ann",
         .policies = "'p':" UNENFORCEABLE,
         .users = ANN,
         .user_policies = POLICIES_OF("ann", "p"),
         .error = "gets no rights"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

TEST(a_disabled_user_stays_disabled_and_an_invalid_user_is_reported)
{
    static const struct row rows[] = {
        {.name = "a disabled user",
         .requests = "add ann disabled",
         .users = "'ann':{" SECRET ",'status':'off'}"},
        {.name = "a reserved name",
         .requests = "",
         .users = "'anonymous':{" SECRET ",'status':'on'}",
         .error = "reserves"},
        {.name = "no secret key",
         .requests = "",
         .users = "'ann':{'status':'on'}",
         .error = "a secret key"},
        {.name = "a taken name",
         .requests = "add ann",
         .users = "'taken':{" SECRET ",'status':'on'}," ANN,
         .service_accounts = SERVICE_ACCOUNT("taken", "null"),
         .error = "'taken' was not imported",
         .says = "Users: 1 added, 0 already present, 1 not"},
        {.name = "an outage",
         .requests = "",
         .users = "'down':{" SECRET ",'status':'on'}," ANN,
         .error = "stopped"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

TEST(an_existing_access_key_is_compared_and_gains_nothing)
{
    static const struct row rows[] = {
        {.name = "the same user",
         .requests = "add ann +q +p",
         ANN_P_AND_Q,
         .user_policies = POLICIES_OF("ann", "p,q"),
         .old_keys = KEY("ann", "'policies':['q','p']"),
         .says = "Users: 0 added, 1 already"},
        {.name = "other policies",
         .requests = "",
         ANN_P_AND_Q,
         .user_policies = POLICIES_OF("ann", "p"),
         .old_keys = OLD_ANN,
         .error = "different rights"},
        {.name = "an admin of that name",
         .requests = "",
         .users = ANN,
         .service_accounts = SERVICE_ACCOUNT("ann", "null"),
         .old_keys = MANAGER("ann"),
         .error = "different rights"},
        {.name = "disabled in larder",
         .requests = "",
         .users = ANN,
         .old_keys = KEY("ann", "'policies':[],'status':'disabled'"),
         .error = "--status enabled"},
        {.name = "disabled in MinIO",
         .requests = "",
         .users = "'ann':{" SECRET ",'status':'disabled'}",
         .old_keys = OLD_ANN,
         .error = "still enabled"},
        {.name = "a removed user",
         .requests = "",
         .old_keys = OLD_ANN,
         .says = "'ann' is only in larder"},
        {.name = "a removed service account",
         .requests = "",
         .old_keys = KEY("job", "'parent':'a'"),
         .says = "'job' is only in larder"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

TEST(users_of_an_external_directory_are_not_imported)
{
    static const struct row rows[] = {
        {.name = "an LDAP user",
         .requests = "",
         .external_policies = POLICIES_OF("uid=x", "p"),
         .error = "LDAP"},
        {.name = "an unknown user",
         .requests = "",
         .user_policies = POLICIES_OF("x", "p"),
         .error = "LDAP"},
        {.name = "no policy", .requests = "", .external_policies = POLICIES_OF("uid=x", "")},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

TEST(a_policy_that_allows_uploads_gets_a_warning_about_locks)
{
    static const struct row rows[] = {
        {.name = "a warning",
         .requests = "add p (); add ann +p",
         .policies = "'p':" UPLOADING,
         .users = ANN,
         .user_policies = POLICIES_OF("ann", "p"),
         .says = "the policy 'p': uploads that set a lock"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

TEST(a_malformed_file_is_refused)
{
    static const struct row rows[] = {
        {.name = "members that are no list",
         .requests = "",
         .users = ANN,
         .groups = "'g':{'status':'enabled','members':'ann'}",
         .error = "MinIO's format"},
        {.name = "a member that is no name",
         .requests = "",
         .groups = "'g':{'status':'enabled','members':[1]}",
         .error = "MinIO's format"},
        {.name = "a list of policies",
         .requests = "",
         .group_policies = "'g':{'policy':['p']}",
         .error = "MinIO's format"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}

/* Makes a dry run in which ann has this many policies. `error` is NULL if it must succeed. */
static void import_user_with_policies(int count, const char *error)
{
    SCOPED_BUF policies = {};
    SCOPED_BUF names = {};
    for (int i = 1; i <= count; i++) {
        buf_addf(&policies, "%s'p%d':" READING, i > 1 ? "," : "", i);
        buf_addf(&names, "p%d,", i);
    }
    SCOPED_BUF user_policies = {};
    buf_addf(&user_policies, POLICIES_OF("ann", "%s"), names.data);

    import_and_check(&(struct row){.name = "many policies",
                                   .policies = policies.data,
                                   .users = ANN,
                                   .user_policies = user_policies.data,
                                   .is_dry_run = true,
                                   .requests = "",
                                   .error = error});
}

TEST(a_user_has_at_most_32_policies)
{
    import_user_with_policies(32, NULL);
    import_user_with_policies(33, "more than 32");
}

/* The limit is 380 KiB, and the stored policies take 370 KiB. Each of the 15 new users takes about
 * 0.4 KiB, or 0.9 KiB if its secret key consists of spaces. */
TEST(the_size_limit_counts_new_and_stored_entries)
{
    enum { STORED_POLICIES = 20, STORED_POLICY_BYTES = 18820, NEW_USERS = 15 };
    static const struct {
        const char *name;
        int new_policy_bytes;
        char secret_filler;
        const char *error;
    } rows[] = {
        {.name = "the users fit", .secret_filler = 'x'},
        {.name = "spaces take more bytes", .secret_filler = ' ', .error = "the limit is 380 KiB"},
        {.name = "a new policy is too much",
         .new_policy_bytes = 6000,
         .secret_filler = 'x',
         .error = "the limit is 380 KiB"},
    };

    /* "%0*d" writes a run of zeros with the given length. */
    SCOPED_BUF stored = {};
    for (int i = 0; i < STORED_POLICIES; i++)
        buf_addf(&stored, POLICY("p%d", "'document':'%0*d'"), i, STORED_POLICY_BYTES, 0);

    FOR_EACH (row, rows) {
        char secret[255] = "";
        memset(secret, row->secret_filler, sizeof secret - 1);
        SCOPED_BUF users = {};
        for (int i = 0; i < NEW_USERS; i++)
            buf_addf(&users, "%s'u%d':{'status':'on','secretKey':'a%sz'}", i > 0 ? "," : "", i,
                     secret);
        SCOPED_BUF policy = {};
        buf_addf(&policy, "'new':{'Sid':'%0*d'}", row->new_policy_bytes, 0);

        import_and_check(&(struct row){.name = row->name,
                                       .policies = policy.data,
                                       .users = users.data,
                                       .old_policies = stored.data,
                                       .is_dry_run = true,
                                       .requests = "",
                                       .error = row->error});
    }
}

int main(void)
{
    return run_tests();
}
