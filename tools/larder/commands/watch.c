/*
 * larder watch: prints what happens to keys, a line each, as it happens. The master sends it as
 * server-sent events (GET /prefix?watch); where the connection breaks off, or the master is away,
 * it connects again and goes on behind the last event: nothing is left out, nothing comes twice.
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
#include "common/format/watch_id.h"
#include "common/http/http_client.h"
#include "tools/larder/api/client.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    STALL_MS = 45 * 1000, /* a heartbeat comes every 15 s */
    PAUSE_MS = 500,
    LINE_MAX = 16 * 1024
};

struct watching {
    char *master, *since; /* options */
    struct client *client;
    struct buf prefix; /* encoded, with its leading '/' */
    bool json;
    unsigned long long left;  /* events to print; 0: no end */
    char seen[WATCH_ID_TEXT]; /* "": not known yet */
    bool told;                /* of a loss, and nothing new has come since */
    /* of the stream: */
    struct buf line;
    struct buf event, data;
    char id[WATCH_ID_TEXT];
    bool has_id;
    bool over;          /* enough was printed */
    bool behind;        /* the master has told that events are missing */
    bool broken;        /* what came is no stream of events */
    struct buf refusal; /* the text of an answer that is none */
};

/* --- events --- */

/* With --json the object is the master's own, with the name of the event put in front: so what a
 * newer master adds to it is passed on. */
static void print_event(struct watching *watching)
{
    const struct buf *data = &watching->data;
    struct json *json = json_parse(buf_text(data), data->len, NULL);
    const char *key = json_text(json_member(json, "key"));
    const char *md5 = json_text(json_member(json, "md5"));
    int64_t size = json_int(json_member(json, "size"), -1);
    if (!key) {
        watching->broken = true;
    } else if (watching->json) {
        say("{\"event\":\"%s\",%s\n", buf_text(&watching->event), buf_text(data) + 1);
    } else {
        say("%s %s %s", watching->id, buf_text(&watching->event), key);
        if (size >= 0)
            say(" %" PRId64, size);
        say("%s%s\n", md5 ? " " : "", md5 ? md5 : "");
    }
    json_free(json);
    if (watching->left && --watching->left == 0)
        watching->over = true;
}

/* An empty line ends an event; what had no data was a comment, or an id alone. */
static void end_event(struct watching *watching)
{
    if (watching->data.len && strcmp(buf_text(&watching->event), "behind") == 0)
        watching->behind = true;
    else if (watching->data.len)
        print_event(watching);
    if (watching->has_id && !watching->behind && !watching->broken) {
        watching->told = watching->told && !strcmp(watching->seen, watching->id);
        memcpy(watching->seen, watching->id, strlen(watching->id) + 1);
    }
    watching->has_id = false;
    buf_clear(&watching->event);
    buf_clear(&watching->data);
}

/* What follows the name on the line; NULL where it is another field. */
static const char *value_of(const char *line, const char *name)
{
    size_t len = strlen(name);
    return strncmp(line, name, len) == 0 ? line + len : NULL;
}

/* Fields as our masters write them, with one space behind the colon; all else is passed over, as
 * the specification of event streams (WHATWG HTML, 9.2) wants it of what is unknown. */
static void take_line(struct watching *watching, const char *line)
{
    const char *value;
    if (!*line) {
        end_event(watching);
    } else if ((value = value_of(line, "id: "))) {
        (void)snprintf(watching->id, sizeof watching->id, "%s", value);
        watching->has_id = true;
    } else if ((value = value_of(line, "event: "))) {
        buf_clear(&watching->event);
        buf_adds(&watching->event, value);
    } else if ((value = value_of(line, "data: "))) {
        buf_adds(&watching->data, value);
    }
}

/* False ends the connection. An answer other than 200 is no stream: its text is kept, up to a
 * bound, for may_go_on(). */
static bool take_piece(void *arg, const char *data, size_t len)
{
    struct watching *watching = arg;
    if (client_status(watching->client) != 200) {
        buf_add(&watching->refusal, data, watching->refusal.len < LINE_MAX ? len : 0);
        return true;
    }
    for (size_t i = 0; i < len && !watching->over && !watching->broken; i++) {
        if (data[i] != '\n' && watching->line.len < LINE_MAX) {
            buf_addc(&watching->line, data[i]);
            continue;
        }
        watching->broken = data[i] != '\n';
        take_line(watching, buf_text(&watching->line));
        buf_clear(&watching->line);
    }
    /* Whoever reads the lines wants them now. */
    return output_flush() && !watching->over && !watching->broken && !interrupt_seen();
}

/* --- connections --- */

/* One connection, from `seen` on, until it ends. What was begun of an event when the last one broke
 * off is dropped: it comes again, since `seen` is only set at the end of an event. */
