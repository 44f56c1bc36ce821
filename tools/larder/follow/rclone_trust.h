/* Passes the CA certificates that this command trusts on to rclone. */
#pragma once

/* Notes the directory of a store on this machine, which may hold TARGET. It may be empty. */
void rclone_trust_note_store(const char *dir);
/* Notes further files with CA certificates. Each path ends with a newline. */
void rclone_trust_note_files(const char *paths);

/* Makes every later rclone also trust the CAs of http_tls_setup(), of the noted store and files, of
 * the store in LARDER_STORE, and those in `other_file`, which may be NULL. This changes the
 * environment, so call it before starting a thread. On failure, it prints an error and returns
 * false. */
[[nodiscard]] bool rclone_trust_extend(const char *other_file);
