/* Which local files may have their MD5 remembered. */
#include <linux/magic.h>

#include "tests/unit/rows.h"
#include "tools/larder/api/known_md5.h"

enum { NOW = 1800000000, LARGE = 256 * 1024, ZFS_MAGIC = 0x2fc12fc1 };

TEST(only_a_large_file_with_a_reliable_time_of_change_is_remembered)
{
    static const struct {
        const char *name;
        long file_system;
        off_t size;
        struct timespec changed;
        bool suits;
    } cases[] = {
        {"ext4", EXT4_SUPER_MAGIC, LARGE, {NOW - 60, 1}, .suits = true},
        {"XFS", XFS_SUPER_MAGIC, LARGE, {NOW - 60, 1}, .suits = true},
        {"Btrfs", BTRFS_SUPER_MAGIC, LARGE, {NOW - 60, 1}, .suits = true},
        {"FAT", MSDOS_SUPER_MAGIC, LARGE, {NOW - 60, 1}, .suits = false},
        {"NFS", NFS_SUPER_MAGIC, LARGE, {NOW - 60, 1}, .suits = false},
        {"tmpfs", TMPFS_MAGIC, LARGE, {NOW - 60, 1}, .suits = false},
        {"overlayfs", OVERLAYFS_SUPER_MAGIC, LARGE, {NOW - 60, 1}, .suits = false},
        {"ZFS", ZFS_MAGIC, LARGE, {NOW - 60, 1}, .suits = false},
        {"a small file", EXT4_SUPER_MAGIC, LARGE - 1, {NOW - 60, 1}, .suits = false},
        {"a change two seconds ago", EXT4_SUPER_MAGIC, LARGE, {NOW - 2, 1}, .suits = true},
        {"a change a second ago", EXT4_SUPER_MAGIC, LARGE, {NOW - 1, 1}, .suits = false},
        {"a change in the future", EXT4_SUPER_MAGIC, LARGE, {NOW + 60, 1}, .suits = false},
        {"a time in whole seconds", EXT4_SUPER_MAGIC, LARGE, {NOW - 60, 0}, .suits = false},
    };

    FOR_EACH (row, cases) {
        const struct stat file = {.st_size = row->size, .st_ctim = row->changed};
        ck_row(known_md5_suits(&file, row->file_system, NOW) == row->suits);
    }
}

TEST(only_the_links_of_the_cache_are_entries)
{
    static const struct {
        const char *name;
        bool is_entry;
    } paths[] = {
        {"/home/me/.cache/larder/md5/fd01-2a", true},
        {"larder/md5/fd01-2a", true},
        {"larder/md5/pruned", true},
        {"larder/md5/home/larder/md5/1-2", true},
        {"mylarder/md5/fd01-2a", false},
        {"larder/md5/notes", false},
        {"larder/md5/fd01-", false},
        {"larder/md5/-2a", false},
        {"larder/md5/fd01-2a.txt", false},
        {"larder/md5/fd01-2a/link", false},
        {"larder/md5/old/pruned", false},
    };

    FOR_EACH (row, paths)
        ck_row(known_md5_is_entry(row->name) == row->is_entry);
}

int main(void)
{
    return run_tests();
}
