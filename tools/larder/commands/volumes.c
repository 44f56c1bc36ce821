/*
 * Implements `larder add-volume`, `remove-volume` and `drain`. Each command posts a volume's name
 * to the master, which does the work. The master's response is a sentence for the user, and is
 * printed unchanged.
 *
 * `drain --wait` then polls until no record refers to the volume. The master has to scan its whole
 * index to count those records, so the command pauses between counts. The length of the repair
 * queue would be cheaper to get, but it includes only the keys that the master has found so far.
 */
#include <inttypes.h>
#include <stdio.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/base/options.h"
#include "common/format/placement.h"
#include "common/format/url.h"
#include "common/format/zoning.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/wait.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    SETTLE_MS = 30 * 1000, /* The longest wait for old replicas to be deleted. */
    /* How long keys_left() waits without progress before it requests a sweep. */
    SWEEP_MS = 3 * 1000,
    COUNT_PAUSE_FACTOR = 10 /* The pause between counts is this multiple of a count's duration. */
};

/* The options and state of one run of any of the three commands. */
struct change {
    /* Does the command's work. On failure, it prints an error and returns false. */
    bool (*run)(struct change *change);
    char *master;
    char *zone, *weight;              /* The options as given, or NULL. */
    struct zoning zoning;             /* Their parsed form. */
    bool replace, lost, stops, waits; /* --replace, --lost, --stop and --wait. */
    unsigned patience_ms;
    struct client *client;
    char name[VOLUME_NAME_MAX + 1];
    /* The remaining members are used only by `drain`. */
    uint64_t initial_keys;  /* The number of keys on the volume at the start. */
    uint64_t fewest_keys;   /* The lowest count so far. */
    uint64_t idle_since_ms; /* The time of the last progress or request for a sweep. */
    uint64_t count_ms;      /* The duration of the last count. */
};

/* Prints the error for a failed request. 404 and 409 are handled here, because the general advice
 * of client_explain() does not apply to volumes. */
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

/* Posts the volume's name to `path`, and prints the response with a final newline. On failure, it
 * prints "could not DOING NAME" and returns false. */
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

/* Adds the volume. With ?replace, the master accepts the server at that address regardless of its
 * identity. */
static bool add_volume(struct change *change)
{
    struct buf path = BUF_INIT;
    char weight[WEIGHT_TEXT];
    buf_adds(&path, "/admin/add-volume");
    if (change->replace)
        url_put_flag(&path, "replace");
    if (change->zone)
        url_put_text(&path, "zone", change->zoning.zone);
    if (change->weight)
        url_put_text(&path, "weight", zoning_weight_text(&change->zoning, weight));
    if (!buf_ok(&path))
        output_error("%s", status_text(ST_NO_MEMORY));
    bool ok = buf_ok(&path) && post(change, buf_text(&path), "add the volume");
    buf_free(&path);
    return ok;
}

/* Removes the volume. The master returns 409 if records still refer to it. With ?lost, the master
 * instead recreates those replicas from the other volumes. */
static bool remove_volume(struct change *change)
{
    bool ok = post(change, change->lost ? "/admin/remove-volume?lost" : "/admin/remove-volume",
                   "remove the volume");
    if (!ok && !change->lost && client_status(change->client) == 409)
        output_error("run 'larder drain %s' to move its replicas, or use --lost to give them up",
                     change->name);
    return ok;
}

/* --- Draining --- */

static void add_count_path(struct buf *path, const char *volume)
{
    buf_adds(path, "/admin/volume-keys");
    url_put_text(path, "volume", volume);
}

/* Returns the number of keys that have a replica on the volume, or prints an error and returns -1.
 * The master scans its whole index for this. */
static int64_t count_keys(struct change *change)
{
    struct buf path = BUF_INIT;
    add_count_path(&path, change->name);
    enum status st;
    unsigned tries = 0;
    /* With shards, retry, because a count fails if a move between shards starts or ends during
     * it. */
    do {
        uint64_t began = loop_now_ms();
        st = buf_ok(&path) ? client_request(change->client, "GET", buf_text(&path)) : ST_NO_MEMORY;
        change->count_ms = loop_now_ms() - began;
    } while (!st && client_map_number(change->client) &&
             client_should_retry(change->client, st, &tries));
    buf_free(&path);

    struct json *json =
        !st && client_status(change->client) == 200 ? client_json(change->client) : NULL;
    int64_t count = json_int(json_member(json, "keys"), -1);
    if (count < 0)
        client_explain(change->client, st, "count the keys on the volume", NULL);
    json_free(json);
    return count;
}

/* Returns the number of keys whose old replicas still have to be deleted from the volume, or 0 if
 * the master cannot tell. The master refuses to remove the volume until they are gone. */
static int64_t count_old_replicas(struct change *change)
{
    struct buf path = BUF_INIT;
    add_count_path(&path, change->name);
    url_put_flag(&path, "work");
    bool ok = buf_ok(&path) && !client_request(change->client, "GET", buf_text(&path)) &&
              client_status(change->client) == 200;
    struct json *json = ok ? client_json(change->client) : NULL;
    int64_t count = json_int(json_member(json, "work"), 0);
    json_free(json);
    buf_free(&path);
    return count;
}

/*
 * Returns the number of keys left on the volume, or -1 on failure.
 *
 * The master finds the keys to move with a sweep, which is a scan of its index. A sweep can end
 * before it has queued the keys that are locked by writes. This function therefore requests another
 * sweep if the count has stopped falling while the master is idle.
 */
static int64_t keys_left(void *arg, const struct wait_state *state, struct progress *progress)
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
        /* If this request fails, a later call repeats it. */
        (void)!client_post(drain->client, "/admin/repair", NULL);
    }
    return count;
}

