/* The part of `larder rm` that destroys versions. */
#pragma once

#include "tools/larder/api/batch.h"

struct rm_options {
    struct batch_options batch;
    bool recursive, dry_run, all;
    bool versions, old_versions, yes;
};

/* Counts the versions of the keys or folders, asks for a confirmation, and destroys them. `arg`
 * is a struct rm_options. Returns the exit status. */
int rm_versions(void *arg, char *const *args, int count);
