/*
 * This file implements `larder status`. It prints the master's /admin/status and /admin/volumes,
 * and asks each volume server for the progress of its scrub.
 *
 * Most figures are printed under their JSON names, so those of a newer master appear without a
 * change here. The members that need special formatting are listed in `formatters`.
 */
#include <inttypes.h>
#include <string.h>

#include "common/base/attr.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/base/options.h"
#include "common/format/zoning.h"
#include "common/http/http_fetch.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/api/wait.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

/* Returns true if the member `name` of `object` is the JSON value true. */
static bool flag(const struct json *object, const char *name)
{
    return json_bool(json_member(object, name), false);
}

/* Appends "1.2G of 3.0T", or only "1.2G" if `total` is 0. */
static void add_bytes_of(struct buf *out, uint64_t bytes, uint64_t total)
{
    progress_bytes(out, bytes);
    if (total) {
        buf_adds(out, " of ");
        progress_bytes(out, total);
    }
}

/* --- The health summary --- */

/* Prints which failures the store survives, or its availability, if the master reports that. */
static void print_statement(const char *label, const struct json *statement)
{
    const char *text = json_text(json_member(statement, "text"));
    if (text)
        say("%s: %s\n", label, text);
    for (size_t i = 0; (text = json_text(json_item(json_member(statement, "notes"), i))); i++)
        say("  %s\n", text);
}

static void print_machines(const struct json *machines)
{
    if (!json_count(machines))
        return;
    say("%-33s %-10s %s\n", "MACHINE", "MASTER", "ETCD");
    for (size_t i = 0; i < json_count(machines); i++) {
        const struct json *machine = json_item(machines, i);
        say("%-33s %-10s %s\n", string_member(machine, "address"), string_member(machine, "master"),
            string_member(machine, "etcd"));
    }
    say("\n");
}

/* Prints the master's summary sentence, each problem with its advice, and what the store survives.
 * Returns true if no request is refused and no key is under-replicated, or if the master is too old
 * to send a summary. */
static bool print_health(const struct json *master)
{
    const char *summary = json_text(json_member(master, "verdict"));
    const struct json *problems = json_member(master, "problems");
    bool good = true;
    if (!summary)
        return true;
    say("%s\n", summary);
    for (size_t i = 0; i < json_count(problems); i++) {
        const struct json *problem = json_item(problems, i);
        const char *what = json_text(json_member(problem, "problem"));
        const char *advice = json_text(json_member(problem, "advice"));
        const char *refuses = json_text(json_member(problem, "refuses"));
        good = good && refuses && strcmp(refuses, "nothing") == 0;
        if (i && what) /* The summary sentence already contains the first problem. */
            say("also: %s\n", what);
        if (advice && *advice)
            say("  %s.\n", advice);
    }
    print_statement("survives", json_member(master, "survives"));
    print_statement("availability", json_member(master, "availability"));
    if (json_int(json_member(master, "replicas"), 0) == 1)
        say("note: each object has only one replica, so a failed disk loses data.\n"
            "  To keep more, give 'larder server' directories on further disks. With a separate\n"
            "  master, add volumes, raise the master's --replicas (as a service: in\n"
            "  /etc/larder/master.conf), and run 'larder repair'; see larder-services(7).\n");
    say("\n");
    return good && !report_under_replicated(master);
}

/* --- The master's figures --- */

static bool is_bool(const struct json *value)
{
    return json_bool(value, true) == json_bool(value, false);
}

/* Prints a member that is a non-negative number, a string or a boolean, and skips any other. `arg`
 * is the indentation string. */
static void print_scalar(void *arg, const char *name, const struct json *value)
{
    struct buf number = BUF_INIT;
    const char *indent = arg;
    int64_t n = json_int(value, -1);
    if (n >= 0) {
        progress_number(&number, (uint64_t)n);
        say("%s%-20s %s\n", indent, name, buf_text(&number));
    } else if (json_text(value)) {
        say("%s%-20s %s\n", indent, name, json_text(value));
    } else if (is_bool(value)) {
        say("%s%-20s %s\n", indent, name, json_bool(value, false) ? "yes" : "no");
    }
    buf_free(&number);
}

/* Appends the length of the repair queue. The figure dates from the janitor's last complete pass
 * over the keys that have work, so it omits keys that were queued since then. */
