/*
 * Implements `larder du`, which prints the size of each folder. Keys are listed in order, so only
 * one folder has to be summed at a time.
 */
#include <inttypes.h>
#include <string.h>

#include "tools/larder/api/client.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

struct du {
    char *master;
    bool raw, in_bytes, versions;
};

struct sum {
    struct buf prefix;
    uint64_t bytes, keys; /* With --versions, `keys` counts versions. */
};

static void print_sum(const struct du *du, const struct sum *sum)
{
    struct buf size = BUF_INIT;
    struct buf name = BUF_INIT;
    if (du->in_bytes)
        buf_addf(&size, "%15" PRIu64, sum->bytes);
    else
        progress_bytes(&size, sum->bytes);
    key_encode(&name, sum->prefix.data, sum->prefix.len);
    say("%5s %10" PRIu64 " %s%c %s\n", buf_text(&size), sum->keys, du->versions ? "version" : "key",
        sum->keys == 1 ? ' ' : 's', buf_text(du->raw ? &sum->prefix : &name));
    buf_free(&size);
    buf_free(&name);
}

static bool sum_folders(const struct du *du, struct client *client, struct sum *total)
{
    struct object_list list = {
        .client = client, .prefix = &total->prefix, .versions = du->versions};
    struct progress_share share = {
        .progress = output_is_terminal()
                        ? progress_new("counting", du->versions ? "versions" : "keys", 0)
                        : NULL};
    struct sum folder = {0};
    struct listed_object object;
    enum status st;
    while (!(st = object_list_next(&list, &object))) {
        if (du->versions && object.marker)
            continue;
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
        progress_share_update(&share, ++total->keys);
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

static int du_prefix(void *arg, char *const *args, int count)
{
    const struct du *du = arg;
    struct sum total = {0};
    struct client *client = NULL;
    int result = EXIT_TROUBLE;
    if (arguments_folder(count ? args[0] : "/", du->raw, &total.prefix) &&
        (client = client_new(du->master)))
        result = sum_folders(du, client, &total) ? EXIT_OK : EXIT_FAILED;
    client_free(client);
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
    struct du du = {0};
    const struct option_spec options[] = {
        {"master", 'm', OPTION_TEXT, &du.master, 0, 0, NULL, "URL", "address of the master"},
        {"bytes", 'b', OPTION_FLAG, &du.in_bytes, 0, 0, NULL, NULL, "print sizes in bytes"},
        {"versions", 0, OPTION_FLAG, &du.versions, 0, 0, NULL, NULL,
         "count noncurrent versions too"},
        {"raw", 0, OPTION_FLAG, &du.raw, 0, 0, NULL, NULL, "do not percent-encode keys"},
    };
    const struct option_program program = {
        "larder du", "[PREFIX/]",
        "Prints the size and number of objects in each folder under PREFIX/, and then the\n"
        "total. Each object is counted once, however many replicas it has. In a bucket with\n"
        "versioning, old and deleted objects are counted only with --versions.\n"
        "Exit status: 0 success, 1 the listing is incomplete, 2 usage error.",
        options, sizeof options / sizeof options[0]};
    return arguments_run(&program, argc, argv, 0, 1, resolve_url, &du);
}
