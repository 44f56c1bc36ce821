/*
 * Implements `larder rebuild`, which creates a new index from the files on the volumes.
 *
 * 1. rebuild_begin() locks the index directory, and checks that the list of volumes is complete and
 *    that all of them respond. With --join, rebuild_join() runs instead. It asks the other shards
 *    for the volumes and for the shard map, which determines the keys that this shard owns.
 * 2. rebuild_scan() stores every file and tombstone of the volumes in a scratch database.
 * 3. rebuild_write() turns the files of each key into a record and its metadata.
 * 4. Unless check_attributes() refuses it, newindex_finish() makes the new index durable, and
 *    replaces the old one with it.
 *
 * If the command fails or is interrupted before step 4, it removes its temporary files and leaves
 * the index directory unchanged.
 *
 * Without --db, machine/new_index.h makes `larder server` run these steps at its next start.
 */
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/options/options.h"
#include "common/format/index_keys.h"
#include "common/format/network/volumes_option.h"
#include "common/format/objects/guard_keys.h"
#include "common/format/objects/key.h"
#include "common/format/objects/record.h"
#include "common/format/objects/version.h"
#include "common/format/owner.h"
#include "common/format/placement/placement.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"
#include "tools/larder/commands/machine/new_index.h"
#include "tools/larder/recovery/history.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/metadata.h"
#include "tools/larder/recovery/missing_volumes.h"
#include "tools/larder/recovery/newindex.h"
#include "tools/larder/recovery/resolve.h"
#include "tools/larder/recovery/scan.h"
#include "tools/larder/recovery/stored_settings.h"
#include "tools/larder/recovery/topology.h"
#include "tools/larder/recovery/walk.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { DEFAULT_SUBVOLUMES = 10, DEFAULT_REPLICAS = 3 };
enum { NOTES_SHOWN = 20 }; /* The maximum number of keys that the summary names. */

struct rebuild {
    char *db;                   /* The index directory. */
    struct option_list volumes; /* The names or addresses of the volumes. */
    struct option_list without; /* The volumes and disks to skip. */
    unsigned subvolumes;
    unsigned replicas;
    unsigned threads;
    char *join, *shard;
    struct new_index_options server;

    /* The store's shards, with --join. The new index gets this shard map. */
    struct topology topology;
    struct inventory *inventory;
    struct buf given_up; /* The names of the volumes that were given up, each followed by a NUL. */
    struct newindex *index; /* The new index, which also holds the lock on the old one. */
    struct scan *scan;
    struct walk_result found;
    struct stored_settings *settings;
    struct metadata *metadata;
    char *old; /* The path to which the old index was moved, or NULL if there was none. */

    /* The counts for the summary. rebuild_report() describes each of them. */
    uint64_t live, unlinked, deleted, noncurrent, markers, internal;
    uint64_t under_replicated, garbage, corrupt, lacking_fragments, unproven;
    uint64_t conflicts, fell_back, lost, quarantined, unreadable_settings;
    bool lacks_objects; /* A client's object is in quarantine, or may be in a spared file. */
    struct buf notes;   /* Lines about the keys that need attention. */
    size_t note_count;  /* The number of lines in `notes`. */
};

/* Prepares to rebuild the index of a whole store. The index is locked first, so that the command
 * fails quickly if a master is using it. An unreadable old index causes only a warning, because
 * corruption is the usual reason for a rebuild. */
static enum status rebuild_begin(struct rebuild *rebuild)
{
    enum status st = inventory_new(&rebuild->inventory, &rebuild->volumes, &rebuild->without);
    if (!st)
        st = newindex_begin(&rebuild->index, rebuild->db);
    if (st)
        return st;

    st = newindex_old_volumes(rebuild->index, rebuild->inventory);
    if (st)
        output_error("could not read the old index (%s); continuing. Make sure that --volumes "
                     "lists all volumes, including those added later",
                     status_text(st));

    st = members_require(rebuild->inventory, &rebuild->given_up);
    if (st)
        return st;
    return inventory_probe(rebuild->inventory);
}

/* --- Rebuilding one shard --- */

/* Sets `*chosen` to the shard named by --shard, or without that option to the only shard that is
 * down. Fails if there is not exactly one such shard, or if its master is running. */
