/*
 * These functions compare the disks that a volume reports with those that placement uses
 * (--subvolumes). The caller holds the lock of the volume table.
 */
#pragma once

struct volume;

/* Returns true if placement puts objects directly below this disk's directory. */
bool layout_uses(unsigned subvolumes, const char *disk);

/* Returns true if objects are stored on this disk's file system. For the volume's own directory
 * (`disk` is ""), that is also true while some svXX directories do not exist yet, because they will
 * be created in it. */
bool layout_holds_objects(const struct volume *volume, unsigned subvolumes, const char *disk);

/* Updates the volume's free space and its layout warnings from its last report. Each warning is
 * logged when it is new or its text has changed. */
void layout_check(struct volume *volume, unsigned subvolumes);
