/*
 * Implements `larder watch`, which prints a line for each change to a key. The master sends the
 * changes as server-sent events (GET /PREFIX?watch). If the connection is lost, the command
 * reconnects and resumes after the last event, so no event is skipped or repeated.
 */
#include <ctype.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/options.h"
#include "common/format/key.h"
#include "common/format/url.h"
#include "common/format/watch_id.h"
#include "common/http/http_client.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    STALL_MS = 45 * 1000, /* The idle timeout. The master sends a heartbeat every 15 seconds. */
    PAUSE_MS = 500,
    LINE_MAX = 16 * 1024
};

struct watcher {
    char *master, *since; /* --master and --since. */
    struct client *client;
    struct buf prefix; /* Percent-encoded, with its leading '/'. */
    bool json, raw;
    unsigned long long remaining; /* The number of events still to print, or 0 for no limit. */
    char last_id[WATCH_ID_TEXT];  /* The ID from which to resume, or "" if there is none yet. */
    /* Set once an outage has been reported, to suppress further messages. It is cleared when the
     * master sends an event ID that differs from `last_id`. */
    bool outage_reported;
    /* The remaining members are the state of the stream parser. */
    struct buf line;
    struct buf event, data;
    char id[WATCH_ID_TEXT];
    bool has_id;
    bool finished;         /* Set when --count events have been printed. */
    bool behind;           /* Set if the master reports that events were missed. */
    bool malformed;        /* Set if the response is not a valid event stream. */
    struct buf error_body; /* The body of a response whose status is not 200. */
};

/* --- Events --- */

/* Prints the current event. With --json, it prints the master's JSON object with the event's name
 * inserted at the front, so fields that a newer master adds are preserved. */
static void print_event(struct watcher *watcher)
{
    const struct buf *data = &watcher->data;
    struct json *json = json_parse(buf_text(data), data->len, NULL);
    const char *key = json_text(json_member(json, "key"));
    const char *md5 = json_text(json_member(json, "md5"));
    int64_t size = json_int(json_member(json, "size"), -1);
    if (!key) {
        watcher->malformed = true;
    } else if (watcher->json) {
        say("{\"event\":\"%s\",%s\n", buf_text(&watcher->event), buf_text(data) + 1);
    } else {
        say("%s %s %s", watcher->id, buf_text(&watcher->event), key);
        if (size >= 0)
            say(" %" PRId64, size);
        say("%s%s\n", md5 ? " " : "", md5 ? md5 : "");
    }
    json_free(json);
    if (watcher->remaining && --watcher->remaining == 0)
        watcher->finished = true;
}

/* Handles the empty line that ends an event. An event without data is a comment or only an ID, and
 * is not printed. */
static void end_event(struct watcher *watcher)
{
    if (watcher->data.len && strcmp(buf_text(&watcher->event), "behind") == 0)
        watcher->behind = true;
    else if (watcher->data.len)
        print_event(watcher);
    if (watcher->has_id && !watcher->behind && !watcher->malformed) {
        watcher->outage_reported =
            watcher->outage_reported && !strcmp(watcher->last_id, watcher->id);
        memcpy(watcher->last_id, watcher->id, strlen(watcher->id) + 1);
    }
    watcher->has_id = false;
    buf_clear(&watcher->event);
    buf_clear(&watcher->data);
}

/* Returns the text that follows `name` on the line, or NULL if the line does not start with
 * `name`. */
static const char *field_value(const char *line, const char *name)
{
    size_t len = strlen(name);
    return strncmp(line, name, len) == 0 ? line + len : NULL;
}

/* Parses one line of the stream. Fields are recognized only as the master writes them, with one
 * space after the colon. Other lines are ignored, as the specification of event streams requires
 * for unknown fields (WHATWG HTML, section 9.2). */
