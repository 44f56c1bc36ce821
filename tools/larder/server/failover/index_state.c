/* The transitions between the states of an index. See index_state.h. */
#include "tools/larder/server/failover/index_state.h"

#include <assert.h>
#include <stdcountof.h>
#include <string.h>

#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/network/addresses.h"

enum event { GIVE_UP, LOSE, TAKE_OVER, RECOVER, BEGIN_LOG, BEGIN_COPY, CANCEL_COPY, NEW_ROSTER };

enum {
    IN_LOG = INDEX_STATE_OWN | INDEX_STATE_COPY,
    NOT_LOST = INDEX_STATE_DETACHED | IN_LOG,
    REBUILDING = INDEX_STATE_LOST | INDEX_STATE_TAKING_OVER
};

/* An event either leaves the state as it is, or changes it as one of these rows says. `from` and
 * `to` are sets of states. A new log or a copy never ends a rebuild, and a roster never starts
 * one. */
static const struct {
    enum event event;
    unsigned from, to;
} transitions[] = {
    {GIVE_UP, NOT_LOST, INDEX_STATE_LOST | INDEX_STATE_DETACHED},
    {LOSE, NOT_LOST, INDEX_STATE_LOST},
    {TAKE_OVER, INDEX_STATE_DETACHED, INDEX_STATE_TAKING_OVER},
    {RECOVER, REBUILDING, NOT_LOST},
    {BEGIN_LOG, NOT_LOST, INDEX_STATE_OWN},
    {BEGIN_COPY, NOT_LOST, INDEX_STATE_COPY},
    {CANCEL_COPY, INDEX_STATE_COPY, INDEX_STATE_DETACHED},
    {NEW_ROSTER, IN_LOG, INDEX_STATE_DETACHED | INDEX_STATE_OWN},
    {NEW_ROSTER, INDEX_STATE_DETACHED, IN_LOG},
    {NEW_ROSTER, REBUILDING, INDEX_STATE_LOST | NOT_LOST},
};

bool index_state_is_in_log(const struct membership *members)
{
    return members->roster && members->index_log == members->roster->log;
}

enum index_state index_state_of(const struct membership *members)
{
    if (members->takes_over)
        return INDEX_STATE_TAKING_OVER;
    if (members->needs_rebuild)
        return INDEX_STATE_LOST;
    bool is_detached =
        members->roster ? !members->index_log || !index_state_is_in_log(members) : members->joined;
    if (is_detached)
        return INDEX_STATE_DETACHED;
    return members->index_is_copy ? INDEX_STATE_COPY : INDEX_STATE_OWN;
}

/* Asserts that the table allows the change that was just made. Only TAKE_OVER and CANCEL_COPY
 * restrict the state before them, and their callers have just established it. So no stored
 * record and no roster can cause an abort. */
static void check_transition(const struct membership *members, enum event event,
                             enum index_state from)
{
    enum index_state to = index_state_of(members);
    bool is_allowed = to == from;
    for (size_t i = 0; i < countof(transitions); i++)
        is_allowed |=
            transitions[i].event == event && transitions[i].from & from && transitions[i].to & to;
    assert(is_allowed);
}

/* --- Losing and rebuilding the index --- */

void index_state_give_up(struct membership *members)
{
    enum index_state from = index_state_of(members);
    members->needs_rebuild |= role_of(members) == ROLE_SOLE;
    members->index_log = 0;
    members->seat.address[0] = 0;
    check_transition(members, GIVE_UP, from);
}

void index_state_set_lost(struct membership *members, bool is_lost)
{
    enum index_state from = index_state_of(members);
    members->needs_rebuild = is_lost;
    check_transition(members, is_lost ? LOSE : RECOVER, from);
}

void index_state_take_over(struct membership *members)
{
    enum index_state from = index_state_of(members);
    members->joined = false;
    members->needs_rebuild = members->takes_over = true;
    check_transition(members, TAKE_OVER, from);
}

void index_state_finish_rebuild(struct membership *members)
{
    enum index_state from = index_state_of(members);
    members->needs_rebuild = members->takes_over = false;
    check_transition(members, RECOVER, from);
}

