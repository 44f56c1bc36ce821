/*
 * Adds findings about missing keys, and about volumes without --encrypted-disks (undeclared.h) in a
 * store that should be encrypted.
 */
#include "common/access/secret.h"
#include "common/base/buf.h"
#include "common/store_key/key_ring.h"
#include "master/buckets/stored_key_ring.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/volumes/store_key.h"
#include "master/volumes/undeclared.h"
#include "master/volumes/volumes_state.h"

/*
 * Appends the name of the first undeclared volume, and the number of the others. A volume that is
 * down, or is not used yet, does not count. With `only_with_variable`, a volume counts only if
 * MINIO_KMS_AUTO_ENCRYPTION is on there.
 */
static void name_undeclared(struct volumes *volumes, bool only_with_variable, struct buf *out)
{
    size_t count = 0;
    (void)pthread_rwlock_rdlock(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        if (volume->facts.removed || volume->encrypted || volume->state != VOLUME_UP ||
            volume->waits || (only_with_variable && !volume->minio_auto_encryption))
            continue;

        if (!count)
            buf_addf(out, "the volume %s", volume->name);
        count++;
    }
    (void)pthread_rwlock_unlock(&volumes->lock);

    if (count > 1)
        buf_addf(out, " and %zu more", count - 1);
}

/*
 * Encryption is expected of every volume if a bucket has default encryption, and otherwise only of
 * those with MINIO_KMS_AUTO_ENCRYPTION. Only the advice names the bucket, because /admin/ready
 * shows the problem to everyone.
 */
static void check_declarations(const struct master *master, struct health *health)
{
    SCOPED_BUF names = {}, advice = {};
    const char *bucket = stored_key_ring_exists(master) ? NULL : undeclared_find_bucket(master);
    name_undeclared(master->volumes, !bucket, &names);
    if (!names.len)
        return;

    buf_addf(&advice,
             "Encrypt the disks and declare that, or remove the %s%s; see larder-encryption(7)",
             bucket ? "default encryption of the bucket " : "variable", bucket ? bucket : "");
    health_add(health, HEALTH_WARNING, buf_text(&advice), "%s on %s",
               bucket ? "a bucket has default encryption, and --encrypted-disks is missing"
                      : "MINIO_KMS_AUTO_ENCRYPTION is on, and larder does NOT encrypt the objects",
               buf_text(&names));
}

static void check_store_key(const struct master *master, struct health *health)
{
    char id[STORE_KEY_ID_TEXT];
    const char *wrapped = stored_key_ring_text(master);
    struct key_ring *ring = key_ring_of_process();
    if (key_ring_find_missing(ring, wrapped, id))
        (void)key_ring_unwrap(ring, wrapped, secret_of_process());
    if (key_ring_find_missing(ring, wrapped, id))
        health_add(
            health, HEALTH_WARNING, "See larder-encryption(7), 'A key is missing'",
            "objects with the key %s cannot be read, because that key needs a former cluster "
            "secret",
            id);

    SCOPED_BUF why = {};
    if (undeclared_find_bucket(master) && !volumes_all_encrypted(master->volumes) &&
        store_key_examine(master, &why) == KEY_USE_IMPOSSIBLE)
        health_add(
            health, HEALTH_WARNING, why.data,
            "a bucket has default encryption, and the store's key cannot encrypt new objects");
}

void health_of_encryption(const struct master *master, struct health *health)
{
    check_declarations(master, health);
    if (stored_key_ring_exists(master))
        check_store_key(master, health);
}
