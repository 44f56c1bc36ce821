/*
 * larder stat: what the index knows of a key, and what its volumes say. A request to the master,
 * then a HEAD for each copy: nothing is read whole, so a copy is DAMAGED here by what its volume
 * remembers of it. One thread; copies are asked for one after the other.
 */
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/attr.h"
#include "common/base/buf.h"
#include "common/base/options.h"
#include "common/format/key.h"
#include "common/http/http_fetch.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

/* What is known of one of the copies. */
struct looked {
    char reached[INVENTORY_PLACE]; /* where it was asked for */
    struct volume_copy copy;
    bool answered;
    bool corrupt; /* according to the index */
    char why[VOLUME_WHY];
};

/* A copy that was not asked for with success is unreachable; that is no verdict on it. */
static void look(struct http_fetcher *fetcher, const struct inventory *volumes,
                 const struct info *info, const char *place, struct looked *looked)
{
    const struct record *record = &info->record;
    looked->corrupt = record->bad.corrupt & record_place_bit(record, place);
    inventory_reach(volumes, place, looked->reached);
    looked->answered =
        volume_head_promptly(fetcher, looked->reached, &info->key, record->generation,
                             record->naming, &looked->copy, looked->why) == ST_OK;
}

/* Returns the size that the index has for this version, or -1 if it cannot tell. */
static int64_t find_size(struct client *client, const struct info *info)
{
    struct listed value;
    enum status st;
    bool known = info->record.state == KEY_LIVE &&
                 values_find(client, &info->key, &value, &st) == VALUES_FOUND &&
                 strcmp(value.md5, info->record.md5) == 0;
    return known ? (int64_t)value.size : -1;
}

static bool has_wrong_size(const struct looked *looked, int64_t size)
{
    return looked->copy.there && size >= 0 && looked->copy.size != (uint64_t)size;
}

/* "there", or what is wrong. */
static const char *verdict(const struct looked *looked, const char *md5, int64_t size)
{
    if (!looked->answered)
        return "unreachable";
    if (!looked->copy.there)
        return "MISSING";
    if (looked->corrupt || has_wrong_size(looked, size) ||
        (md5[0] && looked->copy.md5[0] && strcmp(md5, looked->copy.md5) != 0))
        return "DAMAGED";
    return "there";
}

/* True where the copy is as it should be. */
static bool print_copy(const struct looked *looked, const char *place, const char *md5,
                       int64_t size)
{
    say("  %-40s %s", place, verdict(looked, md5, size));
    if (looked->copy.there)
        say(", %" PRIu64 " bytes", looked->copy.size);
    if (has_wrong_size(looked, size))
        say(" instead of %" PRId64, size);
    if (strcmp(looked->reached, place) != 0)
        say(", at %s", looked->reached);
    if (!looked->answered)
        say(" (%s)", looked->why);
    say("\n");
    return strcmp(verdict(looked, md5, size), "there") == 0;
}

static bool sizes_differ(const struct looked *all, size_t count)
{
    const struct volume_copy *previous = NULL;
    for (size_t i = 0; i < count; i++) {
        if (!all[i].copy.there)
            continue;
        if (previous && previous->size != all[i].copy.size)
            return true;
        previous = &all[i].copy;
    }
    return false;
}

/* Places in the order of the record, which is that of placement. */
static bool print_copies(struct http_fetcher *fetcher, const struct inventory *volumes,
                         const struct info *info, int64_t size)
{
    const struct record *record = &info->record;
    struct looked *all = calloc(record->place_count + 1, sizeof *all);
    if (!all) {
        output_error("%s", status_text(ST_NO_MEMORY));
        return false;
    }
    say("copies:     %zu%s\n", info->record.place_count,
        info->record.few_copies ? " (fewer than wanted)" : "");
    (void)fflush(stdout); /* A volume may take seconds. */
    for (size_t i = 0; i < record->place_count; i++)
        look(fetcher, volumes, info, record->places[i], &all[i]);
    /* The index cannot settle a difference, because it may have its size from the bad replica. */
    bool differ = sizes_differ(all, record->place_count);
    bool good = !differ;
    for (size_t i = 0; i < record->place_count; i++)
        good = print_copy(&all[i], record->places[i], record->md5, differ ? -1 : size) && good;
    if (differ)
        say("  The sizes differ; run 'larder verify --deep' to find the corrupt replica.\n");
    free(all);
    return good;
}

