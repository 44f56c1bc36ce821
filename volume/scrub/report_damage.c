#include "volume/scrub/report_damage.h"

#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/options.h"
#include "common/format/scheme.h"
#include "common/http/http_fetch.h"
#include "volume/disk/path.h"

enum { TIMEOUT_MS = 3000, URL_SIZE = 1024 /* a master's name has 255 bytes at most */ };

static int post(struct http_fetcher *fetcher, const char *url, const struct buf *body)
{
    static const char *const fields[] = {"Content-Type: application/json", NULL};
    const struct http_call_spec spec = {
        .method = "POST",
        .url = url,
        .fields = fields,
        .has_body = true,
        .body_length = (int64_t)body->len,
        .body = body->data,
        .timeout_ms = TIMEOUT_MS,
    };
    return http_fetch(fetcher, &spec) ? 0 : http_fetch_status(fetcher);
}

/* The status of the master's answer, 0 where there is none. One of several masters points to the
 * one that writes. */
static int ask(struct http_fetcher *fetcher, const char *master, const struct buf *body)
{
    char url[URL_SIZE];
    (void)snprintf(url, sizeof url, "%s%s/admin/damaged", url_scheme(), master);
    int answer = post(fetcher, url, body);
    const char *location = answer == 307 ? http_fetch_field(fetcher, "Location") : NULL;
    if (!location)
        return answer;
    (void)snprintf(url, sizeof url, "%s", location); /* the next fetch forgets the field */
    return post(fetcher, url, body);
}

/* larder-protocol(7), 'Damage'. One that says that this makes no sense to it (400, 422) would say
 * so tomorrow, too; another error may pass. */
bool report_damage(struct report_damage *to, unsigned subvolume, const char *path)
{
    char name[PATH_SUBVOLUME_NAME];
    struct buf body = BUF_INIT;
    bool done = false;
    path_subvolume_name(subvolume, name);
    buf_addf(&body, "{\"place\": \"%s%s\", \"path\": ", name[0] ? "/" : "", name);
    json_add_string(&body, path, strlen(path));
    buf_adds(&body, ", \"host\": ");
    json_add_string(&body, to->base, strlen(to->base));
    buf_adds(&body, "}\n");
    size_t first = to->current, count = to->masters->count;
    for (size_t i = 0; i < count && !done && buf_ok(&body); i++) {
        to->current = (first + i) % count;
        const char *master = to->masters->items[to->current];
        int answer = ask(to->fetcher, master, &body);
        done = (answer >= 200 && answer < 300) || answer == 400 || answer == 422;
        /* Once an outage, not once a try. */
        if (!done && to->complained)
            continue;
        to->complained = !done;
        log_event(
            !done || answer >= 300 ? LOG_WARN : LOG_INFO, "scrub",
            "subvolume=%u path=\"%s\" master=%s status=%d doing=\"tell of a damaged value\"%s",
            subvolume, path, master, answer,
            done ? "" : " advice=\"trying again; is the master up, with the same --secret?\"");
    }
    buf_free(&body);
    return done;
}
