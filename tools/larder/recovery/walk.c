/*
 * Lists all files on the volumes, and adds them to a scan.
 *
 * A replica's path within its location is aa/bb/NAME, in which aa and bb are pairs of hex digits.
 * Worker threads first read each location's tombstones, quarantine list and top directory, and then
 * walk the aa directories. A thread always takes its next directory from the location that has the
 * fewest threads, which keeps all disks busy until their work is done.
 *
 * Most bb directories hold only a few files, so a request for each would be slow. When a larder
 * volume server lists an aa directory, it therefore also returns the contents of as many bb
 * directories as it can list cheaply. The remaining directories are listed individually.
 *
 * A directory may disappear during the walk, because clients keep deleting. That is an error only
 * for the top directory of a location, because it means that a disk has gone.
 */
#include "tools/larder/recovery/walk.h"

#include <inttypes.h>
#include <malloc.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/lock.h"
#include "common/base/loop.h"
#include "common/format/network/scheme.h"
#include "common/format/objects/guard_keys.h"
#include "common/format/objects/name.h"
#include "common/format/objects/properties.h"
#include "common/http/client/http_fetch.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/scan.h"
#include "tools/larder/recovery/tombstones.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/workers.h"

enum {
    UNREADABLE_SHOWN = 20,
    /* These give the default number of threads. With two, a disk has a request waiting while the
     * response to the other is processed. */
    THREADS_PER_LOCATION = 2,
    THREADS_MIN = 16,
    /* A thread has an event loop and keeps up to 16 idle connections, and LevelDB may use half of
     * all descriptors. */
    DESCRIPTORS_PER_THREAD = 64,
    /* The maximum length of a directory path. It is more than any key needs, and it stops the walk
     * in a loop of symbolic links. */
    DIRECTORY_MAX = 4096
};

/* The length of a directory's path shows its level: 0 for a location's top directory (""), and 3
 * for "aa/". A longer path is either "aa/bb/", which holds replicas, or a directory below it, which
 * is part of a long file name that had to be split. */
enum { AT_LOCATION = 0, AT_AA = 3 };

/* The "aa/" directories of one location. Each is a unit of work for a thread. */
struct starts {
    unsigned char list[256]; /* The value of each aa. */
    unsigned count, next;
    unsigned threads; /* The number of threads that are walking one of them. */
};

struct walk {
    const struct inventory *inventory;
    const struct location *locations;
    size_t location_count;
    struct scan *scan;
    bool with_headers;
    struct progress *progress;
    struct starts *starts; /* There is one element for each location. */
    size_t start_count;    /* The number of aa directories in all locations. */
    pthread_mutex_t lock;  /* Protects `next` and `threads` in `starts`. */
    atomic_int failed;     /* The first failure, which stops all threads. */
    struct walk_result *result;
};

/* The state of one thread. */
struct walker {
    struct walk *walk;
    struct http_fetcher *fetcher;
    uint32_t location; /* The current location, as a position in walk->locations. */
};

static enum status walk_directory(struct walker *walker, const char *directory);

/* --- Failures --- */

/* Records `st` and returns true if it is the first failure of the walk. */
static bool fail(struct walk *walk, enum status st)
{
    int none = ST_OK;
    return st && atomic_compare_exchange_strong(&walk->failed, &none, (int)st);
}

/* Returns the first failure, or ST_OK. An interruption counts as ST_CLOSED. Every thread checks
 * this before it lists a directory. */
static enum status walk_status(struct walk *walk)
{
    (void)fail(walk, interrupt_seen() ? ST_CLOSED : ST_OK);
    return (enum status)atomic_load(&walk->failed);
}

/* Records `st` if it is a failure, and returns it. Only the first failure of the walk is printed.
 * An empty `why` means that the error has already been printed. */
static enum status report_failure(struct walker *walker, enum status st, const char *why)
{
    const char *name = walker->walk->locations[walker->location].name;
    bool is_first = fail(walker->walk, st);
    if (is_first && *why && !interrupt_seen())
        output_error("could not read all of %s: %s. Fix the volume and try again, or add "
                     "'--without %s' if it is lost for good",
                     name, why, name);
    return st;
}

/* --- Files --- */