static enum status watch_once(struct watching *watching)
{
    struct buf path = BUF_INIT;
    buf_addf(&path, "%s?watch", buf_text(&watching->prefix));
    if (*watching->seen) {
        buf_adds(&path, "&since=");
        key_encode(&path, watching->seen, strlen(watching->seen));
    }
    buf_clear(&watching->line);
    buf_clear(&watching->event);
    buf_clear(&watching->data);
    buf_clear(&watching->refusal);
    watching->has_id = false;
    const struct http_call_spec spec = {
        .method = "GET", .write = take_piece, .arg = watching, .stall_ms = STALL_MS};
    enum status st =
        buf_ok(&path) ? client_send(watching->client, &spec, buf_text(&path)) : ST_NO_MEMORY;
    buf_free(&path);
    return st;
}

/* A 410 says up to where the master is now, so whoever lists the keys can go on from there without
 * a gap; a stream that fell behind does not. */
static void explain_gone(const struct watching *watching)
{
    struct json *json = json_parse(buf_text(&watching->refusal), watching->refusal.len, NULL);
    const struct json *now = json_member(json, "sequence");
    char number[24];
    (void)snprintf(number, sizeof number, "%" PRId64, json_int(now, 0));
    if (now)
        output_error(
            "the changes after %s are not kept any more; list the keys, then watch with --since %s",
            watching->seen, json_text(now) ? json_text(now) : number);
    else
        output_error("fell behind after %s: what follows is not kept any more; list the keys, and "
                     "watch anew",
                     watching->seen);
    json_free(json);
}

/* Of the refusal's first line. */
static int reason_len(const struct watching *watching)
{
    int len = 0;
    while (isprint((unsigned char)buf_text(&watching->refusal)[len]))
        len++;
    return len;
}

/* True where another connection may do. */
static bool may_go_on(struct watching *watching, enum status st)
{
    int http = st ? 0 : client_status(watching->client);
    if (watching->over || interrupt_seen())
        return false;
    if (watching->broken)
        output_error("what came is no stream of events; is this a larder master?");
    else if (watching->behind || http == 410)
        explain_gone(watching);
    else if (http == 401 || http == 403)
        output_error("could not watch: the master answered %d: %.*s", http, reason_len(watching),
                     buf_text(&watching->refusal));
    else if (st == ST_NO_MEMORY || (http >= 400 && http < 500) || (st && !*watching->seen))
        client_explain(watching->client, st, "watch", NULL);
    else
        return true;
    return false;
}

/* A loss is told once, until something has come again: a master that is away for a day is one line.
 */
static int watch_all(struct watching *watching)
{
    for (;;) {
        enum status st = watch_once(watching);
        if (!may_go_on(watching, st))
            return watching->over ? EXIT_OK : EXIT_FAILED;
        int len = reason_len(watching);
        if (!watching->told && st)
            output_error("the connection is lost; trying again");
        else if (!watching->told && len)
            output_error("waiting to watch: %.*s", len, buf_text(&watching->refusal));
        watching->told = watching->told || st || len;
        interrupt_sleep(PAUSE_MS);
    }
}

static int watch_prefix(void *arg, char *const *texts, int count)
{
    struct watching *watching = arg;
    int result = EXIT_TROUBLE;
    struct buf bytes = BUF_INIT;
    struct watch_id id;
    (void)snprintf(watching->seen, sizeof watching->seen, "%s",
                   watching->since ? watching->since : "");
    if (watching->since && !watch_id_parse(&id, watching->since)) {
        output_error("watch: --since takes the number of a change");
        return EXIT_TROUBLE;
    }
    if (!arguments_prefix(count ? texts[0] : "", false, &bytes))
        return EXIT_TROUBLE;
    key_encode(&watching->prefix, bytes.data, bytes.len);
    watching->client = client_new(watching->master);
    if (watching->client && buf_ok(&watching->prefix))
        result = watch_all(watching);
    client_free(watching->client);
    buf_free(&watching->line);
    buf_free(&watching->event);
    buf_free(&watching->data);
    buf_free(&watching->refusal);
    buf_free(&watching->prefix);
    buf_free(&bytes);
    return result;
}

int watch_run(int argc, char **argv)
{
    struct watching watching = {0};
    const struct option_spec options[] = {
        {"master", 'm', OPTION_TEXT, &watching.master, 0, 0, NULL, "URL", "the master"},
        {"since", 's', OPTION_TEXT, &watching.since, 0, 0, NULL, "N",
         "what has happened after the change with this number, too"},
        {"json", 'j', OPTION_FLAG, &watching.json, 0, 0, NULL, NULL, "one JSON object a line"},
        {"count", 'n', OPTION_SIZE, &watching.left, 0, 0, NULL, "N", "ends after N events"},
    };
    const struct option_program program = {
        "larder watch", "[PREFIX]",
        "Prints what happens to keys that begin with PREFIX (percent-encoded; all keys without "
        "it),\n"
        "a line each: NUMBER EVENT KEY, for values SIZE, and their MD5 where it is known. EVENT "
        "is\n"
        "put, overwrite, delete or unlink. Where the connection breaks off it connects again, and\n"
        "goes on behind the last event.\n"
        "Exit status: 0 as many events as wanted, 1 the master does not keep what is missing any\n"
        "more (list the keys, and watch again), or cannot be reached, 2 wrong usage.",
        options, sizeof options / sizeof options[0]};
    int result = arguments_run(&program, argc, argv, 0, 1, watch_prefix, &watching);
    return output_flush() ? result : EXIT_FAILED;
}
