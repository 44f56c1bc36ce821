/*
 * Keeps the addresses of the volume's masters, and tracks which masters are alive (see
 * access_list.h).
 *
 * A host name can resolve to different addresses at different times. Resolving a name again
 * therefore adds to the master's earlier addresses, and the oldest address is dropped only when the
 * table is full. Names are resolved by one thread at a time, and at most once in RESOLVE_EVERY_MS,
 * however many unknown peers send requests.
 */
#include "volume/masters/access_list.h"

#include <netdb.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/options/options.h"
#include "common/format/network/address.h"

enum {
    KNOWN_MAX = 64,   /* addresses of masters; one master can have several */
    REFUSED_MAX = 32, /* limit on the refused peers that are logged */
    RESOLVE_EVERY_MS = 10000,
    ALIVE_MS = 2000,      /* how long a master counts as alive after a health check */
    SHARD_MASTERS = 2048, /* limit on the masters of all shards together */
    SHARD_ADDRESSES = 4,  /* addresses per master of a shard */
    ADDRESS_SIZE = 64
};

#define FILE_NAME   "master"
#define SHARDS_FILE "masters"

/* An IP address of a master. */
struct known {
    char address[ADDRESS_SIZE]; /* without a port; "" if the slot is free */
    size_t index;               /* the master's position in --master; 0 without that option */
};

struct shard_master {
    char name[ACCESS_LIST_ADDRESS]; /* host:port */
    char addresses[SHARD_ADDRESSES][ADDRESS_SIZE];
    unsigned next; /* the slot of `addresses` to overwrite next */
};

struct access_list {
    const struct option_list *list; /* --master; owned by the caller */
    int dir_fd;                     /* owned by the caller */
    pthread_mutex_t save_lock;      /* held while FILE_NAME is written */
    atomic_bool saved;              /* a first master is recorded; set with `save_lock` held */
    _Atomic uint64_t checked_ms;    /* see access_list_checked_ms() */
    pthread_mutex_t lock;           /* guards the members below; never held during I/O */
    struct known known[KNOWN_MAX];
    unsigned next; /* the slot of `known` to overwrite next */
    struct shard_master *shards;
    size_t shard_count;
    char refused[REFUSED_MAX][ADDRESS_SIZE];
    unsigned refused_count;
    bool resolving;                     /* a thread is resolving the names */
    uint64_t resolved_ms;               /* loop_now_ms() when the names were last resolved */
    char unlisted[ACCESS_LIST_ADDRESS]; /* "host:port" of a master that is not in --master */
    uint64_t unlisted_ms;               /* time of that master's last health check */
    uint64_t seen_ms[];                 /* time of the last health check of each --master, or 0 */
};

/* --- Addresses --- */

/* Extracts the IP address from "address:port", in the format of getnameinfo(). Returns false if
 * `peer` is malformed. */
static bool peer_address(const char *peer, char address[ADDRESS_SIZE])
{
    const char *colon = strrchr(peer, ':');
    size_t len = colon ? (size_t)(colon - peer) : 0;
    if (len > 1 && peer[0] == '[' && peer[len - 1] == ']') {
        peer++;
        len -= 2;
    }

    static const char mapped[] = "::ffff:"; /* prefix of IPv4 peers on an IPv6 socket */
    if (len > sizeof mapped && !strncmp(peer, mapped, sizeof mapped - 1) &&
        memchr(peer, '.', len)) {
        peer += sizeof mapped - 1;
        len -= sizeof mapped - 1;
    }

    if (len == 0 || len >= ADDRESS_SIZE)
        return false;
    memcpy(address, peer, len);
    address[len] = 0;
    return true;
}

static bool has_address(const struct shard_master *master, const char *address)
{
    for (size_t i = 0; i < SHARD_ADDRESSES; i++)
        if (strcmp(master->addresses[i], address) == 0)
            return true;
    return false;
}