/* Returns the URL of a file for use in messages. The caller must free it. */
static char *url_of(const struct walker *walker, const char *directory, const char *name)
{
    char address[INVENTORY_LOCATION];
    inventory_address(walker->walk->inventory, walker->walk->locations[walker->location].name,
                      address);
    return xasprintf("%s%s/%s%s", url_scheme(), address, directory, name);
}

/* Counts a stray file. The URLs of the first few are kept for the summary. */
static void count_stray(struct walker *walker, const char *directory, const char *name)
{
    struct walk_result *result = walker->walk->result;
    uint64_t index = result->strays++;
    if (index < WALK_STRAYS_SHOWN)
        result->stray[index] = url_of(walker, directory, name);
}

/* Counts a replica that its volume server cannot read. The first few are printed immediately,
 * because an unreadable replica is more urgent than a stray file. */
static void count_unreadable(struct walker *walker, const char *directory, const char *name)
{
    uint64_t count = ++walker->walk->result->unreadable;
    char *url = count <= UNREADABLE_SHOWN ? url_of(walker, directory, name) : NULL;
    if (url)
        output_error("%s cannot be read by its volume; check its owner and mode", url);
    free(url);
}

/* Parses a fragment's manifest, or marks the fragment as unsealed if it has none. A fragment of the
 * wrong size does not count as unsealed, because its server may be withholding the manifest for
 * that reason. */
static void read_seal(struct scan_file *file, const char *manifest)
{
    file->has_manifest = manifest && !naming_is_marker(file->naming) &&
                         manifest_parse(manifest, strlen(manifest), &file->manifest) &&
                         code_equal(file->manifest.code, file->label.code);
    file->is_unsealed =
        !manifest && file->md5[0] && (!file->has_expected || file->expected == file->size);
}

/* Completes a file whose name has been parsed. `headers` provides the memory for its headers. */
static void describe_file(struct scan_file *file, const struct listing_item *item,
                          char headers[SCAN_HEADERS_MAX + 1])
{
    file->size = item->size;
    file->expected = item->expected;
    file->has_expected = item->has_expected;
    file->created = item->created;
    file->modified = item->modified;
    file->is_draft = item->is_draft;
    file->unlinked = item->unlinked;
    file->bad_headers = item->bad_headers;
    file->lost_label = item->lost_label;
    file->unreadable = item->unreadable;
    memcpy(file->md5, item->md5, sizeof file->md5);

    if (label_is_fragment(file->label))
        read_seal(file, item->manifest);

    if (!item->headers)
        return;
    long decoded = key_decode(headers, SCAN_HEADERS_MAX, item->headers, strlen(item->headers));
    if (decoded >= 0) {
        headers[decoded] = '\0';
        file->headers = headers;
    }
}

/* Adds a file to the scan, and stores the result in `*st`. Returns false if the file's name does
 * not encode a key. */
static bool add_file(struct walker *walker, const char *directory, const struct listing_item *item,
                     enum status *st)
{
    char path[DIRECTORY_MAX + 1024], headers[SCAN_HEADERS_MAX + 1];
    int len = snprintf(path, sizeof path, "%s%s", directory, item->name);
    struct key key;
    struct scan_file file = {};
    if (len < 0 || (size_t)len >= sizeof path)
        return false;

    enum status parsed =
        name_parse(path, (size_t)len, &key, &file.generation, &file.naming, &file.label);
    if (parsed == ST_NOT_FOUND)
        return false;
    if (parsed) {
        *st = parsed;
        return true;
    }

    if (item->unreadable)
        count_unreadable(walker, directory, item->name);
    describe_file(&file, item, headers);
    *st = scan_add(walker->walk->scan, SCAN_FILE, &key, walker->location, &file);
    return true;
}

/* --- Directories --- */

/* Queues the aa directory `name`, which has two characters. */
static void add_start(struct starts *starts, const char *name)
{
    unsigned char aa = (unsigned char)strtoul(name, NULL, 16);
    if (!memchr(starts->list, aa, starts->count))
        starts->list[starts->count++] = aa;
}

/* Returns whether `item`, an entry of `directory`, is a subdirectory that may contain replicas. */
static bool is_object_directory(const char *directory, const struct listing_item *item)
{
    size_t len = strlen(directory);
    if (!item->directory)
        return false;
    if (len > AT_AA)
        return len + strlen(item->name) + 1 < DIRECTORY_MAX;
    return strlen(item->name) == 2 && strspn(item->name, "0123456789abcdef") == 2;
}

