/*
 * This module decides where an object's fragments belong. It sends no requests, and may be called
 * from any thread. In a set of files, bit N stands for the record's file N.
 *
 * spread.h chooses K+M locations for the object. Their order does not matter: a fragment stays
 * where it is as long as its location is among them. Adding a volume therefore moves at most one
 * fragment per object.
 */
#pragma once

#include "common/format/objects/record.h"
#include "master/volumes/forms.h"
#include "master/volumes/volumes.h"

/* The layout that a repair can give an existing form now. Each fragment either stays where it is
 * (`staying`), is written to a new file (`targets`), or must wait for another volume. No two of the
 * staying and new files share a volume. */
struct fragment_layout {
    uint64_t staying;
    struct fragment_target {
        char location[VOLUME_NAME_MAX + 16];
        struct label label;
    } targets[FRAGMENTS_MAX]; /* The files to write. Missing fragments come first. */
    size_t target_count;
};

/* Fills in the layout for the fragments of `code`. `existing` is the set of files that are known or
 * assumed to be intact. */
[[nodiscard]] enum status fragment_layout_choose(struct volumes *volumes, const struct key *key,
                                                 const struct record *rec, struct code code,
                                                 uint64_t existing, struct fragment_layout *layout);

/* Returns the files for whose locations volumes_keeps() is true. */
[[nodiscard]] uint64_t fragments_kept(struct volumes *volumes, struct file_list files);

/* The remaining functions are for records that have fragments. */

/* Returns true unless the files are exactly the K+M fragments of one complete form (forms.h), and
 * volumes_keeps() is true for all their locations. */
[[nodiscard]] bool fragments_need_repair(struct volumes *volumes, struct file_list files);

/* Returns true if the fragments need no repair, and are at the locations from volumes_wanted(), in
 * any order. */
[[nodiscard]] bool fragments_are_placed(struct volumes *volumes, const struct key *key,
                                        const struct record *rec);
