/*
 * The response to GET ROUTE_STORE_BACKUP, which each night of an offsite copy keeps unchanged.
 *
 * Its *content* has the store's settings, its access keys and its key ring, and is encrypted with
 * the root password. The settings are repeated in the clear, for people who lack that password.
 * Whoever can write to the copy can forge those, so no program may apply them.
 */
#pragma once

#include "common/format/roster.h"
#include "common/protocol/wire.h"

#define ROUTE_STORE_BACKUP "/admin/store-backup"

/* Whoever has the copy can guess the password offline, so a shorter one encrypts nothing. */
enum { BACKUP_PASSWORD_MIN = 16 };

/* Each setting's value as `larder config set` accepts it, or "" if it has not been set. */
struct backup_settings {
    const char *values[SHARED_SETTINGS];
};

/* In the clear, this replaces a value that may contain a secret. */
#define BACKUP_HIDDEN_VALUE "***"

enum backup_keys {
    BACKUP_KEYS_UNKNOWN, /* The backup is missing, or is of a newer release. */
    BACKUP_KEYS_ENCRYPTED,
    BACKUP_KEYS_NO_PASSWORD,
    BACKUP_KEYS_SHORT_PASSWORD
};

struct store_backup {
    struct backup_settings settings;
    enum backup_keys keys;
    const char *encrypted; /* The content in base64, or "". */
    const char *key_ids;   /* key_ring_list_ids() for the content's ring, or "". */
};

struct backup_content {
    const char *store; /* The ID in the store's lineage. */
    uint64_t time_ms;
    struct backup_settings settings;
    const char *key_ring; /* The plain form; see common/store_key/key_ring.h. */
    const char *export;   /* See common/access/accounts/account_export.h. */
};

/* Says whether a root password, which is "" if there is none, may encrypt the content. */
enum backup_keys store_backup_judge_password(const char *password);
/* Leaves out the secrets. `roster` may be NULL. The values point into it, or into `memory`. */
struct backup_settings store_backup_settings(const struct roster *roster,
                                             struct wire_memory *memory);

/* The writer hides the values that may contain a secret. */
void store_backup_write(struct buf *out, const struct store_backup *backup);
/* `json` may be NULL, and owns the texts of the result. */
struct store_backup store_backup_read(const struct json *json);

/* These two block like the functions of password_cipher.h. The first appends base64. */
[[nodiscard]] bool store_backup_encrypt(const struct backup_content *content, const char *password,
                                        struct buf *encrypted);
/* Returns false if the password is wrong, or if the text is anything but such content. `memory`
 * must be empty, and then owns the texts of the result. */
[[nodiscard]] bool store_backup_decrypt(const char *encrypted, const char *password,
                                        struct backup_content *content, struct wire_memory *memory);
