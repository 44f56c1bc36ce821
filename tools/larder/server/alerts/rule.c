/* Follows each problem from one check to the next, and applies the rule of rule.h. */
#include "tools/larder/server/alerts/rule.h"

#include <stdcountof.h>

#include "common/base/json.h"
#include "common/base/json_writer.h"

static struct alert_entry *find_entry(struct alert_history *history, uint64_t id)
{
    for (size_t i = 0; i < history->count; i++)
        if (history->entries[i].problem.id == id)
            return &history->entries[i];
    return NULL;
}

static void add_entry(struct alert_history *history, struct alert_entry entry)
{
    if (history->count < countof(history->entries))
        history->entries[history->count++] = entry;
}

/* The times of the history must not lie in the future after the clock was set back. */
static uint64_t at_latest(uint64_t time_ms, uint64_t now_ms)
{
    return time_ms < now_ms ? time_ms : now_ms;
}

static void add_check(struct alert_history *history, const struct alert_check *check,
                      uint64_t now_ms)
{
    struct alert_history before = *history;
    history->count = 0;
    history->sent_ms = at_latest(history->sent_ms, now_ms);

    for (size_t i = 0; i < check->count; i++) {
        const struct alert_problem *problem = &check->problems[i];
        const struct alert_entry *known = find_entry(&before, problem->id);
        struct alert_entry entry = known ? *known : (struct alert_entry){.since_ms = now_ms};
        entry.problem = *problem;
        entry.is_found = true;
        entry.since_ms = at_latest(entry.since_ms, now_ms);
        add_entry(history, entry);
    }

    for (size_t i = 0; i < before.count; i++) {
        struct alert_entry entry = before.entries[i];
        if (find_entry(history, entry.problem.id))
            continue;

        entry.is_found = false;
        if (!check->is_complete)
            add_entry(history, entry);
        else if (entry.reported)
            history->has_ended = true;
    }
}

static bool is_due(const struct alert_entry *entry, uint64_t now_ms)
{
    return entry->is_found &&
           (entry->problem.is_urgent || now_ms - entry->since_ms >= ALERT_AFTER_MS);
}

static bool has_lasting_problem(const struct alert_history *history, uint64_t now_ms)
{
    for (size_t i = 0; i < history->count; i++)
        if (history->entries[i].reported || is_due(&history->entries[i], now_ms))
            return true;
    return false;
}

static void update_condition(struct alert_history *history, const struct alert_check *check,
                             uint64_t now_ms)
{
    if (check->is_well) {
        if (check->is_complete)
            history->condition = ALERT_WELL;
        return;
    }

    if (history->condition == ALERT_WELL) {
        history->condition = ALERT_UNWELL;
        history->unwell_since_ms = now_ms;
    }
    history->unwell_since_ms = at_latest(history->unwell_since_ms, now_ms);
    if (now_ms - history->unwell_since_ms >= ALERT_AFTER_MS && has_lasting_problem(history, now_ms))
        history->condition = ALERT_HEARTBEAT_STOPPED;
}

enum alert_event alert_rule_decide(struct alert_history *history, const struct alert_check *check,
                                   uint64_t now_ms)
{
    add_check(history, check, now_ms);
    update_condition(history, check, now_ms);

    size_t reported = 0, worse = 0, due = 0;
    for (size_t i = 0; i < history->count; i++) {
        const struct alert_entry *entry = &history->entries[i];
        reported += entry->reported != HEALTH_OK;
        worse += entry->is_found && entry->reported && entry->problem.effect > entry->reported;
        due += !entry->reported && is_due(entry, now_ms);
    }

    if (due || worse)
        return reported ? ALERT_WORSE : ALERT_BEGUN;
    if (history->has_ended && check->is_complete && reported == history->count)
        return reported ? ALERT_PARTLY_OVER : ALERT_OVER;
    if (reported && check->count && now_ms - history->sent_ms >= ALERT_REMINDER_MS)
        return ALERT_REMINDER;
    return ALERT_NOTHING;
}

void alert_rule_note_message(struct alert_history *history, uint64_t now_ms)
{
    for (size_t i = 0; i < history->count; i++) {
        struct alert_entry *entry = &history->entries[i];
        if (entry->is_found && entry->problem.effect > entry->reported)
            entry->reported = entry->problem.effect;
    }
    history->sent_ms = now_ms;
    history->has_ended = false;
}

bool alert_rule_allows_heartbeat(const struct alert_history *history)
{
    return history->condition != ALERT_HEARTBEAT_STOPPED;
}

/* --- The file --- */

void alert_history_write(const struct alert_history *history, struct buf *out)
{
    json_begin(out);
    json_put_uint(out, "sent_ms", history->sent_ms);
    json_put_bool(out, "heartbeat_stopped", history->condition == ALERT_HEARTBEAT_STOPPED);

    json_open_array(out, "reported");
    for (size_t i = 0; i < history->count; i++) {
        if (!history->entries[i].reported)
            continue;
        json_open_object(out, NULL);
        json_put_uint(out, "id", history->entries[i].problem.id);
        json_put_uint(out, "effect", history->entries[i].reported);
        json_close_object(out);
    }
    json_close_array(out);
    json_close_object(out);
}

void alert_history_read(struct alert_history *history, const struct json *json)
{
    const struct json *list = json_member(json, "reported");
    *history = (struct alert_history){.sent_ms = json_unsigned(json, "sent_ms")};
    if (json_bool(json_member(json, "heartbeat_stopped"), false))
        history->condition = ALERT_HEARTBEAT_STOPPED;

    for (size_t i = 0; i < json_count(list); i++) {
        uint64_t id = json_unsigned(json_item(list, i), "id");
        uint64_t effect = json_unsigned(json_item(list, i), "effect");
        if (effect <= HEALTH_ALL)
            add_entry(history, (struct alert_entry){.problem = {id, (enum health_effect)effect},
                                                    .reported = (enum health_effect)effect});
    }
}
