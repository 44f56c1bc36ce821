/*
 * Implements `larder rebalance`, which asks a running master to move each object to the volumes it
 * belongs on, and to convert those that await it (--erasure).
 *
 * The command lists all keys twice. The first pass counts the keys to move; --dry-run prints them
 * and stops there. The second pass hands those keys to worker threads, which send a REBALANCE
 * request for each.
 *
 * The master copies the object, checks its MD5, commits the new record, and only then deletes the
 * old replicas. The command can therefore be interrupted at any point, and the next run skips the
 * objects that are already in place.
 */
#include <stdatomic.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/options/options.h"
#include "common/format/objects/key.h"
#include "common/format/placement/placement.h"
#include "common/http/client/http_client.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"
#include "tools/larder/api/wait.h"
#include "tools/larder/commands/maintenance/departure.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/workers.h"

enum {
    TRIES = 6,      /* Attempts for a busy key; the pauses add up to 8 seconds. */
    PAUSE_MS = 250, /* The pause before the first retry; it doubles each time. */
    FAILURES_SHOWN = 20,
    CAUSES_SHOWN = 3,             /* Objects that cannot be converted usually share the cause. */
    TIMEOUT_MS = 6 * 3600 * 1000, /* Copying a large object can take hours. */
    SETTLE_MS = 30 * 1000         /* The longest wait for old replicas to be deleted. */
};

#define VOLUME_IS_DOWN "the volume %s is down. Start it, and run the command again"

/* These set the default of --jobs. */
enum { JOBS_MIN = 16, JOBS_PER_VOLUME = 4, JOBS_MAX = 256 };

/* The result for one key. Each key is counted once. */
enum outcome {
    OUTCOME_MOVED,
    OUTCOME_IN_PLACE, /* Nothing had to be moved. */
    /* The key is still misplaced or under-replicated, because volumes are down, full or too few. */
    OUTCOME_LEFT,
    OUTCOME_UNCONVERTED, /* The object still awaits conversion. */
    OUTCOME_DELETED,     /* The key was deleted after it was listed. */
    OUTCOME_FAILED,
    OUTCOMES,
    OUTCOME_RETRY = OUTCOMES /* There is no result yet. This value is not counted. */
};

struct rebalance {
    char *master;
    unsigned long long rate;
    unsigned jobs;
    bool dry_run, all;
    bool waits;                 /* Whether to wait until the old replicas are deleted. */
    struct option_list volumes; /* The value of --volumes, or empty if it was not given. */

    struct throttle *throttle; /* The throttle and the progress indicator are thread-safe. */
    struct progress *progress;
    uint64_t checked, selected; /* The keys of the first pass, and those that need work. */
    uint64_t to_convert;        /* The selected keys that await conversion. */

    atomic_bool unreachable; /* Set when no master responds, which stops the work. */
    _Atomic uint64_t bytes;  /* The number of bytes moved. */
    _Atomic uint64_t counts[OUTCOMES];
    atomic_bool has_old_replicas; /* Whether the master has replicas of a checked key to delete. */
};

/* The state of one worker thread. */
struct mover {
    struct rebalance *rebalance;
    struct client *client;
};

/* --- Moving one key --- */

static void mover_end(void *state)
{
    struct mover *mover = state;
    client_free(mover->client);
    free(mover);
}

/* Creates the state of a worker thread. Each thread needs its own client, because a client sends
 * one request at a time. */
static void *mover_begin(void *arg)
{
    struct rebalance *rebalance = arg;
    struct mover *mover = xmalloc(sizeof *mover);
    *mover = (struct mover){rebalance, client_new(rebalance->master)};
    if (mover->client)
        return mover;
    free(mover);
    return NULL;
}

/* Finds out why the master moved nothing. The key's record shows whether the object is already in
 * place or cannot be moved now. */
static enum outcome why_not_moved(struct mover *mover, const struct key *key)
{
    SCOPED_INFO info = {};
    enum status st = info_fetch(mover->client, key, &info);
    enum outcome outcome = OUTCOME_IN_PLACE;
    if (st == ST_NOT_FOUND)
        outcome = OUTCOME_DELETED;
    else if (st)
        outcome = OUTCOME_FAILED;
    else if (info_is_elsewhere(&info))
        outcome = OUTCOME_LEFT;