static enum status choose_shard(const struct rebuild *rebuild, unsigned *chosen)
{
    const struct topology *topology = &rebuild->topology;
    const char *requested = rebuild->shard;
    char address[VOLUME_NAME_MAX + 1];
    SCOPED_BUF all = {};
    size_t found = 0;

    if (!topology->map || !topology->map->number) {
        output_error("no shard responds at %s. --join needs the running master of another shard; "
                     "if there is none, use --volumes instead",
                     rebuild->join);
        return ST_SHARD_UNAVAILABLE;
    }

    bool is_address = requested && !placement_volume_name(requested, strlen(requested), address);
    for (size_t i = 0; i < topology->map->count; i++) {
        const struct shard *shard = &topology->map->shards[i];
        bool down = !topology->reports[i].map;
        buf_addf(&all, "%s %u (%s) is %s", i ? "," : "", shard->name, shard->masters,
                 down ? "down" : "up");

        bool is_chosen = down;
        if (requested)
            is_chosen = owner_parse_shard(requested) == shard->name ||
                        (is_address && shard_has_master(shard, address));
        if (is_chosen) {
            *chosen = shard->name;
            found++;
        }
    }

    if (found != 1) {
        output_error("use --shard to choose the shard to rebuild:%s", buf_text(&all));
        return ST_BAD_REQUEST;
    }

    const struct shard_report *running = topology_report(topology, *chosen);
    if (running) {
        output_error("the master of shard %u is running at %s; stop it first", *chosen,
                     running->address);
        return ST_BUSY;
    }
    return ST_OK;
}

/* Gets --replicas, --subvolumes and the volumes from the running shards. */
static enum status fetch_settings(struct rebuild *rebuild)
{
    const struct shard_report *source = topology_best_source(&rebuild->topology);
    if (sscanf(rebuild->topology.map->settings, "--replicas=%9u --subvolumes=%9u",
               &rebuild->replicas, &rebuild->subvolumes) != 2) {
        output_error("could not parse the store's settings; upgrade this larder command");
        return ST_PEER;
    }

    SCOPED_CLIENT *client = client_new(source ? source->address : rebuild->join);
    return client ? inventory_fetch(&rebuild->inventory, client, &rebuild->without) : ST_PEER;
}

/*
 * Prepares to rebuild the index of one shard. topology_announce() tells the other shards that this
 * shard has a new index. They reject the old index from then on, so that call comes after all
 * checks.
 *
 * If another shard is down or its index is out of date, there is no way to determine which keys
 * this shard owns. In that case, nothing is announced, the shard map's state stays SHARD_STALE, and
 * the new index gets no keys.
 */
static enum status rebuild_join(struct rebuild *rebuild)
{
    struct topology *topology = &rebuild->topology;
    unsigned shard = 0;

    struct client *client = client_new(rebuild->join);
    enum status st = client ? topology_fetch(topology, client) : ST_BAD_REQUEST;
    client_free(client);

    if (!st)
        st = choose_shard(rebuild, &shard);
    if (!st)
        st = newindex_begin(&rebuild->index, rebuild->db);
    if (!st)
        st = fetch_settings(rebuild);
    if (st)
        return st;

    inventory_for_shard(rebuild->inventory, shard);
    st = inventory_probe(rebuild->inventory);
    if (!st)
        st = topology_check(topology, inventory_shards(rebuild->inventory));
    if (st)
        return st;

    topology_act_as(topology, shard, newindex_id(rebuild->index));
    for (size_t i = 0; i < topology->map->count; i++)
        if (topology->map->shards[i].name != shard && !topology_is_current(&topology->reports[i])) {
            output_error("shard %u is also down or outdated", topology->map->shards[i].name);
            return ST_OK;
        }
    return topology_announce(topology);
}

/* Returns whether the new index can be filled now; see rebuild_join(). */
static bool gets_keys(const struct rebuild *rebuild)
{
    return !rebuild->topology.map || rebuild->topology.map->state == SHARD_NORMAL;
}

/* --- Scanning the volumes --- */

/* Scans the volumes into the scratch database DIR.rebuild-scan. The database is next to the index,
 * so that no space is needed on another file system. Its name is fixed, so that the next run can
 * remove what a killed run left behind. */
