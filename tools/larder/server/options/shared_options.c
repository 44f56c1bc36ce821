/* Merges the options of this start with those in the roster. */
#include "tools/larder/server/options/shared_options.h"

#include <stdio.h>
#include <string.h>

#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/options/erasure_option.h"
#include "tools/larder/server/settings/value.h"

enum roster_option shared_options_find(const char *name)
{
    enum roster_option option = 0;
    while (option < ROSTER_OPTIONS && strcmp(roster_option_names[option], name) != 0)
        option++;
    return option;
}

/* --- This start's choices --- */

static bool has_replicas(const struct machine *machine)
{
    return setting_choice(machine, "replicas") != NULL;
}

void shared_options_begin(struct machine *machine)
{
    struct membership *members = machine->members;
    machine->has_new_options = true;

    /* A new choice of --replicas replaces one that an earlier start has postponed. */
    members->has_new_replicas &= !has_replicas(machine);

    const char *failover = setting_choice(machine, "failover");
    if (failover)
        members->new_failover = strcmp(failover, "true") == 0 ? FAILOVER_ON : FAILOVER_OFF;

    const char *name = setting_choice(machine, "name");
    if (name) {
        members->has_new_name = true;
        (void)snprintf(members->new_name, sizeof members->new_name, "%s", name);
    }
}

void shared_options_choose_client_keys(struct machine *machine)
{
    struct membership *members = machine->members;
    const char *choice = setting_choice(machine, "client-keys");
    if (choice)
        members->client_keys = strcmp(choice, "true") == 0;
    else if (machine->is_new)
        members->client_keys = !members->joined && !members->needs_rebuild && !members->takes_over;
}

void shared_options_postpone(struct machine *machine)
{
    machine->members->has_new_replicas |= has_replicas(machine);
}

/* --- Merging --- */

/*
 * Returns whether this machine's number of replicas overrides the roster's. It does on a sole
 * master, and while the roster has yet to receive the operator's choice.
 */
static bool decides_replicas(const struct machine *machine)
{
    return role_of(machine->members) == ROLE_SOLE || machine->members->has_new_replicas ||
           (machine->has_new_options && has_replicas(machine));
}

bool shared_options_propose(const struct machine *machine, bool is_accepted, struct roster *next)
{
    bool ok = true;
    if (machine->members->new_failover != FAILOVER_UNSET)
        next->failover = machine->members->new_failover;

    /*
     * Most options wait until this machine's master has accepted them. --name and --erasure, which
     * `larder server` checks itself, do not wait.
     */
    for (enum roster_option i = 0; i < ROSTER_OPTIONS && ok; i++)
        if (is_accepted || i == SHARED_NAME || i == SHARED_ERASURE)
            ok = roster_set_option(next, i, setting_shared_value(machine, i));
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
