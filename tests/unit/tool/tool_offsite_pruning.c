/*
 * The rules that decide which lists of a copy stay. tool_offsite_night_rules.c has those for times.
 *
 * An expired list is deleted. A kept night keeps every file that was retired after it, whereas a
 * pinned night keeps only the files that it names.
 */
#include <stdlib.h>

#include "tests/unit/rows.h"
#include "tools/larder/offsite/job/prune_rules.h"

/* --- The period of --keep --- */

TEST(keep_is_zero_or_whole_days)
{
    static const struct {
        const char *name;
        uint64_t days;
        bool is_refused;
    } rows[] = {
        {"0", .days = 0},
        {"1d", .days = 1},
        {"25h", .days = 2},
        {"90d", .days = 90},
        {"30", .is_refused = true},
        {"6m", .is_refused = true},
        {"23h", .is_refused = true},
        {"40000d", .is_refused = true},
        {"ever", .is_refused = true},
    };

    FOR_EACH (row, rows) {
        uint64_t seconds = 0;
        const char *why = keep_parse(row->name, &seconds);
        ck_row((why != NULL) == row->is_refused);
        ck_row(seconds == row->days * KEEP_DAY_SECONDS);
    }
}

TEST(the_default_of_keep_covers_the_nights_that_exist)
{
    const uint64_t day_ms = NIGHT_DAY_MS, now_ms = 1000 * day_ms;
    const struct {
        const char *name;
        uint64_t oldest_ms, days;
    } rows[] = {
        {"no night", .days = 30},
        {"a recent night", now_ms - day_ms, .days = 30},
        {"an old night", now_ms - 90 * day_ms - 1000, .days = 91},
        {"a night in the future", now_ms + 90 * day_ms, .days = 30},
    };

    FOR_EACH (row, rows) {
        struct night oldest = night_of(row->oldest_ms, true);
        const struct nights nights = {.items = &oldest, .count = row->oldest_ms != 0};
        ck_row(keep_default(&nights, now_ms) == row->days * KEEP_DAY_SECONDS);
    }
}

/* --- The fates of lists --- */

enum entry_kind { NIGHT = 1, INCOMPLETE_NIGHT, CORRUPT_NIGHT, CHANGES, CHECKPOINT, HOLD };

struct judged_entry {
    enum entry_kind kind; /* A row ends at an entry without a kind. */
    int age_days;
    enum list_fate fate;
};

/* These are the last seven days that have a night, which stay unless --keep is 0. */
#define WEEK(fate)                                                                                 \
    {NIGHT, 6, fate}, {NIGHT, 5, fate}, {NIGHT, 4, fate}, {NIGHT, 3, fate}, {NIGHT, 2, fate},      \
        {NIGHT, 1, FATE_KEPT},                                                                     \
    {                                                                                              \
        NIGHT, 0, FATE_KEPT                                                                        \
    }

/* Together with WEEK, these leave no gap of more than eight days in the last thirty. */
#define MONTH {NIGHT, 22, FATE_KEPT}, {NIGHT, 14, FATE_KEPT}, WEEK(FATE_KEPT)