static enum status rebuild_scan(struct rebuild *rebuild)
{
    size_t count;
    size_t len = strlen(rebuild->db);
    const struct location *locations = inventory_locations(rebuild->inventory, &count);

    while (len > 1 && rebuild->db[len - 1] == '/')
        len--;
    char *path = xasprintf("%.*s.rebuild-scan", (int)len, rebuild->db);

    enum status st = scan_open(&rebuild->scan, path, locations, count);
    if (!st)
        st = walk_run(rebuild->inventory, rebuild->threads, true, rebuild->scan, &rebuild->found);
    free(path);
    return st;
}

/* --- Writing the index --- */

static void add_note(struct rebuild *rebuild, const struct key *key, const char *note)
{
    if (rebuild->note_count == NOTES_SHOWN)
        return;
    rebuild->note_count++;
    buf_adds(&rebuild->notes, "  ");
    history_full_name(&rebuild->notes, key);
    buf_addf(&rebuild->notes, ": %s\n", note);
}

/* Writes the copy of a bucket's settings. If they cannot be read now, the master keeps trying. */
static enum status store_settings(struct rebuild *rebuild, const struct key *key,
                                  const struct record *record)
{
    SCOPED_BUF json = {};
    enum status st = stored_settings_read(rebuild->settings, key, record, &json);
    if (!st)
        st = newindex_add_settings(rebuild->index, key->bytes + strlen(KEY_SETTINGS),
                                   record->generation, buf_text(&json));
    if (st != ST_UNAVAILABLE)
        return st;

    rebuild->unreadable_settings++;
    add_note(rebuild, key, "the bucket's settings cannot be read, so its requests will get 503");
    return ST_OK;
}

/* Writes the entries that accompany the record of an existing object. */
static enum status store_details(struct rebuild *rebuild, const struct key *key,
                                 const struct record *record)
{
    const struct meta *meta;
    enum status st = metadata_find(rebuild->metadata, key, record, &meta);
    if (!st && meta)
        st = newindex_add_meta(rebuild->index, key, record, meta);
    if (!st && key_is_settings(key))
        st = store_settings(rebuild, key, record);
    return st;
}

/* Writes a record to the new index, and counts it. */
static enum status store_record(void *arg, const struct history_entry *entry)
{
    struct rebuild *rebuild = arg;
    const struct key *key = entry->key;
    const struct record *record = entry->record;
    struct version_parts parts;
    bool is_version =
        version_key_split(key->bytes, key->len, &parts) && parts.id.kind != VERSION_SIDECAR;

    if (!info_is_visible(record))
        rebuild->deleted += record->state == KEY_DELETED;
    else if (is_version && naming_is_marker(record->naming))
        rebuild->markers++;
    else if (is_version)
        rebuild->noncurrent++;
    else if (key_is_internal(key->bytes, key->len))
        rebuild->internal++;
    else if (record->state == KEY_LIVE)
        rebuild->live++;
    else
        rebuild->unlinked++;
    rebuild->under_replicated += record->under_replicated;
    rebuild->garbage += record->garbage.count;

    enum status st = newindex_add(rebuild->index, key, record);
    if (!st && info_is_visible(record))
        st = store_details(rebuild, key, record);
    return st;
}

/* Adds the problems of a resolved key to the summary. */
static void count_problems(struct rebuild *rebuild, const struct key *key,
                           const struct resolution *resolution)
{
    rebuild->corrupt += resolution->corrupt;
    rebuild->lacking_fragments += resolution->lacks_fragments;
    rebuild->unproven += resolution->unproven;
    rebuild->conflicts += resolution->conflict;
    rebuild->fell_back += resolution->fell_back;
    rebuild->lost += resolution->none_intact;
    rebuild->quarantined += resolution->quarantined;
    rebuild->lacks_objects |= resolution->quarantined && key_is_client_object(key);
    rebuild->lacks_objects |= resolution->may_hide_newer || resolution->may_be_abandoned;

    const char *note = NULL;
    if (resolution->is_remembered)
        note = "all its files are corrupt and in quarantine; see 'larder lost'";
    else if (resolution->quarantined)
        note = "its newest version is corrupt and in quarantine, or was deleted";
    else if (resolution->none_intact)
        note = "all replicas are corrupt; they were left unchanged";
    else if (resolution->fell_back)
        note = "all replicas of the newest version are corrupt; using an older version";
    else if (resolution->conflict)
        note = "its replicas differ; using the content that most of them have";
    if (note)
        add_note(rebuild, key, note);
}

