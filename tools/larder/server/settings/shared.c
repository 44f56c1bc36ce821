/* Carries the store's settings between this start's lines, the record and the roster. */
#include "tools/larder/server/settings/shared.h"

#include <stdio.h>
#include <string.h>

#include "common/base/loop.h"
#include "common/base/text.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/disks/state_file.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/joining/founding.h"
#include "tools/larder/server/monitor.h"
#include "tools/larder/server/settings/check.h"
#include "tools/larder/server/settings/earlier_lines.h"
#include "tools/larder/server/settings/value.h"

enum roster_option shared_find(const char *name)
{
    enum roster_option option = 0;
    while (option < SHARED_SETTINGS && strcmp(roster_option_names[option], name) != 0)
        option++;
    return option;
}

/* --- The facts --- */

static const char *stored_value(const struct roster *roster, enum roster_option option)
{
    if (option == SHARED_FAILOVER && roster->failover != FAILOVER_UNSET)
        return roster->failover == FAILOVER_ON ? "true" : "false";
    return option < ROSTER_VALUES ? roster->options[option] : NULL;
}

/* A machine that has not named its lines may have any, but they count only if it runs a master. */
static bool has_other_line(const struct membership *members, enum roster_option option)
{
    for (size_t i = 0; i < members->roster->count; i++) {
        const struct roster_machine *other = &members->roster->machines[i];
        if (strcmp(other->id, members->machine) == 0)
            continue;
        if (other->names_lines ? other->has_line[option] : role_other_master(members, i) != NULL)
            return true;
    }
    return false;
}

static struct edit_facts gather(const struct membership *members, enum roster_option option)
{
    const struct own_setting *own = &members->shared[option];
    const struct roster *roster = members->roster;
    struct edit_facts facts = {.pending = {own->edit.kind, own->edit.time_ms, own->value},
                               .is_remembered =
                                   settings_find(roster_option_names[option])->memory == BY_STORE};
    if (!roster)
        return facts;

    const struct roster_edit *edit = &roster->edits[option];
    facts.stored = (struct edit){edit->kind, edit->time_ms, stored_value(roster, option)};
    facts.has_other_line = has_other_line(members, option);
    return facts;
}

struct edit_verdict shared_decide(const struct membership *members, enum roster_option option)
{
    struct edit_facts facts = gather(members, option);
    return edit_rule_decide(&facts);
}

bool shared_is_pending(const struct membership *members)
{
    for (enum roster_option i = 0; members->roster && i < SHARED_SETTINGS; i++)
        if (shared_decide(members, i).is_own)
            return true;
    return false;
}

/* --- New edits --- */

/* Keeps the edit that the facts show, if there is one. */
static void keep_edit(struct membership *members, enum roster_option option,
                      struct edit_facts *facts)
{
    facts->now_ms = loop_wall_ms();
    struct edit_verdict verdict = edit_rule_decide(facts);
    if (!verdict.is_new)
        return;

    const struct edit *edit = &verdict.pending;
    own_setting_edit(&members->shared[option], edit->kind, edit->time_ms, edit->value);
}

void shared_command(struct machine *machine, enum roster_option option, const char *value,
                    uint64_t time_ms)
{
    struct edit_facts facts = gather(machine->members, option);
    const char *reset = settings_find(roster_option_names[option])->reset;
    facts.command = (struct edit){EDIT_COMMAND, time_ms, value ? value : reset};
    keep_edit(machine->members, option, &facts);
}

/* Returns whether this is the machine's first start in a store that has its settings already. A
 * system disk that was lost has taken the lines with it, so that start counts as a first one. */
static bool is_first_start(const struct machine *machine)
{
    const struct membership *members = machine->members;
    if (!machine->is_new)
        return state_file_is_lost(machine);
    return machine->token.store[0] && (members->roster || !members->takes_over);
}

/* Compares one line, which may be NULL, with that of the last start, and then records it. */
static void compare_line(struct machine *machine, enum roster_option option, const char *line)
{
    struct own_setting *own = &machine->members->shared[option];

    /* These starts do not see all lines, so a missing one may not have been deleted. */
    bool is_first = is_first_start(machine);
    if (!line && !is_first && (machine->options->setup_only || machine->has_master_pipe))
        return;

    struct edit_facts facts = gather(machine->members, option);
    bool is_untouched = facts.stored.kind == EDIT_NONE && !facts.stored.value;
    facts.last_line = own->line;
    facts.line = line;
    facts.only_records = is_first && !(founding_is_cofounder(machine) && is_untouched);
    keep_edit(machine->members, option, &facts);
    own_setting_set_line(own, line);
}

