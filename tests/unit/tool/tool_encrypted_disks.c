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

static unsigned error_count;

FAKE(void, output_error, const char *, ...)
{
    error_count++;
}

TEST(a_switch_has_many_spellings)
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

/* Returns a list of settings in which encrypted-disks has this value, or an empty list for NULL. */
static struct given *settings_with_encrypted_disks(const char *value)
{
    const struct option_spec option = {"encrypted-disks", .kind = OPTION_FLAG};
    struct given *list = NULL;
    if (value)
        given_add(&list, &option, value, /*file=*/NULL, /*line=*/0);
    return list;
}

TEST(a_start_may_need_the_declaration)
{
    /* The first disk is old. A row decides whether the second disk is new. */
    static struct membership members = {.disk_count = 2, .disks = {{.initialized = true}}};
    static struct {
        const char *name;
        enum { STARTS, WARNS, REFUSED } expected;
        char minio_auto_encryption[8]; /* The value of MINIO_KMS_AUTO_ENCRYPTION. */
        /* The value of encrypted-disks in each of its sources, or NULL. */
        const char *in_environment, *as_option, *in_volume_config;
        bool exists, joins;    /* The machine has run before, or it has a store's token. */
        bool needs_encryption; /* A bucket has default encryption. */
        bool adds_disk;
    } rows[] = {
        {.name = "nothing is expected", .adds_disk = true, .expected = STARTS},
        {.name = "a new store", .minio_auto_encryption = "on", .expected = REFUSED},
        {.name = "turned off", .minio_auto_encryption = "off", .expected = STARTS},
        {.name = "MinIO's variable is malformed",
         .minio_auto_encryption = "maybe",
         .expected = WARNS},
        {.name = "larder's variable is malformed",
         .in_environment = "luks",
         .exists = true,
         .expected = REFUSED},
        {.name = "declared by the variable",
         .minio_auto_encryption = "on",
         .in_environment = "on",
         .expected = STARTS},
        {.name = "denied by the variable",
         .minio_auto_encryption = "on",
         .in_environment = "off",
         .expected = REFUSED},
        {.name = "declared by the option",
         .minio_auto_encryption = "on",
         .in_environment = "off",
         .as_option = "true",
         .expected = STARTS},
        {.name = "denied by the option",
         .minio_auto_encryption = "on",
         .in_environment = "on",
         .as_option = "false",
         .expected = REFUSED},
        {.name = "declared for the volumes",
         .minio_auto_encryption = "on",
         .in_volume_config = "true",
         .expected = STARTS},
        {.name = "denied for the volumes",
         .minio_auto_encryption = "on",
         .in_environment = "on",
         .in_volume_config = "false",
         .expected = REFUSED},
        {.name = "an existing store",
         .minio_auto_encryption = "on",
         .exists = true,
         .adds_disk = true,
         .expected = WARNS},
        {.name = "a joining machine",
         .minio_auto_encryption = "on",
         .joins = true,
         .adds_disk = true,
         .expected = WARNS},
        {.name = "old disks", .exists = true, .needs_encryption = true, .expected = STARTS},
        {.name = "a new disk",
         .exists = true,
         .needs_encryption = true,
         .adds_disk = true,
         .expected = REFUSED},
        {.name = "a declared disk",
         .as_option = "true",
         .needs_encryption = true,
         .adds_disk = true,
         .expected = STARTS},
    };

    FOR_EACH (row, rows) {
        struct server_options options = {.given = settings_with_encrypted_disks(row->as_option),
                                         .environment =
                                             settings_with_encrypted_disks(row->in_environment)};
        struct machine machine = {.options = &options,
                                  .members = &members,
                                  .is_new = !row->exists,
                                  .token.store = {row->joins ? 's' : 0},
                                  .volume_lines =
                                      settings_with_encrypted_disks(row->in_volume_config)};
        if (row->minio_auto_encryption[0])
            options.variables[MINIO_KMS_AUTO_ENCRYPTION] = row->minio_auto_encryption;
        members.needs_encryption = row->needs_encryption;
        members.disks[1].initialized = !row->adds_disk;
        error_count = 0;

        bool starts = variables_apply(&machine) && encrypted_disks_check_variables(&machine) &&
                      encrypted_disks_check_new(&machine);
        ck_row(starts == (row->expected != REFUSED));
        /* A warning and a refusal each print one message. */
        ck_row(error_count == (row->expected == STARTS ? 0U : 1U));

        given_free(options.given);
        given_free(options.environment);
        given_free(machine.volume_lines);
        given_free(machine.variables);
    }
}

int main(void)
{
    return run_tests();
}
