/*
 * The stages of `larder join`. The machine is a *member* if its directories have a membership
 * record already, as they do after an interrupted run or a reinstallation. `job->survey.members` is
 * NULL otherwise.
 *
 * Functions that return false have printed an error, unless their comment says otherwise.
 */
#pragma once

#include "tools/larder/commands/machine/job.h"
#include "tools/larder/commands/machine/joining/contact.h"

/* Brings back a machine that has lost all its disks, with what remains in its configuration. */
[[nodiscard]] bool join_again(struct job *job);

/* --- join_checks.c --- */

/* Surveys and checks the job's directories. A job without any gets those of the member. */
[[nodiscard]] bool join_check_directories(struct job *job);
/* Checks that a member belongs to the token's store. If the command has named directories, they
 * must be exactly the member's disks, and must still work. */
[[nodiscard]] bool join_check_member(const struct job *job, const struct token *token);
/* Identifies a machine that is no member, says what will happen, and gets the operator's
 * consent. */
[[nodiscard]] bool join_plan(struct job *job, struct contact *contact);

/* --- join_setup.c --- */

/* Returns whether the store has replaced secrets that a member still has. It prints nothing. */
[[nodiscard]] bool join_has_new_secrets(const struct job *job, const struct token *token);
/* Returns whether the machine is a member whose service only needs to run. It prints nothing. */
[[nodiscard]] bool join_is_set_up(const struct job *job, const struct token *token);
/* Stops the service, saves the token and server.conf, and prepares the directories. The caller
 * starts the service again. */
[[nodiscard]] bool join_set_up(struct job *job, const struct contact *contact,
                               const struct buf *token);
