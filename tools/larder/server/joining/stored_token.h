/* Finds the token that an earlier start has stored, and does without it if it is lost. */
#pragma once

#include "tools/larder/server/machine.h"

/* Finds the token or a copy of it, but skips those with revoked secrets. Prints nothing. */
[[nodiscard]] bool stored_token_find(const struct membership *members, char path[FILE_PATH_SIZE]);
/* Reads that token, or else a revoked token, into a zeroed struct. The struct stays zeroed if there
 * is neither. Prints nothing. */
void stored_token_read(const struct membership *members, struct token *token);
/* Returns whether the machine has a cluster secret that is not revoked, and differs from that of
 * `other`. It ignores a --secrets-dir to which the secrets have yet to move. Prints nothing. */
[[nodiscard]] bool stored_token_conflicts(const struct membership *members,
                                          const struct token *other);
/* Returns whether the machine has had secrets, but its --secrets-dir is lost, or only revoked
 * secrets are left. It must not create others then. Prints nothing. */
[[nodiscard]] bool stored_token_is_lost(const struct machine *machine);
/* Derives lost secrets from the file in --secret, and puts them into `machine->token`. It fails if
 * that would change the CA without the operator's request. */
[[nodiscard]] bool stored_token_derive(struct machine *machine);
