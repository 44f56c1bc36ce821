/* Gathers the facts for encryption_rule.h, and explains why the store's key cannot be used. */
#include "master/volumes/store_key.h"

#include <string.h>

#include "common/access/accounts/restore_key.h"
#include "common/access/secret.h"
#include "common/format/roster.h"
#include "common/protocol/store_backup.h"
#include "common/store_key/key_ring.h"
#include "master/buckets/encryption.h"
#include "master/buckets/stored_key_ring.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/volumes/disks.h"
#include "master/volumes/volumes.h"
#include "master/volumes/webdav_limits.h"

enum { ROSTER_VALID_MS = 1000 }; /* For this long, a suitable roster is not read again. */

/* --- Whether the key may encrypt --- */

static const char *const machine_obstacles[] = {
    [SECRETS_UNSTATED] = "runs an earlier release. Upgrade it",
    [SECRETS_ON_DISKS] = "keeps the store's secrets on its data disks. Set secrets-dir there",
    [SECRETS_EXPOSED] = "has had the store's present secrets on its data disks. Run 'larder "
                        "secrets replace'",
    [SECRETS_WITHOUT_COPY] = "could not restore the store's secrets after the loss of its system "
                             "disk. Give it root-password-file"};

static enum key_use examine_machines(const struct master *master, struct buf *why)
{
    static _Atomic uint64_t valid_until_ms;
    if (master->config->store_key == OPTION_ON || loop_now_ms() < valid_until_ms)
        return KEY_USE_POSSIBLE;

    SCOPED_BUF text = {};
    if (index_get_roster(master->index, &text) == ST_NOT_FOUND) {
        buf_adds(why, "the master runs without --store-key");
        return KEY_USE_IMPOSSIBLE;
    }

    struct roster *roster = roster_parse(buf_text(&text), text.len);
    if (!roster || !roster->count) {
        roster_free(roster);
        buf_adds(why, "the master does not know the store's machines yet");
        return KEY_USE_UNKNOWN;
    }

    enum key_use use = KEY_USE_POSSIBLE;
    for (size_t i = 0; i < roster->count && use == KEY_USE_POSSIBLE; i++) {
        const struct roster_machine *machine = &roster->machines[i];
        if (machine->secrets == SECRETS_APART)
            continue;
        buf_addf(why, "the machine %s %s", machine->address, machine_obstacles[machine->secrets]);
        use = KEY_USE_IMPOSSIBLE;
    }
    roster_free(roster);

    if (use == KEY_USE_POSSIBLE)
        valid_until_ms = loop_now_ms() + ROSTER_VALID_MS;
    return use;
}

enum key_use store_key_examine(const struct master *master, struct buf *why)
{
    char webdav[VOLUMES_WHY];
    if (!secret_is_set() || !master->credentials) {
        buf_adds(why, "the store has no root password. A store from 'larder init' has one");
        return KEY_USE_IMPOSSIBLE;
    }

    enum key_use use = examine_machines(master, why);
    if (use != KEY_USE_POSSIBLE)
        return use;

    if (master->config->store_key == OPTION_OFF) {
        buf_addf(why, "the master's machine %s", machine_obstacles[SECRETS_EXPOSED]);
        return KEY_USE_IMPOSSIBLE;
    }
    if (master->root_password == BACKUP_KEYS_UNKNOWN) {
        buf_adds(why, "the master cannot read the store's access keys yet");
        return KEY_USE_UNKNOWN;
    }
    if (master->root_password != BACKUP_KEYS_ENCRYPTED) {
        buf_addf(why, "the store needs a root password of at least %d characters",
                 BACKUP_PASSWORD_MIN);
        return KEY_USE_IMPOSSIBLE;
    }

    if (index_has_encrypted(master->index) || webdav_allows_client_keys(master->volumes, webdav))
        return KEY_USE_POSSIBLE;
    buf_adds(why, webdav);
    return KEY_USE_IMPOSSIBLE;
}

bool store_key_is_in_use(const struct master *master)
{
    SCOPED_BUF why = {};
    return stored_key_ring_exists(master) && store_key_examine(master, &why) != KEY_USE_IMPOSSIBLE;
}

bool store_can_encrypt(const struct master *master, struct buf *why)
{
    return volumes_all_encrypted(master->volumes) ||
           store_key_examine(master, why) == KEY_USE_POSSIBLE;
}

/* config.c adds the cluster secret's key before any other. */
const struct client_key *store_key_current(void)
{
    const struct key_ring *ring = key_ring_of_process();
    return secret_is_set() && ring->count ? &ring->keys[0] : NULL;
}

/* --- A new object --- */

/* A backup reads and restores ciphertext through S3, which must be able to address the object. */
static bool is_in_bucket(const struct key *name)
{
    char bucket[KEY_BUCKET_MAX + 1];
    size_t len = strcspn(name->bytes + 1, "/");
    if (!len || len > KEY_BUCKET_MAX || name->len <= len + strlen("//"))
        return false;

    *(char *)mempcpy(bucket, name->bytes + 1, len) = '\0';
    return restore_is_bucket_name(bucket);
}

static struct encryption_facts gather_facts(const struct master *master, const struct key *name,
                                            bool is_requested, struct buf *obstacle)
{
    struct encryption_facts facts = {.is_requested = is_requested,
                                     .has_key_ring = stored_key_ring_exists(master),
                                     .any_declared = volumes_any_encrypted(master->volumes),
                                     .any_undeclared = disks_any_undeclared(master->volumes),
                                     .allows_unencrypted = master->config->allow_unencrypted};
    if (facts.has_key_ring || facts.any_undeclared)
        facts.key_use = store_key_examine(master, obstacle);

    if (facts.key_use == KEY_USE_POSSIBLE && !is_in_bucket(name)) {
        facts.key_use = KEY_USE_IMPOSSIBLE;
        buf_adds(obstacle, "it encrypts only objects in S3 buckets, whose keys are /BUCKET/NAME");
    }
    return facts;
}

enum status store_key_choose(const struct master *master, const struct key *name, bool is_requested,
                             const struct client_key **key, struct buf *why)
{
    const struct bucket_settings *settings = bucket_settings_of(master, name->bytes, name->len);
    *key = NULL;
    if (settings->unknown && stored_key_ring_exists(master)) {
        buf_adds(why, SETTINGS_UNKNOWN);
        return ST_LAGGING;
    }
    if (!is_requested && !encryption_has_default(settings->text[SETTING_ENCRYPTION]))
        return ST_OK;

    SCOPED_BUF obstacle = {};
    const struct encryption_facts facts = gather_facts(master, name, is_requested, &obstacle);
    switch (encryption_choose(&facts)) {
    case ENCRYPT_WITH_KEY:
        *key = store_key_current();
        return ST_OK;
    case ENCRYPT_NOTHING:
        return ST_OK;
    case ENCRYPT_LATER:
        buf_addf(why, "The upload needs server-side encryption, but %s. Try again later",
                 obstacle.len ? obstacle.data
                              : "no volume has said yet whether its disks are encrypted");
        return ST_UNAVAILABLE;
    case ENCRYPT_REFUSED:
        break;
    }

    buf_addf(why,
             "Nothing was stored, because the upload needs server-side encryption, and larder "
             "cannot use the store's key: %s. You can also encrypt the disks and set "
             "encrypted-disks. To store such uploads as plain text instead, set allow-unencrypted, "
             "as in 'larder config set allow-unencrypted on' or LARDER_ALLOW_UNENCRYPTED=on; see "
             "larder-encryption(7)",
             buf_text(&obstacle));
    return ST_NOT_IMPLEMENTED;
}
