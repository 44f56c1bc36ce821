/* Marks the volume as stopping, and waits until the masters' health checks must have seen that. */
#include "volume/masters/stop_notice.h"

#include <sys/param.h>
#include <time.h>

#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/format/network/url.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_health.h"
#include "volume/masters/access_list.h"
#include "volume/service.h"

enum {
    /* A master checks the volume twice a second. The remaining time is for the clients that it has
     * redirected until then. */
    NOTICE_MS = 850,
    PROBE_MS = 100,     /* The timeout for finding out whether one master is running. */
    FIRST_PAUSE_MS = 4, /* The pause between two rounds of probes. It doubles each time. */
    UNCHECKED_MS = 6000 /* Even an idle follower checks the volume more often than this. */
};

/* Returns false if the master has certainly stopped. The request also wakes an idle follower, which
 * would otherwise check the volume too late. */
static bool probe_master(struct http_fetcher *fetcher, const char *master)
{
    SCOPED_BUF url = {};
    url_begin(&url, master, ROUTE_HEALTH);
    url_put_flag(&url, VOLUME_STOPPING);

    const struct http_call_spec spec = {.method = "HEAD", .url = url.data, .timeout_ms = PROBE_MS};
    if (!http_fetch(fetcher, &spec))
        return true;
    return http_fetch_fault(fetcher) != HTTP_FAULT_PORT_CLOSED;
}

/* Probes the known masters, and returns whether any master may be running. */
static bool probe_masters(struct http_fetcher *fetcher, struct access_list *masters,
                          uint64_t until_ms)
{
    char master[ACCESS_LIST_ADDRESS];
    if (!fetcher || !access_list_live_master(masters, master))
        return true;

    bool may_run = probe_master(fetcher, master);
    for (size_t i = 0; i < access_list_count(masters) && loop_now_ms() < until_ms; i++) {
        access_list_master(masters, i, master);
        may_run |= probe_master(fetcher, master);
    }
    return may_run;
}

void stop_notice_give(struct service *service)
{
    uint64_t checked_ms = access_list_checked_ms(service->masters);
    uint64_t until_ms = loop_now_ms() + NOTICE_MS;
    atomic_store(&service->has_given_notice, true);
    if (!checked_ms || loop_now_ms() > checked_ms + UNCHECKED_MS)
        return;

    /* The probes are repeated, because the masters may have got their signal a moment later. */
    struct http_fetcher *fetcher = http_fetcher_new();
    for (uint64_t pause_ms = FIRST_PAUSE_MS; loop_now_ms() < until_ms; pause_ms *= 2) {
        if (!probe_masters(fetcher, service->masters, until_ms))
            break;

        uint64_t now_ms = loop_now_ms(), left_ms = until_ms > now_ms ? until_ms - now_ms : 0;
        const struct timespec pause = {.tv_nsec = (long)MIN(pause_ms, left_ms) * 1000000};
        (void)nanosleep(&pause, NULL);
    }
    http_fetcher_free(fetcher);
}
