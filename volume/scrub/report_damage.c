/*
 * Sends reports of corrupt replicas to a master, and tries the other masters if one fails (see
 * report_damage.h).
 */
#include "volume/scrub/report_damage.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/table.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/routes.h"
#include "volume/masters/master_request.h"

enum {
    TIMEOUT_MS = 3000,
    HANGS_MS = 10000, /* how long a master is skipped after a timeout */
    MASTERS = 8,      /* limit on the masters that are tried for one report */
};

/*
 * Posts the report to one URL. Returns the HTTP status, or 0 if there is no response.
 *
 * If a request fails after TIMEOUT_MS / 4 or longer, and more than one master is known, its URL is
 * skipped for HANGS_MS. Reports are sent one at a time, so a master that hangs would otherwise
 * delay the reports for all other shards.
 */
static int post(const struct master_request *request, const struct http_call_spec *spec)
{
    struct report_damage *reporter = request->arg;
    uint64_t hash = hash_bytes(0, spec->url, strlen(spec->url)), began = loop_now_ms();
    for (size_t i = 0; i < REPORT_DAMAGE_HANGING; i++)
        if (reporter->hanging[i].url == hash && began < reporter->hanging[i].until_ms)
            return 0;

    if (!http_fetch(request->fetcher, spec)) {
        int status = http_fetch_status(request->fetcher);
        reporter->shard_only |= status == 307 || status == 503;
        return status;
    }

    if (master_request_hung(request, began) && access_list_count(reporter->masters) > 1) {
        size_t i = reporter->hung_count++ % REPORT_DAMAGE_HANGING;
        reporter->hanging[i].url = hash;
        reporter->hanging[i].until_ms = loop_now_ms() + HANGS_MS;
    }
    return 0;
}

/* See larder-protocol(7), 'Damage'. A response of 400 or 422 ends the report, because a retry would
 * be rejected too. Other errors may be temporary. */
bool report_damage(struct report_damage *reporter, unsigned subvolume, const char *path)
{
    SCOPED_BUF body = {};
    const struct master_request request = {
        .fetcher = reporter->fetcher,
        .method = "POST",
        .path = ROUTE_DAMAGED,
        .body = &body,
        .timeout_ms = TIMEOUT_MS,
        .send = post,
        .arg = reporter,
    };

    bool done = false;
    reporter->shard_only = false;

    json_begin(&body);
    master_request_add_replica(&body, subvolume, path);
    json_put_text(&body, "host", reporter->base);
    json_close_object(&body);
    json_break(&body);

    /* A volume without --master reports to the master that checks its health, so `count` is then 1
     * if there is such a master, and otherwise 0. */
    char master[ACCESS_LIST_ADDRESS];
    size_t first = reporter->current, listed = access_list_count(reporter->masters);
    size_t count = listed ? listed : access_list_live_master(reporter->masters, master);
    for (size_t i = 0; i < count && i < MASTERS && !done; i++) {
        reporter->current = (first + i) % count;
        if (listed)
            access_list_master(reporter->masters, reporter->current, master);
        int status = master_request_send(&request, master);
        done = (status >= 200 && status < 300) || status == 400 || status == 422;

        /* Log only the first failure of an outage. */
        if (!done && reporter->logged)
            continue;
        reporter->logged = !done;
        log_event(
            !done || status >= 300 ? LOG_WARN : LOG_INFO, "scrub",
            "subvolume=%u path=\"%s\" master=%s status=%d doing=\"report a corrupt replica\"%s",
            subvolume, path, master, status,
            done ? ""
                 : " advice=\"trying again; check that the master is up and has the same "
                   "--secret\"");
    }
    return done;
}
