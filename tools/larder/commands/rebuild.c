/*
 * larder rebuild: a new index from what is on the volumes.
 *
 *   rebuild_begin      the index directory is taken hold of, the old index asked for volumes that
 *                      may have been forgotten, the volumes are called
 *   rebuild_join       or, for one shard: the others tell the volumes, and which keys it has
 *   rebuild_scan       every file and tombstone of theirs goes into a scratch database
 *   rebuild_write      key by key, in order: what was found becomes a record of the new index
 *   newindex_finish    the new index is made durable, and takes the place of the old one
 *   rebuild_report     what was found, for people
 *
 * Until the end the old index is as it was; whatever fails or interrupts before leaves it so, and
 * removes what was made beside it.
 */
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/options.h"
#include "common/format/key.h"
#include "common/format/owner.h"
#include "common/format/placement.h"
#include "common/format/record.h"
#include "tools/larder/api/client.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/members.h"
#include "tools/larder/recovery/newindex.h"
#include "tools/larder/recovery/resolve.h"
#include "tools/larder/recovery/scan.h"
#include "tools/larder/recovery/topology.h"
#include "tools/larder/recovery/walk.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { NOTES_SHOWN = 20 }; /* keys named in the report; all are counted */

struct rebuild {
    char *db;                   /* the options, as given */
    struct option_list volumes; /* names or addresses; inventory.h */
    struct option_list without; /* what is left out on purpose */
    unsigned subvolumes;
    unsigned replicas;
    unsigned threads;
    char *join, *shard;

    struct topology topology; /* with --join; its map becomes that of the index */
    struct inventory *inventory;
    struct newindex *index; /* holds the lock of the old one, too */
    struct scan *scan;
    struct walk_result found;
    char *old; /* where the old index went; NULL: there was none */

    /* Of the keys. */
    uint64_t live, unlinked, deleted, under_replicated, garbage, corrupt, conflicts, fell_back,
        lost;
    uint64_t quarantined;
    struct buf notes;  /* x1 */
    size_t note_count; /* x2 */
};

/* The lock on the index first: nothing that is asked of the volumes would be of use without it. An
 * old index that is too damaged to be asked is no reason to refuse: it is why people rebuild. */
static enum status rebuild_begin(struct rebuild *rebuild)
{
    enum status st = inventory_new(&rebuild->inventory, &rebuild->volumes, &rebuild->without);
    if (!st)
        st = newindex_begin(&rebuild->index, rebuild->db);
    if (st)
        return st;
    st = newindex_old_volumes(rebuild->index, rebuild->inventory);
    if (st == ST_NO_MEMORY)
        return st;
    if (st)
        output_error(
            "the old index cannot be read (%s), so make sure yourself that --volumes has all "
            "volumes, those too that were added later. Going on",
            status_text(st));
    st = members_require(rebuild->inventory);
    return st ? st : inventory_probe(rebuild->inventory);
}

/* --- one shard --- */

/* The one of --shard, else the only one that is down. */
static enum status choose_shard(const struct rebuild *rebuild, unsigned *chosen)
{
    const struct topology *topology = &rebuild->topology;
    const char *requested = rebuild->shard;
    char address[VOLUME_NAME_MAX + 1];
    struct buf all = BUF_INIT;
    size_t found = 0;
    if (!topology->map || !topology->map->number) {
        output_error(
            "no shard of a store answers at %s. --join takes a master that runs; where there "
            "is none, or the store has no shards, give --volumes instead",
            rebuild->join);
        return ST_SHARD_UNAVAILABLE;
    }
    bool is_address = requested && !placement_volume_name(requested, strlen(requested), address);
    for (size_t i = 0; i < topology->map->count; i++) {
        const struct shard *shard = &topology->map->shards[i];
        bool down = !topology->reports[i].map;
        buf_addf(&all, "%s %u (%s) is %s", i ? "," : "", shard->name, shard->masters,
                 down ? "down" : "up");
        if (requested ? owner_parse_shard(requested) == shard->name ||
                            (is_address && shard_has_master(shard, address))
                      : down) {
            *chosen = shard->name;
            found++;
        }
    }
    const struct shard_report *running = found == 1 ? topology_report(topology, *chosen) : NULL;
    if (found != 1)
        output_error("say with --shard which of these is to be rebuilt:%s", buf_text(&all));
    else if (running)
        output_error("the master of shard %u runs at %s: stop it first", *chosen, running->address);
    buf_free(&all);
    return found != 1 ? ST_BAD_REQUEST : running ? ST_BUSY : ST_OK;
}