/* Writes a record for each scanned key. It uses one thread, because it sends no requests and
 * LevelDB is fastest when keys arrive in order. Progress is reported in batches, because each
 * report takes a lock. */
static enum status rebuild_write(struct rebuild *rebuild)
{
    enum { PROGRESS_FILES = 256 };
    const struct resolve_options options = {rebuild->inventory, rebuild->subvolumes,
                                            rebuild->replicas, 0, false};
    struct resolver *resolver = resolver_new(&options);
    struct scan_reader *reader = scan_reader_new(rebuild->scan);
    struct recovery_history history = {
        .resolver = resolver, .map = rebuild->topology.map, .store = store_record, .arg = rebuild};
    struct progress *progress =
        progress_new("writing the index", "files", rebuild->found.files + 1);
    struct scan_group group = {};
    size_t files = 0;
    bool lacks_settings = false;

    rebuild->settings = stored_settings_new(rebuild->inventory, rebuild->scan);
    rebuild->metadata = metadata_new(rebuild->inventory, rebuild->scan);

    enum status st = rebuild->settings && rebuild->metadata ? ST_OK : ST_IO;
    while (!st) {
        st = interrupt_seen() ? ST_CLOSED : scan_next(reader, &group);
        if (st)
            break;

        struct resolution resolution;
        files += group.files.count;

        /*
         * Skip the keys of other shards. If one has bucket settings, the new master must await
         * them.
         */
        if (!history_is_held(history.map, &group.key)) {
            lacks_settings |= key_is_settings(&group.key);
            continue;
        }

        st = history_add(&history, &group, NULL, &resolution);
        if (!st)
            count_problems(rebuild, &group.key, &resolution);

        if (files >= PROGRESS_FILES) {
            progress_add(progress, files);
            files = 0;
        }
    }

    st = history_finish(&history, st == ST_NOT_FOUND ? ST_OK : st);
    rebuild->lost += history.lost_count;
    if (!st && lacks_settings && gets_keys(rebuild))
        st = newindex_await_settings(rebuild->index);
    if (!st && metadata_last_time_ms(rebuild->metadata))
        st = newindex_add_clock(rebuild->index, metadata_last_time_ms(rebuild->metadata));

    scan_group_free(&group);
    progress_free(progress);
    scan_reader_free(reader);
    resolver_free(resolver);
    return st;
}

/* Refuses an index that would lose what the extended attributes held, unless the user has accepted
 * that. Once clients have written to such an index, another copy of the disks cannot help. */
static enum status check_attributes(const struct rebuild *rebuild)
{
    uint64_t count = metadata_count_stripped(rebuild->metadata);
    if (!count || rebuild->server.allow_loss)
        return ST_OK;

    SCOPED_BUF objects = {};
    progress_counts(&objects, "# object~", &count);
    output_error("no index was created, because the extended attributes of %s are missing or "
                 "corrupt. " NEW_INDEX_WITHOUT_ATTRIBUTES
                 ". To accept the loss, run 'larder rebuild' with --allow-loss",
                 buf_text(&objects));
    return ST_CONFLICT;
}

static bool is_given_up(const struct rebuild *rebuild, const char *name)
{
    const struct buf *names = &rebuild->given_up;
    for (size_t at = 0; at < names->len; at += strlen(names->data + at) + 1)
        if (strcmp(names->data + at, name) == 0)
            return true;
    return false;
}

/* Writes the store's ID, its epochs, the shard map and the volumes to the new index. A volume in
 * --volumes is written even if --without excludes it from the scan, because omitting a volume would
 * change the placement of objects. A volume that was given up stays given up. */
static enum status write_volumes(struct rebuild *rebuild)
{
    size_t epoch_count;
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

    for (size_t i = 0; i < inventory_count(rebuild->inventory) && !st; i++) {
        const struct inventory_volume *volume = inventory_volume(rebuild->inventory, i);
        if (!is_given_up(rebuild, volume->name))
            st = newindex_add_volume(rebuild->index, rebuild->inventory, i);
    }

