/* Creates and replaces the stored sign-in secret (web_session.h). */
#pragma once

#include "master/objects/accounts_change.h"

/* A background job with which a leader that has an issuer creates the secret if it is missing. It
 * runs on the first event loop. */
[[nodiscard]] struct sign_in_secret_job *sign_in_secret_job_new(struct worker *worker);

/* An `edit` for accounts_change() that ends all sessions. `arg` is that struct accounts_change. */
[[nodiscard]] enum status sign_in_secret_replace(void *arg, struct account_table *table,
                                                 struct buf *why);
