/* Raises and lowers the number of POSTs that a webhook target gets at once. */
#include "master/webhooks/pace.h"

enum {
    /* A POST that takes this long is slow. It could still take twice as long without timing out. */
    SLOW_MS = PACE_TIMEOUT_MS * 45 / 100,
    QUICK_MS = SLOW_MS / PACE_MAX,
    PROBE_PAUSE_MS = 5 * 60 * 1000
};

void pace_init(struct pace *pace)
{
    *pace = (struct pace){.limit = PACE_FIRST, .fastest_ms = PACE_TIMEOUT_MS};
}

/*
 * Records a successful POST, and raises the limit by one in either of two cases:
 *
 * - A higher limit is safe: a receiver with a single worker would finish that many POSTs within
 *   SLOW_MS. The estimate assumes that this POST waited for all those that were in progress.
 * - This POST was sent at the limit and was nearly as fast as the fastest, so it found a free
 *   worker. A receiver with many slow workers needs this case, because it never meets the first.
 */
void pace_accepted(struct pace *pace, struct pace_post post, uint64_t now)
{
    uint64_t took_ms = now - post.began_ms;
    if (took_ms < pace->fastest_ms)
        pace->fastest_ms = took_ms;
    if (took_ms <= QUICK_MS)
        pace->quick_began_ms = post.began_ms;

    bool is_safe = took_ms * (pace->limit + 1) <= SLOW_MS * post.sending;
    bool had_worker = post.sending >= pace->limit && took_ms <= pace->fastest_ms * 5 / 4;
    if (pace->limit < PACE_MAX && (is_safe || (had_worker && now >= pace->probe_ms)))
        pace->limit++;
}

/* Halves the limit if the target was busy or the POST was slow. The limit is kept if a later POST
 * succeeded quickly, because the failure was then caused by the event, and not by the load. */
bool pace_failed(struct pace *pace, struct pace_post post, bool is_busy, uint64_t now)
{
    if ((!is_busy && now - post.began_ms < SLOW_MS) || pace->quick_began_ms > post.began_ms)
        return false;

    pace->limit = (pace->limit + 1) / 2;
    pace->fastest_ms = PACE_TIMEOUT_MS;
    if (!is_busy)
        pace->probe_ms = now + PROBE_PAUSE_MS;
    return true;
}