static void parse_line(struct watcher *watcher, const char *line)
{
    const char *value;
    if (!*line) {
        end_event(watcher);
    } else if ((value = field_value(line, "id: "))) {
        (void)snprintf(watcher->id, sizeof watcher->id, "%s", value);
        watcher->has_id = true;
    } else if ((value = field_value(line, "event: "))) {
        buf_clear(&watcher->event);
        buf_adds(&watcher->event, value);
    } else if ((value = field_value(line, "data: "))) {
        buf_adds(&watcher->data, value);
    }
}

/* Handles a chunk of the response body. Returning false closes the connection. If the status is not
 * 200, the start of the body is saved for the error message. */
static bool on_body(void *arg, const char *data, size_t len)
{
    struct watcher *watcher = arg;
    if (client_status(watcher->client) != 200) {
        buf_add(&watcher->error_body, data, watcher->error_body.len < LINE_MAX ? len : 0);
        return true;
    }
    for (size_t i = 0; i < len && !watcher->finished && !watcher->malformed; i++) {
        if (data[i] != '\n' && watcher->line.len < LINE_MAX) {
            buf_addc(&watcher->line, data[i]);
            continue;
        }
        watcher->malformed = data[i] != '\n';
        parse_line(watcher, buf_text(&watcher->line));
        buf_clear(&watcher->line);
    }
    /* Flush now, so that a program reading from a pipe sees each event immediately. */
    return output_flush() && !watcher->finished && !watcher->malformed && !interrupt_seen();
}

/* --- Connections --- */

/* Connects and reads the events after `last_id` until the connection ends. A partial event from the
 * previous connection is discarded. The master sends it again, because `last_id` is updated only at
 * the end of an event. */
static enum status watch_once(struct watcher *watcher)
{
    struct buf path = BUF_INIT;
    buf_adds(&path, buf_text(&watcher->prefix));
    url_put_flag(&path, "watch");
    if (*watcher->last_id)
        url_put_text(&path, "since", watcher->last_id);
    buf_clear(&watcher->line);
    buf_clear(&watcher->event);
    buf_clear(&watcher->data);
    buf_clear(&watcher->error_body);
    watcher->has_id = false;
    const struct http_call_spec spec = {
        .method = "GET", .write = on_body, .arg = watcher, .stall_ms = STALL_MS};
    enum status st =
        buf_ok(&path) ? client_send(watcher->client, &spec, buf_text(&path)) : ST_NO_MEMORY;
    buf_free(&path);
    return st;
}

/*
 * Prints the error for changes that the master no longer has. There are two cases:
 *
 * - A 410 response includes the ID of the master's latest change. The user can list the keys and
 *   then resume from that ID without a gap.
 * - A "behind" event, which ends a stream that has missed changes, includes no ID to resume from.
 */
static void explain_gone(const struct watcher *watcher)
{
    struct json *json = json_parse(buf_text(&watcher->error_body), watcher->error_body.len, NULL);
    const struct json *now = json_member(json, "sequence");
    char number[24];
    (void)snprintf(number, sizeof number, "%" PRId64, json_int(now, 0));
    if (now)
        output_error("the master no longer has the changes after %s; list the keys, then watch "
                     "with --since %s",
                     watcher->last_id, json_text(now) ? json_text(now) : number);
    else
        output_error("fell behind: the master no longer has the changes after %s; list the keys, "
                     "then watch again",
                     watcher->last_id);
    json_free(json);
}

/* Returns the length of the first line of `error_body`. */
static int reason_len(const struct watcher *watcher)
{
    int len = 0;
    while (isprint((unsigned char)buf_text(&watcher->error_body)[len]))
        len++;
    return len;
}

/* Returns whether to reconnect. If the connection ended with a permanent error, it prints the
 * error. */
static bool should_reconnect(struct watcher *watcher, enum status st)
{
    int http = st ? 0 : client_status(watcher->client);
    if (watcher->finished || interrupt_seen())
        return false;
    if (watcher->malformed)
        output_error(
            "the response is not an event stream; check that the server is a larder master");
    else if (watcher->behind || http == 410)
        explain_gone(watcher);
    else if (http == 401 || http == 403)
        output_error("could not watch: the master returned %d: %.*s", http, reason_len(watcher),
                     buf_text(&watcher->error_body));
    else if (st == ST_NO_MEMORY || (http >= 400 && http < 500) || (st && !*watcher->last_id))
        client_explain(watcher->client, st, "watch", NULL);
    else
        return true;
    return false;
}

