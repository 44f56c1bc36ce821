/*
 * Implements `larder du`, which prints the size of each folder.
 *
 * For the store or a bucket, the master has totals from its last count of the keys. They are used
 * if they are exact, or with --quick. Otherwise the keys are listed. They come in order, so only
 * one folder has to be summed at a time.
 */
#include <inttypes.h>
#include <stdcountof.h>
#include <string.h>

#include "common/base/json.h"
#include "common/protocol/reports/totals_report.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/commands/objects/shown_key.h"
#include "tools/larder/commands/objects/target.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

struct du {
    char *master;
    bool raw, in_bytes, versions, quick;
};

struct sum {
    struct buf prefix;
    uint64_t bytes, keys; /* With --versions, `keys` counts versions. */
};

static void add_line(const struct du *du, const struct sum *sum, struct buf *out)
{
    SCOPED_BUF size = {};
    SCOPED_BUF name = {};
    if (du->in_bytes)
        buf_addf(&size, "%15" PRIu64, sum->bytes);
    else
        progress_bytes(&size, sum->bytes);
    shown_key_add(&name, sum->prefix.data, sum->prefix.len);
    buf_addf(out, "%5s %10" PRIu64 " %s%c %s\n", buf_text(&size), sum->keys,
             du->versions ? "version" : "key", sum->keys == 1 ? ' ' : 's',
             buf_text(du->raw ? &sum->prefix : &name));
}

static void print_sum(const struct du *du, const struct sum *sum)
{
    SCOPED_BUF line = {};
    add_line(du, sum, &line);
    say("%s", buf_text(&line));
}

/* --- Listing the keys --- */

/* Lists the keys below `total->prefix`, and prints each folder's sum and then the total. */
static bool sum_folders(const struct du *du, struct client *client, struct sum *total)
{
    struct object_list list = {
        .client = client, .prefix = &total->prefix, .versions = du->versions};
    struct progress_share share = {};
    if (output_is_terminal())
        share.progress = progress_new("counting", du->versions ? "versions" : "keys", 0);

    struct sum folder = {};
    struct listed_object object;
    enum status st;

    while (!(st = object_list_next(&list, &object))) {
        if (du->versions && object.marker)
            continue;

        /* A folder is complete once a key no longer has its prefix. */
        const char *key = object.key.bytes;
        const char *slash = strchr(key + total->prefix.len, '/');
        if (folder.keys && strncmp(key, buf_text(&folder.prefix), folder.prefix.len) != 0) {
            print_sum(du, &folder);
            folder.keys = folder.bytes = 0;
        }
        if (slash) {
            buf_clear(&folder.prefix);
            buf_add(&folder.prefix, key, (size_t)(slash + 1 - key));
            folder.keys++;
            folder.bytes += object.size;
        }

        total->bytes += object.size;
        total->keys++;
        progress_share_update(&share, total->keys);
    }
    progress_free(share.progress);

    if (st == ST_NOT_FOUND && folder.keys)
        print_sum(du, &folder);
    if (st == ST_NOT_FOUND)
        print_sum(du, total);

    buf_free(&folder.prefix);
    object_list_free(&list);
    return output_flush() && st == ST_NOT_FOUND;
}

/* --- Using the master's totals --- */

/* The output is collected first, because any page may turn out to be unusable. */
struct totals {
    struct buf lines;
    struct buf next; /* The encoded start of the next page. */
    /* These hold for every page so far: the master has totals, a listing would give the same
     * figures, and no folder is left out. */
    bool whole, current, listed;
    /* The age of the oldest count, and the number of objects whose size is not in the index. */
    uint64_t age_seconds, unsized;
};

/* Returns whether the folder is the whole store or a bucket, for which the master has totals. */
static bool has_totals(const struct buf *prefix)
{
    return prefix->len == 1 || strchr(prefix->data + 1, '/') == prefix->data + prefix->len - 1;
}

/* Adds up the current objects and the versions, which the master reports only on request. */
static void read_sum(const uint64_t figures[TOTAL_FIGURES], struct sum *sum)
{
    sum->keys = figures[TOTAL_OBJECTS] + figures[TOTAL_VERSIONS];
    sum->bytes = figures[TOTAL_BYTES] + figures[TOTAL_VERSION_BYTES];
}

static void read_page(const struct du *du, const struct json *json, struct totals *totals,
                      struct sum *total)
{
    struct wire_memory memory = {};
    struct wire wire = wire_reader(json, &memory);
    struct totals_report page = {};
    struct sum folder = {};
    wire_totals_report(&wire, &page);

    totals->whole &= page.whole;
    totals->current &= page.current;
    totals->listed &= page.listed;
    if (page.age_seconds > totals->age_seconds)
        totals->age_seconds = page.age_seconds;
    totals->unsized = page.total[TOTAL_UNSIZED] + page.total[TOTAL_UNSIZED_VERSIONS];
    read_sum(page.total, total);

    for (size_t i = 0; i < page.folder_count; i++) {
        const char *text = page.folders[i].prefix;
        char prefix[KEY_CAPACITY];
        long len = key_decode(prefix, sizeof prefix, text, strlen(text));
        totals->whole &= len > 0;
        buf_clear(&folder.prefix);
        buf_add(&folder.prefix, prefix, len > 0 ? (size_t)len : 0);
        read_sum(page.folders[i].figures, &folder);
        add_line(du, &folder, &totals->lines);
    }

