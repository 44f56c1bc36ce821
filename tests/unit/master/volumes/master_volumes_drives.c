/*
 * Placement and the promised redundancy, if volumes share drives. A letter stands for a drive, and
 * each volume has a file system of its own.
 */
#include "master/volumes/volumes.h"

#include "common/base/alloc.h"
#include "master/volumes/placement/redundancy.h"
#include "tests/unit/master/volumes/volumes_fixture.h"
#include "tests/unit/rows.h"

enum { REPLICAS = 3, VOLUMES_MAX = 7, KEYS = 200, DOWN_AFTER_MS = 600000 };

static const struct row {
    const char *name;
    const char *drives[VOLUMES_MAX + 1]; /* Each volume's drives, or "" if it reports none. */
    const char *zones;                   /* One letter for each volume, or NULL for no zones. */
    unsigned disks;                      /* The number of disks of the worst placed object. */
    struct code code;
    unsigned coded_disks; /* The promised number of disks that must fail to lose a coded object. */
} rows[] = {
    {.name = "one drive", .drives = {"a", "a", "a"}, .disks = 1, .code = {2, 1}, .coded_disks = 1},
    {.name = "two drives", .drives = {"a", "a", "a", "b"}, .disks = 2},
    {.name = "three drives",
     .drives = {"a", "a", "a", "b", "c"},
     .disks = 3,
     .code = {2, 1},
     .coded_disks = 2},
    {.name = "more fragments than drives",
     .drives = {"a", "a", "b", "b", "c", "c"},
     .disks = 3,
     .code = {4, 2},
     .coded_disks = 2},
    {.name = "three drives in one zone",
     .drives = {"a", "a", "b", "c"},
     .zones = "xxxx",
     .disks = 3},
    {.name = "one of two zones has a second drive",
     .drives = {"a", "a", "b", "b", "c"},
     .zones = "xxyyy",
     .disks = 3},
    {.name = "each of two zones has one drive",
     .drives = {"a", "a", "b", "b"},
     .zones = "xxyy",
     .disks = 2},
    {.name = "a volume spans two drives", .drives = {"a", "ab", "c", "d"}, .disks = 3},
    {.name = "a volume reports no drives", .drives = {"a", "a", "a", "b", ""}, .disks = 1},
};

static void add_volume(const struct row *row, size_t i)
{
    char name[VOLUME_NAME_MAX + 1];
    struct volume_facts facts;
    (void)snprintf(name, sizeof name, "host:%zu", i + 1);
    (void)volumes_facts(volumes, name, &facts);
    if (row->zones)
        facts.zoning.zone[0] = row->zones[i];
    volumes_set(volumes, name, &facts);

    struct volume_report report = {.address = name,
                                   .responded = true,
                                   .kind = VOLUME_LARDER,
                                   .features = FEATURE_FRAGMENTS,
                                   .subvolumes = xcalloc(1, sizeof *report.subvolumes),
                                   .subvolume_count = 1};
    *report.subvolumes = (struct subvolume_report){.state = VOLUME_UP, .device = i + 1};
    for (const char *drive = row->drives[i]; *drive; drive++)
        drives_add(&report.subvolumes->drives, (uint64_t)*drive);
    (void)volumes_checked(volumes, i, &report);
}

static void add_volumes(const struct row *row)
{
    be_quiet();
    fake_now = 1000;
    volumes = volumes_new(/*subvolumes=*/1, DOWN_AFTER_MS);
    ck_assert_ptr_nonnull(volumes);
    volumes_set_replicas(volumes, REPLICAS);
    for (size_t i = 0; row->drives[i]; i++)
        add_volume(row, i);
}

/* Places `key`, and returns the number of disks that it gets. Reads and the repair must agree that
 * the replicas are where they belong. */
static unsigned place_key(const struct row *row)
{
    const char *locations[REPLICAS];
    struct ranked *list;
    size_t count;
    ck_assert_int_eq(volumes_wanted(volumes, &key, REPLICAS, &list, &count), ST_OK);
    ck_row(count == REPLICAS);
    for (size_t i = 0; i < count; i++)
        locations[i] = list[i].location;

    ck_row(volumes_balance_memo(volumes, &key, REPLICAS, locations, count) & 1);
    ck_row(volumes_spreading(volumes, &key, locations, count, REPLICAS) == SPREADING_DONE);

    unsigned disks = redundancy_of_locations(volumes, locations, count, UINT64_MAX).disks;
    free(list);
    return disks;
}

TEST(objects_get_as_many_drives_as_the_status_promises)
{
    FOR_EACH (row, rows) {
        add_volumes(row);

        unsigned fewest = REPLICAS;
        for (unsigned number = 0; number < KEYS; number++) {
            key.len = (size_t)snprintf(key.bytes, sizeof key.bytes, "/%u", number);
            unsigned disks = place_key(row);
            fewest = disks < fewest ? disks : fewest;
        }

        ck_row(fewest == row->disks);
        ck_row(redundancy_get_outlook(volumes, REPLICAS, REPLICAS).new_objects.disks == row->disks);
        if (row->code.data)
            ck_row(redundancy_of_code(volumes, &row->code).disks == row->coded_disks);
        volumes_free(volumes);
    }
}

int main(void)
{
    return run_tests();
}
