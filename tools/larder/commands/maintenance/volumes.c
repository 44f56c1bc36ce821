/*
 * Implements `larder add-volume`, `remove-volume`, `drain` and `retire`. Each command posts the
 * names of the chosen volumes (volume_choice.h) to the master, which does the work. The master's
 * response is a sentence for the user, and is printed unchanged.
 *
 * `drain --wait` then polls until no record refers to the volume. The master has to scan its whole
 * index to count those records, so the command pauses between counts. The length of the repair
 * queue would be cheaper to get, but it includes only the keys that the master has found so far.
 *
 * `remove-volume --lost` drains running volumes too, but only until the other replicas are
 * confirmed (evacuation.h) and no last replica is left.
 */
#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/base/options/options.h"
#include "common/format/network/address.h"
#include "common/format/network/url.h"
#include "common/format/placement/placement.h"
#include "common/format/placement/zoning.h"
#include "common/format/roster.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_keys.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/report.h"
#include "tools/larder/api/volume_choice.h"
#include "tools/larder/api/wait.h"
#include "tools/larder/commands/maintenance/departure.h"
#include "tools/larder/commands/maintenance/evacuation.h"
#include "tools/larder/commands/maintenance/verify.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/question.h"

enum {
    SETTLE_MS = 30 * 1000, /* The longest wait for old replicas to be deleted. */
    /* How long keys_left() waits without progress before it requests a sweep. */
    SWEEP_MS = 3 * 1000,
    RETRY_MS = 1000,        /* The pause before `retire` tries again to remove a volume. */
    COUNT_PAUSE_FACTOR = 10 /* The pause between counts is this multiple of a count's duration. */
};

/* The options and state of one run of any of the commands. */
struct change {
    /* Does the command's work, and returns the exit status. */
    int (*run)(struct change *change);
    const char *doing; /* Completes "could not ... VOLUME". */
    char *master;
    char *zone, *weight;                   /* The options as given, or NULL. */
    struct zoning zoning;                  /* Their parsed form. */
    bool replace, lost, stops, waits, yes; /* The options with these names. */
    bool allows_loss;
    unsigned patience_ms;
    struct client *client;
    const char *argument;        /* The VOLUME or MACHINE, as it was typed. */
    struct departure store;      /* The store's volumes, status and roster before the change. */
    struct volume_choice choice; /* The volumes that the argument names. */
    struct last_keys last;       /* The latest count for --lost. */
    /* The remaining members are used only while waiting for a drain. */
    uint64_t initial_keys;  /* The number of keys on the volumes at the start. */
    uint64_t fewest_keys;   /* The lowest count so far. */
    uint64_t idle_since_ms; /* The time of the last progress or request for a sweep. */
    uint64_t count_ms;      /* The duration of the last count. */
    bool has_moved_all;     /* See has_moved_all(). */
    bool cannot_finish;     /* Too few volumes remain, so the progress predicts no end. */
};

static const char *shown_name(const struct change *change, const char *name)
{
    const struct listed_volume *volume = volume_list_by_name(&change->store.volumes, name);
    return volume ? volume_shown_name(name, volume->address) : name;
}

/* Prints the error for a failed request. 404 and 409 are handled here, because the general advice
 * of client_explain() does not apply to volumes. */
static void explain(const struct change *change, enum status st, const char *name)
{
    SCOPED_BUF reason = {};
    char what[VOLUME_NAME_MAX + 64];
    int http = st ? 0 : client_status(change->client);
    (void)snprintf(what, sizeof what, "%s %s", change->doing, name);
    if (http == 404)
        output_error("could not %s: the store has no such volume; 'larder status' lists them",
                     what);
    else if (http == 409 && client_reason(change->client, &reason))
        output_error("could not %s: %s", what, buf_text(&reason));
    else
        client_explain(change->client, st, what, NULL);
}

/* Posts a volume's name to `path`. Prints an error and returns false on failure. */
static bool post(struct change *change, const char *path, const char *name)
{
    enum status st = client_post(change->client, path, name);
    bool ok = !st && client_status(change->client) == 200;
    if (!ok)
        explain(change, st, name);
    return ok;
}

/* Begins a line with the volume's name, unless that was the argument. */
static void print_subject(const struct change *change, const char *name)
{
    if (!volume_choice_is_address(change->argument))
        say("%s: ", shown_name(change, name));
}

/* Prints the last response, which is about the volume `name`, with a final newline. */
static void print_response(const struct change *change, const char *name)
{
    size_t len;
    const char *text = client_body(change->client, &len);
    print_subject(change, name);
    output_bytes(text, len);
    if (len && text[len - 1] != '\n')
        say("\n");
}

static bool post_all(struct change *change, const char *path)
{
    for (size_t i = 0; i < change->choice.count; i++) {
        if (!post(change, path, change->choice.items[i].name))
            return false;
        print_response(change, change->choice.items[i].name);
    }
    return true;
}

