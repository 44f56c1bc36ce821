/*
 * Checks and creates the directory of a new disk. A new file system belongs to root, so this needs
 * root's privileges, and therefore follows no symbolic link.
 *
 * The paths are absolute. Functions that return false have printed an error.
 */
#pragma once

#include "tools/larder/service/disk_survey.h"
#include "tools/larder/service/service.h"

/* Checks that `path` is empty or absent, and that the service can use it. Unless `may_share` is
 * set, it also checks that `path` has a file system of its own among the surveyed directories. */
[[nodiscard]] bool new_directory_check(const struct service *service,
                                       const struct disk_survey *survey, const char *path,
                                       bool may_share);
/* Creates the directory if it is absent, and gives it to the service's user. */
[[nodiscard]] bool new_directory_create(const struct service *service, const char *path);