    /* The master may have dropped a surplus replica, which it does not report as a move. */
    for (size_t i = 0; outcome == OUTCOME_IN_PLACE && i < info.record.garbage.count; i++)
        if (info.record.garbage.list[i].generation == info.record.generation)
            mover->rebalance->has_old_replicas = true;
    return outcome;
}

/* Returns OUTCOME_FAILED. It prints the error, unless FAILURES_SHOWN keys have already failed or
 * the master was already unreachable. */
static enum outcome fail(struct mover *mover, const struct key *key, enum status st)
{
    struct rebalance *rebalance = mover->rebalance;
    bool was_unreachable = st == ST_UNAVAILABLE ? atomic_exchange(&rebalance->unreachable, true)
                                                : rebalance->unreachable;
    if (!was_unreachable && rebalance->counts[OUTCOME_FAILED] < FAILURES_SHOWN)
        client_explain(mover->client, st, "move", key);
    return OUTCOME_FAILED;
}

/* Returns OUTCOME_UNCONVERTED, and prints the cause for the first few keys. */
static enum outcome leave_unconverted(const struct rebalance *rebalance, const struct key *key,
                                      const char *why)
{
    SCOPED_BUF name = {};
    key_encode(&name, key->bytes, key->len);
    if (rebalance->counts[OUTCOME_UNCONVERTED] < CAUSES_SHOWN)
        output_error("cannot convert %s: %s", buf_text(&name), why);
    return OUTCOME_UNCONVERTED;
}

/* Returns the number in a header of the last response, or 0 if there is no such header. */
static uint64_t header_number(struct client *client, const char *name)
{
    const char *value = client_header(client, name);
    return value ? strtoull(value, NULL, 10) : 0;
}

/* Sends one REBALANCE request, and adds the number of bytes moved to `*bytes`. Unless `is_last` is
 * set, it returns OUTCOME_RETRY if the key is busy or the connection broke. A retry is safe: if the
 * first request did move the object, the second has nothing to do. */
static enum outcome request_move(struct mover *mover, const struct key *key, bool is_last,
                                 uint64_t *bytes)
{
    const struct http_call_spec spec = {
        .method = "REBALANCE", .repeatable = true, .timeout_ms = TIMEOUT_MS};
    enum status st = client_key_send(mover->client, &spec, key, "");
    int http = st ? 0 : client_status(mover->client);

    if (http == 404)
        return OUTCOME_DELETED;
    if ((http == 409 || st == ST_PEER) && !is_last)
        return OUTCOME_RETRY;
    if (http != 204)
        return fail(mover, key, st);

    *bytes += header_number(mover->client, HEADER_MOVED);
    const char *unconverted = client_header(mover->client, HEADER_UNCONVERTED);
    if (unconverted && client_header(mover->client, "Retry-After") && !is_last)
        return OUTCOME_RETRY;
    if (unconverted)
        return leave_unconverted(mover->rebalance, key, unconverted);
    if (client_header(mover->client, HEADER_UNDER_REPLICATED))
        return OUTCOME_LEFT;

    /* An earlier attempt may have moved bytes, and the replicas of an empty object have none. */
    bool moved = *bytes || header_number(mover->client, HEADER_MOVED_REPLICAS);
    return moved ? OUTCOME_MOVED : why_not_moved(mover, key);
}

/* Returns whether to stop. This is checked before each request. */
static bool must_stop(struct rebalance *rebalance)
{
    return rebalance->unreachable || interrupt_seen();
}

/* Moves one key on a worker thread, and frees `item`. If the command stops before the key has a
 * result, the key is not counted. */
static void move_key(void *state, void *item)
{
    struct mover *mover = state;
    struct rebalance *rebalance = mover->rebalance;
    enum outcome outcome = OUTCOME_RETRY;
    uint64_t bytes = 0;

    for (int i = 0; i < TRIES && outcome == OUTCOME_RETRY && !must_stop(rebalance); i++) {
        if (i)
            interrupt_sleep((unsigned long long)PAUSE_MS << (i - 1));
        outcome = request_move(mover, item, i == TRIES - 1, &bytes);
    }
    free(item);
    if (outcome == OUTCOME_RETRY)
        return;

    rebalance->bytes += bytes;
    rebalance->counts[outcome]++;
    progress_add(rebalance->progress, 1);
    if (bytes)
        throttle_moved(rebalance->throttle, bytes);
}

