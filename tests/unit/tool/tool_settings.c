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
#include "tools/larder/server/options/shared_options.h"
#include "tools/larder/server/settings/value.h"

#define SELF "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"

enum store {
    NO_ROSTER,
    ONE_MASTER, /* No other machine has ever run a master. */
    STARTING,   /* A cluster has yet to receive this start's choices. */
    RUNNING,    /* It has received them. */
    NO_MASTER   /* This machine runs only volume servers. */
};

/* Which source is reported as having no effect. */
enum ignored { IGNORES_NOTHING, IGNORES_OPTION, IGNORES_OWN_LINE };

static const struct row {
    const char *name, *setting;
    const char *option;     /* The value on the command line. */
    const char *line;       /* The value in the file of --config. */
    const char *own_line;   /* The value in the recipient's own file. */
    const char *variable;   /* The value in the environment. */
    const char *remembered; /* The value in the membership record or the roster. */
    enum store store;
    enum recipient to;  /* The recipient, if it is not the setting's usual one. */
    bool is_dropped;    /* `larder config unset` has dropped the setting. */
    bool is_from_minio; /* The record has the flag `minio_openid_full`. */
    struct {
        const char *text; /* The value, or NULL for the default. */
        enum setting_origin origin;
        enum ignored ignored;
        bool is_omitted; /* The recipient must get no argument, although there is a text. */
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
    {"a list", .setting = "cors", .line = " a, 'b',",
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
     .expected = {.text = "a", .origin = FROM_FILE}},
    {"a variable is shared", .setting = "cors", .variable = "b",
     .expected = {.text = "b", .origin = FROM_VARIABLE}},
    {"one master forgets", .setting = "cors", .remembered = "a", .store = ONE_MASTER,
     .expected = {.text = NULL, .origin = FROM_DEFAULT}},
    {"a cluster remembers", .setting = "cors", .remembered = "a", .store = STARTING,
     .expected = {.text = "a", .origin = FROM_STORE}},
    {"a new choice", .setting = "cors", .line = "b", .remembered = "a", .store = STARTING,
     .expected = {.text = "b", .origin = FROM_FILE}},
    {"an overridden choice", .setting = "cors", .line = "b", .remembered = "a", .store = RUNNING,
     .expected = {.text = "a", .origin = FROM_STORE}},
    {"dropped by another machine", .setting = "cors", .own_line = "b", .store = RUNNING,
     .expected = {.text = "b", .origin = FROM_FILE, .is_omitted = true}},
    {"dropped here", .setting = "cors", .remembered = "a", .store = STARTING, .is_dropped = true,
     .expected = {.text = NULL, .origin = FROM_DEFAULT}},
    {"a remembered default", .setting = "md5sum", .remembered = "true", .store = RUNNING,
     .expected = {.text = "true", .origin = FROM_DEFAULT}},
    {"a machine without a master", .setting = "cors", .line = "b", .remembered = "a",
     .store = NO_MASTER, .expected = {.text = "a", .origin = FROM_STORE}},
    {"its file for the master", .setting = "cors", .own_line = "b", .store = NO_MASTER,
     .expected = {.text = NULL, .origin = FROM_STORE}},

    {"an older store", .setting = "client-keys",
     .expected = {.text = "false", .origin = FROM_STORE, .is_omitted = true}},
    {"one master remembers", .setting = "client-keys", .remembered = "false", .store = ONE_MASTER,
     .expected = {.text = "false", .origin = FROM_STORE}},
    {"reset", .setting = "client-keys", .remembered = "false", .store = ONE_MASTER,
     .is_dropped = true, .expected = {.text = "true", .origin = FROM_DEFAULT}},
};

/* Adds the value to a source, unless it is NULL. `file` is NULL for an option or a variable. */
static void add_source(struct given **list, const char *name, enum option_kind kind,
                       const char *value, const char *file)
{
    if (!value)
        return;
    const struct option_spec spec = {name, .kind = kind};
    ck_assert(given_add(list, &spec, value, file, /* line */ 1));
}

/* Fills in the membership record and the roster for the row's kind of store, with the value that
 * they remember. */
static void describe_store(struct membership *members, struct roster *roster, const struct row *row)
{
    static struct roster_machine self = {.id = SELF};
    *roster = (struct roster){.founder = SELF, .machines = &self, .count = row->store != NO_MASTER};
    if (row->store == STARTING || row->store == RUNNING || row->store == NO_MASTER) {
        roster->mode = ROSTER_CLUSTER;
        roster->remembers_options = true;
    }
    *members = (struct membership){.machine = SELF,
                                   .minio_openid_full = row->is_from_minio,
                                   .roster = row->store == NO_ROSTER ? NULL : roster};

    enum roster_option option = shared_options_find(row->setting);
    if (option != ROSTER_OPTIONS)
        roster->options[option] = (char *)row->remembered;
    else if (row->remembered)
        memcpy(members->settings[SETTING_ZONE], row->remembered, strlen(row->remembered));
}

START_TEST(each_source_has_its_rank)
{
    static struct membership members;
    static struct roster roster;
    FOR_EACH (row, rows) {
        const struct setting_spec *setting = settings_find(row->setting);
        enum recipient to = row->to ? row->to : setting->to;
        struct server_options options = {0};
        struct machine machine = {.options = &options,
                                  .members = &members,
                                  .host_name = "host",
                                  .has_new_options = row->store != RUNNING,
                                  .dropped = row->is_dropped ? setting : NULL};
        struct given **own_lines = to == TO_VOLUMES ? &machine.volume_lines : &machine.master_lines;
        add_source(&options.given, row->setting, setting->kind, row->line, "/server.conf");
        add_source(&options.given, row->setting, setting->kind, row->option, NULL);
        add_source(own_lines, setting_own_name(setting), setting->kind, row->own_line, "/own.conf");
        add_source(&machine.variables, row->setting, OPTION_TEXT, row->variable, NULL);
        describe_store(&members, &roster, row);

        SCOPED_BUF scratch = BUF_INIT;
        struct setting_value value = setting_resolve(&machine, setting, to, &scratch);

        if (row->expected.text) {
            ck_row(value.text != NULL);
            ck_row(strcmp(value.text, row->expected.text) == 0);
        } else {
            ck_row(value.text == NULL);
        }
        ck_row(value.origin == row->expected.origin);
        ck_row(value.is_omitted == row->expected.is_omitted);
        const struct given *const sources[] = {[IGNORES_NOTHING] = NULL,
                                               [IGNORES_OPTION] = options.given,
                                               [IGNORES_OWN_LINE] = *own_lines};
        ck_row(value.ignored == sources[row->expected.ignored]);

        given_free(options.given);
        given_free(*own_lines);
        given_free(machine.variables);
    }
}
END_TEST

START_TEST(every_setting_in_the_membership_record_is_remembered_by_the_disks)
{
    for (enum setting i = 0; i < SETTINGS; i++)
        ck_assert_int_eq(settings_find(setting_names[i])->memory, BY_DISKS);
}
END_TEST

START_TEST(every_option_in_the_roster_belongs_to_the_store)
{
    for (enum roster_option i = 0; i < ROSTER_OPTIONS; i++)
        ck_assert(setting_belongs_to_store(settings_find(roster_option_names[i])));
}
END_TEST

static bool has_place_in_record_or_roster(const char *name)
{
    for (enum setting i = 0; i < SETTINGS; i++)
        if (strcmp(setting_names[i], name) == 0)
            return true;
    bool is_shared_option = shared_options_find(name) != ROSTER_OPTIONS;
    return is_shared_option || text_is_one_of("replicas|failover|tls", name);
}

START_TEST(a_setting_is_remembered_exactly_if_it_has_a_place_in_the_record_or_the_roster)
{
    for (const struct setting_spec *row = settings_table(); row->name; row++) {
        bool is_remembered = row->memory != BY_NOTHING;
        ck_row(is_remembered == has_place_in_record_or_roster(row->name));
    }
}
END_TEST

START_TEST(the_names_of_the_settings_are_unique)
{
    for (const struct setting_spec *row = settings_table(); row->name; row++)
        ck_row(settings_find(row->name) == row);
}
END_TEST

START_TEST(the_settings_that_only_files_accept_come_last)
{
    const struct setting_spec *row = settings_table();
    while (row->name && row->scope < SCOPE_FILES)
        row++;

    for (; row->name; row++)
        ck_row(row->scope >= SCOPE_FILES);
}
END_TEST

START_TEST(the_disks_remember_only_files_and_directories_as_paths)
{
    for (enum setting setting = 0; setting < SETTINGS; setting++) {
        const struct setting_spec *spec = settings_find(setting_names[setting]);
        ck_assert_ptr_nonnull(spec);
        ck_assert_msg(spec->is_path == text_is_one_of("FILE|DIR", spec->argument), "%s",
                      spec->name);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        each_source_has_its_rank,
        every_setting_in_the_membership_record_is_remembered_by_the_disks,
        every_option_in_the_roster_belongs_to_the_store,
        a_setting_is_remembered_exactly_if_it_has_a_place_in_the_record_or_the_roster,
        the_names_of_the_settings_are_unique,
        the_settings_that_only_files_accept_come_last,
        the_disks_remember_only_files_and_directories_as_paths,
        NULL};
    Suite *suite = suite_create("tool_settings");
    (void)suite_case(suite, "settings", tests);
    return suite_run(suite);
}