/*
 * Adds the files of a listing to the scan, and descends into its subdirectories. An aa directory is
 * only queued for the workers.
 *
 * A listing may include the contents of a subdirectory (`item.below`). Those contents are used only
 * in the listing of an aa directory, so that a server cannot cause unbounded recursion by nesting
 * them.
 */
static enum status add_listing(struct walker *walker, const char *directory,
                               const struct listing *listing)
{
    struct walk *walk = walker->walk;
    size_t level = strlen(directory);
    enum status st = ST_OK;
    uint64_t files = 0, bytes = 0;

    for (size_t i = 0; i < listing_count(listing) && !st; i++) {
        struct listing_item item;
        if (!listing_item(listing, i, &item)) {
            count_stray(walker, directory, "(an entry with an invalid name)");
        } else if (is_object_directory(directory, &item) && level == AT_LOCATION) {
            add_start(&walk->starts[walker->location], item.name);
        } else if (is_object_directory(directory, &item)) {
            char *below = xasprintf("%s%s/", directory, item.name);
            if (level == AT_AA && item.below)
                st = add_listing(walker, below, item.below);
            else
                st = walk_directory(walker, below);
            free(below);
        } else if (level > AT_AA && !item.directory && add_file(walker, directory, &item, &st)) {
            files++;
            bytes += item.size;
        } else if (level != AT_LOCATION ||
                   (!inventory_is_disk_name(item.name) && item.name[0] != '.' &&
                    strcmp(item.name, "lost+found") != 0)) {
            /* The top directory may also contain disks, hidden files and lost+found. Anything else
             * is a stray. */
            count_stray(walker, directory, item.name);
        }
    }

    walk->result->files += files;
    walk->result->bytes += bytes;
    progress_add(walk->progress, files);
    return st;
}

/* Warns if a directory on a WebDAV volume may contain a replica that is not listed. A long name may
 * be split just before its generation, and nginx hides a file whose name then begins with a dot.
 * Only its directory shows, which also remains after a deletion. */
static void warn_if_hidden(const struct walker *walker, const char *directory)
{
    const struct location *location = &walker->walk->locations[walker->location];
    char path[DIRECTORY_MAX + 32];
    struct key key;
    struct scan_file file;
    if (!strchr(directory, '-') ||
        inventory_volume(walker->walk->inventory, location->volume)->is_larder)
        return;

    (void)snprintf(path, sizeof path, "%s.%" PRId64, directory, INT64_MAX);
    if (!name_parse(path, strlen(path), &key, &file.generation, &file.naming, &file.label))
        output_error("%s may be hiding a replica in %s, because nginx lists no name that begins "
                     "with a dot. To include it, serve the volume with larder-volume and try again",
                     location->name, directory);
}

/* Lists one directory of the current location, and processes the listing. */
static enum status walk_directory(struct walker *walker, const char *directory)
{
    struct walk *walk = walker->walk;
    char why[VOLUME_WHY];
    char address[INVENTORY_LOCATION];
    struct listing *listing;
    enum status st = walk_status(walk);
    if (st)
        return st;

    inventory_address(walk->inventory, walk->locations[walker->location].name, address);
    unsigned extras = (strlen(directory) == AT_AA ? LIST_BELOW : 0) |
                      (walk->with_headers && directory[0] ? LIST_HEADERS : 0);
    st = volume_list(walker->fetcher, address, directory, extras, &listing, why);
    if (st == ST_NOT_FOUND && directory[0])
        return ST_OK;

    warn_if_hidden(walker, directory);
    if (st)
        st = report_failure(walker, st, why);
    else
        st = add_listing(walker, directory, listing);
    listing_free(listing);
    return st;
}

/* --- Tombstones and quarantined files --- */

/* Adds a tombstone to the scan. A duplicate after a retry is harmless, because it overwrites the
 * same entry. */
static enum status add_tombstone(void *arg, const struct key *key, uint64_t generation)
{
    const struct walker *walker = arg;
    return scan_add(walker->walk->scan, SCAN_TOMBSTONE, key, walker->location,
                    &(struct scan_file){.generation = generation});
}

