/*
 * Removes the empty directories that a disk has collected before it ran short of inodes. One such
 * *sweep* is enough, because from then on each operation removes the directories that it leaves
 * empty (parents.h). Other disks keep their empty directories, which saves work in PUT and DELETE.
 */
#pragma once

struct subvolumes;

/* Continues the unfinished sweeps for a fraction of a second. Call it after each check of the
 * disks. It blocks, and may be called on any thread. */
void empty_directories_sweep(struct subvolumes *disks);
