/*
 * A "drive" is a whole block device, such as /dev/sda. A file system on a partition is on one
 * drive, and one on LVM or RAID may be on several.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

enum { DRIVES_MAX = 16 };

/* The drives below one file system. `count` is 0 if they are not known, as for tmpfs or ZFS. */
struct drives {
    size_t count;
    uint64_t ids[DRIVES_MAX];
};

static inline bool drives_contain(const struct drives *drives, uint64_t id)
{
    for (size_t i = 0; i < drives->count; i++)
        if (drives->ids[i] == id)
            return true;
    return false;
}

/* Adds a drive, unless the list has it already or is full. */
static inline void drives_add(struct drives *drives, uint64_t id)
{
    if (drives->count < DRIVES_MAX && !drives_contain(drives, id))
        drives->ids[drives->count++] = id;
}

/* Returns true if the failure of one drive affects both file systems. */
static inline bool drives_overlap(const struct drives *a, const struct drives *b)
{
    for (size_t i = 0; i < a->count; i++)
        if (drives_contain(b, a->ids[i]))
            return true;
    return false;
}