static enum status fetch_settings(struct rebuild *rebuild)
{
    const struct shard_report *source = topology_best_source(&rebuild->topology);
    if (sscanf(rebuild->topology.map->settings, "--replicas=%9u --subvolumes=%9u",
               &rebuild->replicas, &rebuild->subvolumes) != 2) {
        output_error("the store's settings are not understood: is the tool as new as the masters?");
        return ST_PEER;
    }
    struct client *client = client_new(source ? source->address : rebuild->join);
    enum status st =
        client ? inventory_fetch(&rebuild->inventory, client, &rebuild->without) : ST_PEER;
    client_free(client);
    return st;
}

/* The others are told last, when nothing is misspelt or away: that ends the shard's old index.
 * Without all of them nobody can tell which keys it has, and the map stays astray. */
static enum status rebuild_join(struct rebuild *rebuild)
{
    struct topology *topology = &rebuild->topology;
    unsigned shard = 0;
    struct client *client = client_new(rebuild->join);
    enum status st = client ? topology_fetch(topology, client) : ST_BAD_REQUEST;
    client_free(client);
    if (st || (st = choose_shard(rebuild, &shard)) ||
        (st = newindex_begin(&rebuild->index, rebuild->db)) || (st = fetch_settings(rebuild)))
        return st;
    inventory_for_shard(rebuild->inventory, shard);
    st = inventory_probe(rebuild->inventory);
    if (st || (st = topology_check(topology, inventory_shards(rebuild->inventory))))
        return st;
    topology_act_as(topology, shard, newindex_id(rebuild->index));
    for (size_t i = 0; i < topology->map->count; i++)
        if (topology->map->shards[i].name != shard && !topology_is_current(&topology->reports[i])) {
            output_error("shard %u is down or out of date, too", topology->map->shards[i].name);
            return ST_OK;
        }
    return topology_announce(topology);
}

static bool gets_keys(const struct rebuild *rebuild)
{
    return !rebuild->topology.map || rebuild->topology.map->standing == SHARD_WHOLE;
}

/* --- the files --- */

/* Beside the index, so it needs no room elsewhere, and what a run that was killed left is found by
 * its name. */
static enum status rebuild_scan(struct rebuild *rebuild)
{
    char *path;
    size_t count;
    size_t len = strlen(rebuild->db);
    const struct place *places = inventory_places(rebuild->inventory, &count);
    while (len > 1 && rebuild->db[len - 1] == '/')
        len--;
    if (asprintf(&path, "%.*s.rebuild-scan", (int)len, rebuild->db) < 0)
        return ST_NO_MEMORY;
    enum status st = scan_open(&rebuild->scan, path, places, count);
    if (!st)
        st = walk_run(rebuild->inventory, rebuild->threads, rebuild->scan, &rebuild->found);
    free(path);
    return st;
}

/* --- key by key --- */