/* --- Scanning all keys --- */

static void add_locations(struct buf *out, char *const *locations, size_t count)
{
    buf_addc(out, ' ');
    for (size_t i = 0; i < count; i++)
        buf_addf(out, "%s%s", i ? "," : "", locations[i]);
}

static void print_move(const struct info *info)
{
    SCOPED_BUF line = {};
    key_encode(&line, info->key.bytes, info->key.len);
    add_locations(&line, info->record.locations, info->record.location_count);
    add_locations(&line, info->wanted, info->wanted_count);
    buf_addc(&line, '\n');
    output_bytes(buf_text(&line), line.len);
}

/*
 * Lists all keys, and hands those that need work to `workers`. If `workers` is NULL, it only counts
 * them, and with --dry-run prints them.
 *
 * --all selects correctly placed keys too, so that the master checks that their replicas exist.
 * --dry-run without --all omits a key whose record is correct but whose replicas are not all
 * readable, although a real run selects that key.
 *
 * The listing is not a snapshot. Each key is selected or skipped according to where its replicas
 * are when the listing reaches it.
 */
static enum status scan_keys(struct rebalance *rebalance, struct client *client,
                             struct workers *workers)
{
    struct keylist *list = keylist_new(client, "/", 1);
    SCOPED_INFO info = {};
    enum status st = ST_OK;

    while (!st) {
        st = must_stop(rebalance) ? ST_CLOSED : keylist_next(list, &info);
        if (st)
            break;
        if (info.record.loss_acknowledged)
            continue;

        bool selected = info_is_misplaced(&info) || info.awaits_conversion ||
                        (info.under_replicated && !rebalance->dry_run) ||
                        (rebalance->all && info_is_visible(&info.record));
        if (workers) {
            if (selected)
                workers_submit_copy(workers, &info.key, sizeof info.key);
            continue;
        }

        rebalance->checked++;
        rebalance->selected += selected;
        rebalance->to_convert += info.awaits_conversion;
        progress_add(rebalance->progress, 1);
        if (selected && rebalance->dry_run)
            print_move(&info);
    }

    keylist_free(list);
    return st == ST_NOT_FOUND ? ST_OK : st;
}

static enum status count_keys(struct rebalance *rebalance, struct client *client)
{
    rebalance->progress = progress_new("checking", "keys", 0);
    enum status st = scan_keys(rebalance, client, NULL);
    progress_free(rebalance->progress);
    return st;
}

/* Returns the default of --jobs, which grows with the number of volumes. If the master does not
 * list its volumes, the result is the minimum. */
static unsigned default_jobs(struct client *client)
{
    SCOPED_VOLUME_LIST volumes = {};
    (void)volume_list_read(&volumes, client_get_json(client, ROUTE_VOLUMES, NULL));
    size_t jobs = JOBS_PER_VOLUME * volumes.count;
    return (unsigned)MIN(MAX(jobs, JOBS_MIN), JOBS_MAX);
}

static enum status move_keys(struct rebalance *rebalance, struct client *client)
{
    if (!rebalance->jobs)
        rebalance->jobs = default_jobs(client);

    const struct workers_callbacks work = {mover_begin, move_key, mover_end, rebalance};
    struct workers *workers = workers_new(rebalance->jobs, &work);
    if (!workers) {
        output_error("could not start the threads or their connections; try fewer --jobs");
        return ST_IO;
    }

    rebalance->progress = progress_new("moving", "keys", rebalance->selected);
    enum status st = scan_keys(rebalance, client, workers);

    workers_finish(workers);
    progress_free(rebalance->progress);
    return st;
}

/* --- The command --- */

static bool is_listed(const struct option_list *volumes, const struct inventory_volume *volume)
{
    char name[VOLUME_NAME_MAX + 1];
    for (size_t i = 0; i < volumes->count; i++)
        if (placement_volume_name(volumes->items[i], strlen(volumes->items[i]), name) == ST_OK &&
            (strcmp(name, volume->name) == 0 || strcmp(name, volume->address) == 0))
            return true;
    return false;
}