    buf_free(&folder.prefix);
    buf_clear(&totals->next);
    buf_adds(&totals->next, page.next);
    wire_memory_free(&memory);
}

static bool are_exact(const struct totals *totals)
{
    return totals->whole && totals->current && totals->listed && !totals->unsized;
}

/* Fetches pages for as long as they are of use. Returns the status of the last request. */
static enum status fetch_totals(const struct du *du, struct client *client, struct sum *total,
                                struct totals *totals)
{
    enum status st;
    do {
        SCOPED_BUF path = {};
        key_encode(&path, total->prefix.data, total->prefix.len);
        buf_addf(&path, "?list&totals%s&limit=1&start=%s", du->versions ? "&versions" : "",
                 buf_text(&totals->next));
        SCOPED_JSON *page = client_get_json(client, path.data, &st);
        read_page(du, page, totals, total);
    } while (totals->next.len && (du->quick ? totals->whole : are_exact(totals)));
    add_line(du, total, &totals->lines);
    return st;
}

/* Says on standard error in which ways the output of --quick may differ from a listing. */
static void print_caveats(const struct totals *totals)
{
    SCOPED_BUF text = {};
    if (!totals->current) {
        progress_duration(&text, totals->age_seconds * 1000);
        output_error("counted %s ago; later changes are not included", buf_text(&text));
    }
    if (totals->unsized)
        output_error("the sizes leave out %" PRIu64 " of the objects, which have none in the index",
                     totals->unsized);
    if (!totals->listed)
        output_error("some or all folders are left out, because there are too many or a name is "
                     "too long. Leave out --quick to see them");
}

/* Prints the master's totals if they will do, and otherwise lists the keys. The history of an
 * object can briefly hold a copy of its current version, so totals of versions are never exact. */
static bool print_sizes(const struct du *du, struct client *client, struct sum *total)
{
    if (!du->quick && (du->versions || !has_totals(&total->prefix)))
        return sum_folders(du, client, total);

    struct totals totals = {.whole = true, .current = true, .listed = true};
    enum status st = fetch_totals(du, client, total, &totals);

    bool ok = false;
    if (st || (du->quick && client_status(client) != 200)) {
        client_explain(client, st, du->quick ? "get the totals" : "list the keys", NULL);
    } else if (du->quick ? totals.whole : are_exact(&totals)) {
        output_bytes(totals.lines.data, totals.lines.len);
        ok = output_flush();
        print_caveats(&totals);
    } else if (du->quick) {
        output_error("the master has no totals for this prefix: it is still counting the keys, or "
                     "has too many buckets or one with a very long name. Leave out --quick");
    } else {
        total->keys = total->bytes = 0;
        ok = sum_folders(du, client, total);
    }

    buf_free(&totals.lines);
    buf_free(&totals.next);
    return ok;
}

/* --- The command --- */

static int du_prefix(void *arg, char *const *args, int count)
{
    const struct du *du = arg;
    struct sum total = {};
    SCOPED_CLIENT *client = NULL;
    int result = EXIT_TROUBLE;

    bool valid = arguments_folder(count ? args[0] : "/", du->raw, &total.prefix);
    if (valid && du->quick && !has_totals(&total.prefix))
        output_error("--quick works only for the whole store or a bucket; leave it out");
    else if (valid)
        client = client_new(du->master);
    if (client)
        result = print_sizes(du, client, &total) ? EXIT_OK : EXIT_FAILED;
    if (result == EXIT_OK && !total.keys && target_lacks_bucket(client, &total.prefix))
        output_note("There is no such bucket. 'larder bucket' lists the buckets.");

    buf_free(&total.prefix);
    return result;
}

static int resolve_url(void *arg, char *const *args, int count)
{
    const struct du *du = arg;
    const struct s3_url_plan plan = {.master = du->master, .raw = du->raw, .last = S3_URL_FOLDER};
    return s3_url_run(&plan, du_prefix, arg, args, count);
}

int du_run(int argc, char **argv)
{
    struct du du = {};
    const struct option_spec options[] = {
        MASTER_OPTION(du.master),
        {"bytes", 'b', OPTION_FLAG, &du.in_bytes, 0, 0, NULL, NULL, "print sizes in bytes"},
        {"versions", 0, OPTION_FLAG, &du.versions, 0, 0, NULL, NULL,
         "count noncurrent versions too"},
        {"quick", 0, OPTION_FLAG, &du.quick, 0, 0, NULL, NULL,
         "use the master's last count, which may lack recent changes"},
        {"raw", 0, OPTION_FLAG, &du.raw, 0, 0, NULL, NULL, "do not percent-encode keys"},
    };

    const struct option_program program = {
        "larder du", "[PREFIX/]",
        "Prints the size and number of objects in each folder under PREFIX/ (default: the whole\n"
        "store), and then the total. Each object is counted once, however many replicas it has.\n"
        "In a bucket with versioning, old and deleted objects are counted only with --versions.\n"
        "Exit status: 0 success, 1 the listing is incomplete, 2 usage error.\n"
        "\n"
        "Examples:\n"
        "  # Show the size of each bucket.\n"
        "  larder du\n"
        "  # Show the folders of one bucket, including their old versions.\n"
        "  larder du --versions docs/",
        options, countof(options)};
    return arguments_run(&program, argc, argv, 0, 1, resolve_url, &du);
}
