/*
 * Checks a secret that a person records, and must type again after a loss, such as a passphrase.
 * The typed secret would be wrong if the original had anything that the person could not see.
 *
 * Check a secret only when something new is created with it, so that whatever exists keeps opening.
 */
#pragma once

/* Returns NULL, or why the secret could not be typed again. The text does not reveal the secret. */
[[nodiscard]] const char *typed_secret_flaw(const char *secret);
/* Prints an error and returns false if the secret has a flaw. `name` says which secret it is. */
[[nodiscard]] bool typed_secret_check(const char *secret, const char *name);