static void add_repair(struct buf *out, const struct json *repair)
{
    uint64_t oldest = json_unsigned(repair, "oldest_seconds");
    progress_counts(out, "# key~ waiting", (uint64_t[]){json_unsigned(repair, "queue")});
    if (oldest) {
        buf_adds(out, ", the oldest for ");
        progress_duration(out, oldest * 1000);
    }
}

/* Appends the number of keys, followed by lines such as "2 replicas  15 keys", which group the keys
 * by how many of their replicas are available. Lines for under-replicated keys are marked. The
 * highest group that the master reports also includes all keys with more replicas. */
static void add_census(struct buf *out, const struct json *census)
{
    const struct json *copies = json_member(census, "copies");
    uint64_t age = json_unsigned(census, "age_seconds");
    progress_number(out, json_unsigned(census, "keys"));
    if (!flag(census, "whole")) {
        progress_counts(out, ", being counted; so far #",
                        (uint64_t[]){json_unsigned(census, "counted")});
    } else if (age) {
        buf_adds(out, ", counted ");
        progress_duration(out, age * 1000);
        buf_adds(out, " ago");
    }
    for (size_t i = json_count(copies); i-- > 0;) {
        int64_t keys = json_int(json_item(copies, i), 0);
        if (keys <= 0)
            continue;
        buf_addf(out, "\n  %zu %-16s ", i, i == 1 ? "replica" : "replicas");
        progress_counts(out, "# key~", (uint64_t[]){(uint64_t)keys});
        buf_adds(out, i < json_unsigned(census, "wanted") ? "   <- TOO FEW" : "");
    }
}

/* Appends text such as "1.2T of 3.0T free; one replica of every object takes about 560G". */
static void add_space(struct buf *out, const struct json *room)
{
    uint64_t total = json_unsigned(room, "total");
    uint64_t object_bytes = json_unsigned(room, "values_estimate");
    if (total) {
        add_bytes_of(out, json_unsigned(room, "free"), total);
        buf_adds(out, object_bytes ? " free; " : " free");
    }
    if (object_bytes) {
        buf_addf(out, "one replica of every object takes %s ",
                 flag(room, "at_most") ? "at most" : "about");
        progress_bytes(out, object_bytes);
    }
    if (!total && !object_bytes)
        buf_addc(out, '-');
}

/* Appends the state of a sweep, audit or scrub, such as "running: " or "ended 0:07 ago: ". If it
 * has never run, appends "none yet" and returns false. The end time comes from the server's clock,
 * so it may lie in the future. */
static bool add_run_state(struct buf *out, const struct json *object)
{
    int64_t finished = json_int(json_member(object, "finished"), 0);
    int64_t now = (int64_t)loop_wall_ms();
    if (flag(object, "running")) {
        buf_adds(out, flag(object, "forced") ? "running at full speed: " : "running: ");
    } else if (finished > 0) {
        buf_adds(out, "ended ");
        progress_duration(out, now > finished ? (uint64_t)(now - finished) : 0);
        buf_adds(out, " ago: ");
    } else {
        buf_adds(out, "none yet");
        return false;
    }
    return true;
}

/* Appends the results of the sweep, in which the master searches its index for keys that need
 * repair and adds them to the repair queue. */
static void add_sweep(struct buf *out, const struct json *sweep)
{
    if (add_run_state(out, sweep))
        progress_counts(
            out, "# key~ checked, # queued for repair",
            (uint64_t[]){json_unsigned(sweep, "keys"), json_unsigned(sweep, "flagged")});
}

/* Appends the results of the audit in progress, or of the last one. */
static void add_audit(struct buf *out, const struct json *audit)
{
    if (add_run_state(out, audit))
        progress_counts(out, "# key~ compared, # queued for repair, # file~, # orphaned",
                        (uint64_t[]){json_unsigned(audit, "keys"), json_unsigned(audit, "suspects"),
                                     json_unsigned(audit, "files"),
                                     json_unsigned(audit, "orphans")});
    else
        buf_adds(out, " since the master started");
    if (flag(audit, "behind"))
        buf_adds(out, "; behind schedule, and may not finish within --audit-days");
}