/* Watches and reconnects until the command ends, and returns the exit status. Each outage is
 * reported only once, however long it lasts. */
static int watch_all(struct watcher *watcher)
{
    for (;;) {
        enum status st = watch_once(watcher);
        if (!should_reconnect(watcher, st))
            return watcher->finished ? EXIT_OK : EXIT_FAILED;
        int len = reason_len(watcher);
        if (!watcher->outage_reported && st)
            output_error("the connection was lost; trying again");
        else if (!watcher->outage_reported && len)
            output_error("waiting to watch: %.*s", len, buf_text(&watcher->error_body));
        watcher->outage_reported = watcher->outage_reported || st || len;
        interrupt_sleep(PAUSE_MS);
    }
}

static int watch_prefix(void *arg, char *const *args, int count)
{
    struct watcher *watcher = arg;
    int result = EXIT_TROUBLE;
    struct buf bytes = BUF_INIT;
    struct watch_id id;
    (void)snprintf(watcher->last_id, sizeof watcher->last_id, "%s",
                   watcher->since ? watcher->since : "");
    if (watcher->since && !watch_id_parse(&id, watcher->since)) {
        output_error("watch: --since must be the number of a change");
        return EXIT_TROUBLE;
    }
    if (!arguments_prefix(count ? args[0] : "", watcher->raw, &bytes))
        return EXIT_TROUBLE;
    key_encode(&watcher->prefix, bytes.data, bytes.len);
    watcher->client = client_new(watcher->master);
    if (watcher->client && buf_ok(&watcher->prefix))
        result = watch_all(watcher);
    client_free(watcher->client);
    buf_free(&watcher->line);
    buf_free(&watcher->event);
    buf_free(&watcher->data);
    buf_free(&watcher->error_body);
    buf_free(&watcher->prefix);
    buf_free(&bytes);
    return result;
}

static int resolve_url(void *arg, char *const *args, int count)
{
    const struct watcher *watcher = arg;
    const struct s3_url_plan plan = {
        .master = watcher->master, .raw = watcher->raw, .last = S3_URL_PREFIX};
    return s3_url_run(&plan, watch_prefix, arg, args, count);
}

int watch_run(int argc, char **argv)
{
    struct watcher watcher = {0};
    const struct option_spec options[] = {
        {"master", 'm', OPTION_TEXT, &watcher.master, 0, 0, NULL, "URL", "address of the master"},
        {"since", 's', OPTION_TEXT, &watcher.since, 0, 0, NULL, "N",
         "start after change N (default: print only new changes)"},
        {"json", 'j', OPTION_FLAG, &watcher.json, 0, 0, NULL, NULL,
         "print one JSON object per line"},
        {"count", 'n', OPTION_SIZE, &watcher.remaining, 0, 0, NULL, "N", "exit after N events"},
        {"raw", 0, OPTION_FLAG, &watcher.raw, 0, 0, NULL, NULL, "do not percent-decode PREFIX"},
    };
    const struct option_program program = {
        "larder watch", "[PREFIX]",
        "Prints changes to the keys that start with PREFIX (default: all keys) as they happen.\n"
        "Each line is NUMBER EVENT KEY, followed by the size and MD5 if they are known. EVENT is\n"
        "put, overwrite, delete or unlink. If the connection is lost, the command reconnects and\n"
        "resumes after the last event.\n"
        "Exit status: 0 --count events were printed, 1 the master cannot be reached, refuses the\n"
        "request or no longer has the changes that were missed, 2 usage error.",
        options, sizeof options / sizeof options[0]};
    int result = arguments_run(&program, argc, argv, 0, 1, resolve_url, &watcher);
    return output_flush() ? result : EXIT_FAILED;
}
