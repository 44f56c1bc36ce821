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

START_TEST(every_break_ends_the_proof)
{
    static const struct {
        const char *name, *store, *epoch; /* The disk has the store "s" and the epoch "e". */
        /* The sequence numbers on the disk, in the index now, and at the end of "e". */
        uint64_t on_disk, sequence, reached;
        uint64_t created, reconciled; /* When the index was created and last reconciled, or 0. */
        bool is_restored;             /* The index still awaits its reconciliation. */
        uint64_t since;               /* The expected start of the unbroken history. */
    } rows[] = {
        {"the same epoch", "s", "e", 7, 7, 0, 50, .since = 50},
        {"a later epoch", "s", "f", 7, 90, 7, 50, .since = 50},
        {"a wipe", "t", "e", 7, 7, 0, 50, .since = NEVER},
        {"a rollback of a running master", "s", "e", 7, 6, 0, 50, .since = NEVER},
        {"a rollback into the epoch", "s", "f", 7, 90, 6, 50, .since = NEVER},
        {"a rollback to an earlier epoch", "s", "f", 0, 90, 0, 50, .since = NEVER},
        {"a later rebuild", "s", "f", 7, REBUILT, 7, 50, .since = NEVER},
        {"an earlier rebuild", "s", "e", REBUILT, REBUILT, 0, 50, .since = 50 + HOUR},
        {"a takeover", "s", "f", 7, 90, 7, 50, 80, .since = 80 + HOUR},
        {"an unfinished reconciliation", "s", "e", 7, 7, 0, 50, 0, true, NEVER},
        {"an earlier release", "s", "e", 7, 7, .since = NEVER},
    };

    FOR_EACH (row, rows) {
        const struct owner owner = {.store = "s", .epoch = {"e", row->on_disk}};
        SCOPED_BUF text = BUF_INIT;
        buf_addf(&text,
                 "{\"store\":\"%s\",\"epoch\":\"%s\",\"sequence\":%" PRIu64 ",\"reached\":%" PRIu64
                 ",\"created\":%" PRIu64 ",\"reconciled\":%" PRIu64 ",\"restored\":%s}",
                 row->store, row->epoch, row->sequence, row->reached, row->created, row->reconciled,
                 row->is_restored ? "true" : "false");
        SCOPED_JSON *lineage = json_parse(buf_text(&text), text.len, NULL);
        ck_row(known_files_since(lineage, &owner) == row->since);
    }
}

START_TEST(the_file_must_be_inside_the_span)
{
    static const struct {
        const char *name;
        struct known_files_span span; /* The first and the last time of the unbroken history. */
        uint64_t created, modified;
        bool is_covered;
    } rows[] = {
        {"inside", {10, 20}, 15, 15, true},
        {"before the break, with a copy's time", {10, 20}, 9, 15, false},
        {"a later replica of an earlier object", {10, 20}, 15, 9, false},
        {"after the departure", {10, 20}, 21, 15, false},
        {"no attributes and no owner", {0, 0}, 0, 15, false},
    };

    FOR_EACH (row, rows) {
        const struct scan_file file = {.created = row->created, .modified = row->modified};
        ck_row(known_files_include(row->span, &file) == row->is_covered);
    }
}

int main(void)
{
    Suite *suite = suite_create("unbroken");
    (void)suite_case(
        suite, "unbroken",
        (const TTest *const[]){every_break_ends_the_proof, the_file_must_be_inside_the_span, NULL});
    return suite_run(suite);
}