/* Prints an error for the first item that is not an address, such as a machine's name. */
static bool are_addresses(const struct option_list *volumes)
{
    char name[VOLUME_NAME_MAX + 1];
    for (size_t i = 0; i < volumes->count; i++)
        if (!arguments_volume(volumes->items[i], name))
            return false;
    return true;
}

/* Returns whether --volumes, if given, lists every volume that is not being drained. A user who
 * omits a volume probably means to retire it. The store keeps using that volume until it is
 * drained, so retiring it after the rebalance would lose replicas. */
static bool volumes_agree(const struct rebalance *rebalance, struct client *client)
{
    struct inventory *volumes;
    if (!rebalance->volumes.count)
        return true;
    if (inventory_fetch(&volumes, client, NULL))
        return false;

    bool agree = true;
    for (size_t i = 0; i < inventory_count(volumes); i++) {
        const struct inventory_volume *volume = inventory_volume(volumes, i);
        if (volume->listed->now.state == VOLUME_DRAINING || is_listed(&rebalance->volumes, volume))
            continue;

        agree = false;
        if (!are_addresses(&rebalance->volumes))
            break; /* The user may have meant this volume, so do not suggest removing it. */
        output_error("%s is not in --volumes, but the store uses it, so nothing was moved. To "
                     "remove it, run 'larder drain %s' and then 'larder remove-volume %s'. To keep "
                     "it, add it to --volumes",
                     volume->name, volume->name, volume->name);
    }

    inventory_free(volumes);
    return agree;
}

/* Prints the number of keys with each result. These normally add up to the number of selected keys.
 * They may not if the command stopped early, or if keys changed between the two passes. */
static void print_summary(const struct rebalance *rebalance)
{
    SCOPED_BUF text = {};
    progress_counts(&text,
                    rebalance->all ? "Found # key~; # selected for a replica check."
                                   : "Checked # key~; # selected for moving.",
                    (uint64_t[]){rebalance->checked, rebalance->selected});
    if (rebalance->to_convert)
        progress_counts(&text, " That includes # to convert.", &rebalance->to_convert);

    if (!rebalance->dry_run)
        progress_counts(
            &text,
            "\n"
            "  # moved (# bytes)\n"
            "  # did not need moving\n"
            "  # left misplaced or under-replicated (volumes are down, full or too few)\n"
            "  # deleted during the rebalance\n"
            "  # failed",
            (uint64_t[]){rebalance->counts[OUTCOME_MOVED], rebalance->bytes,
                         rebalance->counts[OUTCOME_IN_PLACE], rebalance->counts[OUTCOME_LEFT],
                         rebalance->counts[OUTCOME_DELETED], rebalance->counts[OUTCOME_FAILED]});
    if (rebalance->counts[OUTCOME_UNCONVERTED])
        progress_counts(&text, "\n  # not converted",
                        (uint64_t[]){rebalance->counts[OUTCOME_UNCONVERTED]});

    /* With --dry-run, standard output contains only the list of keys. */
    if (rebalance->dry_run)
        output_note(buf_text(&text));
    else
        say("%s\n", buf_text(&text));
}

/* Names the volumes that are down, which are the usual reason why objects could not be moved. */
static void report_down_volumes(struct client *client)
{
    struct inventory *volumes;
    if (inventory_fetch(&volumes, client, NULL))
        return;

    for (size_t i = 0; i < inventory_count(volumes); i++) {
        const struct inventory_volume *volume = inventory_volume(volumes, i);
        if (inventory_may_be_mistyped(volume))
            output_error(VOLUME_IS_DOWN ". " INVENTORY_IF_MISTYPED, volume->name, volume->name);
        else if (volume->listed->now.state == VOLUME_DOWN)
            output_error(VOLUME_IS_DOWN, volume->name);
    }
    inventory_free(volumes);
}

/* Returns the exit status. An interruption counts as a failure, because some objects may still be
 * misplaced. */
static int rebalance_result(const struct rebalance *rebalance, enum status st)
{
    if (interrupt_seen())
        output_error("interrupted; run the command again to move the remaining objects");
    if (rebalance->unreachable)
        return EXIT_TROUBLE;

    bool incomplete = rebalance->counts[OUTCOME_FAILED] || rebalance->counts[OUTCOME_LEFT] ||
                      rebalance->counts[OUTCOME_UNCONVERTED];
    return st || incomplete || interrupt_seen() ? EXIT_FAILED : EXIT_OK;
}

