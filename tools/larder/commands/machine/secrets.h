/* What other commands need to know about the store's secrets and their replacement. */
#pragma once

struct job;
struct membership;

/* Checks that no running machine of the store has other secrets than this machine. The job must
 * have a store, but its service may be stopped. On failure, it prints an error. */
[[nodiscard]] bool secrets_check_same_everywhere(struct job *job);
/* Works like that, but accepts the secrets if any other machine has them too. */
[[nodiscard]] bool secrets_check_not_isolated(struct job *job);
/* Prints a warning if the command uses the service's store, and this machine has begun to replace
 * the secrets but has not finished. */
void secrets_warn_if_unfinished(void);
/* Prints advice if the service with this record has its secrets on the data disks, or has their
 * only copy on its system disk. */
void secrets_advise(const struct membership *members);