static void count_key(struct rebuild *rebuild, const struct key *key,
                      const struct resolution *resolution)
{
    const struct record *record = &resolution->record;
    rebuild->live += record->state == KEY_LIVE;
    rebuild->unlinked += record->state == KEY_UNLINKED;
    rebuild->deleted += record->state == KEY_DELETED;
    rebuild->under_replicated += record->few_copies;
    rebuild->garbage += record->garbage.count;
    rebuild->corrupt += resolution->damaged;
    rebuild->conflicts += resolution->conflict;
    rebuild->fell_back += resolution->fell_back;
    rebuild->lost += resolution->none_is_sound;
    rebuild->quarantined += resolution->laid_aside;
    const char *note =
        resolution->laid_aside
            ? "its newest version, or all of it, is damaged, and in quarantine; or "
              "it was deleted"
        : resolution->none_is_sound ? "every copy is damaged; they are left as they are"
        : resolution->fell_back
            ? "every copy of the newest version is damaged; an older one was taken"
        : resolution->conflict ? "its copies differ; what most of them have was taken"
                               : NULL;
    if (!note || rebuild->note_count == NOTES_SHOWN)
        return;
    rebuild->note_count++;
    buf_adds(&rebuild->notes, "  ");
    key_encode(&rebuild->notes, key->bytes, key->len);
    buf_addf(&rebuild->notes, ": %s\n", note);
}

/* Progress is told in portions, as its lock is taken for each. */
static enum status rebuild_write(struct rebuild *rebuild)
{
    enum { PROGRESS_FILES = 256 };
    const struct resolve_options options = {rebuild->inventory, rebuild->subvolumes,
                                            rebuild->replicas, 0};
    struct resolver *resolver = resolver_new(&options);
    struct scan_reader *reader = scan_reader_new(rebuild->scan);
    const struct shard_map *map = rebuild->topology.map;
    struct progress *progress =
        progress_new("writing the index", "files", rebuild->found.files + 1);
    struct scan_group group = {0};
    size_t files = 0;
    enum status st = resolver && reader && progress ? ST_OK : ST_NO_MEMORY;
    while (!st && !(st = interrupt_seen() ? ST_CLOSED : scan_next(reader, &group))) {
        struct resolution resolution;
        files += group.files.count;
        if (map && !shard_map_holds(map, group.key.bytes, group.key.len))
            continue;
        st = resolve(resolver, &group, NULL, &resolution);
        if (!st)
            st = newindex_add(rebuild->index, &group.key, &resolution.record);
        if (!st)
            count_key(rebuild, &group.key, &resolution);
        record_free(&resolution.record);
        if (files >= PROGRESS_FILES) {
            progress_add(progress, files);
            files = 0;
        }
    }
    scan_group_free(&group);
    progress_free(progress);
    scan_reader_free(reader);
    resolver_free(resolver);
    return st == ST_NOT_FOUND ? ST_OK : st;
}

/* Volumes that were left out too, where they are in the list: placement must count them, or values
 * would be wanted elsewhere. */
static enum status write_volumes(struct rebuild *rebuild)
{
    size_t volumes, epoch_count;
    const struct epoch *epochs;
    const char *store = inventory_store(rebuild->inventory, &epochs, &epoch_count);
    const struct topology *topology = &rebuild->topology;
    enum status st = newindex_add_owners(rebuild->index, topology->map ? topology->store : store,
                                         epochs, epoch_count);
    if (!st && topology->map)
        st = newindex_add_map(rebuild->index, topology->map);
    if (!st && topology->volume_list)
        return newindex_add_volume_list(rebuild->index,
                                        json_member(topology->volume_list, "volumes"));
    (void)inventory_volumes(rebuild->inventory, &volumes);
    for (size_t i = 0; i < volumes && !st; i++) {
        const struct inventory_volume *volume = inventory_volume(rebuild->inventory, i);
        st = newindex_add_volume(rebuild->index, volume->name, volume->address, volume->identity);
    }
    return st;
}

/* --- for people --- */

