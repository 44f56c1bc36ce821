/* The *peers* are the machines in --machines, including this one. */
#pragma once

#include <stddef.h>

#include "common/base/options/options.h"
#include "common/format/placement/placement.h"
#include "tools/larder/server/network/network.h"

enum { PEERS_MAX = 64 };

struct peer {
    char host[NETWORK_HOST_SIZE]; /* In lower case. */
    unsigned port;
    char address[VOLUME_NAME_MAX + 1]; /* The HOST:PORT of its master. */
};

/* The list is sorted, so it is the same on all machines, in whatever order it was typed. */
struct peers {
    struct peer list[PEERS_MAX];
    size_t count; /* 0 if the option was not given. */
};

/* `port` is that of a name without one. On failure, it prints an error and returns false. */
[[nodiscard]] bool peers_parse(struct peers *peers, const struct option_list *typed, unsigned port);
/* Finds this machine, which has `port`. `advertise` and `listen` are those options, or "".
 * Returns NULL if it is not listed. It may block while names are resolved. */
[[nodiscard]] const struct peer *peers_find_self(const struct peers *peers, unsigned port,
                                                 const char *advertise, const char *listen);
