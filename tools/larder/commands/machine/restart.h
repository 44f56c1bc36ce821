/* Has a `larder server` without a unit start again, so that it carries out a job's requests
 * (server/job_request.h). */
#pragma once

#include "tools/larder/commands/machine/job.h"

/* Returns whether only the operator can bring about the next start. It prints nothing. */
[[nodiscard]] bool restart_needs_operator(const struct job *job);
/* Restarts a server that has no unit, and waits until that start has dealt with the
 * requests. The caller withdraws them afterwards, and sees from the record whether they have had
 * their effect. Prints an error and returns false if there has been no start. */
[[nodiscard]] bool restart_by_request(const struct job *job);
