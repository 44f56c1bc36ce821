/* Asks the leader for its status; see leader.h. */
#include "tools/larder/status/leader.h"

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/network/url.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/report.h"

enum { LEADER_MS = 1000 };

bool leader_fetch_status(struct store_status *leader, const struct store_status *status)
{
    const char *address = status->cluster.leader;
    struct http_fetcher *fetcher = *address ? http_fetcher_new() : NULL;
    if (!fetcher)
        return false;

    SCOPED_BUF url = BUF_INIT;
    struct json *json = NULL;
    url_begin(&url, address, ROUTE_STATUS "?part");
    const struct http_call_spec spec = {.method = "GET",
                                        .url = buf_text(&url),
                                        .timeout_ms = LEADER_MS,
                                        .name_timeout_ms = LEADER_MS};

    if (buf_ok(&url) && !http_fetch(fetcher, &spec) && http_fetch_status(fetcher) == 200) {
        size_t len;
        const char *text = http_fetch_body(fetcher, &len);
        json = json_parse(text, len, NULL);
    }

    http_fetcher_free(fetcher);
    return store_status_take(leader, json);
}

void leader_describe_erasure(struct buf *out, const struct store_status *status)
{
    SCOPED_STATUS leader = {0};
    bool has_leader = false;
    if (report_lacks_conversions(status))
        has_leader = leader_fetch_status(&leader, status);
    report_describe_erasure(out, status, has_leader ? &leader : NULL);
}
