/* Replaces the CA after a leak, and keeps the revoked secrets out of use (revocations.h). */
#pragma once

#include "tools/larder/server/machine.h"

/* Refuses a cluster secret that is revoked, or too short for the CA that it asks for. */
[[nodiscard]] bool replacement_check_secret(const struct membership *members, const char *path,
                                            const struct buf *secret);
/* Deletes the files with revoked secrets, which a returning disk or a backup may have brought. */
[[nodiscard]] bool replacement_delete_revoked(const struct machine *machine);
/* If the cluster secret in `machine->token` asks for it, this puts the derived CA into that token,
 * and revokes what `last`, the token of the last start, had. It writes nothing. */
[[nodiscard]] bool replacement_apply(struct machine *machine, const struct token *last);
