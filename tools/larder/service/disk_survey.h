/*
 * A *survey* finds this machine's membership record and the condition of its disks. Unlike the
 * inspection of a start (server/disks/inspection.h), it takes no locks, so the service may run.
 */
#pragma once

#include "tools/larder/server/machine.h"

enum disk_condition {
    DISK_GONE,      /* No directory has the disk's record, or the disk gives errors. */
    DISK_WIPED,     /* The directory has its record, but has lost its volume. */
    DISK_READ_ONLY, /* The disk has its files, but cannot be written. */
    DISK_WORKS
};

struct surveyed {
    char path[DISK_PATH_SIZE];   /* The absolute path, without links. */
    char listed[DISK_PATH_SIZE]; /* The path as it was given. */
    char id[IDENTITY_SIZE + 1];  /* The ID in the directory's record, or "". */
    int error;                   /* The result of its probe (server/disks/probe.h). */
};

struct disk_survey {
    struct surveyed dirs[DISKS_MAX];
    size_t count;
    struct membership *members; /* The newest record, or NULL if no directory has a record. */
};

/* Adds a directory to a survey, which begins as a zeroed struct. Prints an error and returns false
 * if its record is corrupt, or belongs to another machine than the other records. */
[[nodiscard]] bool disk_survey_add(struct disk_survey *survey, const char *listed);
/* Adds `dir`, and the other directories that its record names. It fails if there is no record. */
[[nodiscard]] bool disk_survey_add_machine(struct disk_survey *survey, const char *dir);
/* Reads the records of the working directories again. Pointers to disks become invalid. */
void disk_survey_refresh(struct disk_survey *survey);
void disk_survey_free(struct disk_survey *survey); /* Leaves an empty survey. */

/* These return NULL if there is no such directory, or if the record has no disk at that path. */
const struct surveyed *disk_survey_find_dir(const struct disk_survey *survey, const char *path);
const struct disk *disk_survey_find_disk(const struct disk_survey *survey, const char *path);
enum disk_condition disk_survey_condition(const struct disk_survey *survey,
                                          const struct disk *disk);
/* Returns whether the disk has no index that a master could use. */
[[nodiscard]] bool disk_survey_lacks_index(const struct disk_survey *survey,
                                           const struct disk *disk);
/* Returns the directory of a disk that has the file `name`, or NULL. */
const char *disk_survey_find_file(const struct disk_survey *survey, const char *name);
/* Returns whether a `larder server` has locked one of the directories. */
[[nodiscard]] bool disk_survey_is_in_use(const struct disk_survey *survey);
