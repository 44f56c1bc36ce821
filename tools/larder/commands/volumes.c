/*
 * larder add-volume, remove-volume and drain: each posts a volume's name to the master, which does
 * it all. It answers with a sentence for people, which is passed on word for word: it knows whether
 * a volume was new, there, or has moved.
 *
 * Of a drain the rest is watching. A volume is empty when no record names it any more, which only a
 * scan of the index can tell: so the number of keys is counted by the master each time, and as
 * rarely as that costs it a tenth of its time. The queue of the master would not do: it says what
 * was found to be moved, not what should be.
 */
#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/base/options.h"
#include "common/format/key.h"
#include "common/format/placement.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/wait.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    SETTLE_MS = 30 * 1000,  /* for old copies, which stay a while for their readers */
    SWEEP_MS = 3 * 1000,    /* without progress before the master is asked to look again */
    COUNT_PAUSE_FACTOR = 10 /* counting takes the master at most such a part of the time */
};

/* One run of one of the commands. */
struct change {
    bool (*run)(struct change *change); /* true where it is done; else it has said why not */
    char *master;
    bool replace, lost, stops, waits; /* options of one command each */
    unsigned patience_ms;
    struct client *client;
    char name[VOLUME_NAME_MAX + 1];
    /* of a drain: */
    uint64_t initial_keys; /* keys that it had at the beginning */
    uint64_t fewest_keys;  /* keys that it had so far */
    uint64_t
        idle_since_ms; /* since when there is no progress, or since the last demand for a sweep */
    uint64_t count_ms; /* how long the master took to count, the last time */
};

/* 404 and 409 have a meaning of their own here, which the general advice would miss. */
static void explain(const struct change *change, enum status st, const char *doing)
{
    struct buf reason = BUF_INIT;
    char what[VOLUME_NAME_MAX + 64];
    int http = st ? 0 : client_status(change->client);
    (void)snprintf(what, sizeof what, "%s %s", doing, change->name);
    if (http == 404)
        output_error("could not %s: the store has no such volume; 'larder status' lists them",
                     what);
    else if (http == 409 && client_reason(change->client, &reason))
        output_error("could not %s: %s", what, buf_text(&reason));
    else
        client_explain(change->client, st, what, NULL);
    buf_free(&reason);
}

/* Posts the name. `doing` is "add the volume". A line end is added where the master's sentence has
 * none. */
static bool post(struct change *change, const char *path, const char *doing)
{
    enum status st = client_post(change->client, path, change->name);
    if (st || client_status(change->client) != 200) {
        explain(change, st, doing);
        return false;
    }
    size_t len;
    const char *text = client_body(change->client, &len);
    output_bytes(text, len);
    if (len && text[len - 1] != '\n')
        say("\n");
    return true;
}

/* With ?replace what answers there is accepted as the volume, whatever identity it shows. */
static bool add_volume(struct change *change)
{
    return post(change, change->replace ? "/admin/add-volume?replace" : "/admin/add-volume",
                "add the volume");
}

/* The master refuses (409) while records name the volume, and says how many. With ?lost it has
 * those copies made anew from the others. */
static bool remove_volume(struct change *change)
{
    bool ok = post(change, change->lost ? "/admin/remove-volume?lost" : "/admin/remove-volume",
                   "remove the volume");
    if (!ok && !change->lost && client_status(change->client) == 409)
        output_error("run 'larder drain %s' to move its replicas, or use --lost to give them up",
                     change->name);
    return ok;
}

/* --- drain --- */

/* How many keys have a copy there; below 0: said why it is not known. The master looks through its
 * whole index for that. */
static int64_t count_keys(struct change *change)
{
    struct buf path = BUF_INIT;
    buf_adds(&path, "/admin/volume-keys?volume=");
    key_encode(&path, change->name, strlen(change->name));
    enum status st;
    unsigned tries = 0;
    do { /* shards refuse a count during which a move has begun or ended */
        uint64_t began = loop_now_ms();
        st = buf_ok(&path) ? client_request(change->client, "GET", buf_text(&path)) : ST_NO_MEMORY;
        change->count_ms = loop_now_ms() - began;
    } while (!st && client_list(change->client) && client_again(change->client, st, &tries));
    buf_free(&path);

    struct json *json =
        !st && client_status(change->client) == 200 ? client_json(change->client) : NULL;
    int64_t count = json_int(json_member(json, "keys"), -1);
    if (count < 0)
        client_explain(change->client, st, "count the keys on the volume", NULL);
    json_free(json);
    return count;
}

/* A key that was being written while the master looked for what is to be moved was passed over.
 * Another look is of use only where nothing is queued and nothing moves. */
static int64_t keys_left(void *arg, const struct watch_state *state, struct progress *progress)
{
    struct change *drain = arg;
    interrupt_sleep(drain->count_ms * COUNT_PAUSE_FACTOR);
    int64_t count = count_keys(drain);
    if (count < 0)
        return count;
    uint64_t keys = (uint64_t)count;
    uint64_t now = loop_now_ms();
    progress_set(progress, drain->initial_keys > keys ? drain->initial_keys - keys : 0,
                 drain->initial_keys);
    if (keys < drain->fewest_keys) {
        drain->fewest_keys = keys;
        drain->idle_since_ms = now;
    } else if (!state->queue && !state->sweeping && now - drain->idle_since_ms >= SWEEP_MS) {
        drain->idle_since_ms = now;
        (void)!client_post(drain->client, "/admin/repair", NULL); /* or the next time */
    }
    return count;
}

/* At the end old copies are waited for as well: they stay a while for readers that were sent to
 * them, and an operator who unplugs the disk would cut those off. The last word is a count,
 * whatever the watching saw: copies that a volume which is away keeps elsewhere do not concern this
 * one. */
