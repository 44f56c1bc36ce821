/*
 * Tests what `larder disk` and `larder join` say after a refill, which is the repair that gives a
 * new or replaced disk its replicas. The store keeps three replicas, and the command runs on the
 * machine "a".
 */
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/commands/machine/disks/refill.h"
#include "tools/larder/server/disks/membership.h"
#include "tools/larder/terminal/output_observer.h"

#define LATER "The store adds them as soon as another machine returns or joins.\n"

static struct buf said = {};

static void record_output(enum output_kind kind, const char *text)
{
    ck_assert_int_eq(kind, OUTPUT_RESULT);
    buf_adds(&said, text);
}

static struct listed_volume volume_at(const char *address, enum volume_state state)
{
    return (struct listed_volume){.address = address,
                                  .now = {.state = state, .state_text = volume_state_text(state)}};
}

TEST(the_command_says_why_replicas_are_still_missing)
{
    static const struct {
        const char *name;
        size_t machines;
        enum volume_state third; /* The state of the third machine's volume. */
        struct status_census census;
        const char *expected;
    } rows[] = {
        {.name = "all machines are present",
         .machines = 3,
         .third = VOLUME_UP,
         .census = {.whole = true},
         .expected = ""},
        {.name = "a machine is down",
         .machines = 3,
         .third = VOLUME_DOWN,
         .census = {.whole = true, .below = 1},
         .expected = "Objects still lack replicas, because c:3001 is down.\n" LATER},
        {.name = "a machine is down, but no replica is missing",
         .machines = 3,
         .third = VOLUME_DOWN,
         .census = {.whole = true},
         .expected = ""},
        {.name = "a machine is down, and the count is incomplete",
         .machines = 3,
         .third = VOLUME_DOWN,
         .census = {.whole = false},
         .expected = "Objects still lack replicas, because c:3001 is down.\n" LATER},
        {.name = "the third machine was given up",
         .machines = 2,
         .census = {.whole = true, .own_below = 1},
         .expected = "Objects still lack replicas, because the store has too few disks.\n" LATER},
    };
    static struct membership members = {.host = "a"};
    static struct job job = {.survey.members = &members, .store.status.replicas = 3};
    output_observe(record_output);

    FOR_EACH (row, rows) {
        struct listed_volume volumes[] = {volume_at("a:3001", VOLUME_UP),
                                          volume_at("b:3001", VOLUME_UP),
                                          volume_at("c:3001", row->third)};
        job.store.volumes = (struct volume_list){.items = volumes, .count = row->machines};
        job.store.status.census = row->census;
        buf_clear(&said);

        refill_say_rest(&job);

        ck_row(strcmp(buf_text(&said), row->expected) == 0);
    }
    buf_free(&said);
}

int main(void)
{
    return run_tests();
}
