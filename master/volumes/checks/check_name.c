/* Tells a volume server the name by which the index knows it. */
#include <string.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/format/network/url.h"
#include "common/http/client/http_client.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "master/volumes/checks/check_state.h"

enum {
    /* The timeout for sending a name, which the volume writes to disk. */
    NAME_TIMEOUT_MS = 10 * 1000,
    NAME_RETRY_MS = 30 * 1000 /* The minimum interval between attempts to send a name. */
};

/* If the request failed, later checks still see the wrong name, and it is sent again after
 * NAME_RETRY_MS. */
static void name_sent(void *arg, struct http_call *call, enum status st)
{
    struct check *check = arg;
    check->name_call = NULL;
    int status = st ? 0 : http_call_status(call);
    if (status != 200 && status != 404) /* Releases that do not store names return 404. */
        log_event(LOG_WARN, "health", "volume=%s event=name-not-taken status=%d error=\"%s\"",
                  check_volume_name(check), status, status_text(st ? st : ST_PEER));
}

/* Sends the volume its name if it reported another. The volume stores the name with its objects, so
 * that a rebuilt index can use it even if the volume's address has changed. Attempts are
 * rate-limited, because the volume may keep reporting a wrong name: its disk may be full, or
 * another master may keep sending a different name. */
void check_send_name(struct check *check, const struct volume_report *report)
{
    const char *name = check_volume_name(check);
    /* With VOLUME_UNKNOWN, the volume's address changed during the check, so the response came from
     * a different server. */
    enum volume_state state = volumes_state(check_master(check)->volumes, name);
    if (report->kind != VOLUME_LARDER || !strcmp(report->name, name) || state == VOLUME_UNKNOWN ||
        !volume_readable(state))
        return;

    uint64_t now = loop_now_ms();
    if (check->name_call || (check->name_sent_ms && now - check->name_sent_ms < NAME_RETRY_MS))
        return;

    static const char *const headers[] = {HEADER_INTERNAL ": 1", NULL};
    struct worker *worker = check->health->worker;
    SCOPED_BUF url = {};
    url_begin(&url, check->address, ROUTE_NAME);
    url_put_text(&url, "name", name);
    const struct http_call_spec spec = {.method = "POST",
                                        .url = buf_text(&url),
                                        .headers = headers,
                                        .done = name_sent,
                                        .arg = check,
                                        .timeout_ms = NAME_TIMEOUT_MS};

    check->name_sent_ms = now;
    check->name_call = http_call_start(worker->client, &spec);
}
