/*
 * Decides when the store sends an alert. It has no I/O, and every time is a Unix time.
 *
 * 1. A problem is *due* once each check has found it for five minutes, or at once if it is urgent.
 *    Each problem has its own clock, so machines that restart in turn cause no message.
 * 2. A message describes all problems of the latest check, which are *reported* from then on.
 * 3. A message is sent if a problem that is not reported is due, if the effect of a reported
 *    problem gets worse, and a day after the last message.
 * 4. A message is also sent if a reported problem has ended. It waits while there is a problem that
 *    is not due yet, because that may be the same trouble in another form.
 * 5. An incomplete check ends no problem, and restarts no clock. But a problem becomes due or
 *    reported only in a check that finds it.
 * 6. The heartbeat stops if the store has been unwell for five minutes, and a problem is due or
 *    reported. The first condition has its own clock, because a harmless warning may last forever.
 *    The heartbeat resumes only when a complete check finds the store well.
 */
#pragma once

#include "common/protocol/problems.h"

enum {
    ALERT_PROBLEMS_MAX = 64,
    ALERT_AFTER_MS = 5 * 60 * 1000,
    ALERT_REMINDER_MS = 24 * 60 * 60 * 1000
};

struct alert_problem {
    uint64_t id; /* This is equal in all checks that find the problem. */
    enum health_effect effect;
    bool is_urgent;
};

/* What one check has found. */
struct alert_check {
    struct alert_problem problems[ALERT_PROBLEMS_MAX];
    size_t count;
    bool is_complete;
    bool is_well; /* `larder status` would exit with 0, and no backup is in trouble. */
};

struct alert_entry {
    struct alert_problem problem;
    uint64_t since_ms;
    enum health_effect reported; /* The worst effect that was reported, or HEALTH_OK. */
    bool is_found;               /* The latest check has found it. */
};

enum alert_condition { ALERT_WELL, ALERT_UNWELL, ALERT_HEARTBEAT_STOPPED };

/* What the checks so far have found. It is zeroed at first. */
struct alert_history {
    struct alert_entry entries[2 * ALERT_PROBLEMS_MAX];
    size_t count;
    uint64_t sent_ms; /* When the last message was due. */
    bool has_ended;   /* A reported problem has ended since then. */

    enum alert_condition condition;
    uint64_t unwell_since_ms;
};

enum alert_event {
    ALERT_NOTHING,
    ALERT_BEGUN,
    ALERT_WORSE,
    ALERT_REMINDER,
    ALERT_PARTLY_OVER,
    ALERT_OVER
};

/* Adds a check to the history, and returns the message that is due. */
enum alert_event alert_rule_decide(struct alert_history *history, const struct alert_check *check,
                                   uint64_t now_ms);
/* Notes that this message has been taken care of. */
void alert_rule_note_message(struct alert_history *history, uint64_t now_ms);
[[nodiscard]] bool alert_rule_allows_heartbeat(const struct alert_history *history);

/* These write and read the reported problems, so that a restart neither repeats a message nor
 * forgets to say that a problem is over. They also keep a stopped heartbeat stopped. The reader
 * accepts NULL. */
void alert_history_write(const struct alert_history *history, struct buf *out);
void alert_history_read(struct alert_history *history, const struct json *json);
