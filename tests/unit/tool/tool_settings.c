/*
 * Which source gives a setting of `larder server` its value, and which lines have no effect.
 *
 * `larder server` passes settings as arguments to the master and the volume servers, which are the
 * recipients. Each recipient also reads its "own file", whose lines an argument overrides. Some
 * settings are remembered by the machine's membership record on its disks, or by the roster, which
 * is the store's list of machines. A start's "choice" is the value that this machine's sources
 * give.
 */
#include <string.h>

#include "common/base/text.h"
#include "tests/unit/rows.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/settings/shared.h"
#include "tools/larder/server/settings/value.h"

#define SELF "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"

/* Which source is reported as having no effect. */
enum ignored { IGNORES_NOTHING, IGNORES_OPTION, IGNORES_OWN_LINE };

static const struct row {
    const char *name, *setting;
    const char *option;     /* The value on the command line. */
    const char *line;       /* The value in the file of --config. */
    const char *own_line;   /* The value in the recipient's own file. */
    const char *variable;   /* The value in the environment. */
    const char *remembered; /* The value in the membership record or the roster. */
    const char *pending;    /* The value of an edit that the roster has yet to receive. */
    enum recipient to;      /* The recipient, if it is not the setting's usual one. */
    bool is_from_minio;     /* The record has the flag `minio_openid_full`. */
    struct {
        const char *text; /* The value, or NULL for the default. */
        enum setting_origin origin;
        enum ignored ignored;
        bool is_omitted;      /* The recipient must get no argument, although there is a text. */
        const char *argument; /* The recipient must get this, although there is no text. */
    } expected;
} rows[] = {
    {"no source", .setting = "cache", .expected = {.text = NULL, .origin = FROM_DEFAULT}},
    {"a line", .setting = "cache", .line = "8M", .expected = {.text = "8M", .origin = FROM_FILE}},
    {"the own file", .setting = "cache", .own_line = "9M",
     .expected = {.text = "9M", .origin = FROM_FILE, .is_omitted = true}},
    {"both files", .setting = "cache", .line = "8M", .own_line = "9M",
     .expected = {.text = "8M", .origin = FROM_FILE, .ignored = IGNORES_OWN_LINE}},
    {"both files agree", .setting = "cache", .line = "8M", .own_line = "8M",
     .expected = {.text = "8M", .origin = FROM_FILE}},
    {"another name there", .setting = "master-reserve", .own_line = "1M",
     .expected = {.text = "1M", .origin = FROM_FILE, .is_omitted = true}},
    {"one of two recipients", .setting = "threads", .own_line = "1", .to = TO_VOLUMES,
     .expected = {.text = "1", .origin = FROM_FILE, .is_omitted = true}},
    {"a list", .setting = "cors", .line = " a, 'b',", .remembered = "a,b",
     .expected = {.text = "a,b", .origin = FROM_FILE}},
    {"an option and a line", .setting = "log-level", .option = "info", .line = "error",
     .expected = {.text = "info", .origin = FROM_COMMAND_LINE}},

    {"a preset", .setting = "log-level", .own_line = "info", .to = TO_MASTER,
     .expected = {.text = "warn", .origin = FROM_DEFAULT, .ignored = IGNORES_OWN_LINE}},
    {"a shared preset", .setting = "overwrite", .own_line = "false",
     .expected = {.text = "true", .origin = FROM_DEFAULT, .ignored = IGNORES_OWN_LINE}},
    {"a completed default", .setting = "zone", .own_line = "rack",
     .expected = {.text = "host", .origin = FROM_DEFAULT, .ignored = IGNORES_OWN_LINE}},
    {"a remembered zone", .setting = "zone", .own_line = "two", .remembered = "one",
     .expected = {.text = "one", .origin = FROM_DISK, .ignored = IGNORES_OWN_LINE}},
    {"a given zone", .setting = "zone", .line = "one", .remembered = "one",
     .expected = {.text = "one", .origin = FROM_FILE}},
    {"no file in use", .setting = "tls-ca",
     .expected = {.text = "none", .origin = FROM_DEFAULT, .is_omitted = true}},
    {"only the own file names one", .setting = "tls-ca", .own_line = "ca", .to = TO_MASTER,
     .expected = {.text = "ca", .origin = FROM_FILE, .is_omitted = true}},

    {"declared by the variable", .setting = "encrypted-disks", .variable = "true",
     .expected = {.text = "true", .origin = FROM_VARIABLE}},
    {"denied by the option", .setting = "encrypted-disks", .option = "false", .variable = "true",
     .expected = {.text = "false", .origin = FROM_COMMAND_LINE, .is_omitted = true}},
    {"denied by the own file", .setting = "encrypted-disks", .own_line = "false",
     .variable = "true", .expected = {.text = "false", .origin = FROM_FILE, .is_omitted = true}},
    {"declared despite the option", .setting = "encrypted-disks", .option = "false",
     .own_line = "true",
     .expected =
         {.text = "true", .origin = FROM_FILE, .ignored = IGNORES_OPTION, .is_omitted = true}},

    {"OpenID is off", .setting = "minio-openid",
     .expected = {.text = "false", .origin = FROM_DEFAULT}},
    {"OpenID by the option", .setting = "minio-openid", .option = "true", .variable = "false",
     .expected = {.text = "true", .origin = FROM_COMMAND_LINE}},
    {"OpenID by the variable", .setting = "minio-openid", .option = "false", .variable = "true",
     .expected = {.text = "true", .origin = FROM_VARIABLE, .ignored = IGNORES_OPTION}},
    {"OpenID by the record", .setting = "minio-openid", .is_from_minio = true,
     .expected = {.text = "true", .origin = FROM_DEFAULT}},
    {"no issuer", .setting = "oidc-claim", .option = "roles",
     .expected = {.text = NULL, .origin = FROM_DEFAULT, .ignored = IGNORES_OPTION}},
    {"an empty issuer", .setting = "oidc-issuer", .option = "",
     .expected = {.text = "", .origin = FROM_COMMAND_LINE, .is_omitted = true}},

    {"the own file is shared", .setting = "cors", .own_line = "a", .variable = "b",
     .remembered = "a", .expected = {.text = "a", .origin = FROM_FILE}},
    {"a variable is shared", .setting = "cors", .variable = "b", .remembered = "b",
     .expected = {.text = "b", .origin = FROM_VARIABLE}},
    {"the store's value", .setting = "cors", .remembered = "a",
     .expected = {.text = "a", .origin = FROM_STORE}},
    {"an edited line", .setting = "cors", .line = "b", .pending = "b", .remembered = "a",
     .expected = {.text = "b", .origin = FROM_FILE}},
    {"an overridden line", .setting = "cors", .line = "b", .remembered = "a",
     .expected = {.text = "a", .origin = FROM_STORE}},
    {"a remembered default", .setting = "md5sum", .remembered = "true",
     .expected = {.text = "true", .origin = FROM_DEFAULT}},
    {"more than the replicas", .setting = "min-replicas", .remembered = "3",
     .expected = {.text = "2", .origin = FROM_STORE}},

    {"a default list overrides the own file", .setting = "cors", .own_line = "b",
     .expected = {.text = NULL, .origin = FROM_STORE, .argument = ""}},
    {"a default flag does", .setting = "protect", .own_line = "true",
     .expected = {.text = NULL, .origin = FROM_STORE, .argument = "off"}},
    {"a default without a number does", .setting = "max-value", .own_line = "1M",
     .expected = {.text = NULL, .origin = FROM_STORE, .argument = "0"}},

    {"an older store", .setting = "client-keys",
     .expected = {.text = "false", .origin = FROM_STORE, .is_omitted = true}},
    {"turned off", .setting = "client-keys", .remembered = "false",
     .expected = {.text = "false", .origin = FROM_STORE}},
    {"turned on", .setting = "client-keys", .remembered = "false", .pending = "true",
     .expected = {.text = "true", .origin = FROM_DEFAULT}},
};

