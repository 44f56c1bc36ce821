/* Which destinations in the store are refused, and which get a warning. */
#include "tools/larder/commands/objects/target.h"

#include <unistd.h>

#include "tests/unit/rows.h"

#define ALWAYS(fault)                                                                              \
    {                                                                                              \
        fault, fault, fault, fault                                                                 \
    }

/*
 * `name` is the destination as the user types it, and `source` is the first file or key that goes
 * there. `faults` has the results for `put` to a key, `put` to a folder, `sync` and `cp`. An
 * omitted result is TARGET_FINE.
 *
 * TARGET_DASH, TARGET_URL and TARGET_DOTS are refused, and the other faults get a warning.
 * TARGET_LOCAL means that the user may have meant a path on this machine.
 */
START_TEST(what_each_command_makes_of_a_target)
{
    static const struct {
        const char *name, *source;
        enum target_fault faults[TARGET_COPY + 1];
    } rows[] = {
        {"docs/b", "docs/a", ALWAYS(TARGET_FINE)},
        {"/", "docs/a", ALWAYS(TARGET_FINE)},
        {"/-", "docs/a", ALWAYS(TARGET_FINE)},
        {"docs/12:30", "docs/a", ALWAYS(TARGET_FINE)},
        {"sha256:abc", "docs/a", ALWAYS(TARGET_FINE)},
        {"/host:3000/a", "docs/a", ALWAYS(TARGET_FINE)},
        {"/not-local/", "docs/a", ALWAYS(TARGET_FINE)},
        {"/usr/lib/", "/usr/lib", ALWAYS(TARGET_FINE)},
        {"b.txt", "a.txt", ALWAYS(TARGET_FINE)},
        {"s3://literal/key", "docs/a", ALWAYS(TARGET_FINE)},
        {"-", "docs/a", ALWAYS(TARGET_DASH)},
        {"HTTPS://host:9000/a", "docs/a", ALWAYS(TARGET_URL)},
        {"http://localhost/a b", "docs/a", ALWAYS(TARGET_URL)},
        {"https://host/a", "docs/a", {TARGET_URL_AS_KEY, TARGET_URL, TARGET_URL, TARGET_URL}},
        {"file:///tmp/a", "docs/a", {TARGET_URL_AS_KEY, TARGET_URL, TARGET_URL, TARGET_URL}},
        {".", "docs/a", ALWAYS(TARGET_DOTS)},
        {"docs/..", "docs/a", ALWAYS(TARGET_DOTS)},
        {"", "docs/a", ALWAYS(TARGET_EMPTY)},
        {"host:3000/a", "docs/a", ALWAYS(TARGET_HOST)},
        {"~/a", "docs/a", ALWAYS(TARGET_LOCAL)},
        {"docs//a", "docs/a", {TARGET_DOTS_IN_KEY, TARGET_DOTS, TARGET_DOTS, TARGET_DOTS}},
        {"/usr/", "docs/a", {[TARGET_SYNC] = TARGET_LOCAL, TARGET_LOCAL}},
        {"/usr/new/", "docs/a", {[TARGET_SYNC] = TARGET_LOCAL, TARGET_LOCAL}},
        {"usr/", "docs/a", {[TARGET_COPY] = TARGET_LOCAL}},
        {"a.txt", "docs/a", {[TARGET_COPY] = TARGET_LOCAL}},
    };
    ck_assert_int_eq(chdir("/"), 0); /* This makes "usr/" an existing local directory. */
    FOR_EACH (row, rows)
        for (enum target_use use = TARGET_PUT_KEY; use <= TARGET_COPY; use++) {
            struct target target = {use, row->name, row->name, row->source, false};
            ck_row(target_judge(&target) == row->faults[use]);

            /* --raw turns all checks off. */
            target.raw = true;
            ck_row(target_judge(&target) == TARGET_FINE);
        }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {what_each_command_makes_of_a_target, NULL};
    Suite *suite = suite_create("tool/target");
    (void)suite_case(suite, "target", tests);
    return suite_run(suite);
}
