/*
 * A setting of the store follows its latest edit (edit_rule.h).
 *
 * A "line" is the value that a machine's configuration gives. The "stored" edit is the roster's,
 * which all machines share, and a "pending" edit is one that a machine has yet to put there.
 */
#include <stdlib.h>
#include <string.h>

#include "tests/unit/rows.h"
#include "tools/larder/server/settings/edit_rule.h"

enum { EARLIER = 10, LATER = 20, NOW = 30, FUTURE = 40 };

static bool is_same(const char *a, const char *b)
{
    return a && b ? strcmp(a, b) == 0 : a == b;
}

TEST(the_latest_edit_counts)
{
    const struct edit line = {EDIT_LINE, EARLIER, "a"}, command = {EDIT_COMMAND, EARLIER, "a"};
    const struct edit deletion = {EDIT_DELETION, LATER, NULL};
    const struct edit set = {EDIT_COMMAND, LATER, "b"}, unset = {EDIT_COMMAND, LATER, NULL};
    const struct {
        const char *name;
        const char *expected; /* The value in force, or NULL for the default. */
        struct edit_facts facts;
    } rows[] = {
        {"nothing", NULL, {.line = NULL}},
        {"a value of an earlier release", "a", {.stored.value = "a"}},
        {"a new line", "b", {.stored = command, .line = "b"}},
        {"a changed line", "c", {.stored = command, .last_line = "b", .line = "c"}},
        {"an emptied line", "", {.stored = line, .last_line = "a", .line = ""}},
        {"a reboot with an old line", "a", {.stored = line, .last_line = "b", .line = "b"}},
        {"a reboot after unset",
         NULL,
         {.stored = {EDIT_COMMAND, EARLIER, NULL}, .last_line = "b", .line = "b"}},
        {"a join with another line", "a", {.stored = line, .line = "b", .only_records = true}},
        {"a join with the only line", NULL, {.line = "b", .only_records = true}},
        {"a lost system disk", "a", {.stored = line, .last_line = "a", .only_records = true}},

        {"the last line is deleted", NULL, {.stored = line, .last_line = "a"}},
        {"an overridden line is deleted", "a", {.stored = line, .last_line = "b"}},
        {"another machine has a line",
         "a",
         {.stored = line, .last_line = "a", .has_other_line = true}},
        {"that line has gone meanwhile", NULL, {.stored = line, .pending = deletion}},
        {"a remembered setting", "a", {.stored = line, .last_line = "a", .is_remembered = true}},
        {"a deletion after set", "a", {.stored = command, .last_line = "a"}},
        {"a deletion after set, without a roster", "a", {.pending = command, .last_line = "a"}},
        {"a deletion without a roster", NULL, {.pending = line, .last_line = "a"}},
        {"a set that the deletion had not seen", "a", {.stored = command, .pending = deletion}},

        {"set", "b", {.stored = line, .command = set}},
        {"unset", NULL, {.stored = command, .command = unset}},
        {"unset despite lines", NULL, {.stored = line, .command = unset, .has_other_line = true}},
        {"a set that waited during a later one",
         "c",
         {.stored = {EDIT_COMMAND, LATER + 1, "c"}, .command = set}},
        {"a set that waited during a later line",
         "c",
         {.stored = {EDIT_LINE, LATER + 1, "c"}, .command = set}},
        {"a set that waited during a later one, without a roster",
         "b",
         {.pending = set, .command = command}},
        {"a set that waited for a start with a new line",
         "b",
         {.pending = {EDIT_LINE, NOW, "c"}, .command = set}},

        {"a later pending edit", "b", {.stored = line, .pending = {EDIT_LINE, LATER, "b"}}},
        {"an earlier pending edit", "b", {.stored = {EDIT_LINE, LATER, "b"}, .pending = command}},
        {"a tie", "b", {.stored = {EDIT_LINE, EARLIER, "b"}, .pending = line}},
        {"a clock that is behind", "b", {.stored = {EDIT_COMMAND, FUTURE, "a"}, .line = "b"}},
    };

    FOR_EACH (row, rows) {
        struct edit_facts facts = row->facts;
        facts.now_ms = NOW;
        ck_row(is_same(edit_rule_decide(&facts).latest.value, row->expected));
    }
}