/* Adds the value to a source, unless it is NULL. `file` is NULL for an option or a variable. */
static void add_source(struct given **list, const char *name, enum option_kind kind,
                       const char *value, const char *file)
{
    if (!value)
        return;
    const struct option_spec spec = {name, .kind = kind};
    given_add(list, &spec, value, file, /* line */ 1);
}

/* Fills in the membership record and the roster with the row's values. */
static void describe_store(struct membership *members, struct roster *roster, const struct row *row)
{
    static struct roster_machine self = {.id = SELF};
    *roster = (struct roster){.founder = SELF, .machines = &self, .count = 1};
    *members = (struct membership){
        .machine = SELF, .replicas = 2, .minio_openid_full = row->is_from_minio, .roster = roster};

    enum roster_option option = shared_find(row->setting);
    if (row->pending)
        members->shared[option] =
            (struct own_setting){.edit.kind = EDIT_LINE, .value = (char *)row->pending};
    if (option < ROSTER_OPTIONS)
        roster->options[option] = (char *)row->remembered;
    else if (row->remembered)
        memcpy(members->settings[SETTING_ZONE], row->remembered, strlen(row->remembered));
}

TEST(each_source_has_its_rank)
{
    static struct membership members;
    static struct roster roster;
    FOR_EACH (row, rows) {
        const struct setting_spec *setting = settings_find(row->setting);
        enum recipient to = row->to ? row->to : setting->to;
        struct server_options options = {};
        struct machine machine = {.options = &options, .members = &members, .host_name = "host"};
        struct given **own_lines = to == TO_VOLUMES ? &machine.volume_lines : &machine.master_lines;
        add_source(&options.given, row->setting, setting->kind, row->line, "/server.conf");
        add_source(&options.given, row->setting, setting->kind, row->option, NULL);
        add_source(own_lines, setting_own_name(setting), setting->kind, row->own_line, "/own.conf");
        add_source(&machine.variables, row->setting, OPTION_TEXT, row->variable, NULL);
        describe_store(&members, &roster, row);

        SCOPED_BUF scratch = {};
        struct setting_value value = setting_resolve(&machine, setting, to, &scratch);

        if (row->expected.text) {
            ck_row(value.text != NULL);
            ck_row(strcmp(value.text, row->expected.text) == 0);
        } else {
            ck_row(value.text == NULL);
        }
        ck_row(value.origin == row->expected.origin);
        ck_row(value.is_omitted == row->expected.is_omitted);
        if (row->expected.argument)
            ck_row(value.argument && strcmp(value.argument, row->expected.argument) == 0);
        else
            ck_row(value.argument == (value.is_omitted ? NULL : value.text));
        const struct given *const sources[] = {[IGNORES_NOTHING] = NULL,
                                               [IGNORES_OPTION] = options.given,
                                               [IGNORES_OWN_LINE] = *own_lines};
        ck_row(value.ignored == sources[row->expected.ignored]);

        given_free(options.given);
        given_free(*own_lines);
        given_free(machine.variables);
    }
}