static const struct {
    const char *name; /* The member's name in /admin/status. */
    const char *label;
    void (*add)(struct buf *out, const struct json *value);
} formatters[] = {
    {"census", "keys", add_census},
    {"room", "room", add_space},
    {"repair", "repair", add_repair},
    {"sweep", "sweep", add_sweep},
    {"audit", "audit", add_audit},
    /* The rest are omitted from the figures. The output of print_health() and the tables covers
     * them. */
    {"ready", NULL, NULL},
    {"verdict", NULL, NULL},
    {"problems", NULL, NULL},
    {"survives", NULL, NULL},
    {"availability", NULL, NULL},
    {"partial", NULL, NULL},
    {"shards", NULL, NULL},
    {"move", NULL, NULL},
    {"buckets", NULL, NULL},
};

/* Prints a member of /admin/status, unless it is listed in `formatters`. A JSON object is printed
 * as a heading with its members indented below. */
static void print_counter(void *arg, const char *name, const struct json *value)
{
    char indent[] = "  ";
    for (size_t i = 0; i < sizeof formatters / sizeof formatters[0]; i++)
        if (strcmp(name, formatters[i].name) == 0)
            return;
    if (json_text(value) || json_int(value, INT64_MIN) != INT64_MIN || is_bool(value)) {
        print_scalar(arg, name, value);
    } else {
        say("%s\n", name);
        json_each(value, print_scalar, indent);
    }
}

/* Prints the members that have a formatter, followed by the internal counters. */
static void print_figures(const struct json *master)
{
    struct buf text = BUF_INIT;
    char indent[] = "";
    for (size_t i = 0; i < sizeof formatters / sizeof formatters[0]; i++) {
        const struct json *value = json_member(master, formatters[i].name);
        if (!value || !formatters[i].add)
            continue;
        formatters[i].add(&text, value);
        say("%-20s %s\n", formatters[i].label, buf_text(&text));
        buf_clear(&text);
    }
    buf_free(&text);
    say("\n");
    json_each(master, print_counter, indent);
}

/* --- Volumes --- */

/* The time for one scrub line, and for all of them. A machine that the master has not found to be
 * down yet must not delay the output, which would then be outdated. */
enum { SCRUB_MS = 400, ALL_SCRUBS_MS = 800 };

/* Prints the FREE and ERRORS columns of a volume or disk, and pads the latter to `width`. WebDAV
 * volumes report no free space. */
static void print_space(const struct json *object, int width)
{
    struct buf text = BUF_INIT;
    if (json_unsigned(object, "total"))
        add_bytes_of(&text, json_unsigned(object, "free"), json_unsigned(object, "total"));
    else
        buf_addc(&text, '-');
    say(" %-16s %-*" PRId64, buf_text(&text), width, json_int(json_member(object, "errors"), 0));
    buf_free(&text);
}

/* Returns a string member, or "-" if it is absent, so that no column is empty. */
static const char *text_of(const struct json *object, const char *name)
{
    const char *text = json_text(json_member(object, name));
    return text ? text : "-";
}

static void note_if_down(void *arg, const char *name UNUSED, const struct json *disk)
{
    bool *good = arg;
    const char *state = text_of(disk, "state");
    if ((strcmp(state, "down") == 0 || strcmp(state, "foreign") == 0) && !flag(disk, "given_up"))
        *good = false;
}

struct fullness {
    bool any_full, any_up;
};

static void note_fullness(void *arg, const char *name, const struct json *disk)
{
    struct fullness *fullness = arg;
    const char *state = text_of(disk, "state");
    fullness->any_full |= strcmp(state, "full") == 0;
    fullness->any_up |= strcmp(state, "up") == 0 && *name;
}

/* Returns the state for a volume's line. A running volume is full if no disk has space left. */
static const char *shown_state(const struct json *volume)
{
    struct fullness fullness = {false, false};
    const char *state = text_of(volume, "state");
    json_each(json_member(volume, "subvolumes"), note_fullness, &fullness);
    return strcmp(state, "up") == 0 && fullness.any_full && !fullness.any_up ? "full" : state;
}

/* Prints a line for a disk, unless it is up or has the same state as its volume. The volume's
 * own directory, which has no name, is listed only if it is down. */