/* Returns true if the IP address belongs to any master. The caller holds the lock. */
static bool is_known(const struct access_list *masters, const char *address)
{
    for (size_t i = 0; i < masters->shard_count; i++)
        if (has_address(&masters->shards[i], address))
            return true;
    for (size_t i = 0; i < KNOWN_MAX; i++)
        if (strcmp(masters->known[i].address, address) == 0)
            return true;
    return false;
}

/* Returns true if `address` belongs to entry `index` of --master. The caller holds the lock. */
static bool belongs_to(const struct access_list *masters, const char *address, size_t index)
{
    for (size_t i = 0; i < KNOWN_MAX; i++)
        if (masters->known[i].index == index && strcmp(masters->known[i].address, address) == 0)
            return true;
    return false;
}

/* Adds an address of entry `index` of --master. If the table is full, the oldest address is
 * replaced. */
static void remember(struct access_list *masters, const char *address, size_t index)
{
    SCOPED_LOCK(&masters->lock);
    if (!belongs_to(masters, address, index)) {
        struct known *known = &masters->known[masters->next++ % KNOWN_MAX];
        (void)snprintf(known->address, ADDRESS_SIZE, "%s", address);
        known->index = index;
    }
}

/* Returns the shard master with this name, or NULL. The caller holds the lock. */
static struct shard_master *find_shard_master(const struct access_list *masters, const char *name)
{
    for (size_t i = 0; i < masters->shard_count; i++)
        if (strcmp(masters->shards[i].name, name) == 0)
            return &masters->shards[i];
    return NULL;
}

static void remember_for_shard(struct access_list *masters, const char *address, const char *name)
{
    SCOPED_LOCK(&masters->lock);
    struct shard_master *master = find_shard_master(masters, name);
    if (master && !has_address(master, address))
        (void)snprintf(master->addresses[master->next++ % SHARD_ADDRESSES], ADDRESS_SIZE, "%s",
                       address);
}

/* --- Resolving names --- */

size_t access_list_count(struct access_list *masters)
{
    SCOPED_LOCK(&masters->lock);
    return masters->list->count + masters->shard_count;
}

void access_list_master(struct access_list *masters, size_t i, char address[ACCESS_LIST_ADDRESS])
{
    const char *name = "";
    SCOPED_LOCK(&masters->lock);
    size_t listed = masters->list->count, count = listed + masters->shard_count;
    if (count) {
        i %= count;
        name = i < listed ? masters->list->items[i] : masters->shards[i - listed].name;
    }
    (void)snprintf(address, ACCESS_LIST_ADDRESS, "%s", name);
}

/* Remembers all addresses of master number `index`. A failure is ignored, because the name is
 * resolved again when an unknown peer sends a request. */
static void resolve(struct access_list *masters, size_t index)
{
    const struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct addrinfo *list;
    struct address master;
    char address[ADDRESS_SIZE];
    char name[ACCESS_LIST_ADDRESS];
    access_list_master(masters, index, name);
    if (address_parse(&master, name, strlen(name), ADDRESS_PATH) ||
        getaddrinfo(master.host, NULL, &hints, &list))
        return;

    for (const struct addrinfo *at = list; at; at = at->ai_next) {
        if (getnameinfo(at->ai_addr, at->ai_addrlen, address, sizeof address, NULL, 0,
                        NI_NUMERICHOST))
            continue;
        if (index < masters->list->count)
            remember(masters, address, index);
        else
            remember_for_shard(masters, address, name);
    }
    freeaddrinfo(list);
}

/* Returns true if the names may be resolved again. The caller holds the lock. */
static bool is_due(const struct access_list *masters)
{
    bool has_names = masters->list->count || masters->shard_count;
    if (!has_names || masters->resolving)
        return false;
    return !masters->resolved_ms || loop_now_ms() - masters->resolved_ms >= RESOLVE_EVERY_MS;
}

bool access_list_may_resolve(struct access_list *masters)
{
    SCOPED_LOCK(&masters->lock);
    return is_due(masters);
}

