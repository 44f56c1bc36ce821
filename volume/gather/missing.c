/* Reports missing fragments to a master with POST /admin/damaged, without blocking (missing.h). */
#include "volume/gather/missing.h"

#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/format/network/url.h"
#include "common/http/client/http_client.h"
#include "common/protocol/routes.h"
#include "volume/masters/access_list.h"
#include "volume/masters/master_request.h"

enum {
    TIMEOUT_MS = 3000,
    INTERVAL_MS = 100 /* Each report costs the master a commit and a line in its log. */
};

struct missing {
    struct http_client *client;
    struct access_list *masters;
    struct http_call *call;
    struct buf body;
    unsigned redirects;
    uint64_t due_ms; /* The earliest loop_now_ms() for the next report. */
};

struct missing *missing_new(struct http_client *client, struct access_list *masters)
{
    struct missing *missing = xmalloc(sizeof *missing);
    *missing = (struct missing){.client = client, .masters = masters};
    return missing;
}

void missing_free(struct missing *missing)
{
    if (!missing)
        return;
    if (missing->call)
        http_call_cancel(missing->call);
    buf_free(&missing->body);
    free(missing);
}

static void posted(void *arg, struct http_call *call, enum status st);

static void post(struct missing *missing, const char *url)
{
    const struct http_call_spec spec = {.method = "POST",
                                        .url = url,
                                        .repeatable = true,
                                        .has_body = true,
                                        .body = missing->body.data,
                                        .body_length = (int64_t)missing->body.len,
                                        .done = posted,
                                        .arg = missing,
                                        .timeout_ms = TIMEOUT_MS};
    missing->call = http_call_start(missing->client, &spec);
}

static void posted(void *arg, struct http_call *call, enum status st)
{
    struct missing *missing = arg;
    const char *location = st ? NULL : http_call_header(call, "Location");
    missing->call = NULL;
    if (!location)
        return;

    bool may_follow = master_request_may_follow(http_call_status(call), missing->redirects);
    missing->redirects++;
    if (may_follow)
        post(missing, location);
}

void missing_report(struct missing *missing, const char *path)
{
    char master[ACCESS_LIST_ADDRESS];
    SCOPED_BUF url = {};
    if (missing->call || loop_now_ms() < missing->due_ms ||
        !access_list_live_master(missing->masters, master))
        return;

    missing->due_ms = loop_now_ms() + INTERVAL_MS;
    missing->redirects = 0;

    buf_clear(&missing->body);
    json_begin(&missing->body);
    json_put_text(&missing->body, "path", path);
    json_close_object(&missing->body);

    url_begin(&url, master, ROUTE_DAMAGED);
    post(missing, buf_text(&url));
}