static void print_disk(void *arg, const char *name, const struct json *disk)
{
    const struct json *volume = arg;
    const char *state = flag(disk, "stalled") ? "stalled" : text_of(disk, "state");
    const char *whole = text_of(volume, "state");
    if (strcmp(whole, "lost") == 0)
        whole = "down"; /* A volume is lost if it has been down for a long time. */
    if ((!*name && strcmp(state, "down") != 0) || strcmp(state, "up") == 0 ||
        strcmp(state, whole) == 0)
        return;
    say("  %c%-30s %-10s %-8s", *name ? '/' : '(', *name ? name : "its disk)",
        flag(disk, "given_up") ? "given-up" : state, "");
    print_space(disk, 0);
    say("\n");
}

/* Returns a volume's address. Older masters do not report it, in which case the name is the
 * address. */
static const char *address_of(const struct json *volume)
{
    const char *address = json_text(json_member(volume, "address"));
    return address ? address : text_of(volume, "name");
}

/* Prints a line such as "scrub: ended 0:07 ago: 1.2G of 1.2G read, 0 corrupt". The master does not
 * track scrubs, so the request goes to the volume server. Nothing is printed if that server does
 * not respond promptly or is too old, or if `until_ms` has passed. */
static void print_scrub(struct http_fetcher *fetcher, const struct json *volume, uint64_t until_ms)
{
    struct buf text = BUF_INIT;
    bool can_scrub = strcmp(text_of(volume, "kind"), "larder") == 0 &&
                     strcmp(text_of(volume, "state"), "down") != 0 &&
                     strcmp(text_of(volume, "state"), "lost") != 0;
    if (!can_scrub || loop_now_ms() >= until_ms)
        return;
    struct json *scrub = volume_scrub_within(fetcher, address_of(volume), SCRUB_MS);
    if (scrub && add_run_state(&text, scrub)) {
        add_bytes_of(&text, json_unsigned(scrub, "bytes"),
                     json_unsigned(scrub, "total_bytes_estimate"));
        progress_counts(&text, " read, # corrupt", (uint64_t[]){json_unsigned(scrub, "damaged")});
    }
    if (text.len)
        say("  scrub: %s\n", buf_text(&text));
    buf_free(&text);
    json_free(scrub);
}

/* Returns true if any volume has a zone or a weight. */
static bool has_zones_or_weights(const struct json *volumes)
{
    for (size_t i = 0; i < json_count(volumes); i++) {
        struct zoning zoning;
        zoning_read(&zoning, json_item(volumes, i));
        if (!zoning_equal(&zoning, &(struct zoning){0}))
            return true;
    }
    return false;
}

/* Prints the WEIGHT and ZONE columns. They come last, so that the other columns have the same
 * position in every store. */
static void print_weight_and_zone(const struct json *volume)
{
    struct zoning zoning;
    char weight[WEIGHT_TEXT];
    zoning_read(&zoning, volume);
    say(" %-8s %s", zoning_weight_text(&zoning, weight), zoning.zone[0] ? zoning.zone : "-");
}

/* Prints the table of volumes. Returns true if every volume is up, and no disk is down or foreign
 * (has the wrong identity). Disks that were given up with `remove-volume --lost` are ignored. If
 * the HTTP client cannot be allocated, the scrub lines are omitted. */
static bool print_volumes(const struct json *volumes)
{
    bool good = true;
    struct http_fetcher *fetcher = http_fetcher_new();
    uint64_t until_ms = loop_now_ms() + ALL_SCRUBS_MS;
    bool wide = has_zones_or_weights(volumes);
    say("%-33s %-10s %-8s %-16s %s\n", "VOLUME", "STATE", "KIND", "FREE",
        wide ? "ERRORS WEIGHT   ZONE" : "ERRORS");
    for (size_t i = 0; i < json_count(volumes); i++) {
        struct json *volume = json_item(volumes, i);
        const char *state = text_of(volume, "state");
        good = good && strcmp(state, "up") == 0;
        say("%-33s %-10s %-8s", text_of(volume, "name"), shown_state(volume),
            text_of(volume, "kind"));
        print_space(volume, wide ? (int)strlen("ERRORS") : 0);
        if (wide)
            print_weight_and_zone(volume);
        say("\n");
        if (strcmp(address_of(volume), text_of(volume, "name")) != 0)
            say("  at %s\n", address_of(volume));
        const char *why = json_text(json_member(volume, "why"));
        if (why && *why)
            say("  %s\n", why);
        json_each(json_member(volume, "subvolumes"), print_disk, volume);
        json_each(json_member(volume, "subvolumes"), note_if_down, &good);
        if (fetcher)
            print_scrub(fetcher, volume, until_ms);
    }
    say("\n");
    http_fetcher_free(fetcher);
    return good;
}