static const struct {
    const char *name;
    uint64_t keep_days;
    struct judged_entry entries[20];
} catalogs[] = {
    {"changes share the fate of their night",
     .keep_days = 30,
     {{NIGHT, 31, FATE_EXPIRED},
      {CHANGES, 29, FATE_EXPIRED},
      {NIGHT, 29, FATE_KEPT},
      {CHANGES, 29, FATE_KEPT},
      MONTH,
      {CHANGES, 0, FATE_KEPT}}},
    {"the last seven days outlast a short period",
     .keep_days = 1,
     {{NIGHT, 7, FATE_EXPIRED}, WEEK(FATE_PINNED)}},
    {"no period keeps two nights",
     .keep_days = 0,
     {{NIGHT, 0, FATE_EXPIRED},
      {CHANGES, 0, FATE_EXPIRED},
      {NIGHT, 0, FATE_KEPT},
      {CHANGES, 0, FATE_KEPT},
      {NIGHT, 0, FATE_KEPT}}},
    {"a failing job's attempts are thinned out, unless changes follow them",
     .keep_days = 30,
     {{INCOMPLETE_NIGHT, 9, FATE_KEPT},
      {INCOMPLETE_NIGHT, 9, FATE_EXPIRED},
      {INCOMPLETE_NIGHT, 9, FATE_KEPT},
      {CHANGES, 9, FATE_KEPT},
      {INCOMPLETE_NIGHT, 9, FATE_KEPT},
      WEEK(FATE_KEPT)}},
    {"a single old night", .keep_days = 0, {{NIGHT, 900, FATE_KEPT}}},
    {"an unfinished first copy",
     .keep_days = 0,
     {{CHANGES, 900, FATE_KEPT}, {CHANGES, 900, FATE_KEPT}}},
    {"the first night replaces its own changes",
     .keep_days = 30,
     {{CHANGES, 0, FATE_EXPIRED}, {NIGHT, 0, FATE_KEPT}}},
    {"the last complete night outlasts incomplete ones",
     .keep_days = 0,
     {{NIGHT, 5, FATE_EXPIRED},
      {NIGHT, 4, FATE_PINNED},
      {CHANGES, 4, FATE_PINNED},
      {INCOMPLETE_NIGHT, 3, FATE_EXPIRED},
      {INCOMPLETE_NIGHT, 2, FATE_KEPT},
      {INCOMPLETE_NIGHT, 1, FATE_KEPT}}},
    {"a corrupt night displaces no other",
     .keep_days = 0,
     {{NIGHT, 4, FATE_EXPIRED},
      {NIGHT, 3, FATE_KEPT},
      {CORRUPT_NIGHT, 2, FATE_KEPT},
      {NIGHT, 1, FATE_KEPT},
      {CORRUPT_NIGHT, 0, FATE_KEPT}}},
    {"a corrupt night is not the last complete one",
     .keep_days = 0,
     {{NIGHT, 4, FATE_PINNED},
      {CORRUPT_NIGHT, 3, FATE_PINNED},
      {INCOMPLETE_NIGHT, 2, FATE_KEPT},
      {INCOMPLETE_NIGHT, 1, FATE_KEPT}}},
    {"a hold pins its night and its changes, and no other",
     .keep_days = 30,
     {{NIGHT, 92, FATE_EXPIRED},
      {NIGHT, 91, FATE_PINNED},
      {CHANGES, 91, FATE_PINNED},
      {HOLD, .fate = FATE_PINNED},
      {CHANGES, 91, FATE_PINNED},
      {NIGHT, 90, FATE_EXPIRED},
      MONTH}},
    {"a hold pins an unfinished first copy",
     .keep_days = 0,
     {{CHANGES, 1, FATE_PINNED}, {HOLD, .fate = FATE_PINNED}, {NIGHT, 0, FATE_KEPT}}},
    {"a held night within the period is simply kept",
     .keep_days = 30,
     {{NIGHT, 10, FATE_KEPT}, {HOLD, .fate = FATE_KEPT}, WEEK(FATE_KEPT)}},
    {"a night from the future does not stop the pruning",
     .keep_days = 30,
     {{NIGHT, -900, FATE_PINNED}, {NIGHT, 31, FATE_EXPIRED}, MONTH}},
    {"the nights of a clock that was behind do not expire at once",
     .keep_days = 30,
     {MONTH,
      {NIGHT, 367, FATE_KEPT},
      {NIGHT, 366, FATE_KEPT},
      {NIGHT, 365, FATE_KEPT},
      {NIGHT, 0, FATE_KEPT}}},
    {"the nights of a clock that was behind expire in their turn",
     .keep_days = 30,
     {{NIGHT, 365, FATE_EXPIRED}, MONTH}},
    {"the clock is far behind now",
     .keep_days = 30,
     {{NIGHT, -900, FATE_PINNED},
      {NIGHT, -908, FATE_KEPT},
      {NIGHT, -916, FATE_KEPT},
      {NIGHT, -924, FATE_KEPT},
      {NIGHT, -932, FATE_KEPT},
      {NIGHT, 0, FATE_KEPT}}},
    {"a clock that is a year ahead ages the nights by eight days",
     .keep_days = 30,
     {{NIGHT, 388, FATE_EXPIRED},
      {NIGHT, 386, FATE_KEPT},
      {NIGHT, 379, FATE_KEPT},
      {NIGHT, 371, FATE_KEPT},
      {NIGHT, 370, FATE_KEPT},
      {NIGHT, 369, FATE_KEPT},
      {NIGHT, 368, FATE_KEPT},
      {NIGHT, 367, FATE_KEPT},
      {NIGHT, 366, FATE_KEPT},
      {NIGHT, 365, FATE_KEPT},
      {NIGHT, 0, FATE_KEPT}}},
    {"the gaps alone let nothing expire",
     .keep_days = 10,
     {{NIGHT, 9, FATE_KEPT}, {NIGHT, 365, FATE_EXPIRED}, {NIGHT, 8, FATE_KEPT}, WEEK(FATE_KEPT)}},
    {"incomplete nights let nothing expire",
     .keep_days = 3,
     {{NIGHT, 9, FATE_KEPT},
      {NIGHT, 8, FATE_KEPT},
      {INCOMPLETE_NIGHT, 7, FATE_KEPT},
      {INCOMPLETE_NIGHT, 6, FATE_KEPT},
      {INCOMPLETE_NIGHT, 5, FATE_KEPT},
      {INCOMPLETE_NIGHT, 4, FATE_KEPT},
      {INCOMPLETE_NIGHT, 3, FATE_KEPT},
      {INCOMPLETE_NIGHT, 2, FATE_KEPT},
      {INCOMPLETE_NIGHT, 1, FATE_KEPT},
      {INCOMPLETE_NIGHT, 0, FATE_KEPT}}},
};