/* --- Random histories of three machines, whose clocks are wrong --- */

enum { MACHINES = 3, HISTORIES = 2000, STEPS = 40 };

static unsigned seed = 1;

static unsigned random_below(unsigned limit)
{
    return (unsigned)rand_r(&seed) % limit;
}

static const char *random_value(void)
{
    static const char *const values[] = {NULL, "a", "b", "c"};
    return values[random_below(ROW_COUNT(values))];
}

struct store {
    bool is_remembered;
    struct edit stored;
    const char *lines[MACHINES];

    /* What the manual promises. */
    const char *expected;
    bool is_from_command;
};

static bool has_other_line(const struct store *store, size_t machine)
{
    for (size_t i = 0; i < MACHINES; i++)
        if (i != machine && store->lines[i] && store->lines[i] == store->stored.value)
            return true;
    return false;
}

/* Has a machine decide, and tell the roster. Returns the pending edit that it had. */
static struct edit decide(struct store *store, size_t machine, struct edit_facts facts)
{
    facts.stored = store->stored;
    facts.is_remembered = store->is_remembered;
    facts.has_other_line = has_other_line(store, machine);
    facts.now_ms = random_below(1000);

    struct edit_verdict verdict = edit_rule_decide(&facts);
    store->stored = verdict.latest;
    return verdict.pending;
}

static struct edit restart(struct store *store, size_t machine, const char *line, bool is_first)
{
    const char *last_line = store->lines[machine];
    store->lines[machine] = line;

    bool resets = !line && last_line && last_line == store->expected && !store->is_remembered &&
                  !store->is_from_command && !has_other_line(store, machine);
    if (!is_first && (resets || (line && line != last_line))) {
        store->expected = line;
        store->is_from_command = false;
    }
    return decide(
        store, machine,
        (struct edit_facts){.last_line = last_line, .line = line, .only_records = is_first});
}

static struct edit command(struct store *store, size_t machine, const char *value)
{
    store->expected = value;
    store->is_from_command = true;

    uint64_t time_ms = edit_rule_date(random_below(1000), store->stored.time_ms);
    return decide(store, machine, (struct edit_facts){.command = {EDIT_COMMAND, time_ms, value}});
}

TEST(only_an_edit_changes_the_value)
{
    for (int history = 0; history < HISTORIES; history++) {
        struct store store = {.is_remembered = random_below(2)};
        struct edit published[MACHINES] = {};

        for (int step = 0; step < STEPS; step++) {
            size_t machine = random_below(MACHINES);
            struct edit edit = {.kind = EDIT_NONE};
            switch (random_below(5)) {
            case 0: /* A reboot. */
                edit = restart(&store, machine, store.lines[machine], false);
                break;
            case 1: /* An edit of the configuration. */
                edit = restart(&store, machine, random_value(), false);
                break;
            case 2: /* A new machine takes the place of this one. */
                edit = restart(&store, machine, random_value(), true);
                break;
            case 3:
                edit = command(&store, machine, random_value());
                break;
            default: /* After a crash, the record still has an edit that the roster has received. */
                (void)decide(&store, machine, (struct edit_facts){.pending = published[machine]});

                /* The request for that edit may still be there too. */
                if (published[machine].kind == EDIT_COMMAND)
                    (void)decide(&store, machine,
                                 (struct edit_facts){.command = published[machine]});
                break;
            }

            if (edit.kind != EDIT_NONE && edit.time_ms == store.stored.time_ms)
                published[machine] = edit;
            if (!is_same(store.stored.value, store.expected))
                ck_abort_msg("history %d has the wrong value after step %d", history, step);
        }
    }
}

int main(void)
{
    return run_tests();
}