    const struct buf *names = &rebuild->given_up;
    for (size_t at = 0; at < names->len && !st; at += strlen(names->data + at) + 1)
        st = newindex_add_given_up(rebuild->index, names->data + at);
    return st;
}

/* --- The summary --- */

/* Prints the summary to standard output. progress_row() omits a row whose count is 0, unless its
 * explanation (the last argument) is empty. */
static void rebuild_report(const struct rebuild *rebuild)
{
    say("The new index is in %s.\n", rebuild->db);
    if (rebuild->old)
        say("The old index is in %s; remove it when you have verified the new one.\n",
            rebuild->old);

    const struct shard_map *map = rebuild->topology.map;
    size_t shards = inventory_shards(rebuild->inventory)->count;
    if (!gets_keys(rebuild)) {
        say("It belongs to shard %u, and has no keys yet because another shard is down or "
            "outdated.\n"
            "Start its master. When all shards are running, run 'larder verify --repair'.\n",
            map->self);
        return;
    }
    if (map)
        say("It belongs to shard %u. Start its master.\n", map->self);
    else if (shards > 1)
        say("The store had %zu shards, and this index has all their keys. Once its master starts,\n"
            "their old indexes are useless. Shards must join again with empty directories.\n",
            shards);

    progress_row(16, "live keys", rebuild->live, "");
    progress_row(16, "unlinked keys", rebuild->unlinked, "");
    progress_row(16, "noncurrent", rebuild->noncurrent, "earlier versions of objects");
    progress_row(16, "delete markers", rebuild->markers, "versions that record a deletion");
    progress_row(16, "internal keys", rebuild->internal,
                 "buckets, their settings, uploads, and changes to tags and locks");
    progress_row(16, "deleted keys", rebuild->deleted,
                 "keys that may still have replicas to remove");
    progress_row(16, "files", rebuild->found.files, "");
    progress_row(16, "quarantined", rebuild->quarantined,
                 "keys whose newest version is corrupt and in quarantine");
    progress_row(16, "under-replicated", rebuild->under_replicated,
                 "keys that the master will re-replicate");
    progress_row(16, "garbage", rebuild->garbage,
                 "old, deleted or corrupt files that the master will remove");
    progress_row(16, "corrupt", rebuild->corrupt, "replicas with the wrong size or MD5");
    progress_row(16, "conflicts", rebuild->conflicts, "keys whose replicas differ; see below");
    progress_row(16, "older version", rebuild->fell_back,
                 "keys whose newest version has no intact replica");
    progress_row(16, "lost", rebuild->lost, "keys without an intact replica");
    progress_row(16, "lost objects", rebuild->lacking_fragments,
                 "keys with too few intact fragments; records kept");
    progress_row(16, "no manifest", rebuild->unproven, "fragments that have lost their attributes");
    progress_row(16, "settings lost", rebuild->unreadable_settings,
                 "buckets whose settings cannot be read");
    progress_row(16, "strays", rebuild->found.strays, "files that are not replicas");
    progress_row(16, "unreadable", rebuild->found.unreadable,
                 "files that a volume cannot read; the keys were indexed anyway");
    metadata_report(rebuild->metadata);

    if (rebuild->note_count)
        say("Keys that need attention%s:\n%s",
            rebuild->note_count == NOTES_SHOWN ? " (first 20)" : "", buf_text(&rebuild->notes));
    if (rebuild->found.strays)
        say("Files that are not replicas and were ignored%s:\n",
            rebuild->found.strays > WALK_STRAYS_SHOWN ? " (first 20)" : "");
    for (size_t i = 0; i < WALK_STRAYS_SHOWN && rebuild->found.stray[i]; i++)
        say("  %s\n", rebuild->found.stray[i]);

    if (inventory_has_exclusions(rebuild->inventory))
        say("The index does not include the files of lost or excluded volumes. Objects that were\n"
            "only there now get 404. Keep their disks, and see\n"
            "larder-recovery(7), 'Before you erase an old disk'.\n");
}