static struct catalog catalog_of(const struct judged_entry *entries, uint64_t now_ms)
{
    static const enum list_kind kinds[] = {
        [NIGHT] = LIST_NIGHT,         [INCOMPLETE_NIGHT] = LIST_INCOMPLETE_NIGHT,
        [CORRUPT_NIGHT] = LIST_NIGHT, [CHANGES] = LIST_CHANGES,
        [CHECKPOINT] = LIST_CHANGES,  [HOLD] = LIST_HOLD};
    struct catalog catalog = {};
    uint32_t number = 0;
    for (; entries->kind; entries++) {
        number += entries->kind != HOLD;
        const struct catalog_entry entry = {
            .number = number,
            .kind = kinds[entries->kind],
            .time_ms = (uint64_t)((int64_t)now_ms - (int64_t)entries->age_days * NIGHT_DAY_MS),
            .is_corrupt = entries->kind == CORRUPT_NIGHT,
            .is_checkpoint = entries->kind == CHECKPOINT};
        catalog_add(&catalog, &entry);
    }
    return catalog;
}

TEST(each_list_has_its_fate)
{
    const uint64_t now_ms = 1000 * (uint64_t)NIGHT_DAY_MS;

    FOR_EACH (row, catalogs) {
        struct catalog catalog = catalog_of(row->entries, now_ms);
        enum list_fate *fates =
            prune_rules_judge(&catalog, now_ms, row->keep_days * KEEP_DAY_SECONDS);
        ck_assert_ptr_nonnull(fates);

        for (size_t i = 0; i < catalog.count; i++)
            ck_assert_msg(fates[i] == row->entries[i].fate, "row '%s': entry %zu has the fate %d",
                          row->name, i, (int)fates[i]);
        free(fates);
        catalog_free(&catalog);
    }
}

#define STAYS(kind)   {kind, 0, FATE_PINNED}
#define EXPIRES(kind) {kind, 0, FATE_EXPIRED}

TEST(a_full_target_loses_only_checkpoints_unless_the_user_gives_up_the_rounds)
{
    static const struct {
        const char *name;
        bool gives_up_rounds;
        struct judged_entry entries[8];
    } rows[] = {
        {"a failed night", .entries = {STAYS(NIGHT), EXPIRES(CHECKPOINT), EXPIRES(CHECKPOINT)}},
        {"an unfinished first copy", .entries = {EXPIRES(CHECKPOINT)}},
        {"an earlier failure",
         .entries = {STAYS(NIGHT), EXPIRES(CHECKPOINT), STAYS(INCOMPLETE_NIGHT)}},
        {"rounds", .entries = {STAYS(NIGHT), STAYS(CHANGES), EXPIRES(CHECKPOINT)}},
        {"a round after a checkpoint",
         .entries = {STAYS(NIGHT), STAYS(CHECKPOINT), STAYS(CHANGES)}},
        {"a held checkpoint",
         .entries = {STAYS(NIGHT), STAYS(CHECKPOINT), STAYS(HOLD), EXPIRES(CHECKPOINT)}},
        {"rounds that are given up",
         .gives_up_rounds = true,
         {STAYS(NIGHT), EXPIRES(CHANGES), STAYS(NIGHT), EXPIRES(CHANGES)}},
        {"held rounds",
         .gives_up_rounds = true,
         {STAYS(NIGHT), STAYS(CHANGES), STAYS(CHANGES), STAYS(HOLD)}},
    };

    FOR_EACH (row, rows) {
        struct catalog catalog = catalog_of(row->entries, NIGHT_DAY_MS);
        enum list_fate *fates = prune_rules_judge_full(&catalog, row->gives_up_rounds);
        ck_assert_ptr_nonnull(fates);

        for (size_t i = 0; i < catalog.count; i++)
            ck_row(fates[i] == row->entries[i].fate);
        free(fates);
        catalog_free(&catalog);
    }
}

int main(void)
{
    return run_tests();
}