/* Resolves all names if that is due. If another thread is already resolving them, this function
 * returns at once, and the caller uses the addresses that are known so far. A master with a new
 * address may then be refused, but it can try again. */
static void resolve_all(struct access_list *masters)
{
    (void)pthread_mutex_lock(&masters->lock);
    bool due = is_due(masters);
    masters->resolving = masters->resolving || due;
    (void)pthread_mutex_unlock(&masters->lock);
    if (!due)
        return;

    for (size_t i = 0; i < access_list_count(masters); i++)
        resolve(masters, i);

    SCOPED_LOCK(&masters->lock);
    masters->resolving = false;
    masters->resolved_ms = loop_now_ms();
}

bool access_list_contains(struct access_list *masters, const char *peer)
{
    char address[ADDRESS_SIZE];
    if (!peer_address(peer, address))
        return false;

    SCOPED_LOCK(&masters->lock);
    return is_known(masters, address);
}

bool access_list_resolve_peer(struct access_list *masters, const char *peer)
{
    if (access_list_contains(masters, peer))
        return true;
    resolve_all(masters);
    return access_list_contains(masters, peer);
}

/* --- Which masters are alive --- */

/* Returns true if `advertised` has a port and can be put into a Location header without
 * escaping. */
static bool is_safe_address(const char *advertised)
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_[]:";
    return strrchr(advertised, ':') && strspn(advertised, allowed) == strlen(advertised) &&
           strlen(advertised) + ADDRESS_SIZE < ACCESS_LIST_ADDRESS;
}

/* Returns true if a health check comes from entry `index` of --master. Either the advertised
 * address equals that entry, or the ports are equal and `address` belongs to the entry's host. */
static bool matches_listed(const struct access_list *masters, size_t index, const char *address,
                           const char *advertised)
{
    const char *item = masters->list->items[index];
    if (strcmp(item, advertised) == 0)
        return true;

    const char *port = strrchr(item, ':');
    return port && strcmp(port, strrchr(advertised, ':')) == 0 &&
           belongs_to(masters, address, index);
}

/* Returns the name of the shard master that a health check comes from, or NULL if there is none.
 * Either `advertised` is that name, or it is only the ":port", and `address` belongs to the
 * host. */
static const char *match_shard_master(const struct access_list *masters, const char *address,
                                      const char *advertised)
{
    for (size_t i = 0; i < masters->shard_count; i++) {
        const struct shard_master *master = &masters->shards[i];
        if (strcmp(master->name, advertised) == 0 ||
            (strcmp(strrchr(master->name, ':'), advertised) == 0 && has_address(master, address)))
            return master->name;
    }
    return NULL;
}

uint64_t access_list_checked_ms(struct access_list *masters)
{
    return masters->checked_ms;
}

void access_list_note_check(struct access_list *masters, const char *peer, const char *advertised)
{
    char address[ADDRESS_SIZE];
    bool listed = false;
    uint64_t now = loop_now_ms();
    masters->checked_ms = now;
    if (!peer_address(peer, address) || !is_safe_address(advertised))
        return;

    SCOPED_LOCK(&masters->lock);
    for (size_t i = 0; i < masters->list->count; i++)
        if (matches_listed(masters, i, address, advertised)) {
            masters->seen_ms[i] = now;
            listed = true;
        }

    /* Remember a master that is not in --master as `unlisted`, if it is known in another way. */
    const char *shard = match_shard_master(masters, address, advertised);
    if (shard && !listed) {
        (void)snprintf(masters->unlisted, sizeof masters->unlisted, "%s", shard);
        masters->unlisted_ms = now;
    } else if (!listed && is_known(masters, address) &&
               (advertised[0] != ':' || !masters->list->count)) {
        /* If the master advertised only ":port", the source address of its request has to serve as
         * the host. Clients may not be able to reach that address, so it is used only if --master
         * is empty. */
        bool v6 = strchr(address, ':');
        if (advertised[0] == ':')
            (void)snprintf(masters->unlisted, sizeof masters->unlisted, "%s%s%s%s", v6 ? "[" : "",
                           address, v6 ? "]" : "", advertised);
        else
            (void)snprintf(masters->unlisted, sizeof masters->unlisted, "%s", advertised);
        masters->unlisted_ms = now;
    }
}