/* --- Shards --- */

static void print_shards(const struct json *master)
{
    const struct json *shards = json_member(master, "shards"), *move = json_member(master, "move");
    struct buf text = BUF_INIT;
    if (!shards)
        return;
    say("%-6s %-10s %15s  %s\n", "SHARD", "STATE", "KEYS", "MASTERS");
    for (size_t i = 0; i < json_count(shards); i++) {
        const struct json *shard = json_item(shards, i);
        const char *address;
        progress_counts(&text, json_member(shard, "keys") ? "#" : "-",
                        (uint64_t[]){json_unsigned(shard, "keys")});
        say("%-6" PRIu64 " %-10s %15s ", json_unsigned(shard, "name"), text_of(shard, "state"),
            buf_text(&text));
        for (size_t n = 0; (address = json_text(json_item(json_member(shard, "masters"), n))); n++)
            say(" %s", address);
        say("\n");
        buf_clear(&text);
    }
    if (move) {
        report_describe_move(&text, move);
        buf_addc(&text, '\n');
    }
    say("%s\n", buf_text(&text));
    buf_free(&text);
}

/* --- Buckets --- */

enum { BUCKETS_SHOWN = 20 };

/* Prints a column with a size. A '+' shows that the sizes of some keys are not known. */
static void print_size(const struct json *bucket, const char *bytes, const char *unsized)
{
    struct buf text = BUF_INIT;
    progress_bytes(&text, json_unsigned(bucket, bytes));
    buf_adds(&text, json_unsigned(bucket, unsized) ? "+" : "");
    say(" %9s", buf_text(&text));
    buf_free(&text);
}

static void print_buckets(const struct json *totals)
{
    const struct json *buckets = json_member(totals, "folders");
    struct buf text = BUF_INIT;
    if (!json_count(buckets))
        return;
    say("%-33s %15s %9s %9s %9s\n", "BUCKET", "OBJECTS", "SIZE", "VERSIONS", "UPLOADS");
    for (size_t i = 0; i < json_count(buckets) && i < BUCKETS_SHOWN; i++) {
        const struct json *bucket = json_item(buckets, i);
        progress_number(&text, json_unsigned(bucket, "objects"));
        say("%-33s %15s", text_of(bucket, "prefix"), buf_text(&text));
        print_size(bucket, "bytes", "unsized");
        print_size(bucket, "version_bytes", "unsized_versions");
        print_size(bucket, "part_bytes", "unsized_parts");
        say("\n");
        buf_clear(&text);
    }
    if (json_count(buckets) > BUCKETS_SHOWN || !flag(totals, "listed"))
        say("  There are more buckets; see 'larder du --quick'.\n");
    if (!flag(totals, "current")) {
        progress_duration(&text, json_unsigned(totals, "age_seconds") * 1000);
        say("  Counted %s ago.\n", buf_text(&text));
    }
    say("\n");
    buf_free(&text);
}

/* --- The command --- */

/* Fetches `path` and copies the response into `body`, because the client's next request overwrites
 * its buffer. If the request fails, prints an error and returns false. */
static bool fetch(struct client *client, const char *path, struct buf *body)
{
    enum status st = client_request(client, "GET", path);
    if (st || client_status(client) != 200) {
        client_explain(client, st, "get the status", NULL);
        return false;
    }
    size_t len;
    const char *text = client_body(client, &len);
    buf_add(body, text, len);
    return buf_ok(body);
}

/* Fetches /admin/status, and retries briefly while the master is counting replicas. The master
 * counts after it starts, and updates its counts whenever a disk appears, fails or is replaced.
 * That usually takes only a moment. */
