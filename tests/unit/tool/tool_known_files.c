/*
 * When the store's history proves that a file on an old disk belongs to a deleted object.
 *
 * A disk records its owner: a store, an epoch (one run of a master), and the sequence number of the
 * index's last change. The index's lineage tells since when its history is unbroken. A wipe,
 * rebuild, restore, takeover or rollback is a break. If the index has forgotten a file from the
 * unbroken span, the file's object was deleted.
 */
#include <inttypes.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/owner.h"
#include "tests/unit/rows.h"
#include "tools/larder/recovery/recover/known_files.h"
#include "tools/larder/recovery/scan.h"

#define NEVER UINT64_MAX /* The history proves nothing about this disk. */
/* A rebuild sets the sequence number to the time in microseconds. */
#define REBUILT UINT64_C(1700000000000000)
enum { HOUR = 3600000 }; /* The margin for clock skew after a break, in milliseconds. */

TEST(every_break_ends_the_proof)
{
    static const struct {
        const char *name;
        uint64_t disk_sequence; /* The disk's owner has the store "s" and the epoch "e". */

        /* The index's lineage: */
        const char *store, *epoch;
        uint64_t sequence;
        uint64_t reached;             /* The sequence number at the end of the epoch "e". */
        uint64_t created, reconciled; /* Times, or 0. */
        bool is_restored; /* The index is from a backup, and not yet compared with the disks. */

        uint64_t unbroken_since; /* The expected result. */
    } rows[] = {
        {.name = "the same epoch",
         .disk_sequence = 7,
         .store = "s",
         .epoch = "e",
         .sequence = 7,
         .reached = 0,
         .created = 50,
         .unbroken_since = 50},
        {.name = "a later epoch",
         .disk_sequence = 7,
         .store = "s",
         .epoch = "f",
         .sequence = 90,
         .reached = 7,
         .created = 50,
         .unbroken_since = 50},
        {.name = "a wipe",
         .disk_sequence = 7,
         .store = "t",
         .epoch = "e",
         .sequence = 7,
         .reached = 0,
         .created = 50,
         .unbroken_since = NEVER},
        {.name = "a rollback of a running master",
         .disk_sequence = 7,
         .store = "s",
         .epoch = "e",
         .sequence = 6,
         .reached = 0,
         .created = 50,
         .unbroken_since = NEVER},
        {.name = "a rollback into the epoch",
         .disk_sequence = 7,
         .store = "s",
         .epoch = "f",
         .sequence = 90,
         .reached = 6,
         .created = 50,
         .unbroken_since = NEVER},
        {.name = "a rollback to an earlier epoch",
         .disk_sequence = 0,
         .store = "s",
         .epoch = "f",
         .sequence = 90,
         .reached = 0,
         .created = 50,
         .unbroken_since = NEVER},
        {.name = "a later rebuild",
         .disk_sequence = 7,
         .store = "s",
         .epoch = "f",
         .sequence = REBUILT,
         .reached = 7,
         .created = 50,
         .unbroken_since = NEVER},
        {.name = "an earlier rebuild",
         .disk_sequence = REBUILT,
         .store = "s",
         .epoch = "e",
         .sequence = REBUILT,
         .reached = 0,
         .created = 50,
         .unbroken_since = 50 + HOUR},
        {.name = "a takeover",
         .disk_sequence = 7,
         .store = "s",
         .epoch = "f",
         .sequence = 90,
         .reached = 7,
         .created = 50,
         .reconciled = 80,
         .unbroken_since = 80 + HOUR},
        {.name = "an unfinished reconciliation",
         .disk_sequence = 7,
         .store = "s",
         .epoch = "e",
         .sequence = 7,
         .reached = 0,
         .created = 50,
         .is_restored = true,
         .unbroken_since = NEVER},
        {.name = "an earlier release",
         .disk_sequence = 7,
         .store = "s",
         .epoch = "e",
         .sequence = 7,
         .unbroken_since = NEVER},
    };

    FOR_EACH (row, rows) {
        const struct owner owner = {.store = "s",
                                    .epoch = {.id = "e", .number = row->disk_sequence}};
        SCOPED_BUF text = {};
        buf_addf(&text,
                 "{\"store\":\"%s\",\"epoch\":\"%s\",\"sequence\":%" PRIu64 ",\"reached\":%" PRIu64
                 ",\"created\":%" PRIu64 ",\"reconciled\":%" PRIu64 ",\"restored\":%s}",
                 row->store, row->epoch, row->sequence, row->reached, row->created, row->reconciled,
                 row->is_restored ? "true" : "false");
        SCOPED_JSON *lineage = json_parse(buf_text(&text), text.len, NULL);

        ck_row(known_files_since(lineage, &owner) == row->unbroken_since);
    }
}

TEST(the_file_must_be_inside_the_span)
{
    static const struct {
        const char *name;
        struct known_files_span span; /* The first and the last time of the unbroken history. */
        uint64_t created, modified;
        bool is_covered;
    } rows[] = {
        {.name = "inside",
         .span = {.from_ms = 10, .until_ms = 20},
         .created = 15,
         .modified = 15,
         .is_covered = true},
        {.name = "before the break, with a copy's time",
         .span = {.from_ms = 10, .until_ms = 20},
         .created = 9,
         .modified = 15,
         .is_covered = false},
        {.name = "a later replica of an earlier object",
         .span = {.from_ms = 10, .until_ms = 20},
         .created = 15,
         .modified = 9,
         .is_covered = false},
        {.name = "after the departure",
         .span = {.from_ms = 10, .until_ms = 20},
         .created = 21,
         .modified = 15,
         .is_covered = false},
        {.name = "no attributes and no owner",
         .span = {.from_ms = 0, .until_ms = 0},
         .created = 0,
         .modified = 15,
         .is_covered = false},
    };

    FOR_EACH (row, rows) {
        const struct scan_file file = {.created = row->created, .modified = row->modified};
        ck_row(known_files_include(row->span, &file) == row->is_covered);
    }
}

int main(void)
{
    return run_tests();
}