bool access_list_live_master(struct access_list *masters, char address[ACCESS_LIST_ADDRESS])
{
    const struct option_list *list = masters->list;
    const char *found = NULL;

    SCOPED_LOCK(&masters->lock);
    /* The clock is read under the lock, so that no master can have been seen after `now`. */
    uint64_t now = loop_now_ms();
    for (size_t i = 0; i < list->count && !found; i++)
        if (masters->seen_ms[i] && now - masters->seen_ms[i] < ALIVE_MS)
            found = list->items[i];

    if (!found && masters->unlisted[0] && (!list->count || now - masters->unlisted_ms < ALIVE_MS))
        found = masters->unlisted;
    if (!found && list->count)
        found = list->items[0];

    (void)snprintf(address, ACCESS_LIST_ADDRESS, "%s", found ? found : "");
    return found;
}

/* --- The first master, for a volume without --master --- */

/* Loads the address that an earlier run saved. An invalid file is logged and ignored. */
static void load_first_master(struct access_list *masters)
{
    SCOPED_BUF text = {};
    enum status st = durable_read(masters->dir_fd, FILE_NAME, &text);
    size_t len = strcspn(buf_text(&text), "\n");
    if (!st && len > 0 && len < ADDRESS_SIZE) {
        buf_truncate(&text, len);
        remember(masters, buf_text(&text), 0);
        atomic_store(&masters->saved, true);
    } else if (st != ST_NOT_FOUND) {
        log_event(LOG_WARN, "pull", "doing=\"read .larder/%s\" error=\"%s\"", FILE_NAME,
                  status_text(st ? st : ST_CORRUPT));
    }
}

/* Records the first master permanently. If the file cannot be written, the address is trusted until
 * a restart. */
static void save_first_master(struct access_list *masters, const char *address)
{
    char line[ADDRESS_SIZE + 1];
    int len = snprintf(line, sizeof line, "%s\n", address);
    enum status st = durable_write(masters->dir_fd, FILE_NAME, line, (size_t)len);
    log_event(st ? LOG_WARN : LOG_INFO, "pull", "event=master-kept address=%s status=\"%s\"",
              address, status_text(st));
    remember(masters, address, 0);
    atomic_store(&masters->saved, true);
}

void access_list_trust_first(struct access_list *masters, const char *peer)
{
    char address[ADDRESS_SIZE];
    if (!peer_address(peer, address))
        return;
    /* A volume that knows masters from --master or from its shards needs no first master. */
    bool is_master = access_list_resolve_peer(masters, peer);
    if (is_master || access_list_count(masters))
        return;

    SCOPED_LOCK(&masters->save_lock);
    if (!atomic_load(&masters->saved))
        save_first_master(masters, address);
}

/* --- The masters of shards --- */

/* Replaces the shard masters with those in the comma-separated `text`. Masters that remain keep
 * their resolved addresses. */
static void parse_shards(struct access_list *masters, const char *text)
{
    size_t max = 1, count = 0;
    for (const char *at = text; *at && max < SHARD_MASTERS; at++)
        max += *at == ',';
    struct shard_master *shards = xcalloc(max, sizeof *shards);

    SCOPED_LOCK(&masters->lock);
    for (size_t len; *text && count < max; text += len + (text[len] == ',')) {
        struct shard_master *master = &shards[count];
        len = strcspn(text, ",");
        (void)snprintf(master->name, sizeof master->name, "%.*s", (int)len, text);
        const struct shard_master *before = find_shard_master(masters, master->name);
        if (before)
            *master = *before;
        if (is_safe_address(master->name))
            count++;
    }

    free(masters->shards);
    masters->shards = shards;
    masters->shard_count = count;
    masters->resolved_ms = 0;
}