static bool fetch_when_counted(struct client *client, struct buf *body)
{
    enum { TRIES = 15, PAUSE_MS = 100 };
    for (unsigned tries = 1; fetch(client, "/admin/status", body); tries++) {
        struct json *status = json_parse(buf_text(body), body->len, NULL);
        bool waits = report_is_counting(status) && flag(status, "ready") &&
                     !flag(status, "partial") && !json_member(status, "move");
        json_free(status);
        if (!waits || tries == TRIES)
            return true;
        buf_clear(body);
        interrupt_sleep(PAUSE_MS);
    }
    return false;
}

/* Prints the two responses and returns the exit status. Without --json, the exit status shows
 * whether the store is healthy, so that scripts need not parse the table. With --json, it shows
 * only whether there is a valid document. */
static int print_status(const struct buf *master, const struct buf *volumes, bool as_json)
{
    struct json *master_json = json_parse(buf_text(master), master->len, NULL);
    struct json *volumes_json = json_parse(buf_text(volumes), volumes->len, NULL);
    struct json *list = json_member(volumes_json, "volumes");
    int result = EXIT_FAILED;
    const char *brace = strchr(buf_text(volumes), '{');
    if (!master_json || !list || !brace) {
        output_error("cannot parse the master's response; check that the versions match");
    } else if (as_json) {
        /* Splice the members of /admin/volumes into the output object. */
        say("{\"status\":%s,%s", buf_text(master), brace + 1);
        result = EXIT_OK;
    } else {
        bool good = print_health(master_json);
        result = print_volumes(list) && good ? EXIT_OK : EXIT_FAILED;
        print_machines(json_member(json_member(master_json, "availability"), "machines"));
        print_shards(master_json);
        print_buckets(json_member(master_json, "buckets"));
        print_figures(master_json);
    }
    json_free(master_json);
    json_free(volumes_json);
    return output_flush() ? result : EXIT_FAILED;
}

struct status_options {
    char *master;
    bool json;
};

/* Runs the command and returns its exit status. Both responses are fetched before anything is
 * printed, because partial output would look like a store with no volumes. */
static int show_status(void *arg, char *const *none UNUSED, int count UNUSED)
{
    const struct status_options *options = arg;
    struct buf master = BUF_INIT;
    struct buf volumes = BUF_INIT;
    struct client *client = client_new(options->master);
    int result = client ? EXIT_FAILED : EXIT_TROUBLE;
    if (client && fetch_when_counted(client, &master) && fetch(client, "/admin/volumes", &volumes))
        result = print_status(&master, &volumes, options->json);
    buf_free(&master);
    buf_free(&volumes);
    client_free(client);
    return result;
}

int status_run(int argc, char **argv)
{
    struct status_options settings = {0};
    const struct option_spec options[] = {
        {"master", 'm', OPTION_TEXT, &settings.master, 0, 0, NULL, "URL", "address of the master"},
        {"json", 'j', OPTION_FLAG, &settings.json, 0, 0, NULL, NULL,
         "print one JSON document: {\"status\":{...},\"volumes\":[...]}"},
    };
    const struct option_program program = {
        "larder status", "[OPTION]...",
        "Shows whether the store accepts writes and serves reads, any problems and what to do,\n"
        "which failures the store survives without losing data, and which would stop it.\n"
        "Then prints tables of the volumes, machines, shards and buckets, and the master's\n"
        "figures, one 'NAME VALUE' per line. KIND is larder, or plain for a WebDAV server. A disk\n"
        "is listed only if it has a problem of its own. larder(1) explains each line.\n"
        "States: up, draining, full, read-only, down, unknown (not checked yet), slow (missed a\n"
        "health check or has a stalled disk), lost (down for longer than --down-after), foreign\n"
        "(wrong identity, or a duplicate of another volume). Disks can be stalled or given-up.\n"
        "'repair' is the queue of under-replicated keys, and 'sweep' scans the index for them.\n"
        "'audit' compares the index with the volumes. 'scrub' reads and checks a volume's files.\n"
        "Exit status: 0 if nothing is refused, all volumes are up, no disk is down or foreign,\n"
        "and no key is under-replicated (with --json: if the master responds); 1 otherwise;\n"
        "2 for a usage error.",
        options, sizeof options / sizeof options[0]};
    return arguments_run(&program, argc, argv, 0, 0, show_status, &settings);
}
