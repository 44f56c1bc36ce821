/*
 * Sends reports of corrupt replicas to a master, and tries the other masters if one fails (see
 * report_damage.h).
 */
#include "volume/scrub/report_damage.h"

#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/table.h"
#include "common/format/scheme.h"
#include "common/http/http_fetch.h"
#include "volume/disk/path.h"

enum {
    TIMEOUT_MS = 3000,
    HANGS_MS = 10000, /* how long a master is skipped after a timeout */
    MASTERS = 8,      /* limit on the masters that are tried for one report */
    REDIRECTS = 5,
    URL_SIZE = 1024 /* a master's name has at most 255 bytes */
};

/*
 * Posts the report to one URL. Returns the HTTP status, or 0 if there is no response.
 *
 * If a request fails after TIMEOUT_MS / 4 or longer, and more than one master is known, its URL is
 * skipped for HANGS_MS. Reports are sent one at a time, so a master that hangs would otherwise
 * delay the reports for all other shards.
 */
static int post(struct report_damage *reporter, const char *url, const struct buf *body)
{
    static const char *const headers[] = {"Content-Type: application/json", NULL};
    const struct http_call_spec spec = {
        .method = "POST",
        .url = url,
        .headers = headers,
        .has_body = true,
        .body_length = (int64_t)body->len,
        .body = body->data,
        .timeout_ms = TIMEOUT_MS,
    };
    uint64_t hash = hash_bytes(0, url, strlen(url)), began = loop_now_ms();
    for (size_t i = 0; i < REPORT_DAMAGE_HANGING; i++)
        if (reporter->hanging[i].url == hash && began < reporter->hanging[i].until_ms)
            return 0;
    if (!http_fetch(reporter->fetcher, &spec))
        return http_fetch_status(reporter->fetcher);
    if (loop_now_ms() - began >= TIMEOUT_MS / 4 && access_list_count(reporter->masters) > 1) {
        size_t i = reporter->hung_count++ % REPORT_DAMAGE_HANGING;
        reporter->hanging[i].url = hash;
        reporter->hanging[i].until_ms = loop_now_ms() + HANGS_MS;
    }
    return 0;
}

/* Sends the report to `master`, and follows redirects to the key's shard and its leader. Returns
 * the HTTP status, or 0 if there is no response. */
static int send_report(struct report_damage *reporter, const char *master, const struct buf *body)
{
    char url[URL_SIZE];
    (void)snprintf(url, sizeof url, "%s%s/admin/damaged", url_scheme(), master);
    for (unsigned i = 0;; i++) {
        int status = post(reporter, url, body);
        reporter->shard_only |= status == 307 || status == 503;
        const char *location =
            status == 307 ? http_fetch_header(reporter->fetcher, "Location") : NULL;
        if (!location || i == REDIRECTS)
            return status;
        (void)snprintf(url, sizeof url, "%s", location); /* the next fetch invalidates `location` */
    }
}

/* See larder-protocol(7), 'Damage'. A response of 400 or 422 ends the report, because a retry would
 * be rejected too. Other errors may be temporary. */
bool report_damage(struct report_damage *reporter, unsigned subvolume, const char *path)
{
    char name[PATH_SUBVOLUME_NAME];
    struct buf body = BUF_INIT;
    bool done = false;
    reporter->shard_only = false;
    path_subvolume_name(subvolume, name);
    buf_addf(&body, "{\"place\": \"%s%s\", \"path\": ", name[0] ? "/" : "", name);
    json_add_string(&body, path, strlen(path));
    buf_adds(&body, ", \"host\": ");
    json_add_string(&body, reporter->base, strlen(reporter->base));
    buf_adds(&body, "}\n");
    /* A volume without --master reports to the master that checks its health. */
    char master[ACCESS_LIST_ADDRESS];
    size_t first = reporter->current, listed = access_list_count(reporter->masters);
    size_t count = listed ? listed : access_list_live_master(reporter->masters, master);
    for (size_t i = 0; i < count && i < MASTERS && !done && buf_ok(&body); i++) {
        reporter->current = (first + i) % count;
        if (listed)
            access_list_master(reporter->masters, reporter->current, master);
        int status = send_report(reporter, master, &body);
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
    buf_free(&body);
    return done;
}