/* To standard output, since it is the result; zeros are left out but for the first lines. */
static void rebuild_report(const struct rebuild *rebuild)
{
    say("The new index is in %s.\n", rebuild->db);
    if (rebuild->old)
        say("The old one is in %s; remove it when you are content.\n", rebuild->old);
    const struct shard_map *map = rebuild->topology.map;
    size_t shards = inventory_shards(rebuild->inventory)->count;
    if (!gets_keys(rebuild)) {
        say("It is that of shard %u, and has no keys yet: to tell which are its own takes all "
            "shards.\n"
            "Start its master, and when all shards run, 'larder verify --repair'.\n",
            map->self);
        return;
    }
    if (map)
        say("It is that of shard %u: start its master.\n", map->self);
    else if (shards > 1)
        say("The store had %zu shards; this one index has the keys of all. Once its master has "
            "run,\n"
            "their indexes are of no use: shards join anew with empty directories.\n",
            shards);
    progress_row(16, "live keys", rebuild->live, "");
    progress_row(16, "unlinked keys", rebuild->unlinked, "");
    progress_row(16, "deleted keys", rebuild->deleted,
                 "tombstones whose copies may not all be gone");
    progress_row(16, "files", rebuild->found.files, "");
    progress_row(16, "quarantined", rebuild->quarantined,
                 "keys whose last copies are damaged, and in quarantine: not as they were");
    progress_row(16, "few copies", rebuild->under_replicated,
                 "keys that the master will copy again");
    progress_row(16, "garbage", rebuild->garbage,
                 "files that the master will remove: old, deleted or damaged");
    progress_row(16, "damaged", rebuild->corrupt,
                 "of these, copies that are not what they should be");
    progress_row(16, "conflicts", rebuild->conflicts, "keys whose copies differ; see below");
    progress_row(16, "fallen back", rebuild->fell_back, "keys of which an older version was taken");
    progress_row(16, "lost", rebuild->lost, "keys without one sound copy");
    progress_row(16, "strays", rebuild->found.strays, "files that tell no key");
    progress_row(16, "unreadable", rebuild->found.unreadable,
                 "files that their volumes cannot read; their keys are in the index");
    if (rebuild->note_count)
        say("Keys to look at%s:\n%s",
            rebuild->note_count == NOTES_SHOWN ? " (the first of them)" : "",
            buf_text(&rebuild->notes));
    if (rebuild->found.strays)
        say("Files that tell no key; they were left alone%s:\n",
            rebuild->found.strays > WALK_STRAYS_SHOWN ? " (the first of them)" : "");
    for (size_t i = 0; i < WALK_STRAYS_SHOWN && rebuild->found.stray[i]; i++)
        say("  %s\n", rebuild->found.stray[i]);
    if (inventory_has_exclusions(rebuild->inventory))
        say("What is on the volumes that were left out is not in the index. Wipe them before they "
            "come back, or rebuild once more with them.\n");
}

/* --- the command line --- */

/* What the option table cannot say: which of them go together. */
static bool check_usage(const struct rebuild *rebuild)
{
    const char *why = NULL;
    if (!rebuild->db)
        why = "--db DIR is missing: where the index is to be";
    else if (rebuild->shard && !rebuild->join)
        why = "--shard goes with --join URL, a master of another shard";
    else if (rebuild->join && rebuild->volumes.count)
        why = "with --join the store tells its volumes: leave --volumes out";
    else if (!rebuild->join && !rebuild->volumes.count)
        why = "--volumes HOST:PORT,... is missing: where the values are";
    if (why)
        output_error("rebuild: %s", why);
    return !why;
}

/* Every step has said why it failed, but for lack of memory and what cannot happen. From
 * newindex_finish() on nothing is interrupted. What was not finished is removed with its struct. */
