/*
 * The settings `alert` and `heartbeat` are secrets, but anyone with a disk or a token can read the
 * roster. `larder config set` therefore encrypts them with the cluster secret, and they stay
 * encrypted in its request, in the record and in the roster. No line can give them.
 */
#pragma once

#include "tools/larder/server/machine.h"

/* These use the cluster secret of the process, and print nothing. Any thread may call them. */
[[nodiscard]] bool encrypted_setting_write(const struct buf *value, struct buf *encrypted);
[[nodiscard]] bool encrypted_setting_read(const char *encrypted, struct buf *value);

/* Encrypts the values again if the cluster secret has changed. Call it before the master starts,
 * because the previous secret is forgotten soon afterwards. */
void encrypted_settings_follow_secret(struct machine *machine);
