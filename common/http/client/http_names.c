/*
 * Caches the addresses of host names, and resolves them in the background.
 *
 * An entry is fresh for a minute, or until a request to the host fails. The next use after that
 * starts a new lookup, and returns the old addresses meanwhile, unless they expired more than
 * STALE_MS ago. If the name server fails, the old addresses stay in use, so that a DNS outage does
 * not stop a healthy store. A lookup drops them only if the name no longer exists.
 *
 * Each lookup has its own thread, so one slow lookup does not delay the others. The threads are
 * detached, so that the process can exit without waiting for a name server.
 */
#include "common/http/client/http_names.h"

#include <netdb.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>

#include "common/base/lock.h"
#include "common/base/loop.h"
#include "common/base/thread.h"

enum {
    NAMES_MAX = 256, /* The size of the cache. The least recently used entry is replaced. */
    /* The limit for concurrent lookups. Further ones start when their callers retry. */
    THREADS_MAX = 64,
    FRESH_MS = 60000,  /* How long a result is used without a new lookup. */
    STALE_MS = 600000, /* How much longer an expired result may be used during a lookup. */
    FAILED_MS = 1000,  /* The delay before a lookup is repeated after it or a request failed. */
    ADDRESS_SIZE = 64
};

struct name {
    char host[HTTP_NAMES_HOST]; /* "" if the entry is unused. */
    char addresses[HTTP_NAMES_ADDRESSES];
    char preferred[ADDRESS_SIZE]; /* The address that last accepted a connection, or "". */
    int error;                    /* The EAI_ code of the last lookup, or 0. */
    bool resolving;               /* A thread is using the entry, so it cannot be replaced. */
    uint64_t resolved_ms;         /* The loop_now_ms() at which the last lookup ended. */
    uint64_t fresh_ms;            /* The loop_now_ms() at which a new lookup is due. */
    uint64_t used_ms;             /* The loop_now_ms() of the last use. */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* Protects `names` and `threads`. */
static struct name names[NAMES_MAX];
static unsigned threads;

/* --- Resolving --- */

/* Appends an address to the comma-separated list, if it fits. An address with a zone, such as
 * "fe80::1%eth0", is skipped because it cannot be passed to libcurl. */
static void add_address(char addresses[HTTP_NAMES_ADDRESSES], const struct addrinfo *ai)
{
    char address[ADDRESS_SIZE];
    size_t len = strlen(addresses);
    if (getnameinfo(ai->ai_addr, ai->ai_addrlen, address, sizeof address, NULL, 0, NI_NUMERICHOST))
        return;
    if (!strchr(address, '%') && len + strlen(address) + 2 < HTTP_NAMES_ADDRESSES)
        (void)snprintf(addresses + len, HTTP_NAMES_ADDRESSES - len, "%s%s", len ? "," : "",
                       address);
}

/* Moves the preferred address to the front of the list, if the list contains it. The caller holds
 * the lock. */
static void put_preferred_first(struct name *name)
{
    char list[HTTP_NAMES_ADDRESSES + 2], wanted[ADDRESS_SIZE + 2];
    (void)snprintf(list, sizeof list, ",%s,", name->addresses);
    (void)snprintf(wanted, sizeof wanted, ",%s,", name->preferred);
    const char *found = strstr(list, wanted);
    if (!found || found == list)
        return;

    /*
     * `list` starts with a comma, so the addresses before the preferred one can follow it as they
     * are. The rest of the list stays in place.
     */
    size_t before = (size_t)(found - list), len = strlen(name->preferred);
    memcpy(mempcpy(name->addresses, name->preferred, len), list, before);
}

static void *resolve_thread(void *arg)
{
    struct name *name = arg; /* name->host does not change while name->resolving is set. */
    const struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct addrinfo *list = NULL;
    char addresses[HTTP_NAMES_ADDRESSES] = "";

    /* Look up "localhost." without its final dot, because glibc would not find it in /etc/hosts. */
    const char *host = strcasecmp(name->host, "localhost.") == 0 ? "localhost" : name->host;
    int error = getaddrinfo(host, NULL, &hints, &list);
    if (!error) {
        for (const struct addrinfo *at = list; at; at = at->ai_next)
            add_address(addresses, at);
        freeaddrinfo(list);
    }
    if (!error && !addresses[0])
        error = EAI_NONAME;

    SCOPED_LOCK(&lock);
    if (!error || error == EAI_NONAME)
        memcpy(name->addresses, addresses, sizeof addresses);
    put_preferred_first(name);
    name->error = error;
    name->resolved_ms = loop_now_ms();
    name->fresh_ms = name->resolved_ms + (error ? FAILED_MS : FRESH_MS);
    name->resolving = false;
    threads--;
    return NULL;
}

/* Starts a thread that resolves the name. If no thread is available, the next http_names_find()
 * tries again. The caller holds the lock. */
static void start_lookup(struct name *name)
{
    pthread_t thread;
    if (threads == THREADS_MAX)
        return;
    if (!thread_start(&thread, resolve_thread, name))
        return;

    (void)pthread_detach(thread);
    name->resolving = true;
    threads++;
}

/* --- The cache --- */

/* Returns the entry for `host`, and replaces the least recently used entry if there is none.
 * Returns NULL if every entry is being resolved. The caller holds the lock. */
static struct name *find_name(const char *host)
{
    struct name *oldest = NULL;
    for (size_t i = 0; i < NAMES_MAX; i++) {
        struct name *name = &names[i];
        if (strcmp(name->host, host) == 0)
            return name;
        if (!name->resolving && (!oldest || name->used_ms < oldest->used_ms))
            oldest = name;
    }

    if (oldest) {
        *oldest = (struct name){.error = 0};
        (void)snprintf(oldest->host, sizeof oldest->host, "%s", host);
    }
    return oldest;
}

enum http_name http_names_find(const char *host, char addresses[HTTP_NAMES_ADDRESSES], int *error)
{
    enum http_name found = HTTP_NAME_PENDING;
    uint64_t now = loop_now_ms();
    *error = EAI_NONAME;
    if (!host[0] || strlen(host) >= HTTP_NAMES_HOST)
        return HTTP_NAME_FAILED;

    SCOPED_LOCK(&lock);
    struct name *name = find_name(host);
    if (name) {
        name->used_ms = now;
        if (now >= name->fresh_ms && !name->resolving)
            start_lookup(name);

        if (name->addresses[0] && now < name->fresh_ms + STALE_MS)
            found = HTTP_NAME_KNOWN;
        else if (now < name->fresh_ms)
            found = HTTP_NAME_FAILED;
        memcpy(addresses, name->addresses, sizeof name->addresses);
        *error = name->error;
    }
    return found;
}

bool http_names_are_resolving(void)
{
    SCOPED_LOCK(&lock);
    return threads > 0;
}

void http_names_expire(const char *host)
{
    uint64_t now = loop_now_ms();
    SCOPED_LOCK(&lock);
    struct name *name = find_name(host);
    if (name && name->addresses[0]) {
        name->fresh_ms = name->resolved_ms + FAILED_MS;
        if (now >= name->fresh_ms && !name->resolving)
            start_lookup(name);
    }
}

void http_names_prefer(const char *host, const char *address)
{
    SCOPED_LOCK(&lock);
    struct name *name = find_name(host);
    if (name) {
        (void)snprintf(name->preferred, sizeof name->preferred, "%s", address);
        put_preferred_first(name);
    }
}
