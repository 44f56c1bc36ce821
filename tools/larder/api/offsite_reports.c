/* Sends the requests of common/protocol/offsite_copies.h, and puts a copy's age into words. */
#include "tools/larder/api/offsite_reports.h"

#include <inttypes.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/network/url.h"
#include "common/http/client/http_client.h"
#include "common/protocol/store_backup.h"
#include "tools/larder/api/client.h"

enum { RESPONSE_MS = 20 * 1000, MINUTE = 60, HOUR = 60 * MINUTE, DAY = 24 * HOUR };

static enum status send_request(struct client *client, const char *method, const struct buf *path,
                                const char *action, struct buf *why)
{
    const struct http_call_spec spec = {
        .method = method, .repeatable = true, .timeout_ms = RESPONSE_MS};
    enum status st;
    unsigned tries = 0;

    /* Retry temporary failures, unless no master responds at all. */
    do
        st = client_send(client, &spec, path->data);
    while (st != ST_UNAVAILABLE && client_should_retry(client, st, &tries));
    if (!st && client_status(client) == 200)
        return ST_OK;

    buf_addf(why, "could not %s", action);
    client_why(client, st, why);
    return st ? st : ST_PEER;
}

static void begin_path(struct buf *path, const char *name)
{
    buf_adds(path, ROUTE_OFFSITE);
    url_put_text(path, "name", name);
}

enum status offsite_register(struct client *client, const char *name,
                             enum offsite_schedule schedule, struct buf *why)
{
    SCOPED_BUF path = {};
    begin_path(&path, name);
    url_put_text(&path, "schedule", offsite_schedule_names[schedule]);
    return send_request(client, "PUT", &path, "register the copy with the store", why);
}

enum status offsite_report(struct client *client, const char *name, enum offsite_schedule schedule,
                           uint64_t age_seconds, struct buf *why)
{
    SCOPED_BUF path = {};
    begin_path(&path, name);
    url_put_text(&path, "schedule", offsite_schedule_names[schedule]);
    url_put_uint(&path, "age", age_seconds);
    return send_request(client, "PUT", &path, "report the copy's success to the store", why);
}

enum status offsite_report_failing(struct client *client, const char *name,
                                   enum offsite_schedule schedule, bool is_failing, struct buf *why)
{
    SCOPED_BUF path = {};
    begin_path(&path, name);
    url_put_text(&path, "schedule", offsite_schedule_names[schedule]);
    if (is_failing)
        url_put_flag(&path, "failing");
    return send_request(client, "PUT", &path, "report the copy's outcome to the store", why);
}

enum status offsite_forget(struct client *client, const char *name, struct buf *why)
{
    SCOPED_BUF path = {};
    begin_path(&path, name);
    url_put_flag(&path, "forget");
    return send_request(client, "PUT", &path, "make the store forget the copy", why);
}

enum status offsite_list(struct client *client, struct offsite_copies *copies, struct buf *why)
{
    SCOPED_BUF path = {};
    buf_adds(&path, ROUTE_OFFSITE);
    copies->count = 0;

    enum status st = send_request(client, "GET", &path, "list the store's offsite copies", why);
    if (st)
        return st;

    SCOPED_JSON *json = client_json(client);
    if (offsite_copies_read(copies, json))
        return ST_OK;

    buf_addf(why, "%s sent an invalid list of offsite copies", client_responder(client));
    return ST_PEER;
}

static void add_age(struct buf *out, uint64_t seconds)
{
    if (seconds / DAY >= 2)
        buf_addf(out, "%" PRIu64 " days ago", seconds / DAY);
    else if (seconds / HOUR >= 2)
        buf_addf(out, "%" PRIu64 " hours ago", seconds / HOUR);
    else if (seconds / MINUTE >= 2)
        buf_addf(out, "%" PRIu64 " minutes ago", seconds / MINUTE);
    else
        buf_adds(out, "just now");
}

void offsite_describe(struct buf *out, const struct offsite_copy *copy)
{
    buf_addf(out, "%s (%s) %s", copy->name, offsite_schedule_names[copy->schedule],
             copy->overdue ? "is overdue: it " : "");

    if (copy->overdue && !copy->age_seconds) {
        buf_adds(out, "has not reported since the store's clock was set back");
    } else if (copy->last_success) {
        buf_adds(out, "last succeeded ");
        add_age(out, copy->age_seconds);
    } else {
        /* A rebuild of the index also makes the store forget the copy's successes. */
        buf_adds(out, "became known to the store ");
        add_age(out, copy->age_seconds);
        buf_adds(out, ", and has reported no success since");
    }

    if (copy->failing)
        buf_adds(out, "; its last attempt failed");
    if (copy->lacks_keys)
        buf_addf(out,
                 "; it lacks the access keys, which need a root password of at least %d characters",
                 BACKUP_PASSWORD_MIN);
}

void offsite_advise(struct buf *out, const struct offsite_copy *copy)
{
    buf_addf(out,
             "Run 'larder offsite status' on the machine that makes the copy. If you no longer "
             "want the copy, run 'larder offsite remove %s'",
             copy->name);
}