/* Returns the last time at which a file with this path was quarantined, or 0 if that is unknown. */
static uint64_t last_quarantined(const struct json *list, const char *path)
{
    uint64_t last = 0;
    for (size_t i = 0; i < json_count(list); i++) {
        const struct json *item = json_item(list, i);
        const char *other = json_text(json_member(item, "path"));
        if (!other || strcmp(other, path) != 0)
            continue;
        uint64_t found = (uint64_t)json_int(json_member(item, "found"), 0);
        if (!found)
            return 0;
        last = found > last ? found : last;
    }
    return last;
}

/* Returns whether a version is under a compliance lock, so that nobody can have deleted it. */
static bool is_undeletable(const struct scan_file *file)
{
    struct object_lock lock;
    return file->naming == NAMING_VERSION && file->headers &&
           object_lock_read(&lock, file->headers) && lock.retention.mode == RETENTION_COMPLIANCE &&
           lock.retention.until_ms > loop_wall_ms();
}

/* Adds the quarantined files that are not obsolete to the scan. The original path of each file
 * gives its key and generation. */
static enum status add_quarantined(const struct walker *walker, const struct json *list)
{
    enum status st = ST_OK;
    for (size_t i = 0; i < json_count(list) && !st; i++) {
        const struct json *entry = json_item(list, i);
        const char *path = json_text(json_member(entry, "path"));
        char headers[SCAN_HEADERS_MAX + 1];
        struct key key;
        struct listing_item item;
        struct scan_file file = {};
        if (!path || json_bool(json_member(entry, "obsolete"), false))
            continue;
        st = name_parse(path, strlen(path), &key, &file.generation, &file.naming, &file.label);
        if (st) {
            st = st == ST_NOT_FOUND ? ST_OK : st;
            continue;
        }

        listing_item_of_quarantine(entry, &item);

        /* Describe the file as it was when it was intact (struct scan_file). */
        if (item.has_expected || naming_is_marker(file.naming))
            item.size = item.expected;
        describe_file(&file, &item, headers);
        file.is_needed = !file.is_draft && !key_is_sidecar(&key) && !key_is_settings(&key) &&
                         (json_bool(json_member(entry, "needed"), false) || is_undeletable(&file));
        if (key_is_sidecar(&key))
            file.modified = last_quarantined(list, path);

        st = scan_add(walker->walk->scan, SCAN_QUARANTINED, &key, walker->location, &file);
    }
    return st;
}

/* Adds the current location's tombstones and quarantined files to the scan. */
static enum status walk_metadata(struct walker *walker)
{
    const struct location *location = &walker->walk->locations[walker->location];
    const struct inventory_volume *volume =
        inventory_volume(walker->walk->inventory, location->volume);
    const char *disk = inventory_disk(walker->walk->inventory, location->volume, location->name);
    char why[VOLUME_WHY];
    SCOPED_JSON *quarantine = NULL;

    enum status st = tombstones_read(walker->fetcher, volume, disk, add_tombstone, walker, why);
    if (!st && volume->is_larder)
        st = volume_quarantine(walker->fetcher, volume->address, disk, &quarantine, why);
    (void)report_failure(walker, st, why);
    if (!st)
        st = add_quarantined(walker, json_member(quarantine, "quarantine"));
    return st;
}

/* --- Threads --- */

static void walker_end(void *state)
{
    struct walker *walker = state;
    http_fetcher_free(walker->fetcher);
    free(walker);
}

static void *walker_begin(void *arg)
{
    struct http_fetcher *fetcher = http_fetcher_new();
    if (!fetcher)
        return NULL;

    struct walker *walker = xmalloc(sizeof *walker);
    *walker = (struct walker){.walk = arg, .fetcher = fetcher};
    return walker;
}

/* Reads a location's tombstones, quarantine list and top directory, and collects its aa
 * directories. `item` is its element of walk->starts. */
static void find_starts(void *state, void *item)
{
    struct walker *walker = state;
    struct walk *walk = walker->walk;
    walker->location = (uint32_t)((struct starts *)item - walk->starts);
    if (!walk_status(walk))
        (void)fail(walk, walk_metadata(walker));
    (void)fail(walk, walk_directory(walker, ""));
}

/* Takes the next aa directory of the location that has the fewest threads. Of several, it chooses
 * the one that has come least far. Returns that location's directories, or NULL if none is left. */
static struct starts *take_start(struct walk *walk, char directory[AT_AA + 1])
{
    struct starts *best = NULL;