/* A new store turns these on. Their defaults stay off for the stores that are older than they. */
static void turn_on_new_features(struct membership *members)
{
    own_setting_edit(&members->shared[SHARED_FAILOVER], EDIT_LINE, 0, "true");
    if (!members->needs_rebuild)
        own_setting_edit(&members->shared[SHARED_CLIENT_KEYS], EDIT_LINE, 0, "true");
}

static void compare_lines(struct machine *machine)
{
    struct membership *members = machine->members;
    char code[CODE_TEXT];
    const char *lines[SHARED_SETTINGS];
    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++)
        lines[i] = setting_choice(machine, roster_option_names[i]);
    lines[SHARED_ERASURE] = check_spell_code(lines[SHARED_ERASURE], code);

    if (machine->is_new && !machine->token.store[0])
        turn_on_new_features(members);
    else if (!machine->is_new && !members->has_lines)
        earlier_lines_recall(machine, lines);
    members->has_lines = true;

    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++)
        compare_line(machine, i, lines[i]);
}

bool shared_begin(struct machine *machine)
{
    const struct membership *members = machine->members;
    uint64_t began_ms = loop_wall_ms();
    compare_lines(machine);
    shared_follow(machine);

    /* Only an edit of this start is refused, because no other can be corrected here. */
    struct edit minimum = shared_decide(members, SHARED_MIN_REPLICAS).latest;
    bool is_edited = members->shared[SHARED_MIN_REPLICAS].edit.time_ms >= began_ms ||
                     members->shared[SHARED_REPLICAS].edit.time_ms >= began_ms;
    return !is_edited || check_minimum(minimum.value, members->replicas);
}

void shared_undo(struct machine *machine, const struct buf *loaded)
{
    struct membership *members = machine->members;
    const char *why;
    struct membership *before = membership_parse(buf_text(loaded), loaded->len, NULL, &why);
    if (!before)
        return;

    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++) {
        struct own_setting edited = members->shared[i];
        members->shared[i] = before->shared[i];
        before->shared[i] = edited;
    }
    members->has_lines = before->has_lines;
    members->replicas = before->replicas;
    members->fixed_replicas = before->fixed_replicas;
    memcpy(members->erasure, before->erasure, sizeof members->erasure);

    membership_free(before);
    directories_save(machine);
}

/* --- The record and the roster --- */

void shared_follow(struct machine *machine)
{
    struct membership *members = machine->members;
    const char *code = shared_decide(members, SHARED_ERASURE).latest.value;
    if (code)
        (void)snprintf(members->erasure, sizeof members->erasure, "%s", code);

    struct edit_verdict replicas = shared_decide(members, SHARED_REPLICAS);
    monitor_choose_replicas(machine, replicas.is_own ? replicas.latest.value : NULL);
}

static void propose_edit(const struct membership *members, enum roster_option option,
                         const struct edit *edit, struct roster *next)
{
    struct roster_edit *stored = &next->edits[option];
    *stored = (struct roster_edit){.kind = edit->kind, .time_ms = edit->time_ms};
    memcpy(stored->host, members->host, sizeof stored->host);

    if (option == SHARED_FAILOVER)
        next->failover = text_is_one_of("true", edit->value) ? FAILOVER_ON : FAILOVER_OFF;
    if (option < ROSTER_VALUES)
        roster_set_option(next, option, edit->value);
}

void shared_propose(const struct membership *members, struct roster *next)
{
    /* A sole master raises an automatic number by itself. */
    if (role_of(members) == ROLE_SOLE || shared_decide(members, SHARED_REPLICAS).is_own) {
        next->replicas = members->replicas;
        next->fixed_replicas = members->fixed_replicas;
    }

    if (strcmp(next->founder, members->machine) == 0 || !members->roster)
        next->awaits_cluster = members->awaits_cluster;

    struct roster_machine *self = roster_find(next, members->machine);
    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++) {
        struct edit_verdict verdict = shared_decide(members, i);
        if (verdict.is_own)
            propose_edit(members, i, &verdict.latest, next);

        const char *line = members->shared[i].line, *value = verdict.latest.value;
        if (self)
            self->has_line[i] = line && value && strcmp(line, value) == 0;
    }

    if (self)
        self->names_lines = true;
}

void shared_note_published(struct membership *members)
{
    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++)
        own_setting_edit(&members->shared[i], EDIT_NONE, 0, NULL);
}
