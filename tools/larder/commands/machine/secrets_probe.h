/* Asks the store's other machines whether they have the same secrets as this machine. That needs no
 * master, because it asks their volume servers. */
#pragma once

#include "tools/larder/commands/machine/job.h"

enum secrets_state {
    SECRETS_UNKNOWN, /* The machine does not respond. */
    SECRETS_DIFFER,
    SECRETS_MATCH
};

struct probed_machine {
    char host[NETWORK_HOST_SIZE];
    enum secrets_state state;
};

struct secrets_probe {
    struct probed_machine *machines;
    size_t count;
};

/* Loads this machine's present CA and cluster secret into the process, and asks each other machine
 * of the roster. `probe` is zeroed, or holds an earlier result. On failure, it prints an error. */
[[nodiscard]] bool secrets_probe_run(struct secrets_probe *probe, const struct job *job);
/* Appends the hosts in this state, separated by commas, and returns their number. */
size_t secrets_probe_list(const struct secrets_probe *probe, enum secrets_state state,
                          struct buf *hosts);
void secrets_probe_free(struct secrets_probe *probe);
