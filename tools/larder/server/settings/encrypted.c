/* Encrypts and decrypts the settings that are secrets. */
#include "tools/larder/server/settings/encrypted.h"

#include <string.h>

#include "common/access/secret.h"
#include "common/access/secret_cipher.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/settings/shared.h"

bool encrypted_setting_write(const struct buf *value, struct buf *encrypted)
{
    return secret_encrypt(encrypted, ROSTER_SECRET_PURPOSE, value);
}

bool encrypted_setting_read(const char *encrypted, struct buf *value)
{
    return secret_decrypt(value, ROSTER_SECRET_PURPOSE, encrypted, strlen(encrypted)) !=
           DECRYPT_FAILED;
}

static bool read_with_previous_secret(const struct machine *machine, const char *encrypted,
                                      struct buf *value)
{
    SCOPED_BUF path = {};
    struct cluster_secret previous;
    char why[SECRET_WHY];
    access_keys_find_previous_secret(machine, &path);
    if (!path.len || !secret_read(&previous, buf_text(&path), why))
        return false;
    return secret_decrypt_with(&previous, value, ROSTER_SECRET_PURPOSE, encrypted,
                               strlen(encrypted)) != DECRYPT_FAILED;
}

void encrypted_settings_follow_secret(struct machine *machine)
{
    for (enum roster_option i = ROSTER_OPTIONS; i < ROSTER_VALUES; i++) {
        struct edit latest = shared_decide(machine->members, i).latest;
        SCOPED_BUF value = {}, encrypted = {};
        if (!latest.value || encrypted_setting_read(latest.value, &value))
            continue;
        if (!read_with_previous_secret(machine, latest.value, &value) ||
            !encrypted_setting_write(&value, &encrypted))
            continue;

        /* The edit is only just later than the old one, so that a machine with an outdated roster
         * cannot undo a newer edit. */
        shared_command(machine, i, buf_text(&encrypted), latest.time_ms + 1);
        directories_save(machine);
    }
}
