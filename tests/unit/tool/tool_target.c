/* Which destinations in the store are refused, and which get a warning. */
#include "tools/larder/commands/objects/target.h"

#include <unistd.h>

#include "tests/unit/rows.h"

/* TARGET_DASH, TARGET_URL and TARGET_DOTS are refused, and the other faults get a warning.
 * TARGET_LOCAL means that the user may have meant a path on this machine. */

/* Checks the fault that a command finds in the destination `typed`, and that --raw turns the check
 * off. `source` is the first file or key that goes there. */
static void expect_fault(enum target_use command, const char *source, const char *typed,
                         enum target_fault expected)
{
    struct target target = {.use = command, .typed = typed, .resolved = typed, .source = source};
    enum target_fault fault = target_judge(&target);
    ck_assert_msg(fault == expected, "'%s' has fault %d in command %d", typed, fault, command);

    target.raw = true;
    ck_assert_msg(target_judge(&target) == TARGET_FINE, "'%s' has a fault despite --raw", typed);
}

static void expect_in_every_command(const char *source, const char *typed,
                                    enum target_fault expected)
{
    expect_fault(TARGET_PUT_KEY, source, typed, expected);
    expect_fault(TARGET_PUT_FOLDER, source, typed, expected);
    expect_fault(TARGET_SYNC, source, typed, expected);
    expect_fault(TARGET_COPY, source, typed, expected);
}

/* Every test runs in "/", so that "usr/" is an existing local directory. */
static void enter_root_directory(void)
{
    ck_assert_int_eq(chdir("/"), 0);
}

TEST(every_command_accepts_an_ordinary_destination)
{
    static const char *const destinations[] = {
        "docs/b",          "/", "/-", "docs/12:30", "sha256:abc", "/host:3000/a", "/not-local/",
        "s3://literal/key"};

    FOR_EACH (typed, destinations)
        expect_in_every_command("docs/a", *typed, TARGET_FINE);
}

TEST(a_destination_that_resembles_its_source_is_not_mistaken_for_a_local_path)
{
    expect_in_every_command("/usr/lib", "/usr/lib/", TARGET_FINE);
    expect_in_every_command("a.txt", "b.txt", TARGET_FINE);
}

TEST(every_command_finds_these_faults)
{
    static const struct {
        const char *typed;
        enum target_fault fault;
    } rows[] = {
        {"-", TARGET_DASH},
        {"HTTPS://host:9000/a", TARGET_URL},
        {"http://localhost/a b", TARGET_URL},
        {".", TARGET_DOTS},
        {"docs/..", TARGET_DOTS},
        {"", TARGET_EMPTY},
        {"host:3000/a", TARGET_HOST},
        {"~/a", TARGET_LOCAL},
    };

    FOR_EACH (row, rows)
        expect_in_every_command("docs/a", row->typed, row->fault);
}

TEST(a_put_to_one_key_only_warns_of_what_the_other_commands_refuse)
{
    static const struct {
        const char *typed;
        enum target_fault warning, refusal;
    } rows[] = {
        {"https://host/a", .warning = TARGET_URL_AS_KEY, .refusal = TARGET_URL},
        {"file:///tmp/a", .warning = TARGET_URL_AS_KEY, .refusal = TARGET_URL},
        {"docs//a", .warning = TARGET_DOTS_IN_KEY, .refusal = TARGET_DOTS},
    };

    FOR_EACH (row, rows) {
        expect_fault(TARGET_PUT_KEY, "docs/a", row->typed, row->warning);
        expect_fault(TARGET_PUT_FOLDER, "docs/a", row->typed, row->refusal);
        expect_fault(TARGET_SYNC, "docs/a", row->typed, row->refusal);
        expect_fault(TARGET_COPY, "docs/a", row->typed, row->refusal);
    }
}

/* Users of rsync and cp may expect `sync` and `cp` to write local files. */
TEST(only_sync_and_cp_warn_of_a_path_that_looks_local)
{
    static const struct {
        const char *typed;
        enum target_fault in_sync, in_cp;
    } rows[] = {
        {"/usr/", .in_sync = TARGET_LOCAL, .in_cp = TARGET_LOCAL},
        {"/usr/new/", .in_sync = TARGET_LOCAL, .in_cp = TARGET_LOCAL},
        {"usr/", .in_sync = TARGET_FINE, .in_cp = TARGET_LOCAL},
        {"a.txt", .in_sync = TARGET_FINE, .in_cp = TARGET_LOCAL},
    };

    FOR_EACH (row, rows) {
        expect_fault(TARGET_PUT_KEY, "docs/a", row->typed, TARGET_FINE);
        expect_fault(TARGET_PUT_FOLDER, "docs/a", row->typed, TARGET_FINE);
        expect_fault(TARGET_SYNC, "docs/a", row->typed, row->in_sync);
        expect_fault(TARGET_COPY, "docs/a", row->typed, row->in_cp);
    }
}

int main(void)
{
    return run_tests_with_fixture(enter_root_directory, NULL);
}