/* Runs the command. Worker threads exist only during move_keys(). */
static int rebalance_all(void *arg, char *const *, int)
{
    struct rebalance *rebalance = arg;
    interrupt_watch();
    SCOPED_CLIENT *client = client_new(rebalance->master);
    if (!client || !volumes_agree(rebalance, client))
        return EXIT_TROUBLE;

    rebalance->throttle = throttle_new(rebalance->rate);
    enum status st = count_keys(rebalance, client);
    bool counted = !st;

    bool moves = counted && !rebalance->dry_run && rebalance->selected;
    if (moves && !departure_wake_disks(client))
        st = ST_UNAVAILABLE;
    else if (moves)
        st = move_keys(rebalance, client);
    if (counted)
        print_summary(rebalance);
    bool has_unmoved = rebalance->counts[OUTCOME_FAILED] || rebalance->counts[OUTCOME_LEFT];
    if (has_unmoved && !must_stop(rebalance))
        report_down_volumes(client);

    /* Wait until the old replicas are deleted. The master keeps them for a while, because readers
     * may have been redirected to them. */
    bool has_moved = rebalance->bytes || rebalance->counts[OUTCOME_MOVED];
    if ((has_moved || rebalance->has_old_replicas) && rebalance->waits && !must_stop(rebalance))
        (void)wait_until_idle(client, SETTLE_MS);

    int result = counted ? rebalance_result(rebalance, st) : EXIT_TROUBLE;
    if (!output_flush())
        result = EXIT_FAILED;
    throttle_free(rebalance->throttle);
    return result;
}

static const char summary[] =
    "Moves objects to the volumes they belong on, for example after you add a volume, and\n"
    "adds replicas to under-replicated objects. Clients can keep using the store. You can\n"
    "interrupt a rebalance and run it again; objects that are already in place are skipped.\n"
    "If the store runs with --erasure, this also converts objects, at full speed.\n\n"
    "Prints a summary. With --dry-run, prints KEY CURRENT-VOLUMES WANTED-VOLUMES for each\n"
    "object that would be moved.\n"
    "Exit status: 0 every object is in place (or --dry-run has listed the moves), 1 some are\n"
    "still misplaced, under-replicated or not converted, 2 usage error, or the master cannot\n"
    "be reached.\n\n"
    "Examples:\n"
    "  # See which objects would move.\n"
    "  larder rebalance --dry-run\n"
    "  # Move them at up to 50 MiB per second.\n"
    "  larder rebalance --rate 50M";

int rebalance_run(int argc, char **argv)
{
    struct rebalance rebalance = {.waits = true};
    const struct option_spec options[] = {
        MASTER_OPTION(rebalance.master),
        {"rate", 0, OPTION_SIZE, &rebalance.rate, 0, 0, NULL, "RATE",
         "maximum bytes to move per second (default: no limit)"},
        {"jobs", 0, OPTION_UNSIGNED, &rebalance.jobs, 1, JOBS_MAX, NULL, "N",
         "objects to move at a time (default: 4 per volume, at least 16)"},
        {"dry-run", 'n', OPTION_FLAG, &rebalance.dry_run, 0, 0, NULL, NULL,
         "only list the keys that would be moved or checked"},
        {"all", 'a', OPTION_FLAG, &rebalance.all, 0, 0, NULL, NULL,
         "also check correctly placed objects, and recreate missing replicas"},
        {"volumes", 'v', OPTION_LIST, &rebalance.volumes, 0, 0, NULL, "HOST:PORT[/PATH],...",
         "refuse to run if the store uses a volume that is not listed"},
        {"wait", 'w', OPTION_FLAG, &rebalance.waits, 0, 0, NULL, NULL,
         "wait up to 30s for the old replicas to be deleted; --no-wait returns sooner (default: "
         "on)"},
    };

    const struct option_program program = {"larder rebalance", "[OPTION]...", summary, options,
                                           countof(options)};
    return arguments_run(&program, argc, argv, 0, 0, rebalance_all, &rebalance);
}
