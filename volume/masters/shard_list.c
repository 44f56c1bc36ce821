/*
 * Stores the list of the store's shards, and applies it to the disks' owners and to the access list
 * (see shard_list.h).
 *
 * The list has at most 512 KiB. Its NUMBER is its version, which is 0 if the store no longer has
 * shards. When a shard has left, its owner is removed from every disk that another shard is using.
 * On the remaining disks the owner is marked as released, so that they still record their store.
 *
 * A master whose index has no shards may post the list `STORE 0 LAST 1=`
 * (master/volumes/owners/sharing.c). That list would normally be refused, because its NUMBER is 0
 * and the sender is not an owner. It is accepted if the volume belongs to STORE and no other owner
 * is active.
 */
#include "volume/masters/shard_list.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "volume/disk/subvolumes.h"
#include "volume/masters/access_list.h"

struct shard_list {
    struct subvolumes *disks;
    struct access_list *masters;
    pthread_mutex_t writing; /* held during a change, including its disk I/O */
    pthread_mutex_t lock;    /* guards the members below; held briefly, as event loops take it */
    struct buf text;
    struct owner_list list; /* points into `text` */
    bool trusted;           /* a known master sent the current list, after the process started */
};

struct shard_list *shard_list_new(struct subvolumes *disks, struct access_list *masters)
{
    struct shard_list *shards = xcalloc(1, sizeof *shards);
    shards->disks = disks;
    shards->masters = masters;
    (void)pthread_mutex_init(&shards->writing, NULL);
    (void)pthread_mutex_init(&shards->lock, NULL);

    enum status st = durable_read(subvolumes_meta_fd(disks), OWNER_LIST_FILE, &shards->text);
    if (!st && !owner_parse_list(&shards->list, buf_text(&shards->text)))
        st = ST_CORRUPT;
    if (st && st != ST_NOT_FOUND)
        log_event(LOG_WARN, "shards",
                  "doing=\"read .larder/shards\" error=\"%s\" advice=\"none needed; a master will "
                  "resend it\"",
                  status_text(st));
    return shards;
}

void shard_list_free(struct shard_list *shards)
{
    if (!shards)
        return;

    (void)pthread_mutex_destroy(&shards->lock);
    (void)pthread_mutex_destroy(&shards->writing);
    buf_free(&shards->text);
    free(shards);
}

bool shard_list_get(struct shard_list *shards, struct buf *out)
{
    SCOPED_LOCK(&shards->lock);
    if (shards->list.count)
        owner_write_list(&shards->list, out);
    return shards->list.number && !shards->trusted;
}

/* --- Shards that have left --- */

static bool has_left(void *arg, const char *store, unsigned shard)
{
    struct shard_list *shards = arg;
    SCOPED_LOCK(&shards->lock);
    return strcmp(shards->list.store, store) == 0 && owner_has_left(&shards->list, shard);
}

void shard_list_enforce(struct shard_list *shards)
{
    owners_remove_departed(shards->disks, has_left, shards);
}

/* A master normally compares its claim with the shard list before it sends the claim. Masters of
 * releases that predate shards do not, so the volume checks too. */
bool shard_list_admits(struct shard_list *shards, const struct owner_claim *claim,
                       char why[OWNERS_WHY])
{
    const struct owner_list *list = &shards->list;
    (void)pthread_mutex_lock(&shards->lock);
    bool refused = false;
    if (strcmp(list->store, claim->owner.store) == 0) {
        /*
         * A master without a shard counts as shard 1, and is admitted only if that is the only
         * shard.
         */
        if (claim->shard)
            refused = owner_has_left(list, claim->shard);
        else
            refused = list->count > 1 || owner_has_left(list, 1);
    }
    (void)pthread_mutex_unlock(&shards->lock);

    if (refused)
        (void)snprintf(why, OWNERS_WHY, "%s",
                       claim->shard ? "this shard has left the store"
                                    : "the store has shards: start this master with --join URL");
    return !refused;
}

/* --- Changing the list --- */

/* Replaces the list, on the disk and in memory. An empty list removes the file. If the disk is
 * full, the new list applies until a restart. `trusted` means that a known master sent the list,
 * and only then are the masters in it added to the access list. The caller holds `writing`. */
static enum status replace(struct shard_list *shards, const struct owner_list *list, bool trusted)
{
    struct buf text = {}, masters = {};
    int meta = subvolumes_meta_fd(shards->disks);
    enum status st = ST_OK;

