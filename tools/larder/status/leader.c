/* Asks the leader for its status and its volumes; see leader.h. */
#include "tools/larder/status/leader.h"

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/network/url.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/api/report.h"

enum { LEADER_MS = 1000 };

/* Returns the leader's response to a GET, or NULL. */
static struct json *ask_leader(const struct store_status *status, const char *path)
{
    const char *address = status->cluster.leader;
    struct http_fetcher *fetcher = *address ? http_fetcher_new() : NULL;
    if (!fetcher)
        return NULL;

    SCOPED_BUF url = {};
    struct json *json = NULL;
    url_begin(&url, address, path);
    const struct http_call_spec spec = {.method = "GET",
                                        .url = buf_text(&url),
                                        .timeout_ms = LEADER_MS,
                                        .name_timeout_ms = LEADER_MS};

    if (!http_fetch(fetcher, &spec) && http_fetch_status(fetcher) == 200) {
        size_t len;
        const char *text = http_fetch_body(fetcher, &len);
        json = json_parse(text, len, NULL);
    }

    http_fetcher_free(fetcher);
    return json;
}

bool leader_fetch_status(struct store_status *leader, const struct store_status *status)
{
    return store_status_take(leader, ask_leader(status, ROUTE_STATUS "?part"));
}

void leader_mark_refused(struct volume_list *volumes, const struct store_status *status,
                         struct buf *why)
{
    SCOPED_VOLUME_LIST judged = {};
    if (!status->has_cluster || status->cluster.role != CLUSTER_ROLE_FOLLOWER)
        return;
    if (!volume_list_read(&judged, ask_leader(status, ROUTE_VOLUMES)))
        return;

    for (size_t i = 0; i < volumes->count; i++) {
        struct listed_volume *volume = &volumes->items[i];
        const struct listed_volume *verdict = volume_list_by_name(&judged, volume->name);
        if (!verdict || !verdict->stale || volume->now.state == VOLUME_FOREIGN)
            continue;

        volume->now.state = VOLUME_FOREIGN;
        volume->now.state_text = "foreign";
        buf_addf(why, "\n  %s: %s", volume->address, verdict->why);
    }
}

void leader_describe_erasure(struct buf *out, const struct store_status *status)
{
    SCOPED_STATUS leader = {};
    bool has_leader = false;
    if (report_lacks_conversions(status))
        has_leader = leader_fetch_status(&leader, status);
    report_describe_erasure(out, status, has_leader ? &leader : NULL);
}