static int rebuild_all(void *arg, char *const *none UNUSED, int count UNUSED)
{
    struct rebuild *rebuild = arg;
    if (!check_usage(rebuild))
        return EXIT_TROUBLE;
    interrupt_watch();
    enum status st = rebuild->join ? rebuild_join(rebuild) : rebuild_begin(rebuild);
    if (!st)
        st = write_volumes(rebuild);
    if (!st && gets_keys(rebuild))
        st = rebuild_scan(rebuild);
    if (!st && gets_keys(rebuild))
        st = rebuild_write(rebuild);
    if (!st)
        st = newindex_finish(rebuild->index, &rebuild->old);
    int result = st == ST_BAD_REQUEST ? EXIT_TROUBLE : EXIT_FAILED;
    if (!st) {
        rebuild_report(rebuild);
        result = output_flush() && !rebuild->found.unreadable ? EXIT_OK : EXIT_FAILED;
    } else if (st == ST_NO_MEMORY || st == ST_INTERNAL) {
        output_error("%s", status_text(st));
    }
    if (st && interrupt_seen())
        output_error("interrupted; no index was made, and the old one %s",
                     rebuild->topology.map ? "may count as out of date by now: run it again"
                                           : "is as it was");
    topology_free(&rebuild->topology);
    scan_discard(rebuild->scan);
    newindex_free(rebuild->index);
    walk_result_free(&rebuild->found);
    inventory_free(rebuild->inventory);
    buf_free(&rebuild->notes);
    free(rebuild->old);
    return result;
}

static const char summary[] =
    "Makes a new index from the files on the volumes: keys, MD5s, unlinked states, versions and\n"
    "tombstones. Stop the master first. The old index is left alone until the new one is whole;\n"
    "then it is kept as DIR.old-TIME. May be interrupted at any time, and begun again.\n"
    "\n"
    "Needs space beside DIR for the new index and for a scratch database (DIR.rebuild-scan).\n"
    "Volumes that cannot be reached, or that the old index has and --volumes does not, stop it,\n"
    "unless they are left out with --without; what is on those is not in the new index. Plain "
    "WebDAV\n"
    "servers (nginx) keep no MD5s, unlinked states or tombstones: those are not found again.\n"
    "\n"
    "With --join it makes the index of one shard, while the others go on; volumes, --replicas and\n"
    "--subvolumes are the store's then.\n"
    "\n"
    "Output: what was found, a line each; then keys whose copies differ or are damaged, and files\n"
    "that tell no key (the first 20 of either). Progress goes to standard error.\n"
    "Exit status: 0 the new index is in place, 1 it is not, or it is but some files were\n"
    "unreadable, 2 wrong usage.";

int rebuild_run(int argc, char **argv)
{
    /* Four threads are faster in the page cache, but cold disks want more requests. */
    struct rebuild rebuild = {.subvolumes = 10, .replicas = 3, .threads = 16};
    const struct option_spec options[] = {
        {"db", 'd', OPTION_TEXT, &rebuild.db, 0, 0, NULL, "DIR", "the index directory (required)"},
        {"volumes", 'v', OPTION_LIST, &rebuild.volumes, 0, 0, NULL, "HOST:PORT[/PATH],...",
         "all volumes, by address or name (or --join)"},
        {"join", 0, OPTION_TEXT, &rebuild.join, 0, 0, NULL, "URL",
         "for one shard: a master of another"},
        {"shard", 0, OPTION_TEXT, &rebuild.shard, 0, 0, NULL, "NAME|ADDRESS",
         "with --join: which (default: the one that is down)"},
        {"without", 0, OPTION_LIST, &rebuild.without, 0, 0, NULL, "VOLUME,...",
         "volumes or disks (VOLUME/svXX) that are lost or away"},
        {"subvolumes", 's', OPTION_UNSIGNED, &rebuild.subvolumes, 1, PLACEMENT_SUBVOLUMES_MAX, NULL,
         "N", "disks a volume, as the master has it (default 10)"},
        {"replicas", 'r', OPTION_UNSIGNED, &rebuild.replicas, 1, RECORD_COPIES_MAX, NULL, "N",
         "copies that each value should have (default 3)"},
        {"threads", 't', OPTION_UNSIGNED, &rebuild.threads, 1, WALK_THREADS_MAX, NULL, "N",
         "directories that are listed at the same time (default 16)"},
    };
    const struct option_program program = {"larder rebuild",
                                           "--db DIR --volumes HOST:PORT,... [OPTION]...", summary,
                                           options, sizeof options / sizeof options[0]};
    return arguments_run(&program, argc, argv, 0, 0, rebuild_all, &rebuild);
}