static int exit_status(bool ok)
{
    return ok ? EXIT_OK : EXIT_FAILED;
}

/* --- Choosing and confirming --- */

/* Fetches the list of volumes. If the argument is an address, the command can do without the list,
 * as long as the master responds. */
static bool fetch_volumes(struct change *change)
{
    enum status st = departure_fetch_volumes(&change->store, change->client);
    bool ok = change->store.has_volumes || (!st && volume_choice_is_address(change->argument));
    if (!ok)
        explain(change, st, options_redact(change->argument));
    return ok;
}

/* Fetches the leader's list, because a follower may not know of the latest change yet. If the store
 * has no leader, any master's list lets the command explain why it cannot continue. */
static bool fetch_leaders_volumes(struct change *change)
{
    enum status st = client_follow_to_leader(change->client);
    if (st) {
        explain(change, st, options_redact(change->argument));
        return false;
    }
    return fetch_volumes(change);
}

static bool choose(struct change *change)
{
    return volume_choice_find(&change->choice, &change->store.volumes, change->argument);
}

/* Fetches what the warnings need. The command also works without them. */
static void prepare_warnings(struct change *change)
{
    enum status st;
    if (change->choice.items[0].entry && !departure_fetch_rest(&change->store, change->client, &st))
        output_error("the master has not reported its status, so the effect on replicas and "
                     "failover could not be checked");
}

/* Returns whether to go ahead after a warning. Without a terminal, it does not ask. */
static bool is_confirmed(const struct change *change)
{
    if (change->yes || !question_can_ask() || question_ask("Continue?"))
        return true;
    output_error("nothing was changed");
    return false;
}

/* --- Adding and removing --- */

/* Adds the volume. With ?replace, the master accepts the server at that address regardless of its
 * identity. */
static int add_volume(struct change *change)
{
    SCOPED_BUF path = {};
    char weight[WEIGHT_TEXT];

    buf_adds(&path, ROUTE_ADD_VOLUME);
    if (change->replace)
        url_put_flag(&path, "replace");
    if (change->zone)
        url_put_text(&path, "zone", change->zoning.zone);
    if (change->weight)
        url_put_text(&path, "weight", zoning_weight_text(&change->zoning, weight));

    for (size_t i = 0; i < change->choice.count; i++) {
        const struct chosen_volume *volume = &change->choice.items[i];
        const char *address = volume->entry ? volume->entry->address : volume->name;
        if (!post(change, buf_text(&path), address))
            return EXIT_FAILED;
        print_response(change, address);
    }
    return EXIT_OK;
}

/* Removes the volumes. The master returns 409 if records still refer to one. */
static bool remove_empty(struct change *change)
{
    if (post_all(change, ROUTE_REMOVE_VOLUME))
        return true;
    if (client_status(change->client) == 409)
        output_error("run 'larder drain %s' to move its replicas, or use --lost to give them up",
                     change->argument);
    return false;
}

/* Gives up the volumes. Only the last response is printed, because the master cannot tell before
 * then whether it will be able to recreate the replicas. */
static bool remove_lost(struct change *change)
{
    for (size_t i = 0; i < change->choice.count; i++) {
        const char *name = change->choice.items[i].name;
        if (!post(change, ROUTE_REMOVE_VOLUME "?lost", name))
            return false;
        if (i + 1 < change->choice.count)
            say("%s: the volume is removed\n", shown_name(change, name));
        else
            print_response(change, name);
    }
    return true;
}

/* --- Draining --- */

static void add_count_path(struct buf *path, const char *volume)
{
    buf_adds(path, ROUTE_VOLUME_KEYS);
    url_put_text(path, "volume", volume);
}

/* Returns the number of keys that have a replica on the volume, or prints an error and returns -1.
 * The master scans its whole index for this. */
static int64_t count_keys_on(struct change *change, const char *volume)
{
    SCOPED_BUF path = {};
    add_count_path(&path, volume);

    enum status st;
    SCOPED_JSON *json = NULL;
    unsigned tries = 0;
    /* With shards, retry, because a count fails if a move between shards starts or ends during
     * it. */
    do {
        json = client_get_json(change->client, buf_text(&path), &st);
    } while (!st && client_map_number(change->client) &&
             client_should_retry(change->client, st, &tries));

    struct volume_keys count = volume_keys_read(json);
    if (!count.is_known)
        client_explain(change->client, st, "count the keys on the volume", NULL);
    return count.is_known ? (int64_t)count.keys : -1;
}

static int64_t count_all_keys(struct change *change)
{
    int64_t sum = 0;
    for (size_t i = 0; i < change->choice.count; i++) {
        int64_t count = count_keys_on(change, change->choice.items[i].name);
        if (count < 0)
            return count;
        sum += count;
    }
    return sum;
}

/*
 * Updates `change->last`, and returns the number of keys whose last replica can still be saved, or
 * -1 on failure.
 */