/*
 * Waits until the volume is empty, and returns whether it is. There are three steps:
 *
 * 1. Wait until no record refers to the volume.
 * 2. Wait until the old replicas are deleted. The master keeps them for a while for readers that
 *    were redirected to them, and unplugging the disk would cut those readers off.
 * 3. Count the keys once more. This count decides the result.
 *
 * Step 2 ends only when the master has no work left for any volume. It can therefore time out just
 * because another volume is offline, so a timeout is not a failure.
 */
static bool wait_until_empty(struct change *drain)
{
    char what[VOLUME_NAME_MAX + 40];
    struct wait_state state;
    const struct wait_job job = {.label = "draining",
                                 .unit = "keys",
                                 .left = keys_left,
                                 .arg = drain,
                                 .what = what,
                                 .stall_limit_ms = drain->patience_ms};
    (void)snprintf(what, sizeof what, "keys cannot be moved away from %s", drain->name);
    interrupt_watch();
    enum wait_result end = wait_for_job(drain->client, &job, &state);
    if (end == WAIT_DONE)
        end = wait_until_idle(drain->client, SETTLE_MS);
    if (end == WAIT_INTERRUPTED)
        output_error("interrupted; the master continues the drain. Run 'larder drain %s' to wait "
                     "again, or add --stop to cancel it",
                     drain->name);
    int64_t left = end == WAIT_DONE || end == WAIT_STUCK ? count_keys(drain) : -1;
    if (left > 0)
        output_error("%" PRId64 " keys still have a replica on %s; run the command again", left,
                     drain->name);
    if (left != 0)
        return false;
    int64_t old = count_old_replicas(drain);
    if (old > 0)
        say("no key has a replica on %s any more, but the old replicas of %" PRId64
            " keys have not been deleted from it yet\n"
            "When they are gone, remove it with 'larder remove-volume %s'. If it is offline for "
            "good, add --lost.\n",
            drain->name, old, drain->name);
    else
        say("no key has a replica on %s any more; remove it with 'larder remove-volume %s'\n",
            drain->name, drain->name);
    return true;
}

/* Starts or cancels a drain. The keys are counted before the drain starts, so that the progress has
 * the full total. */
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

/* --- The commands --- */

/* Parses --zone or --weight, if it was given. Prints an error and returns false on failure. */
static bool parse_zoning(struct change *change, const char *option, const char *text,
                         const char *(*parse)(struct zoning *zoning, const char *text))
{
    const char *problem = text ? parse(&change->zoning, text) : NULL;
    if (problem)
        output_error("--%s: '%s' %s", option, options_redact(text), problem);
    return !problem;
}

/* Runs one of the commands. The volume's name is validated before any request is sent. */
static int run(void *arg, char *const *args, int count UNUSED)
{
    struct change *change = arg;
    if (!arguments_volume(args[0], change->name) ||
        !parse_zoning(change, "zone", change->zone, zoning_parse_zone) ||
        !parse_zoning(change, "weight", change->weight, zoning_parse_weight))
        return EXIT_TROUBLE;
    change->client = client_new(change->master);
    if (!change->client)
        return EXIT_TROUBLE;
    bool ok = change->run(change);
    client_free(change->client);
    return output_flush() && ok ? EXIT_OK : EXIT_FAILED;
}

int add_volume_run(int argc, char **argv)
{
    struct change change = {.run = add_volume};
    const struct option_spec options[] = {
        {"master", 'm', OPTION_TEXT, &change.master, 0, 0, NULL, "URL", "address of the master"},
        {"replace", 0, OPTION_FLAG, &change.replace, 0, 0, NULL, NULL,
         "accept the server at this address, even if its identity changed"},
        {"zone", 0, OPTION_TEXT, &change.zone, 0, 0, NULL, "NAME",
         "volumes that can fail together, such as a host; '' for none"},
        {"weight", 0, OPTION_TEXT, &change.weight, 0, 0, NULL, "WEIGHT",
         "share of the data, as a number or a size such as 4T"},
    };
    const struct option_program program = {
        "larder add-volume", "[OPTION]... HOST:PORT[/PATH]",
        "Adds a volume server to the store. New objects are stored on it immediately; run\n"
        "'larder rebalance' to move existing ones.\n\n"
        "--zone and --weight also change a volume that is already in the store, unless the volume\n"
        "server has these options itself; see larder-disks(7).\n\n"
        "A volume whose disks were lost or swapped is 'foreign' in 'larder status' and is not\n"
        "used. With --replace, the master accepts it and copies back the replicas that it lacks.\n"
        "'larder repair --wait' waits for that to finish.\n"
        "Exit status: 0 the volume was added (or already in the store), 1 failure, 2 usage error.",
        options, sizeof options / sizeof options[0]};
    return arguments_run(&program, argc, argv, 1, 1, run, &change);
}

int remove_volume_run(int argc, char **argv)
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
        "remove it from the master's --volumes. It can rejoin only through 'larder add-volume',\n"
        "and after --lost only with an empty directory; see larder-recovery(7).\n\n"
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
         "wait until it is empty (the default on a terminal; or --no-wait)"},
        {"patience", 0, OPTION_DURATION, &change.patience_ms, 1, 0xffffffff, NULL, "TIME",
         "stop waiting after this long without progress (default: 1m)"},
    };
    const struct option_program program = {"larder drain", "[OPTION]... VOLUME", drain_summary,
                                           options, sizeof options / sizeof options[0]};
    return arguments_run(&program, argc, argv, 1, 1, run, &change);
}
