/* Keeps a store out of /tmp and /var/tmp if systemd deletes those at every stop (PrivateTmp=). */
#pragma once

struct membership;

/* Prints an error and returns false if a new disk or a new secrets directory is there. A directory
 * that the store already has gets a warning. */
[[nodiscard]] bool private_tmp_check(const struct membership *members);

/* These print that error and that warning. */
void private_tmp_refuse(const char *path);
void private_tmp_warn(const char *path);