static int64_t count_last_keys(struct change *change)
{
    change->last = departure_count_last(&change->choice, change->client);
    if (change->last.is_known)
        return (int64_t)change->last.readable;
    output_error("the master could not count the last replicas; see 'larder status'");
    return -1;
}

/* Returns the number of keys that must still be moved off the chosen volumes, or -1. */
static int64_t count_keys(struct change *change)
{
    uint64_t began = loop_now_ms();
    int64_t count = change->lost ? count_last_keys(change) : count_all_keys(change);
    change->count_ms = loop_now_ms() - began;
    return count;
}

/* What a drain has left on the volumes. */
struct leftovers {
    /* Keys whose old replicas still have to be deleted. The master refuses to remove a volume until
     * they are gone. */
    int64_t old;
    int64_t remnants; /* Acknowledged losses that may have files there. */
};

/* Adds one volume's counts to `left`, or nothing if the master cannot tell. */
static void add_leftovers(struct change *change, const char *volume, struct leftovers *left)
{
    SCOPED_BUF path = {};
    add_count_path(&path, volume);
    url_put_flag(&path, "work");
    SCOPED_JSON *json = client_get_json(change->client, path.data, NULL);
    struct volume_keys count = volume_keys_read(json);
    left->old += (int64_t)count.work;
    left->remnants += (int64_t)count.remnants;
}

/*
 * Returns the number of keys left on the volumes, or -1 on failure.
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
                 drain->cannot_finish ? 0 : drain->initial_keys);

    if (keys < drain->fewest_keys) {
        drain->fewest_keys = keys;
        drain->idle_since_ms = now;
    } else if (!state->sweeping && now - drain->idle_since_ms >= SWEEP_MS) {
        drain->idle_since_ms = now;
        /* If this request fails, a later call repeats it. */
        (void)client_post(drain->client, ROUTE_REPAIR, NULL);
    }
    return count;
}

/* Returns what messages call the chosen volumes. */
static const char *subject(const struct change *change)
{
    return volume_choice_is_address(change->argument) ? change->choice.items[0].name
                                                      : change->argument;
}

/*
 * Waits until the volumes are empty, and returns whether they are. There are three steps:
 *
 * 1. Wait until no record refers to them.
 * 2. Wait until the old replicas are deleted. The master keeps them for a while for readers that
 *    were redirected to them, and unplugging the disk would cut those readers off.
 * 3. Count the keys once more. This count decides the result.
 *
 * Step 2 ends only when the master has no work left for any volume. It can therefore time out just
 * because another volume is offline, so a timeout is not a failure.
 */
static bool wait_until_empty(struct change *drain, const char *command)
{
    char what[VOLUME_NAME_MAX + 40];
    struct wait_state state;
    const struct wait_job job = {.label = "draining",
                                 .unit = "keys",
                                 .left = keys_left,
                                 .arg = drain,
                                 .what = what,
                                 .stall_limit_ms = drain->patience_ms};
    (void)snprintf(what, sizeof what, "keys cannot be moved away from %s", subject(drain));

    interrupt_watch();
    enum wait_result end = wait_for_job(drain->client, &job, &state);
    if (end == WAIT_DONE)
        end = wait_until_idle(drain->client, SETTLE_MS);
    if (end == WAIT_INTERRUPTED)
        output_error("interrupted; the master continues the drain. Run 'larder %s %s' to wait "
                     "again, or 'larder drain --stop %s' to cancel it",
                     command, subject(drain), subject(drain));

    int64_t left = end == WAIT_DONE || end == WAIT_STUCK ? count_keys(drain) : -1;
    if (left > 0)
        output_error("%" PRId64 " %s a replica on %s; run the command again", left,
                     left == 1 ? "key still has" : "keys still have", subject(drain));
    if (left > 0 && (state.unreadable || state.unrepairable))
        output_error(
            "objects that cannot be read cannot be moved. 'larder lost' lists them. If "
            "they are gone for good, run 'larder lost --acknowledge KEY', and the drain no "
            "longer waits for them");
    return left == 0;
}

static void print_next_step(struct change *drain)
{
    const char *name = subject(drain);
    struct leftovers left = {};
    for (size_t i = 0; i < drain->choice.count; i++)
        add_leftovers(drain, drain->choice.items[i].name, &left);

    if (left.old > 0)
        say("no key has a replica on %s any more, but the old replicas of %" PRId64
            " key%s have not been deleted from it yet\n"
            "When they are gone, remove it with 'larder remove-volume %s'. If it is offline for "
            "good, add --lost.\n",
            name, left.old, left.old == 1 ? "" : "s", name);
    else
        say("no key has a replica on %s any more; remove it with 'larder remove-volume %s'\n", name,
            name);

    if (left.remnants > 0)
        say("Keep its disks: they may still have files of %" PRId64
            " lost object%s, which a recovery may need. 'larder lost' lists the losses.\n",
            left.remnants, left.remnants == 1 ? "" : "s");
}