/* --- Entering a log --- */

void index_state_begin_log(struct membership *members, struct roster *roster, uint64_t log)
{
    enum index_state from = index_state_of(members);
    members->roster = roster;
    members->index_log = roster->log = log;
    members->index_is_copy = false;
    check_transition(members, BEGIN_LOG, from);
}

void index_state_begin_copy(struct membership *members)
{
    enum index_state from = index_state_of(members);
    members->index_log = members->roster->log;
    members->index_is_copy = true;
    check_transition(members, BEGIN_COPY, from);
}

void index_state_cancel_copy(struct membership *members)
{
    enum index_state from = index_state_of(members);
    members->index_log = 0;
    check_transition(members, CANCEL_COPY, from);
}

/* --- Following the roster --- */

/* Decides whether a takeover continues under the record's new roster. It does if no cluster has
 * formed, and this machine can listen at the sole master's address. The machine then takes the
 * founder's place in the roster. Otherwise it joins like any other. */
static void reconsider_takeover(struct membership *members)
{
    struct roster *roster = members->roster;
    struct roster_machine *founder = roster_find(roster, roster->founder);
    char host[NETWORK_HOST_SIZE];
    bool can_take_over = false;
    if (!roster_is_clustered(roster)) {
        unsigned port = addresses_split(founder->address, host);
        can_take_over = network_check_port(host, port) == 0;
    }
    if (!can_take_over) {
        members->takes_over = false;
        members->joined = true;
        return;
    }

    memcpy(founder->id, members->machine, sizeof founder->id);
    memcpy(roster->founder, members->machine, sizeof roster->founder);
}

/* Sets `machine->absence` if the roster `next` shows that the store has changed without this
 * machine. Call it before `next` replaces the record's roster.
 *
 * A machine that runs a master is outranked by a new log to which its index does not belong. Other
 * machines were left out if they have missed the beginning of a log. A machine that keeps up sees a
 * new log begin with forming, or after a dissolution. Losing a seat also counts as being left
 * out. */
static void note_absence(struct machine *machine, const struct roster *next)
{
    const struct membership *members = machine->members;
    const struct roster *old = members->roster;
    bool is_new_log = (!old || old->log != next->log) && members->index_log != next->log;
    bool has_kept_up =
        !old || machine->is_new || old->mode == ROSTER_DISSOLVING || next->mode == ROSTER_FORMING;
    bool has_lost_seat = next->mode == ROSTER_CLUSTER && roster_has_seat(old, members->machine) &&
                         !roster_has_seat(next, members->machine);

    if (is_new_log && role_of(members) != ROLE_VOLUMES)
        machine->absence = ABSENCE_OUTRANKED;
    else if (machine->absence == ABSENCE_NONE && ((is_new_log && !has_kept_up) || has_lost_seat))
        machine->absence = ABSENCE_LEFT_OUT;
}

/* The index of a sole master stays valid when that machine begins to form a cluster. In every other
 * case, a new log means that the index must be fetched again (services.c). That includes a founder
 * that first hears of its cluster when it is complete, because its index is then from a
 * snapshot. */
void index_state_follow_roster(struct machine *machine, struct roster *roster)
{
    struct membership *members = machine->members;
    enum index_state from = index_state_of(members);

    bool keeps_index = role_of(members) == ROLE_SOLE && !members->needs_rebuild &&
                       !roster_is_clustered(roster) &&
                       strcmp(roster->founder, members->machine) == 0;
    if (keeps_index) {
        members->index_log = roster->log;
        members->index_is_copy = false;
    }

    if (!members->needs_rebuild)
        note_absence(machine, roster);
    roster_free(members->roster);
    members->roster = roster;

    if (members->takes_over)
        reconsider_takeover(members);

    /* Only a sole master rebuilds its index. Any other master fetches one from its cluster. */
    if (role_of(members) != ROLE_SOLE)
        members->needs_rebuild = false;

    check_transition(members, NEW_ROSTER, from);
}