/* Returns whether the new index is known to lack nothing that the volumes once had. */
static bool is_complete(const struct rebuild *rebuild)
{
    return !rebuild->found.unreadable && !rebuild->lost && !rebuild->lacks_objects &&
           !rebuild->lacking_fragments && !rebuild->unreadable_settings &&
           !metadata_any_lost(rebuild->metadata);
}

/* --- The command --- */

/* Checks that the required options are present and that none conflict. Prints an error if not. */
static bool check_usage(const struct rebuild *rebuild, int arguments)
{
    bool is_for_separate_master = rebuild->volumes.count || rebuild->without.count ||
                                  rebuild->join || rebuild->shard || rebuild->subvolumes ||
                                  rebuild->replicas || rebuild->threads;
    struct new_index_options only_for_server = rebuild->server;
    only_for_server.allow_loss = false;

    const char *why = NULL;
    if (!rebuild->db && is_for_separate_master)
        why = "--db DIR is required with these options; DIR is the index directory of a separate "
              "master. For 'larder server', leave them out, and name any lost disk in --forget";
    else if (rebuild->db && new_index_has_options(&only_for_server))
        why = "--dry-run, --yes, --take-over and --forget cannot be used with --db";
    else if (arguments)
        why = "there are too many arguments. Separate the items of a list with commas. To name a "
              "store, use --store DIR";
    else if (rebuild->shard && !rebuild->join)
        why = "--shard requires --join URL, the master of another shard";
    else if (rebuild->join && rebuild->volumes.count)
        why = "--volumes cannot be used with --join, which gets the volumes from the store";
    else if (rebuild->db && !rebuild->join && !rebuild->volumes.count)
        why = "--volumes HOST:PORT,... or --join URL is required for a separate master. For "
              "'larder server', leave out --db";
    if (why)
        output_error("rebuild: %s", why);
    return !why;
}

/* Runs the command and returns the exit status. Each step prints its own errors, except for
 * ST_INTERNAL. A signal has no effect once newindex_finish() has started. */
static int rebuild_all(void *arg, char *const *, int count)
{
    struct rebuild *rebuild = arg;
    if (!check_usage(rebuild, count))
        return EXIT_TROUBLE;
    if (!rebuild->db)
        return new_index_run(&rebuild->server);

    if (!rebuild->subvolumes)
        rebuild->subvolumes = DEFAULT_SUBVOLUMES;
    if (!rebuild->replicas)
        rebuild->replicas = DEFAULT_REPLICAS;

    interrupt_watch();
    enum status st = rebuild->join ? rebuild_join(rebuild) : rebuild_begin(rebuild);
    if (!st)
        st = members_find_unverified(rebuild->inventory);
    if (!st)
        st = write_volumes(rebuild);
    if (!st && gets_keys(rebuild))
        st = rebuild_scan(rebuild);
    if (!st && gets_keys(rebuild))
        st = rebuild_write(rebuild);
    if (!st)
        st = check_attributes(rebuild);
    if (!st)
        st = newindex_finish(rebuild->index, &rebuild->old);

    int result = st == ST_BAD_REQUEST ? EXIT_TROUBLE : EXIT_FAILED;
    if (!st) {
        rebuild_report(rebuild);
        if (!is_complete(rebuild) || rebuild->fell_back)
            say(NEW_INDEX_INCOMPLETE);
        result = output_flush() && is_complete(rebuild) ? EXIT_OK : EXIT_FAILED;
    } else if (st == ST_INTERNAL) {
        output_error("%s", status_text(st));
    }
    if (st && interrupt_seen())
        output_error("interrupted; no index was created, and the old one %s",
                     rebuild->topology.map ? "may already be outdated, so run the command again"
                                           : "is unchanged");

    topology_free(&rebuild->topology);
    metadata_free(rebuild->metadata);
    stored_settings_free(rebuild->settings);
    scan_discard(rebuild->scan);
    newindex_free(rebuild->index);
    walk_result_free(&rebuild->found);
    inventory_free(rebuild->inventory);
    buf_free(&rebuild->given_up);
    buf_free(&rebuild->notes);
    free(rebuild->old);
    return result;
}

