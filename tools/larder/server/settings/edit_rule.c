/* Decides which edit of a setting counts, by the numbered rules in edit_rule.h. */
#include "tools/larder/server/settings/edit_rule.h"

#include <string.h>

uint64_t edit_rule_date(uint64_t now_ms, uint64_t latest_ms)
{
    return now_ms > latest_ms ? now_ms : latest_ms + 1;
}

static bool is_later(const struct edit *edit, const struct edit *other)
{
    return edit->kind != EDIT_NONE && (other->kind == EDIT_NONE || edit->time_ms > other->time_ms);
}

static bool has_new_command(const struct edit_facts *facts)
{
    const struct edit *command = &facts->command, *pending = &facts->pending;
    return is_later(command, &facts->stored) &&
           (pending->kind != EDIT_COMMAND || is_later(command, pending));
}

/* Returns the edit that the facts show to be new. Its kind is EDIT_NONE if there is none. */
static struct edit find_new_edit(const struct edit_facts *facts, const struct edit *latest)
{
    const char *line = facts->line, *last_line = facts->last_line;
    uint64_t time_ms = edit_rule_date(facts->now_ms, latest->time_ms);
    if (has_new_command(facts))
        return facts->command;
    if (facts->only_records)
        return (struct edit){.kind = EDIT_NONE};

    if (line && (!last_line || strcmp(line, last_line) != 0))
        return (struct edit){EDIT_LINE, time_ms, line};

    bool was_in_force = last_line && latest->value && strcmp(last_line, latest->value) == 0;
    if (!line && was_in_force && !facts->is_remembered && latest->kind != EDIT_COMMAND)
        return (struct edit){EDIT_DELETION, time_ms, NULL};
    return (struct edit){.kind = EDIT_NONE};
}

struct edit_verdict edit_rule_decide(const struct edit_facts *facts)
{
    const struct edit *stored = &facts->stored;
    struct edit edit =
        find_new_edit(facts, is_later(&facts->pending, stored) ? &facts->pending : stored);
    struct edit_verdict verdict = {.is_new = edit.kind != EDIT_NONE};
    verdict.pending = verdict.is_new ? edit : facts->pending;

    /* A deletion is judged again with each new roster, because the one that a start has may be out
     * of date. If all machines delete their lines at once, the last to tell the roster decides. */
    bool is_void = verdict.pending.kind == EDIT_DELETION &&
                   (facts->has_other_line || stored->kind == EDIT_COMMAND);
    verdict.is_own = !is_void && is_later(&verdict.pending, stored);
    verdict.latest = verdict.is_own ? verdict.pending : *stored;
    return verdict;
}
