/*
 * Finds the volumes that an argument names. It can be anything that `larder status` prints:
 *
 * - HOST:PORT[/PATH] is one volume, or one of its disks. It is passed to the master unchanged, even
 *   if the master does not list it. If several volumes have that address, a name replaces it.
 * - MACHINE is a host name, or the host in an address, and means all volumes of that machine.
 * - DIR or MACHINE:DIR is the one volume in that absolute directory. The "/volume" that
 *   `larder server` appends to its directories may be left out.
 */
#pragma once

#include <stddef.h>

#include "common/format/placement/placement.h"

struct listed_volume;
struct option_list;
struct volume_list;

struct chosen_volume {
    char name[VOLUME_NAME_MAX + 1];
    /* The volume in the master's list, or NULL if it is not there. */
    const struct listed_volume *entry;
    bool is_disk; /* `name` is only one disk of `entry`. */
};

struct volume_choice {
    struct chosen_volume *items;
    size_t count;
};

/* Returns whether the text has the form HOST:PORT[/PATH], which needs no list of volumes. */
[[nodiscard]] bool volume_choice_is_address(const char *text);
/* Returns whether the text has the form MACHINE. */
[[nodiscard]] bool volume_choice_is_machine(const char *text);

/* Finds at least one volume in `volumes`, which must outlive the
 * choice. If the text is unknown or ambiguous, prints the candidates and returns false. Call
 * volume_choice_free() in either case. */
[[nodiscard]] bool volume_choice_find(struct volume_choice *choice,
                                      const struct volume_list *volumes, const char *text);
/* Does the same for a command that accepts only a MACHINE. */
[[nodiscard]] bool volume_choice_find_machine(struct volume_choice *choice,
                                              const struct volume_list *volumes, const char *text);
void volume_choice_free(struct volume_choice *choice);

/* Replaces each item of `list` with the names of its volumes. Prints an error on failure. */
[[nodiscard]] bool volume_choice_resolve(struct option_list *list,
                                         const struct volume_list *volumes);
