/*
 * An entry: asked → known → (a minute later) asked again, while the old addresses are used → known.
 * Where the name server fails, the old addresses stay: a store whose volumes are all up must not
 * stand still for that. Only 'there is no such name' makes them forgotten.
 *
 * Each question has a thread, so one name server that is silent does not keep the others waiting.
 * The threads are detached: a process need not wait for a name server to end.
 */
#include "common/http/http_names.h"

#include <netdb.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>

#include "common/base/loop.h"
#include "common/base/thread.h"

enum {
    NAMES_MAX = 256,   /* at once; the one that was wanted longest ago makes room */
    THREADS_MAX = 64,  /* that ask; who is too many gets one when he asks again */
    FRESH_MS = 60000,  /* a name that has moved is noticed then, */
    STALE_MS = 600000, /* and used while it is asked for anew for so long; then asked for first */
    FAILED_MS = 1000,  /* between two questions that fail */
    ADDRESS_SIZE = 64
};

struct name {
    char host[HTTP_NAMES_HOST]; /* "": not in use */
    char addresses[HTTP_NAMES_ADDRESSES];
    char preferred[ADDRESS_SIZE]; /* the address that last accepted a connection, or "" */
    int error;                    /* of the last question */
    bool resolving;               /* a thread has it: it stays where it is */
    uint64_t fresh_ms;            /* loop_now_ms() until which there is no need to ask again */
    uint64_t used_ms;             /* when somebody last wanted it */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* over all of it */
static struct name names[NAMES_MAX];
static unsigned threads;

/* --- asking --- */

/* Without those of one interface only ("fe80::1%eth0"), which nobody can be told. */
static void add_address(char addresses[HTTP_NAMES_ADDRESSES], const struct addrinfo *info)
{
    char address[ADDRESS_SIZE];
    size_t len = strlen(addresses);
    if (getnameinfo(info->ai_addr, info->ai_addrlen, address, sizeof address, NULL, 0,
                    NI_NUMERICHOST))
        return;
    if (!strchr(address, '%') && len + strlen(address) + 2 < HTTP_NAMES_ADDRESSES)
        (void)snprintf(addresses + len, HTTP_NAMES_ADDRESSES - len, "%s%s", len ? "," : "",
                       address);
}

/* Needs the lock. Moves the preferred address to the front of the list, if it is in the list. */
static void put_preferred_first(struct name *name)
{
    char list[HTTP_NAMES_ADDRESSES + 2], wanted[ADDRESS_SIZE + 2];
    (void)snprintf(list, sizeof list, ",%s,", name->addresses);
    (void)snprintf(wanted, sizeof wanted, ",%s,", name->preferred);
    const char *found = strstr(list, wanted);
    if (!found || found == list)
        return;
    size_t before = (size_t)(found - list), len = strlen(name->preferred);
    memcpy(mempcpy(name->addresses, name->preferred, len), list, before);
}

static void *resolve_thread(void *arg)
{
    struct name *name = arg; /* its host does not change while `asking` */
    const struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct addrinfo *list = NULL;
    char addresses[HTTP_NAMES_ADDRESSES] = "";
    /* glibc does not find a name with a final dot in /etc/hosts. */
    const char *host = strcasecmp(name->host, "localhost.") == 0 ? "localhost" : name->host;
    int error = getaddrinfo(host, NULL, &hints, &list);
    for (const struct addrinfo *at = error ? NULL : list; at; at = at->ai_next)
        add_address(addresses, at);
    if (!error)
        freeaddrinfo(list);
    if (!error && !addresses[0])
        error = EAI_NONAME;
    (void)pthread_mutex_lock(&lock);
    if (!error || error == EAI_NONAME)
        memcpy(name->addresses, addresses, sizeof addresses);
    put_preferred_first(name);
    name->error = error;
    name->fresh_ms = loop_now_ms() + (error ? FAILED_MS : FRESH_MS);
    name->resolving = false;
    threads--;
    (void)pthread_mutex_unlock(&lock);
    return NULL;
}

/* With the lock held. Without a thread for it, who asks again tries again. */
static void start_lookup(struct name *name)
{
    pthread_t thread;
    if (threads == THREADS_MAX || !thread_start(&thread, resolve_thread, name))
        return;
    (void)pthread_detach(thread);
    name->resolving = true;
    threads++;
}

/* --- looking --- */

/* With the lock held. NULL: a thread is about each of them. */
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
    enum http_name found = HTTP_NAME_ASKED;
    uint64_t now = loop_now_ms();
    *error = EAI_NONAME;
    if (!host[0] || strlen(host) >= HTTP_NAMES_HOST)
        return HTTP_NAME_FAILED;
    (void)pthread_mutex_lock(&lock);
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
    (void)pthread_mutex_unlock(&lock);
    return found;
}

void http_names_prefer(const char *host, const char *address)
{
    (void)pthread_mutex_lock(&lock);
    struct name *name = find_name(host);
    if (name) {
        (void)snprintf(name->preferred, sizeof name->preferred, "%s", address);
        put_preferred_first(name);
    }
    (void)pthread_mutex_unlock(&lock);
}
