/* Tests how the drives below a block device are found, in a directory that imitates sysfs. */
#include "volume/disk/sysfs_drives.h"

#include <limits.h>

#include "tests/unit/rows.h"
#include "tests/unit/volume/volume_dir.h"

/* Returns `path`, which receives the path of a file in a device's directory. */
static const char *path_in(const char *device, const char *file, char path[PATH_MAX])
{
    (void)snprintf(path, PATH_MAX, "%s/%s/%s", dir, device, file);
    return path;
}

static void add_device(const char *device)
{
    char path[PATH_MAX];
    ck_assert_int_eq(mkdir(path_in(device, "", path), 0700), 0);
    ck_assert_int_eq(mkdir(path_in(device, "slaves", path), 0700), 0);
}

static void add_partition(const char *partition)
{
    char path[PATH_MAX];
    ck_assert_int_eq(mkdir(path_in(partition, "", path), 0700), 0);
    FILE *marker = fopen(path_in(partition, "partition", path), "w");
    ck_assert_ptr_nonnull(marker);
    ck_assert_int_eq(fclose(marker), 0);
}

/* Makes `part` one of the devices that `device` consists of. */
static void add_part(const char *device, const char *part)
{
    char name[NAME_MAX], link[PATH_MAX], target[PATH_MAX];
    (void)snprintf(name, sizeof name, "slaves/%s", basename(part));
    ck_assert_int_eq(symlink(path_in(part, "", target), path_in(device, name, link)), 0);
}

static struct drives drives_below(const char *device)
{
    char path[PATH_MAX];
    return sysfs_drives_below(path_in(device, "", path));
}

static void add_devices(void)
{
    add_device("sda");
    add_partition("sda/sda1");
    add_partition("sda/sda2");
    add_device("sdb");
    add_partition("sdb/sdb1");

    add_device("lvm");
    add_part("lvm", "sda/sda1");
    add_part("lvm", "sda/sda2");
    add_device("luks");
    add_part("luks", "lvm");

    add_device("raid");
    add_part("raid", "sda/sda2");
    add_part("raid", "sdb/sdb1");
    add_partition("raid/raid1");

    add_device("circle");
    add_part("circle", "circle");
}

TEST(a_device_is_on_the_drives_that_it_consists_of)
{
    static const struct {
        const char *name;
        size_t count;
        bool on_sda, on_sdb;
    } rows[] = {
        {.name = "sda", .count = 1, .on_sda = true},
        {.name = "sda/sda2", .count = 1, .on_sda = true},
        {.name = "sdb/sdb1", .count = 1, .on_sdb = true},
        {.name = "lvm", .count = 1, .on_sda = true},
        {.name = "luks", .count = 1, .on_sda = true},
        {.name = "raid", .count = 2, .on_sda = true, .on_sdb = true},
        {.name = "raid/raid1", .count = 2, .on_sda = true, .on_sdb = true},
        {.name = "circle", .count = 1},
        {.name = "absent", .count = 0},
    };

    dir_make();
    add_devices();
    struct drives sda = drives_below("sda"), sdb = drives_below("sdb");

    FOR_EACH (row, rows) {
        struct drives found = drives_below(row->name);
        ck_row(found.count == row->count);
        ck_row(drives_overlap(&found, &sda) == row->on_sda);
        ck_row(drives_overlap(&found, &sdb) == row->on_sdb);
    }
    dir_remove();
}

int main(void)
{
    return run_tests();
}
