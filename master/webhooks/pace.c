/* See pace.h. */
#include "master/webhooks/pace.h"

enum {
    SLOW_MS = PACE_TIMEOUT_MS * 45 / 100, /* POSTs may take twice as long without timing out. */
    QUICK_MS = SLOW_MS / PACE_MAX,
    PROBE_PAUSE_MS = 5 * 60 * 1000
};

void pace_init(struct pace *pace)
{
    *pace = (struct pace){.limit = PACE_FIRST, .fastest_ms = PACE_TIMEOUT_MS};
}

/* One more POST is safe if a single worker would finish all in SLOW_MS, assuming that this POST
 * waited for those before it. A receiver with many slow workers never meets that condition, so the
 * limit also grows if a POST that reached it found a free worker. */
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

/* If a later POST was quick, the failure is due to the event, and not to the load. */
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
