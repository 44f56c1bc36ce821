/* Waits until `larder server` has encrypted the copy of the secrets with a new root password. */
#include "tools/larder/commands/keys/key_root.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "common/base/loop.h"
#include "tools/larder/commands/keys/key_rotation.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/security/root_key.h"
#include "tools/larder/server/security/secrets_copy.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

enum { POLL_MS = 50, PATIENCE_MS = 30 * 1000 };

/* Finds the secret key that this command has given the root access key. The machine's credentials
 * file says which access key that is. */
static bool find_new_password(const struct key_command *key, struct buf *password)
{
    SCOPED_BUF accounts = {}, root = {};
    if (durable_read(AT_FDCWD, local_config_accounts(), &accounts) ||
        !root_key_find(&accounts, NULL, &root, password))
        return false;
    if (key->keys_file)
        return key_rotation_read_secret(key->keys_file, buf_text(&root), password);

    buf_assign(password, &key->wanted.secret);
    return strcmp(key->name, buf_text(&root)) == 0;
}

static void warn_of_former_password(const struct disk *disk)
{
    if (local_config_has_secrets_in_memory() && files_exist_at_path(disk, FORMER_COPY_FILE))
        output_error("the former root password still opens the data disks, because 'larder server' "
                     "was started with it. Restart every machine with the new password");
}

bool key_root_await_copy(struct key_command *key)
{
    SCOPED_BUF password = {};
    bool is_local = key->client && (key->path || key->is_local) && local_config_disk();
    if (!is_local || !local_config_accounts() || !find_new_password(key, &password))
        return true;

    /* The copy may keep its former password instead of a short one. */
    if (!secrets_copy_is_strong_password(&password))
        return true;

    struct disk disk = {.fd = -1};
    SCOPED_BUF file = {}, tried = {};
    (void)snprintf(disk.path, sizeof disk.path, "%s", local_config_disk());
    for (uint64_t until_ms = loop_now_ms() + PATIENCE_MS; loop_now_ms() < until_ms;) {
        SCOPED_BUF content = {};
        if (!secrets_copy_read(&disk, COPY_FILE, &file))
            return true; /* The machine keeps no copy. */
        if (!buf_equal(&file, &tried) &&
            secrets_copy_decrypt(&file, buf_text(&password), &content)) {
            warn_of_former_password(&disk);
            return true;
        }

        buf_assign(&tried, &file);
        interrupt_sleep(POLL_MS);
    }

    buf_addf(&key->why,
             "the new root password is in force, but it does not open %s/" COPY_FILE
             " yet, so keep "
             "the former password too. The log of 'larder server' says why, and when that changes",
             disk.path);
    return false;
}