/* Starts the drain of the chosen volumes. If the command waits, the keys are counted first, so that
 * the progress has the full total. */
static bool start_drain(struct change *drain)
{
    int64_t keys = drain->waits ? count_keys(drain) : 0;
    drain->initial_keys = (uint64_t)keys;
    drain->fewest_keys = UINT64_MAX;
    if (keys < 0)
        return false;
    return post_all(drain, ROUTE_DRAIN);
}

/* Cancels the drain. It sends the request for every chosen volume, because a state such as "down"
 * or "full" can hide a drain. */
static bool stop_drain(struct change *drain)
{
    for (size_t i = 0; i < drain->choice.count; i++) {
        const struct chosen_volume *volume = &drain->choice.items[i];
        if (!post(drain, ROUTE_DRAIN "?stop", volume->name))
            return false;

        bool was_draining = volume->entry && volume->entry->now.state == VOLUME_DRAINING;
        print_subject(drain, volume->name);
        say(was_draining ? "the drain is canceled\n" : "the volume is not draining\n");
    }
    return true;
}

static int drain_volume(struct change *drain)
{
    if (drain->stops)
        return exit_status(stop_drain(drain));

    prepare_warnings(drain);
    drain->cannot_finish =
        !drain->choice.items[0].is_disk && departure_lacks_volumes(&drain->store, &drain->choice);
    if (drain->cannot_finish && !is_confirmed(drain))
        return EXIT_FAILED;

    if (!start_drain(drain))
        return EXIT_FAILED;
    if (!drain->waits)
        return EXIT_OK;
    if (!wait_until_empty(drain, "drain"))
        return EXIT_FAILED;
    print_next_step(drain);
    return EXIT_OK;
}

/* --- Saving the last replicas before a removal --- */

/* Starts or cancels the drain of the running volumes, except one that the operator has started. */
static bool post_to_running(struct change *change, const char *path)
{
    bool ok = true;
    for (size_t i = 0; i < change->choice.count; i++) {
        const struct chosen_volume *volume = &change->choice.items[i];
        if (!departure_is_running(volume) || volume->entry->now.state == VOLUME_DRAINING)
            continue;
        if (!post(change, path, volume->name))
            ok = false;
    }
    return ok;
}

/* Waits until the last replicas have been copied. A volume that stops responding meanwhile may only
 * be restarting, so it is not given up. */
static bool wait_until_saved(struct change *change)
{
    const struct last_keys before = change->last;
    struct wait_state state;
    const struct wait_job job = {.label = "saving",
                                 .unit = "keys",
                                 .left = keys_left,
                                 .arg = change,
                                 .what = "last replicas cannot be copied",
                                 .stall_limit_ms = change->patience_ms};

    change->initial_keys = before.readable;
    change->fewest_keys = UINT64_MAX;
    if (wait_for_job(change->client, &job, &state) != WAIT_DONE)
        return false;

    if (change->last.unreadable <= before.unreadable)
        return true;
    output_error("a volume has stopped responding while the replicas were being copied");
    return false;
}

/*
 * Drains the running volumes until no object depends on them. If that fails, it cancels the drains
 * that it has started, and returns false.
 */
static bool save_last_replicas(struct change *change)
{
    if (change->last.readable)
        output_error("saving the last replica%s of %" PRIu64 " object%s first",
                     report_is_coded(&change->store.status) ? " or a needed fragment" : "",
                     change->last.readable, change->last.readable == 1 ? "" : "s");

    interrupt_watch();
    bool is_saved = post_to_running(change, ROUTE_DRAIN);
    if (is_saved)
        is_saved = evacuation_run(&change->store, &change->choice, change->client, change->master);
    if (is_saved && change->last.is_known)
        is_saved = wait_until_saved(change);
    if (is_saved)
        return true;

    if (!post_to_running(change, ROUTE_DRAIN "?stop"))
        output_error("cancel the drain with 'larder drain --stop %s'", subject(change));
    output_error(
        "%s was not removed, because it may still have last replicas. Try again when other volumes "
        "can accept them. 'larder lost' lists any objects that are beyond repair. To lose the "
        "objects instead, stop that volume's server first",
        subject(change));
    return false;
}

/* Returns whether giving up the volumes may lose objects. If the master has not counted them, only
 * a running volume is safe, because save_last_replicas() checks each of its objects. */
static bool may_lose_objects(const struct change *change)
{
    for (size_t i = 0; i < change->choice.count && !change->last.is_known; i++)
        if (!departure_is_running(&change->choice.items[i]))
            return true;
    return change->last.unreadable > 0;
}

/* Returns whether to give up the volumes. --yes answers every question except that about a loss. */
static bool is_giving_up_confirmed(const struct change *change, bool has_warned)
{
    if (change->allows_loss)
        return true;
    if (!may_lose_objects(change))
        return !has_warned || is_confirmed(change);

    if (question_can_ask() && question_ask("Continue, and accept the loss?"))
        return true;
    output_error("nothing was changed. To accept the loss, add --allow-loss");
    return false;
}

