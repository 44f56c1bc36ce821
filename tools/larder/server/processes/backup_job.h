/*
 * Runs the job of `larder offsite` on a machine that has no units for it, such as a container. The
 * job's files are in a folder beside the store's secrets, and client.conf names that folder.
 */
#pragma once

#include <time.h>

#include "tools/larder/server/processes/backup_files.h"
#include "tools/larder/server/processes/processes.h"

/* The struct starts zeroed. */
struct backup_job {
    bool has_searched;       /* The other directories have been searched for a configuration. */
    struct timespec changed; /* When the configuration that they have received was written. */
};

/* Moves the configuration to secrets_home(). Call it before the record forgets a former
 * --secrets-dir, because this start may never run the programs. */
void backup_job_follow_secrets(const struct machine *machine);
/* Keeps `larder offsite run` running while the folder has a configuration. Call it regularly. */
void backup_job_keep(struct backup_job *job, const struct machine *machine,
                     struct processes *processes);
