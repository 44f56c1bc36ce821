/* Parses the events of a watch, and resumes it after a lost connection; see watch_stream.h. */
#include "tools/larder/api/watch_stream.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "common/format/network/url.h"
#include "common/http/client/http_client.h"
#include "tools/larder/api/client.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    STALL_MS = 45 * 1000, /* The idle timeout. The master sends a heartbeat every 15 seconds. */
    PAUSE_MS = 500,
    /* After this many 503s in a row, the next master is tried, because one that is cut off from
     * etcd may refuse for hours. An election is waited out, because another master may lack some
     * events. */
    REFUSALS_MAX = 20,
    LINE_MAX = 16 * 1024
};

/* --- Events --- */

static void deliver_change(struct watch_stream *stream)
{
    SCOPED_JSON *json = json_parse(buf_text(&stream->data), stream->data.len, NULL);
    if (json_text(json_member(json, "key")))
        stream->finished = !stream->on_change(stream->arg, json);
    else
        stream->malformed = true;
}

/* Handles the empty line that ends an event. An event with only an ID is a heartbeat, unless it
 * opens a resumed watch, whose backlog is still to come. */
static void end_event(struct watch_stream *stream)
{
    if (stream->data.len && strcmp(buf_text(&stream->event), "behind") == 0)
        stream->behind = true;
    else if (stream->data.len)
        deliver_change(stream);
    else if (stream->has_id && !stream->resuming && stream->on_heartbeat)
        stream->on_heartbeat(stream->arg);

    if (stream->has_id && !stream->behind && !stream->malformed) {
        stream->outage_reported = stream->outage_reported && !strcmp(stream->last_id, stream->id);
        memcpy(stream->last_id, stream->id, strlen(stream->id) + 1);
        stream->was_open = true;
    }

    stream->has_id = stream->resuming = false;
    buf_clear(&stream->event);
    buf_clear(&stream->data);
}

/* Parses one line of the stream. Fields are recognized only as the master writes them, with one
 * space after the colon. Other lines are ignored, as the specification of event streams requires
 * for unknown fields (WHATWG HTML, section 9.2). */
static void parse_line(struct watch_stream *stream, const char *line)
{
    const char *value;
    if (!*line) {
        end_event(stream);
    } else if ((value = text_after_prefix(line, "id: "))) {
        (void)snprintf(stream->id, sizeof stream->id, "%s", value);
        stream->has_id = true;
    } else if ((value = text_after_prefix(line, "event: "))) {
        buf_clear(&stream->event);
        buf_adds(&stream->event, value);
    } else if ((value = text_after_prefix(line, "data: "))) {
        buf_adds(&stream->data, value);
        if (stream->data.len > LINE_MAX) /* The master sends one such line per event. */
            stream->malformed = true;
    }
}

/* Handles a chunk of the response body. Returning false closes the connection. If the status is not
 * 200, the start of the body is saved for the error message. */
static bool on_body(void *arg, const char *data, size_t len)
{
    struct watch_stream *stream = arg;
    if (client_status(stream->client) != 200) {
        buf_add(&stream->error_body, data, stream->error_body.len < LINE_MAX ? len : 0);
        return true;
    }

    for (size_t i = 0; i < len && !stream->finished && !stream->malformed; i++) {
        if (data[i] != '\n' && stream->line.len < LINE_MAX) {
            buf_addc(&stream->line, data[i]);
            continue;
        }
        stream->malformed = data[i] != '\n';
        parse_line(stream, buf_text(&stream->line));
        buf_clear(&stream->line);
    }

    stream->renewing = stream->renew_ms && loop_now_ms() - stream->opened_ms >= stream->renew_ms;
    /* Flush now, so that a program reading from a pipe sees each event immediately. */
    if (!output_flush())
        return false;
    return !stream->finished && !stream->malformed && !stream->renewing && !interrupt_seen();
}

/* --- Connections --- */

/* Connects and reads the events after `last_id` until the connection ends. A partial event from the
 * previous connection is discarded. The master sends it again, because `last_id` is updated only at
 * the end of an event. */
static enum status watch_once(struct watch_stream *stream)
{
    SCOPED_BUF path = {};
    buf_adds(&path, buf_text(&stream->prefix));
    url_put_flag(&path, "watch");
    if (*stream->last_id)
        url_put_text(&path, "since", stream->last_id);

    buf_clear(&stream->line);
    buf_clear(&stream->event);
    buf_clear(&stream->data);
    buf_clear(&stream->error_body);
    stream->has_id = stream->renewing = false;
    stream->opened_ms = loop_now_ms();
    stream->resuming = *stream->last_id;

    const struct http_call_spec spec = {
        .method = "GET", .write = on_body, .arg = stream, .stall_ms = STALL_MS};
    return client_send(stream->client, &spec, buf_text(&path));
}

/* Returns the length of the first line of `error_body`. */
static int reason_len(const struct watch_stream *stream)
{
    int len = 0;
    while (isprint((unsigned char)buf_text(&stream->error_body)[len]))
        len++;
    return len;
}

/* Returns whether the master cannot continue after `last_id`. It rejects an ID that it once sent
 * with 400 if a store with shards has been replaced by one without. */
static bool has_missed_changes(const struct watch_stream *stream, int http)
{
    return stream->behind || http == 410 || (http == 400 && stream->was_open && *stream->last_id);
}

/* Prints an error and returns true if reconnecting would not help. */
static bool report_permanent_error(struct watch_stream *stream, enum status st, int http)
{
    bool never_connected = st && !stream->was_open && !*stream->last_id;
    if (stream->malformed)
        output_error(
            "the response is not an event stream; check that the server is a larder master");
    else if (http == 401 || http == 403)
        output_error("could not watch: the master returned %d: %.*s", http, reason_len(stream),
                     buf_text(&stream->error_body));
    else if (st == ST_INTERNAL || st == ST_NO_MEMORY || (http >= 400 && http < 500) ||
             never_connected)
        client_explain(stream->client, st, "watch", NULL);
    else
        return false;
    return true;
}

enum watch_end watch_stream_run(struct watch_stream *stream)
{
    unsigned refusals = 0;
    stream->behind = false;
    for (;;) {
        enum status st = watch_once(stream);
        int http = st ? 0 : client_status(stream->client);
        if (stream->finished)
            return WATCH_FINISHED;
        if (interrupt_seen())
            return WATCH_FAILED;
        if (!stream->malformed && has_missed_changes(stream, http))
            return WATCH_MISSED;
        if (report_permanent_error(stream, st, http))
            return WATCH_FAILED;
        if (stream->renewing)
            continue;

        int len = reason_len(stream);
        if (!stream->outage_reported && st)
            output_error("the connection was lost; trying again");
        else if (!stream->outage_reported && len)
            output_error("waiting to watch: %.*s", len, buf_text(&stream->error_body));
        stream->outage_reported = stream->outage_reported || st || len;

        refusals = http == 503 ? refusals + 1 : 0;
        if (refusals && refusals % REFUSALS_MAX == 0)
            client_skip_master(stream->client);
        interrupt_sleep(PAUSE_MS);
    }
}

void watch_stream_free(struct watch_stream *stream)
{
    buf_free(&stream->prefix);
    buf_free(&stream->event);
    buf_free(&stream->data);
    buf_free(&stream->error_body);
    buf_free(&stream->line);
}