/* Implements `remove-volume --lost`, and returns the exit status. */
static int give_up(struct change *change)
{
    const struct departure *store = &change->store;
    if (problems_find(&store->status.problems, PROBLEM_CODE_NO_QUORUM)) {
        output_error("nothing was changed, because a store without a quorum cannot give up a "
                     "volume. Start its other machines%s",
                     store->status.survives.supervised
                         ? ". If two are lost for good, run 'larder take-over' instead"
                         : ", and etcd");
        return EXIT_FAILED;
    }
    change->last = departure_count_last(&change->choice, change->client);

    /* Each of these checks prints its own warning. */
    bool loses_objects = departure_loses_objects(store, &change->last);
    bool lacks_volumes = departure_lacks_volumes(store, &change->choice);
    bool ends_failover = departure_ends_failover(store, &change->choice);
    bool is_running = departure_gives_up_running(&change->choice);

    if (is_running && store->status.restored) {
        output_error("nothing was changed, because a restored index does not know which replicas "
                     "are the last ones. Run 'larder verify --repair' first");
        return EXIT_FAILED;
    }
    bool has_warned = loses_objects || lacks_volumes || ends_failover || is_running;
    if (!is_giving_up_confirmed(change, has_warned))
        return EXIT_FAILED;

    if (is_running && !save_last_replicas(change))
        return EXIT_FAILED;
    return exit_status(remove_lost(change));
}

static int remove_volume(struct change *change)
{
    prepare_warnings(change);
    if (change->lost)
        return give_up(change);
    if (departure_ends_failover(&change->store, &change->choice) && !is_confirmed(change))
        return EXIT_FAILED;
    return exit_status(remove_empty(change));
}

/* --- Retiring a machine --- */

/* Returns whether the retirement can finish. Otherwise, it prints why not. */
static bool can_retire(const struct change *change, const struct roster_machine *machine)
{
    const struct roster *roster = change->store.roster;
    if (machine && roster->mode != ROSTER_CLUSTER && strcmp(machine->id, roster->founder) == 0) {
        output_error("%s runs the store's only master, so it cannot be retired; see "
                     "larder-failover(7)",
                     change->argument);
        return false;
    }

    for (size_t i = 0; i < change->choice.count; i++) {
        const struct chosen_volume *volume = &change->choice.items[i];
        if (volume_readable(volume->entry->now.state))
            continue;
        output_error("the volume %s is %s, so it cannot be emptied. Bring it back, or give it up "
                     "with 'larder remove-volume --lost %s'",
                     volume->name, volume->entry->now.state_text, volume->name);
        return false;
    }

    return !departure_lacks_volumes(&change->store, &change->choice);
}

/* Removes a drained volume, and retries for up to --patience. The master refuses with 409 until the
 * last old replica has been deleted, and with 503 while keys move between shards. */
static bool remove_drained(struct change *change, const char *name)
{
    uint64_t until_ms = loop_now_ms() + change->patience_ms;
    enum status st;
    int http;
    for (;; interrupt_sleep(RETRY_MS)) {
        st = client_post(change->client, ROUTE_REMOVE_VOLUME, name);
        http = st ? 0 : client_status(change->client);
        if ((http != 409 && http != 503) || interrupt_seen() || loop_now_ms() >= until_ms)
            break;
    }

    if (http == 200) {
        print_response(change, name);
        return true;
    }
    explain(change, st, name);
    output_error("%s is not retired yet; run the command again", change->argument);
    return false;
}

/* Returns false, with a message, if the master reports a volume whose files cannot be listed. */
static bool can_list_all(const struct change *change)
{
    SCOPED_VOLUME_LIST volumes = {};
    (void)wait_fetch_volumes(change->client, &volumes); /* The listing reports such a failure. */
    for (size_t i = 0; i < volumes.count; i++) {
        const struct listed_volume *volume = &volumes.items[i];
        if (volume_readable(volume->now.state))
            continue;
        output_error("the files cannot be compared with the index, because the volume %s is %s",
                     volume->name, volume->now.state_text);
        return false;
    }
    return true;
}

/* Returns whether the drain has left nothing that the store may need. A drain moves neither what is
 * left of a lost object, nor a file that the index does not list, which may be an only copy. */
static bool has_moved_all(struct change *change)
{
    struct leftovers left = {};
    for (size_t i = 0; i < change->choice.count; i++)
        add_leftovers(change, change->choice.items[i].name, &left);
    if (left.remnants || !can_list_all(change))
        return false;

    output_note("Checking that the index lists every file.");
    struct verify_result result = verify_listed(&(struct verify_plan){.master = change->master});
    return result.is_complete && !result.problems;
}

