/* Reads a client's key in the forms in which people save it. */
#pragma once

#include "common/encryption/client_key.h"

/* Accepts the key's bytes, base64 or hex, in any encoding that text_decode() knows. */
[[nodiscard]] bool key_file_parse(struct client_key *key, const char *content, size_t len);
/* Reads the key from a file. Prints an error and returns false on failure. */
[[nodiscard]] bool key_file_read(struct client_key *key, const char *path);
