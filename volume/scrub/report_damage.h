/* Tells a master of a damaged value: POST /admin/damaged. */
#ifndef LARDER_VOLUME_REPORT_DAMAGE_H
#define LARDER_VOLUME_REPORT_DAMAGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "volume/masters/access_list.h"

struct http_fetcher;

enum { REPORT_DAMAGE_HANGING = 8 };

/* One thread's, but for the fetcher's interrupt. */
struct report_damage {
    struct http_fetcher *fetcher;
    struct access_list *masters; /* any one of them is enough */
    const char *base;            /* of this volume */
    size_t current;              /* who took the last one, and is asked first */
    bool complained;             /* the last try failed, and that was logged */
    bool of_shard;               /* … perhaps for that key's shard alone: 307 or 503 */
    struct {
        uint64_t url;                 /* its hash */
        uint64_t until_ms;            /* of loop_now_ms() */
    } hanging[REPORT_DAMAGE_HANGING]; /* masters that are not asked for a while */
    size_t hung;                      /* how many there were */
};

/* True where a master has taken it: it need not be told again. Blocks, a few seconds a master. */
bool report_damage(struct report_damage *reporter, unsigned subvolume, const char *path) MUST_CHECK;

#endif