/* Names the volumes that were checked, because an interrupted run may have removed others. */
static void say_whether_to_erase(const struct change *change)
{
    if (!change->has_moved_all) {
        say("Do not erase the disks of %s yet, because they may have files that the store lacks.\n"
            "Stop its service, and run 'larder recover DIR...' there, which says whether you may "
            "erase them.\n",
            change->argument);
        return;
    }

    SCOPED_BUF names = {};
    for (size_t i = 0; i < change->choice.count; i++)
        buf_addf(&names, "%s%s", i ? ", " : "", change->choice.items[i].name);
    say("The store needs no file from %s.\n"
        "If %s has any other volume, or a directory volume.old-TIME, give it to 'larder recover'\n"
        "before you erase the disks.\n",
        buf_text(&names), change->argument);
}

/* Returns false, with a message, if the machine has gained a volume since its volumes were chosen,
 * or if that cannot be checked. A drain can take hours, and the machine must not be switched off
 * while a new volume is in use. Comparing the counts is enough, because remove_drained() fails if
 * someone else has removed a chosen volume. */
static bool has_chosen_all(const struct change *change)
{
    SCOPED_VOLUME_LIST volumes = {};
    if (wait_fetch_volumes(change->client, &volumes))
        return false;

    struct volume_choice current = {};
    bool is_found = volume_choice_find(&current, &volumes, change->argument);
    bool has_gained = current.count > change->choice.count;
    volume_choice_free(&current);

    if (has_gained)
        output_error("another volume of %s has joined the store during the drain",
                     change->argument);
    return is_found && !has_gained;
}

/* Drains and removes the chosen volumes. `machine` is NULL if no roster lists them. */
static bool remove_machine(struct change *change, const struct roster_machine *machine)
{
    if (!can_retire(change, machine)) {
        output_error("nothing was changed");
        return false;
    }
    if (departure_ends_failover(&change->store, &change->choice) && !is_confirmed(change))
        return false;

    if (!start_drain(change) || !output_flush())
        return false;
    if (!wait_until_empty(change, "retire"))
        return false;

    change->has_moved_all = has_moved_all(change);
    if (interrupt_seen() || !has_chosen_all(change)) {
        output_error("%s is not retired yet; run the command again", change->argument);
        return false;
    }

    for (size_t i = 0; i < change->choice.count; i++)
        if (!remove_drained(change, change->choice.items[i].name))
            return false;
    return output_flush();
}

/* Ends `retire` for an unknown name, and points out any machine that is still leaving. The store
 * forgets a machine's name with its last volume, but still knows its address. */
static int refuse_unknown_machine(const struct change *change)
{
    const struct roster_machine *leaving = departure_find_leaving(&change->store, NULL);
    if (leaving)
        output_error("a machine without volumes is still leaving the store; wait for it with "
                     "'larder retire %.*s'",
                     (int)address_host_length(leaving->address), leaving->address);
    return EXIT_TROUBLE;
}

