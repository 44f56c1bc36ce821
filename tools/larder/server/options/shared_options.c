/* Merges the options of this start with those in the roster. */
#include "tools/larder/server/options/shared_options.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/options/erasure_option.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/terminal/output.h"

enum roster_option shared_options_find(const char *name)
{
    enum roster_option option = 0;
    while (option < ROSTER_OPTIONS && strcmp(roster_option_names[option], name) != 0)
        option++;
    return option;
}

/* --- Reading what was given --- */

/* The variable that an option is parsed into. Only the member for its kind is used. */
struct typed {
    enum option_switch flag;
    struct option_list list;
    char *text;
};

static enum option_kind kind_of(enum roster_option option)
{
    switch (option) {
    case SHARED_OVERWRITE:
    case SHARED_RELAY:
    case SHARED_PROTECT:
    case SHARED_MD5SUM:
    case SHARED_CLIENT_KEYS:
        return OPTION_SWITCH;
    case SHARED_CORS:
    case SHARED_TRUSTED_PROXY:
        return OPTION_LIST;
    default:
        return OPTION_TEXT;
    }
}

/* Stores the option as text, if it was given. Returns false if memory runs out. */
static bool take(struct machine *machine, enum roster_option option, const struct typed *typed)
{
    SCOPED_BUF value = BUF_INIT;
    if (typed->flag == OPTION_UNSET && !typed->list.count && !typed->text)
        return true;
    if (typed->flag != OPTION_UNSET)
        buf_adds(&value, typed->flag == OPTION_ON ? "true" : "false");
    for (size_t i = 0; i < typed->list.count; i++)
        buf_addf(&value, "%s%s", i ? "," : "", typed->list.items[i]);
    buf_adds(&value, typed->text ? typed->text : "");
    free(machine->given[option]);
    machine->given[option] = buf_ok(&value) ? strdup(buf_text(&value)) : NULL;
    return machine->given[option] != NULL;
}

/* A list is also parsed as text, which alone shows that it was given with an empty value. */
static bool read_config(struct machine *machine, const struct buf *text, enum roster_option option)
{
    struct typed typed = {.flag = OPTION_UNSET};
    enum option_kind kind = kind_of(option);
    struct option_spec spec = {.name = roster_option_names[option], .kind = kind};
    const struct option_program program = {.name = "larder server", .options = &spec, .count = 1};
    const char *path = machine->options->master_config;
    spec.target = kind == OPTION_SWITCH ? (void *)&typed.flag
                  : kind == OPTION_LIST ? (void *)&typed.list
                                        : (void *)&typed.text;
    bool ok = options_config_subset(&program, buf_text(text), text->len, path);
    if (ok && kind == OPTION_LIST && !typed.list.count) {
        options_free(&program);
        spec = (struct option_spec){.name = spec.name, .kind = OPTION_TEXT, .target = &typed.text};
        ok = options_config_subset(&program, buf_text(text), text->len, path);
    }
    ok = ok && take(machine, option, &typed);
    options_free(&program);
    return ok;
}

/* Takes the options of the command line and of --config. Returns false if memory runs out. */
static bool take_given(struct machine *machine)
{
    for (enum roster_option i = SHARED_OVERWRITE; i < ROSTER_OPTIONS; i++) {
        const struct given *given = given_find(machine->options->given, roster_option_names[i]);
        if (given && !take(machine, i, &(struct typed){.text = (char *)buf_text(&given->value)}))
            return false;
    }
    return true;
}

static bool has_replicas(const struct server_options *options)
{
    return options->replicas || options->automatic_replicas;
}

/* The master reports a file that cannot be read. A pipe is left to the master too, because it can
 * be read only once. `overwrite` in the file has no effect, because `larder server` always sets
 * it. */
bool shared_options_read(struct machine *machine)
{
    const struct server_options *options = machine->options;
    struct membership *members = machine->members;
    const char *path = options->master_config;
    SCOPED_BUF text = BUF_INIT;
    struct stat info;
    if (path && !stat(path, &info) && S_ISREG(info.st_mode) && !durable_read(AT_FDCWD, path, &text))
        for (enum roster_option i = SHARED_RELAY; i < ROSTER_OPTIONS; i++)
            if (!read_config(machine, &text, i))
                return false;
    machine->has_new_options = true;
    members->has_new_replicas &= !has_replicas(options);
    if (options->failover != OPTION_UNSET)
        members->new_failover = options->failover == OPTION_ON ? FAILOVER_ON : FAILOVER_OFF;
    if (options->name) {
        members->has_new_name = true;
        (void)snprintf(members->new_name, sizeof members->new_name, "%s", options->name);
    }
    if (take_given(machine) &&
        take(machine, SHARED_ERASURE, &(struct typed){.text = options->erasure}) &&
        take(machine, SHARED_TRUSTED_PROXY, &(struct typed){.text = options->trusted_proxies}))
        return true;
    output_error("out of memory");
    return false;
}

