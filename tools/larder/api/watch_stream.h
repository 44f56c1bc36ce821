/*
 * Reads a watch: the changes to keys, which the master sends as server-sent events (GET
 * /PREFIX?watch). If the connection is lost, the stream reconnects and resumes after the last
 * event, so no event is skipped or repeated.
 */
#pragma once

#include <stdint.h>

#include "common/base/buf.h"
#include "common/format/watch_id.h"

struct json;

/* The caller sets the members up to `last_id`, and zeroes the rest. */
struct watch_stream {
    struct client *client;
    struct buf prefix; /* Percent-encoded, with its leading '/'. */
    /* Receives each change. `json` is the parsed `data`, and has a "key". Returning false ends the
     * watch. */
    bool (*on_change)(void *arg, const struct json *json);
    /* Is called when the master confirms a new watch, and for each heartbeat. It may be NULL. */
    void (*on_heartbeat)(void *arg);
    void *arg;
    unsigned renew_ms; /* Unless it is 0, a connection of this age is replaced when data arrives. */
    char last_id[WATCH_ID_TEXT]; /* The ID from which to resume, or "" if there is none yet. */

    /* The current event, which on_change() may read. */
    struct buf event, data;
    char id[WATCH_ID_TEXT];
    struct buf error_body; /* The body of a response whose status is not 200. */

    struct buf line;
    uint64_t opened_ms;
    bool renewing; /* Set when the connection is closed because of `renew_ms`. */
    bool has_id;
    bool was_open; /* Set once a master has accepted a watch. */
    bool resuming; /* Set until the first event of a connection that resumes. */
    /* Set once an outage has been reported, to suppress further messages. It is cleared when the
     * master sends an event ID that differs from `last_id`. */
    bool outage_reported;
    bool finished;  /* Set when on_change() has returned false. */
    bool behind;    /* Set if the master reports that events were missed. */
    bool malformed; /* Set if the response is not a valid event stream. */
};

enum watch_end {
    WATCH_FINISHED, /* on_change() returned false. */
    WATCH_MISSED,   /* The master does not have the changes after `last_id`. Nothing was printed. */
    WATCH_FAILED    /* An error was printed, or a signal arrived. */
};

/* Watches and reconnects until the watch ends. Each outage is reported only once, however long it
 * lasts. After WATCH_MISSED, the caller may clear `last_id` and call this again. */
[[nodiscard]] enum watch_end watch_stream_run(struct watch_stream *stream);

/* Frees the buffers, but not the client. */
void watch_stream_free(struct watch_stream *stream);