static int retire(struct change *change)
{
    enum status st;
    if (!departure_fetch_rest(&change->store, change->client, &st)) {
        client_explain(change->client, st, "get the status", NULL);
        return EXIT_FAILED;
    }

    /* An interrupted run may have removed the machine's volumes already. */
    const struct roster_machine *machine = departure_find_leaving(&change->store, change->argument);
    if (!machine) {
        if (!choose(change))
            return refuse_unknown_machine(change);
        machine = departure_machine_of(&change->store, &change->choice);
        if (!remove_machine(change, machine))
            return EXIT_FAILED;
    }

    interrupt_watch();
    if (machine && !departure_wait(&change->store, machine, change->client, change->patience_ms))
        return EXIT_FAILED;

    say_whether_to_erase(change);

    /* Only the roster says where masters run, and it does not cover other shards. */
    bool may_run_master = !machine || change->store.status.has_shards;
    say("%s is retired, and may be switched off%s\n", change->argument,
        may_run_master ? " unless it also runs a master or etcd" : "");
    return EXIT_OK;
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

/* Returns whether the text can be neither an address, nor a machine, nor a directory. */
static bool is_malformed(const char *text)
{
    if (!volume_choice_is_machine(text))
        return strstr(text, "://") && !volume_choice_is_address(text);

    /* A machine's name has no port. Several colons mean an IPv6 address. */
    const char *colon = strchr(text, ':');
    bool has_port = colon && !strchr(colon + 1, ':');
    return has_port || !*text || strchr(text, '/');
}

/* Checks the form of the argument, before any request is sent. */
static bool check_argument(const struct change *change)
{
    char name[VOLUME_NAME_MAX + 1];
    const char *text = change->argument;
    if (change->run == retire && (!volume_choice_is_machine(text) || is_malformed(text))) {
        output_error("'%s' is not a machine's name; 'larder status' lists them. For a single "
                     "volume, use 'larder drain' and 'larder remove-volume'",
                     options_redact(text));
        return false;
    }

    /* A new volume can only be named by its address. */
    if (change->run == add_volume && !change->replace && !change->zone && !change->weight)
        return arguments_volume(text, name);

    if (!is_malformed(text))
        return true;
    output_error("'%s' is not a valid volume address: %s. Use HOST:PORT[/PATH], a machine's name, "
                 "or the full path of a directory",
                 options_redact(text), address_volume_name(text, strlen(text), name));
    return false;
}

/* Finds out which disks still work, and fetches the list of volumes again. */
static bool check_disks(struct change *change)
{
    bool is_checked = change->lost ? departure_await_checks(change->client)
                                   : departure_wake_disks(change->client);
    if (!is_checked) {
        output_error("nothing was changed");
        return false;
    }
    return fetch_volumes(change);
}

static int choose_and_run(struct change *change)
{
    bool gives_up_replicas = change->run != add_volume && !change->stops;
    bool needs_list = !volume_choice_is_address(change->argument) || change->run != add_volume;
    if (needs_list && !fetch_leaders_volumes(change))
        return EXIT_FAILED;
    if (gives_up_replicas && change->store.has_volumes) {
        if (!check_disks(change))
            return EXIT_FAILED;
    }

    /* A machine that is being retired may have no volumes left to choose. */
    if (change->run != retire && !choose(change))
        return EXIT_TROUBLE;
    return change->run(change);
}

static int run(void *arg, char *const *args, int)
{
    struct change *change = arg;
    change->argument = args[0];
    if (change->stops)
        change->doing = "cancel the drain of";
    if (!check_argument(change) || !parse_zoning(change, "zone", change->zone, zoning_parse_zone) ||
        !parse_zoning(change, "weight", change->weight, zoning_parse_weight))
        return EXIT_TROUBLE;

    change->client = client_new(change->master);
    if (!change->client)
        return EXIT_TROUBLE;
    int status = choose_and_run(change);

    volume_choice_free(&change->choice);
    departure_free(&change->store);
    client_free(change->client);
    return output_flush() ? status : EXIT_FAILED;
}

#define VOLUME_FORMS                                                                               \
    "VOLUME is HOST:PORT, a directory, MACHINE:DIR, or a machine's name for all its volumes.\n"

/* clang-format off */
#define YES_OPTION(flag) {"yes", 'y', OPTION_FLAG, &(flag), 0, 0, NULL, NULL,                      \
    "continue after a warning without asking"}
/* clang-format on */

int add_volume_run(int argc, char **argv)
{
    struct change change = {.run = add_volume, .doing = "add the volume"};
    const struct option_spec options[] = {
        MASTER_OPTION(change.master),
        {"replace", 0, OPTION_FLAG, &change.replace, 0, 0, NULL, NULL,
         "accept the server at this address, even if its identity changed"},
        {"zone", 0, OPTION_TEXT, &change.zone, 0, 0, NULL, "NAME",
         "name for volumes that can fail together, such as a host or a rack; '' removes it "
         "(default: unchanged, or for a new volume the host in its address)"},
        {"weight", 0, OPTION_TEXT, &change.weight, 0, 0, NULL, "WEIGHT",
         "the volume's share of the data, as a number or a size such as 4T (default: unchanged, or "
         "1 for a new volume)"},
    };

    const struct option_program program = {
        "larder add-volume", "[OPTION]... HOST:PORT[/PATH]",
        "Adds a volume server to the store. New objects are stored on it immediately; run\n"
        "'larder rebalance' to move existing ones.\n\n"
        "--zone and --weight also change a volume that is already in the store, unless the volume\n"
        "server has these options itself; see larder-disks(7).\n\n"
        "A volume whose disks were lost or swapped is 'foreign' in 'larder status' and is not\n"
        "used. With --replace, the master accepts it and copies back the replicas that it lacks.\n"
        "'larder repair --wait' waits for that to finish.\n\n"
        "With any of these three options, you can also name a machine, a directory or "
        "MACHINE:DIR.\n"
        "Exit status: 0 the volume was added (or already in the store), 1 failure, 2 usage "
        "error.\n\n"
        "Examples:\n"
        "  # Add a volume server.\n"
        "  larder add-volume vol4:3001\n"
        "  # Put a volume into a zone, and give it a share that suits 8 TiB.\n"
        "  larder add-volume --zone rack2 --weight 8T vol4:3001\n"
        "  # Accept and refill a volume whose disk you have replaced.\n"
        "  larder add-volume --replace vol2:3001",
        options, countof(options)};
    return arguments_run(&program, argc, argv, 1, 1, run, &change);
}