/* Nothing at all where the list is empty, not even its title. */
static void print_list(const char *title, char *const *list, size_t count)
{
    if (count)
        say("%s\n", title);
    for (size_t i = 0; i < count; i++)
        say("  %s\n", list[i]);
}

/* Keys in other states have neither generation nor MD5 that mean anything. */
static void print_record(const struct info *info)
{
    const struct record *record = &info->record;
    struct buf key = BUF_INIT;
    key_encode(&key, info->key.bytes, info->key.len);
    say("key:        %s\nstate:      %s\n", buf_text(&key), key_state_text(record->state));
    buf_free(&key);
    if (info_is_visible(record)) {
        say("generation: %" PRIu64 "\nmd5:        %s\n", record->generation,
            record->md5[0] ? record->md5 : "not known");
        if (record->naming == NAMING_MKV && !name_same(&info->key))
            say("naming:     minikeyvalue's\n");
    }
}

/* What the janitor still has to do for the key. */
static void print_rest(const struct info *info)
{
    const struct record *record = &info->record;
    if (info_is_misplaced(info))
        print_list("wanted at:", info->wanted, info->wanted_count);
    if (record->has_tombstone)
        say("tombstone:  %" PRIu64 "\n", record->tombstone);
    print_list("kept on:", record->holders, record->holder_count);
    if (record->garbage.count)
        say("to remove:\n");
    for (size_t i = 0; i < record->garbage.count; i++)
        say("  %s generation %" PRIu64 "\n", record->garbage.list[i].place,
            record->garbage.list[i].generation);
}

/* A restored index has no record of newer keys, although they may exist. Only an ordinary read
 * tells the two cases apart: it gets 503 instead of 404. */
static void explain_missing(struct client *client, const char *master, const struct key *key)
{
    struct client *reader = client_new(master);
    bool unknown = reader && !client_key_request(reader, "GET", key, "?redirect") &&
                   client_status(reader) == 503;
    client_explain(unknown ? reader : client, ST_OK, "find", key);
    client_free(reader);
}

struct stat_options {
    char *master;
    bool raw;
};

static int stat_key(void *arg, char *const *texts, int count UNUSED)
{
    const struct stat_options *options = arg;
    struct key key;
    if (!arguments_key(texts[0], options->raw, &key))
        return EXIT_TROUBLE;

    struct info info;
    info_init(&info);
    struct client *client = client_new(options->master);
    struct http_fetcher *fetcher = http_fetcher_new();
    struct inventory *volumes = NULL;
    int result = EXIT_TROUBLE;
    if (client && fetcher) {
        enum status st = info_fetch(client, &key, &info);
        result = EXIT_FAILED;
        if (st == ST_NOT_FOUND) {
            explain_missing(client, options->master, &key);
        } else if (!st && !inventory_fetch(&volumes, client, NULL)) {
            print_record(&info);
            if (print_copies(fetcher, volumes, &info, find_size(client, &info)) &&
                info_is_visible(&info.record))
                result = EXIT_OK;
            print_rest(&info);
        }
    }
    inventory_free(volumes);
    http_fetcher_free(fetcher);
    client_free(client);
    info_free(&info);
    return output_flush() ? result : EXIT_FAILED;
}

static const char summary[] =
    "Shows what the index knows of KEY, a 'NAME: VALUE' a line, then a line for each copy: "
    "its\n"
    "place and what the volume says of it: 'there' and its size, 'MISSING', 'DAMAGED' "
    "(another\n"
    "MD5 or size than the index has), or 'unreachable', and where the volume is reached if that is "
    "not\n"
    "its name. Then, where there is any: where the copies "
    "are\n"
    "wanted, the tombstone, and copies that are to be removed.\n"
    "Exit status: 0 all copies are there, 1 some are not, or there is no such key, 2 wrong\n"
    "usage.";

int stat_run(int argc, char **argv)
{
    struct stat_options of = {0};
    const struct option_spec options[] = {
        {"master", 'm', OPTION_TEXT, &of.master, 0, 0, NULL, "URL", "the master"},
        {"raw", 0, OPTION_FLAG, &of.raw, 0, 0, NULL, NULL, "KEY is not percent-encoded"},
    };
    const struct option_program program = {"larder stat", "KEY", summary, options,
                                           sizeof options / sizeof options[0]};
    return arguments_run(&program, argc, argv, 1, 1, stat_key, &of);
}
