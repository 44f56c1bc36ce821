/* Opens the encrypted content of a store's backup, and shows and imports its access keys. */
#pragma once

#include "common/base/buf.h"
#include "common/protocol/store_backup.h"

struct client;

/* The struct starts zeroed. */
struct store_keys {
    struct backup_content content;
    struct wire_memory memory;
    struct buf export; /* The part of the content's export that may return. */
};

/* Decrypts the content with the password in `password_file`. If that is NULL, it tries the root
 * password of the store in `dir`, which may be NULL too, and then asks on a terminal. Returns NULL,
 * or the reason for a failure. */
[[nodiscard]] const char *store_keys_open(struct store_keys *keys, const char *encrypted,
                                          const char *password_file, const char *dir);
/* Chooses the entries that may return, and prints them. Returns false if the export is invalid. */
[[nodiscard]] bool store_keys_plan(struct store_keys *keys);
/* Imports them, and prints the result. `has_tags` says that the objects have their tags again. */
[[nodiscard]] bool store_keys_import(const struct store_keys *keys, struct client *admin,
                                     bool has_tags);
void store_keys_free(struct store_keys *keys);