int remove_volume_run(int argc, char **argv)
{
    struct change change = {
        .run = remove_volume, .doing = "remove the volume", .patience_ms = 60 * 1000};
    const struct option_spec options[] = {
        MASTER_OPTION(change.master),
        {"lost", 0, OPTION_FLAG, &change.lost, 0, 0, NULL, NULL,
         "give up the replicas on the volume, and recreate them from other volumes"},
        {"allow-loss", 0, OPTION_FLAG, &change.allows_loss, 0, 0, NULL, NULL,
         "with --lost, continue without asking, even if objects are lost"},
        YES_OPTION(change.yes),
    };

    const struct option_program program = {
        "larder remove-volume", "[OPTION]... VOLUME",
        "Removes an empty volume from the store; run 'larder drain' first to empty it. "
        "Afterwards,\n"
        "remove it from the master's --volumes. It can rejoin only through 'larder add-volume',\n"
        "and after --lost only if it is empty, or has no outdated files; see "
        "larder-recovery(7).\n\n"
        "'--lost VOLUME/svXX' gives up only one disk, which must be down. An empty replacement\n"
        "is used as soon as it is mounted.\n\n" VOLUME_FORMS
        "If the volume is running, --lost first confirms or creates other replicas, or\n"
        "fails. If the removal would lose objects or end failover, or the replicas cannot be\n"
        "recreated, the command warns first, and on a terminal it asks. Without a terminal, it\n"
        "refuses to lose objects unless you add --allow-loss.\n"
        "Exit status: 0 the volume was removed, 1 it was not, 2 usage error.\n\n"
        "Examples:\n"
        "  # Remove a volume that you have drained.\n"
        "  larder remove-volume vol4:3001\n"
        "  # Give up all volumes of a machine that will not come back.\n"
        "  larder remove-volume --lost store3",
        options, countof(options)};
    return arguments_run(&program, argc, argv, 1, 1, run, &change);
}

static const char drain_summary[] =
    "Moves all replicas off a volume, so that 'larder remove-volume' can remove it. The volume\n"
    "receives no new objects, and clients can keep using the store. The master does the work,\n"
    "and continues if it is restarted or if you interrupt this command.\n\n" VOLUME_FORMS
    "If too few volumes would remain, the command warns first, and on a terminal it asks.\n"
    "Exit status: 0 the drain has started (with --wait: the volume is empty), 1 it failed or\n"
    "no other volume can accept the remaining replicas, 2 usage error.\n\n"
    "Examples:\n"
    "  # Empty one disk of the machine store2, and wait until that is done.\n"
    "  larder drain --wait store2:/mnt/disk1/larder\n"
    "  # Cancel the drain of a volume.\n"
    "  larder drain --stop vol4:3001";

int drain_run(int argc, char **argv)
{
    struct change change = {.run = drain_volume,
                            .doing = "drain",
                            .waits = output_is_terminal(),
                            .patience_ms = 60 * 1000};
    const struct option_spec options[] = {
        MASTER_OPTION(change.master),
        {"stop", 0, OPTION_FLAG, &change.stops, 0, 0, NULL, NULL,
         "cancel the drain, so that the volume receives new objects again"},
        {"wait", 'w', OPTION_FLAG, &change.waits, 0, 0, NULL, NULL,
         "wait until the volume is empty; --no-wait returns at once (default: wait only on a "
         "terminal)"},
        {"patience", 0, OPTION_DURATION, &change.patience_ms, 1, 0xffffffff, NULL, "TIME",
         "stop waiting after this long without progress (default: 1m)"},
        YES_OPTION(change.yes),
    };

    const struct option_program program = {"larder drain", "[OPTION]... VOLUME", drain_summary,
                                           options, countof(options)};
    return arguments_run(&program, argc, argv, 1, 1, run, &change);
}

static const char retire_summary[] =
    "Takes a working machine out of the store. It drains all the machine's volumes, waits until\n"
    "they are empty, removes them, and says when you may switch the machine off, and whether\n"
    "its disks have files that the store lacks. You can interrupt the command and run it again.\n\n"
    "MACHINE is a name in 'larder status', or the host in its volumes' addresses. For a dead\n"
    "machine, use 'larder remove-volume --lost MACHINE' instead. If the retirement would end\n"
    "failover, the command warns first, and on a terminal it asks.\n"
    "Exit status: 0 the machine is retired, 1 it is not, 2 usage error or unknown machine.\n\n"
    "Examples:\n"
    "  # Move everything off the machine store4, and remove it from the store.\n"
    "  larder retire store4";

int retire_run(int argc, char **argv)
{
    struct change change = {
        .run = retire, .doing = "retire", .waits = true, .patience_ms = 60 * 1000};
    const struct option_spec options[] = {
        MASTER_OPTION(change.master),
        {"patience", 0, OPTION_DURATION, &change.patience_ms, 1, 0xffffffff, NULL, "TIME",
         "stop waiting after this long without progress (default: 1m)"},
        YES_OPTION(change.yes),
    };
    const struct option_program program = {"larder retire", "[OPTION]... MACHINE", retire_summary,
                                           options, countof(options)};
    return arguments_run(&program, argc, argv, 1, 1, run, &change);
}
