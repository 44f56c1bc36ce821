/* Keeps the addresses from the member list in memory (peers.h). */
#include "volume/gather/peers.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/json.h"
#include "common/base/lock.h"
#include "volume/disk/path.h"

struct peers {
    pthread_mutex_t lock;
    struct buf addresses; /* Each is followed by a NUL. */
};

struct peers *peers_new(int meta_fd)
{
    SCOPED_BUF list = {};
    struct peers *peers = xmalloc(sizeof *peers);
    *peers = (struct peers){.lock = PTHREAD_MUTEX_INITIALIZER};

    if (durable_read(meta_fd, PEERS_FILE, &list) == ST_OK)
        peers_set(peers, &list);
    return peers;
}

void peers_free(struct peers *peers)
{
    if (!peers)
        return;
    (void)pthread_mutex_destroy(&peers->lock);
    buf_free(&peers->addresses);
    free(peers);
}

void peers_set(struct peers *peers, const struct buf *list)
{
    SCOPED_BUF addresses = {};
    SCOPED_JSON *json = json_parse(buf_text(list), list->len, NULL);
    const struct json *volumes = json_member(json, "volumes");
    for (size_t i = 0; i < json_count(volumes); i++) {
        const char *address = string_member(json_item(volumes, i), "address");
        buf_add(&addresses, address, strlen(address) + 1);
    }

    SCOPED_LOCK(&peers->lock);
    buf_assign(&peers->addresses, &addresses);
}

/* Returns true if `location` is the volume at `address`, or one of its subvolumes. */
static bool is_at(const char *location, const char *address, size_t len)
{
    if (!len || strncmp(location, address, len) != 0)
        return false;

    const char *rest = location + len;
    return !rest[0] || (rest[0] == '/' && path_subvolume(rest + 1, strlen(rest + 1)));
}

bool peers_include(struct peers *peers, const char *location)
{
    bool found = false;
    SCOPED_LOCK(&peers->lock);
    for (size_t at = 0; at < peers->addresses.len && !found;) {
        const char *address = peers->addresses.data + at;
        size_t len = strlen(address);
        found = is_at(location, address, len);
        at += len + 1;
    }
    return found;
}