bool shared_options_choose_client_keys(struct machine *machine)
{
    struct membership *members = machine->members;
    const char *variable = machine->options->variables[LARDER_CLIENT_KEYS];
    const struct typed typed = {.flag = variable ? variables_switch(variable)
                                                 : machine->options->client_keys};
    if (variable && typed.flag == OPTION_UNSET) {
        output_error("LARDER_CLIENT_KEYS is not valid. Set it to 'on' or 'off'");
        return false;
    }
    if (!machine->given[SHARED_CLIENT_KEYS] && !take(machine, SHARED_CLIENT_KEYS, &typed)) {
        output_error("out of memory");
        return false;
    }
    if (machine->given[SHARED_CLIENT_KEYS])
        members->client_keys = variables_switch(machine->given[SHARED_CLIENT_KEYS]) == OPTION_ON;
    else if (machine->is_new)
        members->client_keys = !members->joined && !members->needs_rebuild && !members->takes_over;
    return true;
}

void shared_options_postpone(struct machine *machine)
{
    machine->members->has_new_replicas |= has_replicas(machine->options);
}

void shared_options_free(struct machine *machine)
{
    for (size_t i = 0; i < ROSTER_OPTIONS; i++)
        free(machine->given[i]);
}

/* --- Merging --- */

/* Unlike the other options, this one is remembered even by a store with one master. */
static const char *client_keys_value(const struct machine *machine)
{
    const struct roster *roster = machine->members->roster;
    if (machine->given[SHARED_CLIENT_KEYS] && machine->has_new_options)
        return machine->given[SHARED_CLIENT_KEYS];
    if (roster && roster->options[SHARED_CLIENT_KEYS])
        return roster->options[SHARED_CLIENT_KEYS];
    return machine->members->client_keys ? "true" : machine->given[SHARED_CLIENT_KEYS];
}

/* As long as only one machine has ever run a master, that machine's options are the whole truth. */
const char *shared_options_value(const struct machine *machine, enum roster_option option)
{
    const struct membership *members = machine->members;
    const struct roster *roster = members->roster;
    const char *given = machine->given[option];
    if (option == SHARED_CLIENT_KEYS)
        return client_keys_value(machine);
    if (option == SHARED_ERASURE)
        return members->erasure[0] ? members->erasure : NULL;
    if (option == SHARED_NAME && members->has_new_name)
        return members->new_name;
    if (option == SHARED_NAME)
        return roster ? roster->options[option] : NULL;
    if (!roster || (role_of(members) == ROLE_SOLE && !roster->remembers_options))
        return given;
    bool is_chosen = given || strcmp(machine->unset, roster_option_names[option]) == 0;
    return is_chosen && machine->has_new_options ? given : roster->options[option];
}

static bool decides_replicas(const struct machine *machine)
{
    return role_of(machine->members) == ROLE_SOLE || machine->members->has_new_replicas ||
           (machine->has_new_options && has_replicas(machine->options));
}

bool shared_options_propose(const struct machine *machine, bool is_accepted, struct roster *next)
{
    bool ok = true;
    if (machine->members->new_failover != FAILOVER_UNSET)
        next->failover = machine->members->new_failover;
    for (enum roster_option i = 0; i < ROSTER_OPTIONS && ok; i++)
        if (is_accepted || i == SHARED_NAME || i == SHARED_ERASURE)
            ok = roster_set_option(next, i, shared_options_value(machine, i));
    if (is_accepted && decides_replicas(machine)) {
        next->replicas = machine->members->replicas;
        next->fixed_replicas = machine->members->fixed_replicas;
    }
    return ok;
}

void shared_options_note_published(struct machine *machine, bool is_accepted)
{
    machine->members->new_failover = FAILOVER_UNSET;
    machine->members->has_new_name = false;
    machine->members->has_new_erasure = false;
    machine->members->has_new_replicas &= !is_accepted;
    machine->has_new_options &= !is_accepted;
}

void shared_options_follow(struct machine *machine)
{
    struct membership *members = machine->members;
    erasure_option_follow(members);
    if (!members->roster || decides_replicas(machine))
        return;
    members->needs_rebalance |=
        members->replicas != members->roster->replicas && role_of(members) == ROLE_MEMBER;
    members->replicas = members->roster->replicas;
    members->fixed_replicas = members->roster->fixed_replicas;
}