static void read_shards(struct access_list *masters)
{
    SCOPED_BUF text = {};
    enum status st = durable_read(masters->dir_fd, SHARDS_FILE, &text);
    if (!st)
        parse_shards(masters, buf_text(&text));
    else if (st != ST_NOT_FOUND)
        log_event(LOG_WARN, "pull", "doing=\"read .larder/%s\" error=\"%s\"", SHARDS_FILE,
                  status_text(st));
}

void access_list_set_shards(struct access_list *masters, const char *text)
{
    parse_shards(masters, text);
    enum status st = durable_write(masters->dir_fd, SHARDS_FILE, text, strlen(text));
    if (st)
        log_event(LOG_WARN, "pull", "doing=\"write .larder/%s\" error=\"%s\"", SHARDS_FILE,
                  status_text(st));
    resolve_all(masters);
}

/* --- Creating and freeing --- */

struct access_list *access_list_new(const struct option_list *list, int dir_fd)
{
    struct access_list *masters =
        xcalloc(1, sizeof *masters + list->count * sizeof masters->seen_ms[0]);
    (void)pthread_mutex_init(&masters->lock, NULL);
    (void)pthread_mutex_init(&masters->save_lock, NULL);
    masters->list = list;
    masters->dir_fd = dir_fd;

    if (!list->count)
        load_first_master(masters);
    read_shards(masters);
    resolve_all(masters);
    masters->resolved_ms = 0; /* so that the first unknown peer causes a new lookup */
    return masters;
}

void access_list_free(struct access_list *masters)
{
    if (!masters)
        return;
    (void)pthread_mutex_destroy(&masters->save_lock);
    (void)pthread_mutex_destroy(&masters->lock);
    free(masters->shards);
    free(masters);
}

/* --- Refused peers --- */

/* Remembers that an address was refused. Returns true the first time, for up to REFUSED_MAX
 * addresses. This keeps repeated requests or forged addresses from flooding the log. */
static bool note_refusal(struct access_list *masters, const char *address)
{
    bool first = true;
    SCOPED_LOCK(&masters->lock);
    for (unsigned i = 0; i < masters->refused_count && first; i++)
        first = strcmp(masters->refused[i], address) != 0;
    first = first && masters->refused_count < REFUSED_MAX;
    if (first)
        (void)snprintf(masters->refused[masters->refused_count++], ADDRESS_SIZE, "%s", address);
    return first;
}

/* A peer can be refused for three reasons, and each has its own remedy. */
void access_list_refuse(struct access_list *masters, const char *peer,
                        char advice[ACCESS_LIST_ADVICE])
{
    char address[ADDRESS_SIZE];
    if (!peer_address(peer, address))
        (void)snprintf(address, sizeof address, "%.60s", peer);

    if (masters->list->count)
        (void)snprintf(advice, ACCESS_LIST_ADVICE,
                       "this volume copies replicas only for its masters, and %s matches no entry "
                       "of --master; if a master's requests come from that address (NAT, a second "
                       "interface), add %s:PORT to the end of --master",
                       address, address);
    else if (atomic_load(&masters->saved))
        (void)snprintf(advice, ACCESS_LIST_ADVICE,
                       "this volume has no --master, so it copies replicas only for the master "
                       "recorded in .larder/%s, not for %s; if the master has moved there, set "
                       "--master or delete that file, and restart the volume",
                       FILE_NAME, address);
    else
        (void)snprintf(advice, ACCESS_LIST_ADVICE,
                       "this volume has no --master and is not part of a store yet, so it does not "
                       "copy replicas for %s; set --master, or run 'larder add-volume'",
                       address);

    bool is_first = note_refusal(masters, address);
    if (is_first)
        log_event(LOG_WARN, "pull", "peer=%s error=\"refused\" advice=\"%s\"", address, advice);
}