static const char summary[] =
    "Replaces a lost or corrupt index by scanning the files on the volumes. Run it as root on\n"
    "the master's machine. It checks that all disks are available, restarts the service, and\n"
    "waits for the new index. The old index is kept. If another machine has the current index,\n"
    "this machine fetches that instead. If the command is interrupted, run it again. See\n"
    "larder-recovery(7), 'What a rebuild cannot recover'.\n\n"
    "If objects have lost their extended attributes, as after 'cp -r', the rebuild stops unless\n"
    "you add --allow-loss.\n\n"
    "For a stopped 'larder server' that you start yourself, add --store DIR. Its next start then\n"
    "rebuilds the index. For root, a DIR of the service means the same as no --store.\n\n"
    "For a separate master, stop it, and give --db DIR and --volumes. DIR does not change until\n"
    "the new index is complete, and the old index is kept as DIR.old-TIME. The file system that\n"
    "holds DIR needs space for the new index and for a scratch database, DIR.rebuild-scan.\n"
    "The rebuild stops if a volume of the store is offline or missing from --volumes. You can\n"
    "skip it with --without, but objects that exist only there will not be in the index. WebDAV\n"
    "volumes (nginx) do not record MD5s, unlinks or deletions; those cannot be recovered.\n\n"
    "With --join, rebuilds the index of one shard while the others keep running. The volumes,\n"
    "--replicas and --subvolumes then come from the store. See larder-services(7).\n\n"
    "The summary names the first 20 keys whose replicas differ or are corrupt, and the first 20\n"
    "files that are not replicas. Without --db, it is also in the store's log.\n"
    "Exit status: 0 success; 1 the rebuild failed, or it finished but some files were unreadable,\n"
    "or objects or their metadata are lost; 2 usage error, including a volume that is missing\n"
    "from --volumes.\n\n"
    "Examples:\n"
    "  # Rebuild the index of this machine's service.\n"
    "  larder rebuild\n"
    "  # Rebuild the index of a separate master with two volumes and two replicas.\n"
    "  larder rebuild --db index --replicas 2 --volumes vol1:3001,vol2:3001\n"
    "  # Rebuild the index of the shard that is down.\n"
    "  larder rebuild --db index2 --join http://index1:3000";

int rebuild_run(int argc, char **argv)
{
    struct rebuild rebuild = {};
    const struct option_spec options[] = {
        NEW_INDEX_OPTIONS(rebuild.server),
        {"forget", 0, OPTION_LIST, &rebuild.server.forget, 0, 0, NULL, "DISK,...",
         "give up these lost directories of this machine, other machines, or their volumes"},
        {"db", 'd', OPTION_TEXT, &rebuild.db, 0, 0, NULL, "DIR",
         "directory of a separate master's index; the following options need it"},
        {"volumes", 'v', OPTION_LIST, &rebuild.volumes, 0, 0, NULL, "HOST:PORT[/PATH],...",
         "the addresses of all volumes (required without --join)"},
        {"join", 0, OPTION_TEXT, &rebuild.join, 0, 0, NULL, "URL",
         "rebuild one shard; URL is a master of another shard"},
        {"shard", 0, OPTION_TEXT, &rebuild.shard, 0, 0, NULL, "NAME|ADDRESS",
         "with --join, the shard to rebuild (default: the one that is down)"},
        {"without", 0, OPTION_LIST, &rebuild.without, 0, 0, NULL, "VOLUME,...",
         "skip volumes or disks (VOLUME/svXX) that are lost or offline"},
        {"subvolumes", 's', OPTION_UNSIGNED, &rebuild.subvolumes, 1, PLACEMENT_SUBVOLUMES_MAX, NULL,
         "N", "disks per volume, as in the master's --subvolumes (default: 10)"},
        {"replicas", 'r', OPTION_UNSIGNED, &rebuild.replicas, 1, RECORD_REPLICAS_MAX, NULL, "N",
         "replicas of each object, as in the master's --replicas (default: 3)"},
        {"threads", 't', OPTION_UNSIGNED, &rebuild.threads, 1, WALK_THREADS_MAX, NULL, "N",
         "directories to list at a time (default: 2 per disk, at least 16)"},
    };
    const struct option_program program = {"larder rebuild", "[OPTION]...", summary, options,
                                           countof(options)};

    char **words = volumes_option_repeat(&argc, argv);
    int result = arguments_run(&program, argc, words, 0, argc, rebuild_all, &rebuild);
    free(words);
    return result;
}
