/* Reports a corrupt replica to a master with POST /admin/damaged, so that the master repairs it. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "volume/masters/access_list.h"

struct http_fetcher;

enum { REPORT_DAMAGE_HANGING = 8 };

/* The state that is kept between reports. It belongs to one thread, but other threads may interrupt
 * the fetcher. */
struct report_damage {
    struct http_fetcher *fetcher;
    struct access_list *masters; /* a report needs to reach only one of them */
    const char *base;            /* this volume's address */
    size_t current;              /* index of the master to try first */
    bool logged;                 /* the last attempt failed, and the failure was logged */
    /* The last report got a 307 or 503. A master is therefore reachable, and the failure may affect
     * only the shard of that report's key. */
    bool shard_only;
    struct {
        uint64_t url;                 /* hash of the URL */
        uint64_t until_ms;            /* loop_now_ms() when the entry expires */
    } hanging[REPORT_DAMAGE_HANGING]; /* URLs that are skipped after a timeout */
    size_t hung_count;                /* number of timeouts so far; selects the next slot */
};

/* Returns true if a master has accepted or permanently rejected the report, so that it need not be
 * sent again. Blocks for up to a few seconds per master. */
[[nodiscard]] bool report_damage(struct report_damage *reporter, unsigned subvolume,
                                 const char *path);
