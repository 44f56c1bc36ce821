/*
 * What a rebuild makes of quarantined files, and which of them stay uncertain.
 *
 * A rebuild computes a key's record from the files on the volumes. A quarantined file is a replica
 * that its volume found corrupt. It is "needed" if its version is known not to have been deleted.
 * An earlier release did not record that, so its files stay uncertain unless the record explains
 * them. A generation is the number of a version. A tombstone records that all generations up to its
 * own are deleted. Garbage is the list of files that the master will remove.
 *
 * From resolve_fixture.h, `group` holds the files that were found of the key, and resolve_key()
 * puts its result into `got`. add_copy() adds an intact replica, and add_mark() another file.
 */
#include "tests/unit/tool/resolve_fixture.h"

#include "tests/unit/rows.h"
#include "tools/larder/recovery/uncertain.h"

enum { STORE_VOLUMES = 3, REPLICAS = 2, OTHER_VOLUME = 0, QUARANTINING_VOLUME = 1 };

static void setup(void)
{
    begin_key("/key");
}

/* One volume has a quarantined file of generation 500, which was written at the time 500. Another
 * volume may have a replica or a tombstone. */
static const struct row {
    const char *name;
    bool is_needed;
    struct {
        bool exists;
        uint64_t generation, modified;
    } replica;
    uint64_t tombstone; /* The tombstone's generation, or 0 if there is no tombstone. */
    struct {
        bool is_live;
        uint64_t generation;
        unsigned garbage;  /* The number of garbage files. */
        bool is_lost;      /* The record lists the quarantined version, which cannot be read. */
        bool is_reported;  /* The result says that the newest version is in quarantine. */
        bool is_explained; /* The record has generation 500 or a later one, or lists garbage. */
    } expected;
} rows[] = {
    {.name = "a needed file alone",
     .is_needed = true,
     .expected = {.is_live = true,
                  .generation = 500,
                  .is_lost = true,
                  .is_reported = true,
                  .is_explained = true}},
    {.name = "a needed file keeps an overwritten object from returning",
     .is_needed = true,
     .replica = {.exists = true, .generation = 0, .modified = 100},
     .expected = {.is_live = true,
                  .generation = 500,
                  .garbage = 1,
                  .is_lost = true,
                  .is_reported = true,
                  .is_explained = true}},
    {.name = "a needed file may complete a replica of its generation",
     .is_needed = true,
     .replica = {.exists = true, .generation = 500, .modified = 500},
     .expected = {.is_live = true, .generation = 500, .is_explained = true}},
    {.name = "a needed file was overwritten",
     .is_needed = true,
     .replica = {.exists = true, .generation = 700, .modified = 700},
     .expected = {.is_live = true, .generation = 700, .garbage = 1, .is_explained = true}},
    {.name = "a needed file of a key that may have started again",
     .is_needed = true,
     .replica = {.exists = true, .generation = 0, .modified = 900},
     .expected = {.is_live = true, .generation = 0}},
    {.name = "a needed file was deleted while its volume was down",
     .is_needed = true,
     .tombstone = 500,
     .expected = {.is_live = false, .garbage = 1, .is_explained = true}},
    {.name = "a needed file follows the deletion of an earlier object",
     .is_needed = true,
     .tombstone = 300,
     .expected = {.is_live = true,
                  .generation = 500,
                  .is_lost = true,
                  .is_reported = true,
                  .is_explained = true}},

    /* An earlier release has quarantined these files. */
    {.name = "an unmarked file alone",
     .is_needed = false,
     .expected = {.is_live = false, .is_reported = true}},
    {.name = "an unmarked file and an older replica",
     .is_needed = false,
     .replica = {.exists = true, .generation = 0, .modified = 100},
     .expected = {.is_live = true, .generation = 0, .is_reported = true}},
    {.name = "an unmarked file and a replica of its generation",
     .is_needed = false,
     .replica = {.exists = true, .generation = 500, .modified = 500},
     .expected = {.is_live = true, .generation = 500, .garbage = 1, .is_explained = true}},
    {.name = "an unmarked file was overwritten",
     .is_needed = false,
     .replica = {.exists = true, .generation = 700, .modified = 700},
     .expected = {.is_live = true, .generation = 700, .garbage = 1, .is_explained = true}},
    {.name = "an unmarked file of a key that may have started again",
     .is_needed = false,
     .replica = {.exists = true, .generation = 0, .modified = 900},
     .expected = {.is_live = true, .generation = 0, .garbage = 1, .is_explained = true}},
    {.name = "an unmarked file was deleted",
     .is_needed = false,
     .tombstone = 500,
     .expected = {.is_live = false, .garbage = 1, .is_explained = true}},
};

LOOP_TEST(only_a_needed_file_in_quarantine_makes_a_record, ROW_COUNT(rows))
{
    const struct row *row = &rows[_i];
    add_mark(&group.quarantined, QUARANTINING_VOLUME, 500);
    struct scan_file *quarantined = group.quarantined.items;
    quarantined->is_needed = row->is_needed;
    quarantined->size = 10;
    quarantined->modified = 500;
    memcpy(quarantined->md5, MD5_A, sizeof quarantined->md5);
    if (row->replica.exists) {
        struct scan_file *replica = add_copy(OTHER_VOLUME, row->replica.generation, MD5_B);
        replica->modified = row->replica.modified;
    }
    if (row->tombstone)
        add_mark(&group.tombstones, OTHER_VOLUME, row->tombstone);

    resolve_key(STORE_VOLUMES, REPLICAS, /* known */ NULL, /* made_ms */ 0);

    const struct record *record = &got.record;
    ck_row((record->state == KEY_LIVE) == row->expected.is_live);
    if (row->expected.is_live)
        ck_row(record->generation == row->expected.generation);
    ck_row(record->garbage.count == row->expected.garbage);
    ck_row(record_is_lost(record) == row->expected.is_lost);
    bool has_quarantined_md5 = strcmp(record->md5, MD5_A) == 0;
    ck_row(has_quarantined_md5 == row->expected.is_lost);
    ck_row(got.quarantined == row->expected.is_reported);
    ck_row(record_violations(record, &group.key) == 0);
    const struct version_records records = {record, NULL};
    ck_row(uncertain_is_explained(&group.key, records, quarantined) == row->expected.is_explained);
}

int main(void)
{
    return run_tests_with_fixture(setup, end_key);
}
