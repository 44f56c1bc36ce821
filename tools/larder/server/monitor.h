/*
 * Keeps the membership record and the master's list of volumes in agreement. The master learns of
 * disks that were replaced, and the record learns of the volumes on other machines.
 */
#pragma once

#include "tools/larder/server/machine.h"

/* What one check has found. All members are false if the master did not respond. */
struct observation {
    bool responded;
    bool has_volumes; /* The record has the master's present list of volumes. */
    bool disks_up;    /* The master uses every disk that this run has started. */
    bool all_up;      /* Every volume of the store is up. */
    bool has_grown;   /* A volume was added since the last check. */
    bool has_foreign; /* A volume of the store is foreign or lost. */
    size_t usable;    /* The number of volumes that are up. */
    size_t pending;   /* The number of volumes that the master may still be checking or claiming. */
    char lost[VOLUME_NAME_MAX + 1]; /* A forgotten volume that the caller must remove, or "". */
};

/* Checks once, and saves the record if it has changed. On the machine of a sole master, the check
 * may raise the record's number of replicas. */
struct observation monitor_check(struct machine *machine);

/* Sets the record's number of replicas from this machine's pending edit, which is a number or
 * "auto". If `edit` is NULL, the roster decides. An automatic number also follows the disks. */
void monitor_choose_replicas(struct machine *machine, const char *edit);