    owner_write_list(list, &text);
    buf_addc(&text, '\n');
    for (size_t i = 0; list->number && i < list->count; i++)
        if (list->shards[i].masters_len)
            buf_addf(&masters, "%.*s,", (int)list->shards[i].masters_len, list->shards[i].masters);

    if (!list->count) {
        if (unlinkat(meta, OWNER_LIST_FILE, 0) && errno != ENOENT)
            st = status_of_errno(errno);
    } else if (strcmp(buf_text(&text), buf_text(&shards->text)) != 0) {
        st = durable_write(meta, OWNER_LIST_FILE, text.data, text.len);
    }

    if (!st || st == ST_NO_SPACE) {
        struct buf before = shards->text;
        (void)pthread_mutex_lock(&shards->lock);
        shards->text = text;
        (void)owner_parse_list(&shards->list, buf_text(&shards->text));
        shards->trusted = trusted;
        (void)pthread_mutex_unlock(&shards->lock);
        text = before;
        st = ST_OK;

        if (trusted || !list->number)
            access_list_set_shards(shards->masters, buf_text(&masters));
        log_event(LOG_INFO, "shards", "list=%" PRIu64 " shards=%zu", list->number, list->count);
    }

    buf_free(&text);
    buf_free(&masters);
    return st;
}

/* The sender of a list, and how it compares with the owners of the volume's directory. */
struct sender {
    const char *store;
    const struct epoch *epoch;
    /* The volume belongs to `store`; `epoch` is one of its owners; another epoch is using it. */
    bool of_store, owns, other_active;
};

static void compare_owner(void *arg, const struct shard_owner *entry, bool active)
{
    struct sender *sender = arg;
    bool same = sender->epoch && strcmp(entry->owner.epoch.id, sender->epoch->id) == 0;
    sender->of_store = strcmp(entry->owner.store, sender->store) == 0;
    sender->owns = sender->owns || (same && !owner_has_released(&entry->owner));
    sender->other_active = sender->other_active || (!same && active);
}

/* Returns the reason for refusing the list, or NULL if it is acceptable. The caller holds
 * `writing`. */
static const char *refusal(struct shard_list *shards, const struct owner_list *list,
                           const struct epoch *epoch)
{
    const struct owner_list *now = &shards->list;
    struct sender sender = {.store = list->store, .epoch = epoch};
    owners_each(shards->disks, 0, compare_owner, &sender);

    if (!sender.of_store || (list->number && !sender.owns))
        return "only an owner of this volume can set its shard list";
    if (!list->number && sender.other_active)
        return "another master of the store is using this volume";
    if (strcmp(now->store, list->store) == 0 &&
        (list->last_name < now->last_name || (list->number && list->number < now->number)))
        return "this volume has a newer shard list";
    return NULL;
}

enum status shard_list_set(struct shard_list *shards, const char *text, const struct epoch *epoch,
                           const char *peer, char why[OWNERS_WHY])
{
    struct owner_list list;
    if (!owner_parse_list(&list, text)) {
        (void)snprintf(why, OWNERS_WHY,
                       "invalid shard list; see larder-protocol(7) for its format");
        return ST_BAD_REQUEST;
    }

    bool known = secret_is_set() || access_list_resolve_peer(shards->masters, peer);

    /* Apply the old list first. A shard that has left according to the old list may appear in the
     * new one, and would otherwise keep its former ownership of the disks. */
    shard_list_enforce(shards);

    (void)pthread_mutex_lock(&shards->writing);
    const char *refused = refusal(shards, &list, epoch);
    enum status st = ST_CONFLICT;
    if (!refused)
        st = replace(shards, &list, known);
    (void)pthread_mutex_unlock(&shards->writing);
    (void)snprintf(why, OWNERS_WHY, "%s", refused ? refused : "");

    shard_list_enforce(shards);
    return st;
}

void shard_list_follow_owner(struct shard_list *shards)
{
    static const struct owner_list none;
    struct sender sender = {.store = shards->list.store};
    (void)pthread_mutex_lock(&shards->writing);
    owners_each(shards->disks, 0, compare_owner, &sender);
    enum status st = ST_OK;
    if (shards->list.count && !sender.of_store)
        st = replace(shards, &none, false);
    (void)pthread_mutex_unlock(&shards->writing);

    if (st)
        log_event(LOG_WARN, "shards", "doing=\"remove .larder/shards\" error=\"%s\"",
                  status_text(st));
}
