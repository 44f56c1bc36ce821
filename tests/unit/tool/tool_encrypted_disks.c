/*
 * What declares a machine's disks as encrypted, and which starts need that declaration.
 *
 * The setting encrypted-disks *declares* that the operator has encrypted the disks. A new store
 * needs that declaration if MINIO_KMS_AUTO_ENCRYPTION is on, and a new disk needs it if a bucket
 * has default encryption.
 */
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"
#include "tools/larder/server/machine.h"
#include "tools/larder/server/options/encrypted_disks.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/terminal/output.h"

static unsigned messages;

FAKE(void, output_error, const char *format UNUSED, ...)
{
    messages++;
}

START_TEST(a_switch_has_many_spellings)
{
    static const struct {
        const char *name;
        enum option_switch expected;
    } rows[] = {{"on", OPTION_ON},      {"ON", OPTION_ON},     {"True", OPTION_ON},
                {"t", OPTION_ON},       {"1", OPTION_ON},      {"Enabled", OPTION_ON},
                {"\"on\"", OPTION_ON},  {"'off'", OPTION_OFF}, {"FALSE", OPTION_OFF},
                {"F", OPTION_OFF},      {"0", OPTION_OFF},     {"disabled", OPTION_OFF},
                {"\"\"", OPTION_UNSET}, {"o", OPTION_UNSET},   {"only", OPTION_UNSET}};
    FOR_EACH (row, rows)
        ck_row(variables_switch(row->name) == row->expected);
}
END_TEST

/* Returns a list of settings in which encrypted-disks has this value, or an empty list for NULL. */
static struct given *give(const char *value)
{
    const struct option_spec option = {"encrypted-disks", .kind = OPTION_FLAG};
    struct given *list = NULL;
    ck_assert(!value || given_add(&list, &option, value, NULL, 0));
    return list;
}

START_TEST(a_start_may_need_the_declaration)
{
    static struct membership members = {.disk_count = 2, .disks = {{.initialized = true}}};
    static struct {
        const char *name;
        enum { STARTS, WARNS, REFUSED } expected;
        char minio[8]; /* The value of MINIO_KMS_AUTO_ENCRYPTION. */
        /* encrypted-disks in the environment, as an option, and as a line of --volume-config. */
        char variable[8];
        const char *option, *line;
        bool exists, joins;    /* The machine has run before, or it has a store's token. */
        bool needs_encryption; /* A bucket has default encryption. */
        bool adds_disk;
    } rows[] = {
        {"nothing is expected", STARTS, .adds_disk = true},
        {"a new store", REFUSED, .minio = "on"},
        {"turned off", STARTS, .minio = "off"},
        {"MinIO's variable is malformed", WARNS, .minio = "maybe"},
        {"larder's variable is malformed", REFUSED, .variable = "luks", .exists = true},
        {"declared by the variable", STARTS, "on", .variable = "on"},
        {"denied by the variable", REFUSED, "on", .variable = "off"},
        {"declared by the option", STARTS, "on", "off", .option = "true"},
        {"denied by the option", REFUSED, "on", "on", .option = "false"},
        {"declared for the volumes", STARTS, "on", .line = "true"},
        {"denied for the volumes", REFUSED, "on", "on", .line = "false"},
        {"an existing store", WARNS, "on", .exists = true, .adds_disk = true},
        {"a joining machine", WARNS, "on", .joins = true, .adds_disk = true},
        {"old disks", STARTS, .exists = true, .needs_encryption = true},
        {"a new disk", REFUSED, .exists = true, .needs_encryption = true, .adds_disk = true},
        {"a declared disk", STARTS, .option = "true", .needs_encryption = true, .adds_disk = true},
    };

    FOR_EACH (row, rows) {
        struct server_options options = {
            .given = give(row->option), .environment = give(*row->variable ? row->variable : NULL)};
        struct machine machine = {.options = &options,
                                  .members = &members,
                                  .is_new = !row->exists,
                                  .token.store = {row->joins ? 's' : 0},
                                  .volume_lines = give(row->line)};
        options.variables[MINIO_KMS_AUTO_ENCRYPTION] = *row->minio ? row->minio : NULL;
        members.needs_encryption = row->needs_encryption;
        members.disks[1].initialized = !row->adds_disk;
        messages = 0;

        bool starts = variables_apply(&machine) && encrypted_disks_check_variables(&machine) &&
                      encrypted_disks_check_new(&machine);
        ck_row(starts == (row->expected != REFUSED));
        ck_row(messages == (row->expected != STARTS));

        given_free(options.given);
        given_free(options.environment);
        given_free(machine.volume_lines);
        given_free(machine.variables);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_switch_has_many_spellings, a_start_may_need_the_declaration,
                                  NULL};
    Suite *suite = suite_create("encrypted_disks");
    (void)suite_case(suite, "encrypted_disks", tests);
    return suite_run(suite);
}