static bool wait_until_empty(struct change *drain)
{
    char what[VOLUME_NAME_MAX + 40];
    struct watch_state state;
    const struct watch_job job = {.label = "draining",
                                  .unit = "keys",
                                  .left = keys_left,
                                  .arg = drain,
                                  .what = what,
                                  .patience_ms = drain->patience_ms};
    (void)snprintf(what, sizeof what, "keys cannot be moved away from %s", drain->name);
    interrupt_watch();
    enum watch_end end = watch_wait(drain->client, &job, &state);
    if (end == WATCH_DONE)
        end = watch_settle(drain->client, SETTLE_MS);
    if (end == WATCH_INTERRUPTED)
        output_error("interrupted; the master continues the drain. Run 'larder drain %s' to wait "
                     "again, or add --stop to cancel it",
                     drain->name);
    if ((end != WATCH_DONE && end != WATCH_STUCK) || count_keys(drain) != 0)
        return false; /* said, if only by watch_wait() */
    say("no key has a replica on %s any more; remove it with 'larder remove-volume %s'\n",
        drain->name, drain->name);
    return true;
}

/* The number of keys is asked for before: afterwards some have gone already. */
static bool drain_volume(struct change *drain)
{
    if (drain->stops)
        return post(drain, "/admin/drain?stop", "cancel the drain of");
    int64_t keys = drain->waits ? count_keys(drain) : 0;
    if (keys < 0 || !post(drain, "/admin/drain", "drain"))
        return false;
    drain->initial_keys = (uint64_t)keys;
    drain->fewest_keys = UINT64_MAX;
    return !drain->waits || wait_until_empty(drain);
}

/* --- the commands --- */

/* A bad name or URL is found before anything is sent. */
static int run(void *arg, char *const *args, int count UNUSED)
{
    struct change *change = arg;
    if (!arguments_volume(args[0], change->name))
        return EXIT_TROUBLE;
    change->client = client_new(change->master);
    if (!change->client)
        return EXIT_TROUBLE;
    bool ok = change->run(change);
    client_free(change->client);
    return output_flush() && ok ? EXIT_OK : EXIT_FAILED;
}

int addvolume_run(int argc, char **argv)
{
    struct change change = {.run = add_volume};
    const struct option_spec options[] = {
        {"master", 'm', OPTION_TEXT, &change.master, 0, 0, NULL, "URL", "address of the master"},
        {"replace", 0, OPTION_FLAG, &change.replace, 0, 0, NULL, NULL,
         "accept the server at this address, even if its identity changed"},
    };
    const struct option_program program = {
        "larder add-volume", "[OPTION]... HOST:PORT[/PATH]",
        "Adds a volume server to the store. New objects are stored on it immediately; run\n"
        "'larder rebalance' to move existing ones.\n\n"
        "A volume whose disks were lost or swapped is 'foreign' in 'larder status' and is not\n"
        "used. With --replace, the master accepts it and copies back the replicas that it lacks.\n"
        "'larder repair --wait' waits for that to finish.\n"
        "Exit status: 0 the volume was added (or already in the store), 1 failure, 2 usage error.",
        options, sizeof options / sizeof options[0]};
    return arguments_run(&program, argc, argv, 1, 1, run, &change);
}

int removevolume_run(int argc, char **argv)
{
    struct change change = {.run = remove_volume};
    const struct option_spec options[] = {
        {"master", 'm', OPTION_TEXT, &change.master, 0, 0, NULL, "URL", "address of the master"},
        {"lost", 0, OPTION_FLAG, &change.lost, 0, 0, NULL, NULL,
         "give up the replicas on it, and recreate them from other volumes"},
    };
    const struct option_program program = {
        "larder remove-volume", "[OPTION]... VOLUME",
        "Removes an empty volume from the store; run 'larder drain' first to empty it. "
        "Afterwards,\n"
        "remove it from the master's --volumes. It can rejoin only through 'larder add-volume'.\n\n"
        "'--lost VOLUME/svXX' gives up only one disk, which must be down. That disk is used again\n"
        "as soon as it, or a replacement, is mounted.\n"
        "Exit status: 0 the volume was removed, 1 it was not, 2 usage error.",
        options, sizeof options / sizeof options[0]};
    return arguments_run(&program, argc, argv, 1, 1, run, &change);
}

static const char drain_summary[] =
    "Moves all replicas off a volume, so that 'larder remove-volume' can remove it. The volume\n"
    "receives no new objects, and clients can keep using the store. The master does the work,\n"
    "and continues if it is restarted or if you interrupt this command.\n"
    "Exit status: 0 the drain has started (with --wait: the volume is empty), 1 it failed or\n"
    "no other volume can accept the remaining replicas, 2 usage error.";

int drain_run(int argc, char **argv)
{
    struct change change = {
        .run = drain_volume, .waits = output_is_terminal(), .patience_ms = 60 * 1000};
    const struct option_spec options[] = {
        {"master", 'm', OPTION_TEXT, &change.master, 0, 0, NULL, "URL", "address of the master"},
        {"stop", 0, OPTION_FLAG, &change.stops, 0, 0, NULL, NULL, "cancel the drain"},
        {"wait", 'w', OPTION_FLAG, &change.waits, 0, 0, NULL, NULL,
         "wait until the volume is empty (default: only on a terminal)"},
        {"patience", 0, OPTION_DURATION, &change.patience_ms, 1, 0xffffffff, NULL, "TIME",
         "stop waiting after this long without progress (default: 1m)"},
    };
    const struct option_program program = {"larder drain", "[OPTION]... VOLUME", drain_summary,
                                           options, sizeof options / sizeof options[0]};
    return arguments_run(&program, argc, argv, 1, 1, run, &change);
}
