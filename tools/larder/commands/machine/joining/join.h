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
bool join_again(struct job *job) MUST_CHECK;

/* --- join_checks.c --- */

/* Surveys and checks the job's directories. A job without any gets those of the member. */
bool join_check_directories(struct job *job) MUST_CHECK;
/* Checks that a member belongs to the token's store. If the command has named directories, they
 * must be exactly the member's disks, and must still work. */
bool join_check_member(const struct job *job, const struct token *token) MUST_CHECK;
/* Identifies a machine that is no member, says what will happen, and gets the operator's
 * consent. */
bool join_plan(struct job *job, struct contact *contact) MUST_CHECK;

/* --- join_setup.c --- */

/* Returns whether the store has replaced secrets that a member still has. It prints nothing. */
bool join_has_new_secrets(const struct job *job, const struct token *token) MUST_CHECK;
/* Returns whether the machine is a member whose service only needs to run. It prints nothing. */
bool join_is_set_up(const struct job *job, const struct token *token) MUST_CHECK;
/* Stops the service, saves the token and server.conf, and prepares the directories. The caller
 * starts the service again. */
bool join_set_up(struct job *job, const struct contact *contact,
                 const struct buf *token) MUST_CHECK;
