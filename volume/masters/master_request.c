/* Builds requests to a master, and follows its redirects (see master_request.h). */
#include "volume/masters/master_request.h"

#include <stdio.h>

#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/base/loop.h"
#include "common/format/network/url.h"
#include "common/http/client/http_fetch.h"
#include "volume/disk/path.h"

enum { REDIRECTS = 5 };

bool master_request_may_follow(int status, unsigned followed)
{
    return status == 307 && followed < REDIRECTS;
}

bool master_request_hung(const struct master_request *request, uint64_t began_ms)
{
    return loop_now_ms() - began_ms >= request->timeout_ms / 4;
}

static int send_to(const struct master_request *request, const struct buf *url)
{
    static const char *const headers[] = {"Content-Type: application/json", NULL};
    const struct http_call_spec spec = {
        .method = request->method,
        .url = buf_text(url),
        .headers = headers,
        .repeatable = true,
        .has_body = true,
        .body_length = (int64_t)request->body->len,
        .body = request->body->data,
        .name_timeout_ms = request->name_timeout_ms,
        .timeout_ms = request->timeout_ms,
    };

    return request->send(request, &spec);
}

int master_request_send(const struct master_request *request, const char *master)
{
    SCOPED_BUF url = {};
    url_begin(&url, master, request->path);
    int status = send_to(request, &url);

    for (unsigned followed = 0; master_request_may_follow(status, followed); followed++) {
        const char *location = http_fetch_header(request->fetcher, "Location");
        if (!location)
            break;
        buf_clear(&url);
        buf_adds(&url, location); /* The next fetch invalidates `location`. */
        status = send_to(request, &url);
    }
    return status;
}

void master_request_add_replica(struct buf *body, unsigned subvolume, const char *path)
{
    char name[PATH_SUBVOLUME_NAME], location[PATH_SUBVOLUME_NAME + 1];
    path_subvolume_name(subvolume, name);
    (void)snprintf(location, sizeof location, "%s%s", name[0] ? "/" : "", name);
    json_put_text(body, "place", location);
    json_put_text(body, "path", path);
}
