/* Lets the job that replaces the index of `larder server` read a file of `larder backup`. */
#pragma once

/* Restores the backup in `fd` to the new directory `db`, or only checks it if `db` is NULL. `file`
 * is the backup's name, or "-". Unless `store` is "", the backup must come from the store with that
 * ID. Prints the backup's size and time, or else an error. It calls interrupt_watch(). */
[[nodiscard]] bool backup_restore(int fd, const char *file, const char *store, const char *db);