    SCOPED_LOCK(&walk->lock);
    for (struct starts *at = walk->starts; at < walk->starts + walk->location_count; at++)
        if (at->next < at->count && (!best || at->threads < best->threads ||
                                     (at->threads == best->threads && at->next < best->next)))
            best = at;

    if (best) {
        best->threads++;
        (void)snprintf(directory, AT_AA + 1, "%02x/", best->list[best->next++]);
    }
    return best;
}

/* Walks aa directories until none is left. Each counts as an equal share of the progress, because
 * the number of files is not known in advance. */
static void walk_starts(void *state, void *)
{
    struct walker *walker = state;
    struct walk *walk = walker->walk;
    char directory[AT_AA + 1];
    for (struct starts *starts; !walk_status(walk) && (starts = take_start(walk, directory));) {
        walker->location = (uint32_t)(starts - walk->starts);
        (void)fail(walk, walk_directory(walker, directory));
        progress_advance(walk->progress, 1.0 / (double)walk->start_count);

        SCOPED_LOCK(&walk->lock);
        starts->threads--;
    }
}

static enum status report_no_workers(void)
{
    output_error("could not start the threads for the scan; raise the limits with 'ulimit -n' and "
                 "'ulimit -u'");
    return ST_INTERNAL;
}

static enum status walk_locations(struct walk *walk, unsigned threads)
{
    const struct workers_callbacks finding = {walker_begin, find_starts, walker_end, walk};
    const struct workers_callbacks walking = {walker_begin, walk_starts, walker_end, walk};

    struct workers *workers = workers_new(threads, &finding);
    for (size_t i = 0; workers && i < walk->location_count; i++)
        workers_submit(workers, &walk->starts[i]);
    workers_finish(workers);
    if (!workers)
        return report_no_workers();

    /* The second pool gets one item per thread, and each takes directories until none is left. */
    for (size_t i = 0; i < walk->location_count; i++)
        walk->start_count += walk->starts[i].count;
    workers = workers_new(threads, &walking);
    for (unsigned i = 0; workers && i < threads; i++)
        workers_submit(workers, walk);
    workers_finish(workers);
    return workers ? walk_status(walk) : report_no_workers();
}

static unsigned default_threads(size_t locations)
{
    size_t threads = locations * THREADS_PER_LOCATION;
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur / DESCRIPTORS_PER_THREAD < threads)
        threads = (size_t)(files.rlim_cur / DESCRIPTORS_PER_THREAD);
    if (threads < THREADS_MIN)
        return THREADS_MIN;
    return threads < WALK_THREADS_MAX ? (unsigned)threads : WALK_THREADS_MAX;
}

/* Each listing is parsed into thousands of small blocks, which are then freed together. By default,
 * malloc() returns that memory to the kernel after every listing, and merges the small blocks only
 * much later, when they are no longer cached. That took a fifth of a rebuild's CPU time. */
static void keep_freed_memory(void)
{
    (void)mallopt(M_MXFAST, 0);
    (void)mallopt(M_TOP_PAD, 4 << 20);
    (void)mallopt(M_TRIM_THRESHOLD, 8 << 20);
}

enum status walk_run(const struct inventory *inventory, unsigned threads, bool with_headers,
                     struct scan *scan, struct walk_result *result)
{
    struct walk walk = {.inventory = inventory,
                        .scan = scan,
                        .with_headers = with_headers,
                        .progress = progress_new("scanning the volumes", "files", 0),
                        .lock = PTHREAD_MUTEX_INITIALIZER,
                        .result = result};
    walk.locations = inventory_locations(inventory, &walk.location_count);
    memset(result, 0, sizeof *result);

    keep_freed_memory();
    client_raise_fd_limit();
    walk.starts = xcalloc(walk.location_count + 1, sizeof *walk.starts);

    enum status st =
        walk_locations(&walk, threads ? threads : default_threads(walk.location_count));
    if (!st)
        st = scan_flush(scan);
    if (!st && result->unreadable > UNREADABLE_SHOWN)
        output_error("in total, %" PRIu64 " files cannot be read by their volumes",
                     result->unreadable);

    progress_free(walk.progress);
    free(walk.starts);
    return st;
}

void walk_result_free(struct walk_result *result)
{
    for (size_t i = 0; i < WALK_STRAYS_SHOWN; i++)
        free(result->stray[i]);
}