TEST(every_setting_in_the_membership_record_is_remembered_by_the_disks)
{
    for (enum setting i = 0; i < SETTINGS; i++)
        ck_assert_int_eq(settings_find(setting_names[i])->memory, BY_DISKS);
}

TEST(every_option_in_the_roster_belongs_to_the_store)
{
    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++)
        ck_assert(setting_belongs_to_store(settings_find(roster_option_names[i])));
}

static bool has_place_in_record_or_roster(const char *name)
{
    for (enum setting i = 0; i < SETTINGS; i++)
        if (strcmp(setting_names[i], name) == 0)
            return true;
    return shared_find(name) != SHARED_SETTINGS || strcmp(name, "tls") == 0 ||
           strcmp(name, "all-users") == 0;
}

TEST(a_setting_is_remembered_exactly_if_it_has_a_place_in_the_record_or_the_roster)
{
    for (const struct setting_spec *row = settings_table(); row->name; row++) {
        bool is_remembered = row->memory != BY_NOTHING;
        ck_row(is_remembered == has_place_in_record_or_roster(row->name));
    }
}

TEST(the_names_of_the_settings_are_unique)
{
    for (const struct setting_spec *row = settings_table(); row->name; row++)
        ck_row(settings_find(row->name) == row);
}

TEST(the_settings_that_only_files_accept_come_last)
{
    const struct setting_spec *row = settings_table();
    while (row->name && row->scope < SCOPE_FILES)
        row++;

    for (; row->name; row++)
        ck_row(row->scope >= SCOPE_FILES);
}

TEST(the_disks_remember_only_files_and_directories_as_paths)
{
    for (enum setting setting = 0; setting < SETTINGS; setting++) {
        const struct setting_spec *spec = settings_find(setting_names[setting]);
        ck_assert_ptr_nonnull(spec);
        ck_assert_msg(spec->is_path == text_is_one_of("FILE|DIR", spec->argument), "%s",
                      spec->name);
    }
}

int main(void)
{
    return run_tests();
}
