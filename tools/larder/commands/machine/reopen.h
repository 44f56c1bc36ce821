/*
 * To *reopen* a store is to restore a machine's secrets from the encrypted copy on its data disks
 * (server/security/secrets_copy.h), after its system disk was lost. `larder init` does that. This
 * file also has what the jobs do so that the operator always knows a password that opens the copy.
 *
 * Functions that return false have printed an error, unless their comment says otherwise.
 */
#pragma once

#include "tools/larder/commands/machine/job.h"
#include "tools/larder/server/security/secrets_copy.h"

struct reopening {
    struct disk_survey survey; /* It covers the job's directories. */
    struct secrets_copy copy;
    struct buf password;
};

/* Returns whether the surveyed disks have a copy that they can be reopened with. Prints nothing. */
[[nodiscard]] bool reopen_is_possible(const struct disk_survey *survey);
/* Checks the directories, and opens the copy with the password from its file or from standard
 * input. It changes nothing. */
[[nodiscard]] bool reopen_plan(const struct job *job, struct reopening *reopening);
/* Writes the secrets and the password, and may change the text of server.conf. */
[[nodiscard]] bool reopen_restore(struct job *job, const struct reopening *reopening);
/* Writes the running store's root password to its file, and waits until that opens the copy. The
 * operator may have given the former password. */
[[nodiscard]] bool reopen_update_password(const struct job *job);

/* A job that changes the root password calls these in order, and tells the operator to record the
 * new password before the last. They do nothing on a machine without a copy. */

/* Keeps a copy that the present password opens, unless an interrupted run has kept one. */
[[nodiscard]] bool reopen_keep_former_copy(const struct job *job, const struct buf *secret);
/* Waits until the service has encrypted the copy with this password. */
[[nodiscard]] bool reopen_await_password(const struct job *job, const char *password);
[[nodiscard]] bool reopen_drop_former_copy(const struct job *job);
