/* Keeps a server's data out of the temporary directories that systemd gives a service. */
#pragma once

/* Returns whether the path, which need not exist, is in the /tmp or /var/tmp that PrivateTmp= has
 * given this process. systemd deletes those directories whenever the service stops. */
[[nodiscard]] bool service_tmp_contains(const char *path);
/* Prints an error and returns false if a server would have to create its directory there. */
[[nodiscard]] bool service_tmp_check(const char *program, const char *dir);
