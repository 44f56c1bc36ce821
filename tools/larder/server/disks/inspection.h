/*
 * Examines the directories on the command line: it locks them, reads their membership records, and
 * checks that they all belong to one machine of one store. It changes nothing on disk, except
 * that it deletes void requests (job_request.h).
 */
#pragma once

#include "tools/larder/server/machine.h"

#define RECORD_FILE "members.json"

struct inspected {
    char path[DISK_PATH_SIZE];
    int fd; /* The open and locked directory, or -1 if it does not exist or was handed on. */
    char id[IDENTITY_SIZE + 1]; /* The ID in its record, or "" if the directory is empty. */
    int error;                  /* The result of its probe (probe.h). */
    const char *missing; /* Why the disk that the record has at this path is not there, or NULL. */
    bool replace;        /* --replace names it, or a job has asked for that. */
    bool founds_store;   /* It is to be a disk of a new store, so it may have bucket folders. */
    bool matched;        /* directories.c has assigned it to a disk. */
};

struct inspection {
    struct inspected dirs[DISKS_MAX];
    size_t count;
    struct membership *newest; /* The newest record, or NULL if there is none. */
    const char *newest_path;   /* The directory that has it. */
};

/* Examines the directories that are named as arguments or by --replace, except for those that
 * --without names. Returns NULL after printing an error. */
[[nodiscard]] struct inspection *inspection_run(const struct server_options *options);
/* Frees the inspection, and closes the descriptors and frees the record that are still in it. */
void inspection_free(struct inspection *inspection);

/* Checks that a directory without a record is fit to become a disk. inspection_run() has done that,
 * unless the directory is `missing`. */
[[nodiscard]] bool inspection_check_new(const struct inspected *dir);
/* Returns whether a directory still counts as empty if it has an entry with this name. */
[[nodiscard]] bool inspection_ignores(const char *name);
/* Opens and locks a directory that exists. Returns -1 after printing an error. */
[[nodiscard]] int inspection_open(const char *path);
/* Returns whether one of the paths that the user typed in `list` is the absolute path `path`. */
[[nodiscard]] bool inspection_is_listed(const struct option_list *list, const char *path);
