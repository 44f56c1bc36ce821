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

enum ignored { NONE, OPTION, OWN_LINE }; /* Which source is reported as having no effect. */

static const struct row {
    const char *name, *setting;
    /* The result. `text` is NULL for the default. */
    const char *text;
    enum setting_origin origin;
    enum ignored ignored;
    /* The sources: the command line, the file of --config, the recipient's own file, the
     * environment, and the record or the roster. */
    const char *option, *line, *own_line, *variable, *remembered;
    enum store store;
    enum recipient to;  /* The recipient, if it is not the setting's usual one. */
    bool is_dropped;    /* `larder config unset` has dropped the setting. */
    bool is_from_minio; /* The record has the flag `minio_openid_full`. */
    bool is_omitted;    /* The recipient must get no argument, although there is a text. */
} rows[] = {
    {"no source", "cache", NULL, .origin = FROM_DEFAULT},
    {"a line", "cache", "8M", FROM_FILE, .line = "8M"},
    {"the own file", "cache", "9M", FROM_FILE, .own_line = "9M", .is_omitted = true},
    {"both files", "cache", "8M", FROM_FILE, OWN_LINE, .line = "8M", .own_line = "9M"},
    {"both files agree", "cache", "8M", FROM_FILE, .line = "8M", .own_line = "8M"},
    {"another name there", "master-reserve", "1M", FROM_FILE, .own_line = "1M", .is_omitted = true},
    {"one of two recipients", "threads", "1", FROM_FILE, .own_line = "1", .to = TO_VOLUMES,
     .is_omitted = true},
    {"a list", "cors", "a,b", FROM_FILE, .line = " a, 'b',"},
    {"an option and a line", "log-level", "info", FROM_COMMAND_LINE, .option = "info",
     .line = "error"},

    {"a preset", "log-level", "warn", FROM_DEFAULT, OWN_LINE, .own_line = "info", .to = TO_MASTER},
    {"a shared preset", "overwrite", "true", FROM_DEFAULT, OWN_LINE, .own_line = "false"},
    {"a completed default", "zone", "host", FROM_DEFAULT, OWN_LINE, .own_line = "rack"},
    {"a remembered zone", "zone", "one", FROM_DISK, OWN_LINE, .own_line = "two",
     .remembered = "one"},
    {"a given zone", "zone", "one", FROM_FILE, .line = "one", .remembered = "one"},
    {"no file in use", "tls-ca", "none", FROM_DEFAULT, .is_omitted = true},
    {"only the own file names one", "tls-ca", "ca", FROM_FILE, .own_line = "ca", .to = TO_MASTER,
     .is_omitted = true},

    {"declared by the variable", "encrypted-disks", "true", FROM_VARIABLE, .variable = "true"},
    {"denied by the option", "encrypted-disks", "false", FROM_COMMAND_LINE, .option = "false",
     .variable = "true", .is_omitted = true},
    {"denied by the own file", "encrypted-disks", "false", FROM_FILE, .own_line = "false",
     .variable = "true", .is_omitted = true},
    {"declared despite the option", "encrypted-disks", "true", FROM_FILE, OPTION, .option = "false",
     .own_line = "true", .is_omitted = true},

    {"OpenID is off", "minio-openid", "false", .origin = FROM_DEFAULT},
    {"OpenID by the option", "minio-openid", "true", FROM_COMMAND_LINE, .option = "true",
     .variable = "false"},
    {"OpenID by the variable", "minio-openid", "true", FROM_VARIABLE, OPTION, .option = "false",
     .variable = "true"},
    {"OpenID by the record", "minio-openid", "true", FROM_DEFAULT, .is_from_minio = true},
    {"no issuer", "oidc-claim", NULL, FROM_DEFAULT, OPTION, .option = "roles"},
    {"an empty issuer", "oidc-issuer", "", FROM_COMMAND_LINE, .option = "", .is_omitted = true},

    {"the own file is shared", "cors", "a", FROM_FILE, .own_line = "a", .variable = "b"},
    {"a variable is shared", "cors", "b", FROM_VARIABLE, .variable = "b"},
    {"one master forgets", "cors", NULL, FROM_DEFAULT, .remembered = "a", .store = ONE_MASTER},
    {"a cluster remembers", "cors", "a", FROM_STORE, .remembered = "a", .store = STARTING},
    {"a new choice", "cors", "b", FROM_FILE, .line = "b", .remembered = "a", .store = STARTING},
    {"an overridden choice", "cors", "a", FROM_STORE, .line = "b", .remembered = "a",
     .store = RUNNING},
    {"dropped by another machine", "cors", "b", FROM_FILE, .own_line = "b", .store = RUNNING,
     .is_omitted = true},
    {"dropped here", "cors", NULL, FROM_DEFAULT, .remembered = "a", .store = STARTING,
     .is_dropped = true},
    {"a remembered default", "md5sum", "true", FROM_DEFAULT, .remembered = "true",
     .store = RUNNING},
    {"a machine without a master", "cors", "a", FROM_STORE, .line = "b", .remembered = "a",
     .store = NO_MASTER},
    {"its file for the master", "cors", NULL, FROM_STORE, .own_line = "b", .store = NO_MASTER},

    {"an older store", "client-keys", "false", FROM_STORE, .is_omitted = true},
    {"one master remembers", "client-keys", "false", FROM_STORE, .remembered = "false",
     .store = ONE_MASTER},
    {"reset", "client-keys", "true", FROM_DEFAULT, .remembered = "false", .store = ONE_MASTER,
     .is_dropped = true},
};

/* Adds the value to a source, unless it is NULL. `file` is NULL for an option or a variable. */
static void give(struct given **list, const char *name, enum option_kind kind, const char *value,
                 const char *file)
{
    ck_assert(!value || given_add(list, &(struct option_spec){name, .kind = kind}, value, file, 1));
}

static void remember(struct membership *members, struct roster *roster, const struct row *row)
{
    static struct roster_machine self = {.id = SELF};
    *roster = (struct roster){.founder = SELF, .machines = &self, .count = row->store != NO_MASTER};
    if (row->store > ONE_MASTER) {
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
        give(&options.given, row->setting, setting->kind, row->line, "/server.conf");
        give(&options.given, row->setting, setting->kind, row->option, NULL);
        give(own_lines, setting_own_name(setting), setting->kind, row->own_line, "/own.conf");
        give(&machine.variables, row->setting, OPTION_TEXT, row->variable, NULL);
        remember(&members, &roster, row);

        SCOPED_BUF scratch = BUF_INIT;
        struct setting_value value = setting_resolve(&machine, setting, to, &scratch);
        const struct given *const ignored[] = {[OPTION] = options.given, [OWN_LINE] = *own_lines};
        ck_row(row->text ? value.text && strcmp(value.text, row->text) == 0 : !value.text);
        ck_row(value.origin == row->origin);
        ck_row(value.is_omitted == row->is_omitted);
        ck_row(value.ignored == ignored[row->ignored]);

        given_free(options.given);
        given_free(*own_lines);
        given_free(machine.variables);
    }
}
END_TEST

START_TEST(the_table_agrees_with_the_record_and_the_roster)
{
    for (enum setting i = 0; i < SETTINGS; i++)
        ck_assert_int_eq(settings_find(setting_names[i])->memory, BY_DISKS);
    for (enum roster_option i = 0; i < ROSTER_OPTIONS; i++)
        ck_assert(setting_belongs_to_store(settings_find(roster_option_names[i])));

    /* A setting is remembered exactly if the record or the roster has a place for it. */
    bool has_left_command_line = false;
    for (const struct setting_spec *row = settings_table(); row->name; row++) {
        bool has_place = shared_options_find(row->name) != ROSTER_OPTIONS ||
                         text_is_one_of("replicas|failover|tls", row->name);
        for (enum setting i = 0; i < SETTINGS; i++)
            has_place |= strcmp(setting_names[i], row->name) == 0;
        ck_row(has_place == (row->memory != BY_NOTHING));

        /* Names are unique, and the settings that only files accept come last. */
        ck_row(settings_find(row->name) == row);
        ck_row(!has_left_command_line || row->scope >= SCOPE_FILES);
        has_left_command_line = row->scope >= SCOPE_FILES;
    }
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
    const TTest *const tests[] = {each_source_has_its_rank,
                                  the_table_agrees_with_the_record_and_the_roster,
                                  the_disks_remember_only_files_and_directories_as_paths, NULL};
    Suite *suite = suite_create("tool_settings");
    (void)suite_case(suite, "settings", tests);
    return suite_run(suite);
}
