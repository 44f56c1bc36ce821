/*
 * Scans the volumes' directories for files that no record refers to. See orphans.h.
 *
 * A branch is one of the directories 00/ to ff/ of a disk. The scan first lists the top directories
 * of the volumes and their disks, to find the branches. It then hands these out in the order of
 * their slices to the listers, of which there is one for each volume, up to LISTERS_MAX. A lister
 * traverses its branch depth-first, with a stack of the directories that remain to be listed.
 *
 * A listing is held in memory in full; it has up to 256 subdirectories or a few hundred files. Only
 * one listing is checked at a time. The listers reach the replicas of a key at about the same time,
 * and would otherwise compete for its lock.
 */
#include "master/repair/audit/orphans.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/table.h"
#include "common/format/network/scheme.h"
#include "common/format/objects/key.h"
#include "common/format/objects/name.h"
#include "common/format/objects/record.h"
#include "common/format/objects/version.h"
#include "common/http/client/http_client.h"
#include "common/http/conditions.h"
#include "common/protocol/features.h"
#include "common/protocol/headers.h"
#include "master/config.h"
#include "master/index/clock.h"
#include "master/index/index.h"
#include "master/repair/audit/superseded.h"
#include "master/repair/audit/unlisted.h"
#include "master/repair/locked_record.h"
#include "master/replicas/evidence.h"
#include "master/replicas/fanout.h"
#include "master/shards/map/shards.h"
#include "master/volumes/volumes.h"

enum {
    /* The maximum size of a listing in bytes. A longer one counts as failed. */
    LISTING_MAX = 64 * 1024 * 1024,
    LISTING_MS = 60000,
    FILE_MS = 10000, /* The timeout of a HEAD or DELETE. */
    LISTERS_MAX = 16,
    VISITOR_LISTERS = 4,       /* A visitor's listers all read from one volume. */
    BRANCH_LISTINGS = 1 + 256, /* The listings for a branch that has all its subdirectories. */
    /* No replica lies deeper. In minikeyvalue's naming (name.h), every second character of a key's
     * base64 can end a directory. */
    DEPTH_MAX = KEY_CAPACITY
};

struct branch {
    const char *volume;
    char disk[sizeof "/svXX"]; /* This is empty for the volume's top directory. */
    unsigned char slice;
};

/* A lister is WAITING while its request is in progress, and LISTED while the entries of the
 * response are being checked. An IDLE lister may still have directories on its stack. */
enum lister_state { LISTER_IDLE, LISTER_WAITING, LISTER_LISTED };

struct lister {
    struct orphans *orphans;
    enum lister_state state;
    struct branch branch; /* While the branches are being found, only its `volume` is set. */
    struct buf stack;     /* The directories that remain to be listed, as NUL-terminated paths. */
    struct buf path;      /* The current directory. */
    struct buf text;      /* The listing of the current directory, as it was received. */
    struct json *listing;
    size_t next; /* The index of the next entry in `listing`. */
};

/* One scan of all volumes. It runs on the worker's event loop, and frees itself when it ends. */
struct orphans {
    struct worker *worker;
    struct loop_timer *timer; /* Runs advance(). */
    bool stopped;             /* No further requests are started. */
    uint64_t allowance;       /* The number of listings that may still be started. */
    size_t volume;            /* The index of the next volume whose branches are to be found. */
    bool has_branches;        /* All branches have been found, and are sorted. */
    struct branch *branches;
    size_t branch_count, branch_capacity, next_branch;
    struct lister listers[LISTERS_MAX];
    size_t lister_count;
    uint64_t began_ms; /* The Unix time, which names the directory of the files set aside. */
    bool checking;     /* A request for the current file is in progress. */
    /* The next six members describe the current file. */
    struct locked_record file;
    struct locked_record version; /* The file's version key, which may have the record instead. */
    struct replica_file found;
    bool may_remove; /* The result of may_be_orphan(). */
    struct unlisted unlisted;
    uint64_t asked; /* The files of the key's current version that were sent a HEAD. */
    struct orphans_visitor visitor; /* Its `volume` is NULL in a search for orphans. */
    struct orphans_progress counts; /* Its `slice` is the one at which the scan started. */
    void (*ended)(void *arg);
    void *arg;
};

static void check_listings(struct orphans *orphans);

/* --- files --- */

/* Returns the length of the "/svXX" at the start of a path, or 0 if there is none. */
static size_t disk_length(const char *path)
{
    return strncmp(path, "/sv", 3) == 0 ? 1 + strcspn(path + 1, "/") : 0;
}

/* Parses the path of a file in the current directory, such as "/sv01/aa/bb/NAME", into its replica
 * location, key, generation, naming and label. Returns false if the file belongs to no key. */
static bool find_key(const struct lister *lister, const char *file)
{
    struct orphans *orphans = lister->orphans;
    SCOPED_BUF path = {};
    buf_addf(&path, "%s%s", buf_text(&lister->path), file);
    const char *below = buf_text(&path);
    size_t sub = disk_length(below);

    enum status st =
        name_parse(below + sub, path.len - sub, &orphans->file.key, &orphans->found.generation,
                   &orphans->found.naming, &orphans->found.label);
    orphans->counts.skipped += st && st != ST_NOT_FOUND;

    (void)snprintf(orphans->found.location, sizeof orphans->found.location, "%s%.*s",
                   lister->branch.volume, (int)sub, below);
    return st == ST_OK;
}

/*
 * Returns true if a master of this store wrote the file and the file is older than --orphan-after.
 *
 * These files never count as orphans:
 *
 * - Files without a creation time, because no master wrote them.
 * - Files that were written without an epoch. The listing marks them as "loose".
 * - Files on a WebDAV volume, which cannot report who wrote them.
 * - Files created before index_owning_ms(), because they may belong to another store that used the
 *   same volume, or to the lost side of a takeover.
 * - In a store with shards, files created before shards_since_ms(). That time serves the same
 *   purpose as index_owning_ms(), but all shards share it.
 * - All files, while keys are moving between shards.
 */
static bool may_be_orphan(const struct orphans *orphans, const struct json *entry)
{
    const struct master *master = orphans->worker->master;
    uint64_t created = (uint64_t)json_int(json_member(entry, "created"), 0);
    return created && !json_bool(json_member(entry, "loose"), false) &&
           volumes_kind(master->volumes, orphans->found.location) == VOLUME_LARDER &&
           created >= index_owning_ms(master->index) &&
           created >= shards_since_ms(master->shards) &&
           created + master->config->orphan_after_ms <= clock_earliest_ms(master);
}

/* Locks a key. Returns true only if its record could be read and does not need the current file. */
static bool lock_if_unneeded(const struct orphans *orphans, struct locked_record *entry)
{
    if (locked_record_open(entry) != ST_OK)
        return false;
    return !surplus_applies(&entry->rec, orphans->found.generation) &&
           !unlisted_is_known(&entry->rec, &orphans->found);
}

/* Locks both keys that can refer to the current file, because a write or a repair in progress may
 * be about to add the file to a record. Returns true if neither needs it. */
static bool lock_orphan(struct orphans *orphans)
{
    const struct key *key = &orphans->file.key;
    if (!lock_if_unneeded(orphans, &orphans->file))
        return false;

    if (key_is_internal(key->bytes, key->len) ||
        !index_may_have_history(orphans->worker->master->index, key))
        return true;

    struct version_id id = version_id_of(orphans->found.generation, orphans->found.naming);
    if (version_key(&orphans->version.key, key, id) != ST_OK)
        return false;
    return lock_if_unneeded(orphans, &orphans->version);
}

static void unlock_file(struct orphans *orphans)
{
    locked_record_close(&orphans->version);
    locked_record_close(&orphans->file);
}

/* Continues with the next file after a request. The response to a DELETE is ignored, because the
 * next scan finds the file again if it still exists. */
static void file_done(void *arg, const struct fanout_response *, size_t)
{
    struct orphans *orphans = arg;
    unlock_file(orphans);
    orphans_continue(orphans);
}

void orphans_continue(struct orphans *orphans)
{
    orphans->checking = false;
    check_listings(orphans);
}

/* Starts a DELETE of the current file. `header` may be NULL. The key is logged, because the file
 * may be the last trace of an upload. */
static void start_delete(struct orphans *orphans, const char *event, const char *header)
{
    const struct fanout_item item = {.location = orphans->found.location,
                                     .generation = orphans->found.generation,
                                     .naming = orphans->found.naming,
                                     .label = orphans->found.label,
                                     .header = header};
    fanout_start(orphans->worker, "audit", "DELETE", &orphans->file.key, &item, 1, FILE_MS,
                 file_done, orphans);

    orphans->counts.orphans++;
    SCOPED_BUF key = {};
    key_encode(&key, orphans->file.key.bytes, orphans->file.key.len);
    log_event(LOG_WARN, "audit", "event=%s place=%s generation=%" PRIu64 " key=%s", event,
              orphans->found.location, orphans->found.generation, buf_text(&key));
}

/* Returns true if a request to set the current file aside was started. A volume server without
 * that feature would delete the file, so it is not asked. */
static bool start_set_aside(struct orphans *orphans)
{
    if (!volumes_support(orphans->worker->master->volumes, orphans->found.location,
                         FEATURE_SET_ASIDE))
        return false;

    char header[64];
    (void)snprintf(header, sizeof header, HEADER_SET_ASIDE ": %" PRIu64, orphans->began_ms);
    start_delete(orphans, "set-aside", header);
    return true;
}

/* Sets the orphan aside if the volumes have confirmed the current version of its key. */
static void current_checked(void *arg, const struct fanout_response *response, size_t)
{
    struct orphans *orphans = arg;
    bool has_started = false;

    if (!orphans->stopped &&
        superseded_confirms_current(&orphans->file.rec, orphans->asked, response))
        has_started = start_set_aside(orphans);
    if (!has_started)
        file_done(orphans, NULL, 0);
}

/* Sets a locked orphan aside, once the volumes have confirmed any current version of its key. In a
 * copy of a running store, that version may be missing, and the orphan is then the object's only
 * file. Returns true if a request was started. */
static bool remove_orphan(struct orphans *orphans)
{
    struct worker *worker = orphans->worker;
    const struct record *rec = &orphans->file.rec;
    if (rec->state != KEY_LIVE && rec->state != KEY_UNLINKED)
        return start_set_aside(orphans);

    orphans->asked = evidence_files_on(worker->master->volumes, rec, volume_readable);
    if (!orphans->asked)
        return false;
    evidence_ask(worker, "audit", "HEAD", &orphans->file.key, rec, orphans->asked, FILE_MS,
                 current_checked, orphans);
    return true;
}

/* Deletes an unlisted file if the removal rule allows that, and may_be_orphan() was true. */
static void unlisted_checked(void *arg, enum unlisted_result result)
{
    struct orphans *orphans = arg;
    orphans->counts.skipped += result == UNLISTED_FAILED;

    if (result == UNLISTED_REMOVABLE && orphans->may_remove && !orphans->stopped)
        start_delete(orphans, "orphan", NULL);
    else
        file_done(orphans, NULL, 0);
}

static void superseded_removed(void *arg, enum status st)
{
    struct orphans *orphans = arg;
    orphans->counts.orphans += st == ST_OK;
    file_done(orphans, NULL, 0);
}

/* Starts to remove the current file if a later write has replaced it (superseded.h), and returns
 * true if work was started. A file stays if it has no creation time, or if it was written without
 * an epoch. */
static bool remove_if_superseded(struct orphans *orphans, const struct json *entry)
{
    uint64_t created = (uint64_t)json_int(json_member(entry, "created"), 0);
    const char *mtime = json_text(json_member(entry, "mtime"));
    time_t seconds = 0;
    if (!mtime || !date_parse(mtime, &seconds))
        return false;

    if (!created || json_bool(json_member(entry, "loose"), false))
        return false;

    uint64_t modified = (uint64_t)seconds * 1000;
    uint64_t written_ms = created > modified ? created : modified;
    return superseded_remove(orphans->worker, &orphans->file.key, &orphans->found, written_ms,
                             superseded_removed, orphans) == ST_OK;
}

/* Removes the current file unless a record needs it. Returns true if work was started, in which
 * case file_done() unlocks the key later.
 *
 * unlisted.h handles a file of a version that still exists, whatever its age, because the object
 * may need it. Any other file is deleted if it is superseded, and is otherwise set aside if
 * may_be_orphan() allows that. */
static bool check_file(struct orphans *orphans, const struct json *entry)
{
    /* A scan takes hours, so the volume may have been replaced or removed since it was listed. */
    if (!volume_erasable(volumes_state(orphans->worker->master->volumes, orphans->found.location)))
        return false;

    orphans->may_remove = may_be_orphan(orphans, entry);
    enum unlisted_case found = unlisted_start(&orphans->unlisted);
    if (found != UNLISTED_NO_VERSION)
        return found == UNLISTED_STARTED;

    bool has_started = remove_if_superseded(orphans, entry);
    if (has_started || !orphans->may_remove)
        return has_started;

    if (lock_orphan(orphans))
        has_started = remove_orphan(orphans);
    if (!has_started)
        unlock_file(orphans);
    return has_started;
}

/* --- directories --- */

/* Records that a directory was skipped. The scan continues, but does not count as complete. */
static void log_skipped(const struct lister *lister, const char *why)
{
    SCOPED_BUF path = {};
    key_encode(&path, buf_text(&lister->path), lister->path.len);
    lister->orphans->counts.skipped++;
    log_event(LOG_WARN, "audit", "event=skipped volume=%s directory=%s error=\"%s\"",
              lister->branch.volume, buf_text(&path), why);
}

/* Adds a branch of the disk whose top directory has been listed, unless its slice is finished. */
static void add_branch(const struct lister *lister, unsigned long slice)
{
    struct orphans *orphans = lister->orphans;
    if (slice < orphans->counts.slice)
        return;

    orphans->branches = grow_list(orphans->branches, orphans->branch_count,
                                  &orphans->branch_capacity, sizeof *orphans->branches);
    struct branch *branch = &orphans->branches[orphans->branch_count++];
    *branch = (struct branch){.volume = lister->branch.volume, .slice = (unsigned char)slice};
    (void)snprintf(branch->disk, sizeof branch->disk, "%.*s", (int)lister->path.len - 1,
                   buf_text(&lister->path));
}

/* Notes a subdirectory of the current directory. Paths are stored without URL encoding, and end in
 * '/' so that a name can be appended. Of the top directories, only disks and branches matter.
 * Others, such as lost+found, hold no replicas. */
static void add_directory(struct lister *lister, const char *directory)
{
    const char *path = buf_text(&lister->path);
    size_t depth = 0;
    for (const char *at = path; *at; at++)
        depth += *at == '/';

    bool is_disk =
        depth == 1 && strncmp(directory, "sv", 2) == 0 && strlen(directory) == strlen("svXX");
    bool is_branch = strlen(directory) == 2 && strspn(directory, "0123456789abcdef") == 2;
    bool descends = lister->orphans->has_branches ? depth < DEPTH_MAX : is_disk;
    if (descends)
        buf_addf(&lister->stack, "%s%s/%c", path, directory, 0);
    else if (!lister->orphans->has_branches && is_branch)
        add_branch(lister, strtoul(directory, NULL, 16));
}

/* Handles one entry of a listing. Returns true if a request was started. */
static bool visit_entry(struct lister *lister, const struct json *entry)
{
    struct orphans *orphans = lister->orphans;
    const char *name = json_text(json_member(entry, "name"));
    const char *type = json_text(json_member(entry, "type"));
    if (!name || !type || strchr(name, '/'))
        return false;

    if (strcmp(type, "directory") == 0) {
        add_directory(lister, name);
        return false;
    }

    if (!find_key(lister, name) ||
        !shards_is_here(orphans->worker->master->shards, &orphans->file.key))
        return false;
    orphans->counts.files++;
    if (orphans->visitor.volume)
        return orphans->visitor.file(orphans->arg, &orphans->file.key, &orphans->found, entry);
    return check_file(orphans, entry);
}

/* Goes through the listings that have arrived. Orphans are rare, so they are removed one at a time,
 * and file_done() calls this function again after each. */
static void check_listings(struct orphans *orphans)
{
    loop_timer_set(orphans->timer, 0);
    for (size_t i = 0; i < orphans->lister_count && !orphans->checking; i++) {
        struct lister *lister = &orphans->listers[i];
        if (lister->state != LISTER_LISTED || orphans->stopped)
            continue;

        while (!orphans->checking && lister->next < json_count(lister->listing))
            orphans->checking = visit_entry(lister, json_item(lister->listing, lister->next++));
        if (orphans->checking)
            return;

        json_free(lister->listing);
        lister->listing = NULL;
        lister->state = LISTER_IDLE;
    }
}

/* Returns false if the current directory is on a WebDAV volume, which need not support listings, or
 * on a disk that is known to be offline. A visitor can do without a disk only if that was given
 * up. */
static bool should_be_listable(const struct lister *lister)
{
    struct volumes *volumes = lister->orphans->worker->master->volumes;
    const char *path = buf_text(&lister->path);
    char location[sizeof lister->orphans->found.location];
    (void)snprintf(location, sizeof location, "%s%.*s", lister->branch.volume,
                   (int)disk_length(path), path);
    if (lister->orphans->visitor.volume)
        return !volumes_is_removed(volumes, location);
    return volumes_kind(volumes, location) == VOLUME_LARDER &&
           volume_readable(volumes_state(volumes, location));
}

/* Passes a disk to the visitor, if there is one. Before the branches are known, only the top
 * directories of disks are listed. */
static void report_disk(const struct lister *lister)
{
    struct orphans *orphans = lister->orphans;
    if (!orphans->visitor.volume || orphans->has_branches || !lister->listing)
        return;

    char disk[sizeof lister->branch.disk];
    (void)snprintf(disk, sizeof disk, "%.*s", (int)lister->path.len - 1, buf_text(&lister->path));
    orphans->visitor.disk(orphans->arg, disk);
}

/* Parses a listing, and has its entries checked. A directory that could not be listed counts as
 * skipped, except after a 404, which means that it has disappeared. */
static void listing_arrived(void *arg, struct http_call *call, enum status st)
{
    struct lister *lister = arg;
    int status = st ? 0 : http_call_status(call);
    if (status == 200)
        lister->listing = json_parse_names(buf_text(&lister->text), lister->text.len, NULL);

    if (!lister->listing && status != 404 && should_be_listable(lister))
        log_skipped(lister, status ? "the volume could not list it; see the volume's log"
                                   : "its listing did not arrive, or is too long");

    report_disk(lister);
    lister->next = 0;
    lister->state = LISTER_LISTED;
    check_listings(lister->orphans);
}

/* Returns false to abort the request if the listing is too long, so that it cannot exhaust
 * memory. */
static bool listing_data(void *arg, const char *data, size_t len)
{
    struct lister *lister = arg;
    if (lister->text.len + len > LISTING_MAX)
        return false;
    buf_add(&lister->text, data, len);
    return true;
}

/* Requests the listing of the current directory. "?meta" adds the creation time of each file.
 * A volume server of release 1.8.0 may refuse a listing without "fragments" and "client-keys". */
static void list_directory(struct lister *lister)
{
    static const char *const headers[] = {HEADER_INTERNAL ": 1", NULL};
    struct orphans *orphans = lister->orphans;
    struct worker *worker = orphans->worker;
    SCOPED_BUF url = {};
    buf_adds(&url, url_scheme());
    volumes_add_address(worker->master->volumes, lister->branch.volume, &url);
    key_encode(&url, buf_text(&lister->path), lister->path.len);
    buf_adds(&url, "?meta&unsorted&fragments&client-keys");

    buf_clear(&lister->text);
    const struct http_call_spec spec = {
        .method = "GET",
        .url = buf_text(&url),
        .headers = headers,
        .write = listing_data,
        .done = listing_arrived,
        .arg = lister,
        .timeout_ms = LISTING_MS,
    };

    orphans->allowance--;
    http_call_start(worker->client, &spec);
    lister->state = LISTER_WAITING;
}

/* Lists the directory at the top of the lister's stack. */
static void continue_branch(struct lister *lister)
{
    struct buf *stack = &lister->stack;
    const char *end = memrchr(stack->data, 0, stack->len - 1);
    size_t at = end ? (size_t)(end + 1 - stack->data) : 0;

    buf_clear(&lister->path);
    buf_adds(&lister->path, stack->data + at);
    buf_truncate(stack, at);
    list_directory(lister);
}

/* Lists the next branch, or the top of the next volume if the branches are still being found. It is
 * skipped if its volume is not available. */
static void begin_branch(struct lister *lister)
{
    struct orphans *orphans = lister->orphans;
    struct volumes *volumes = orphans->worker->master->volumes;
    buf_clear(&lister->path);
    if (orphans->has_branches) {
        lister->branch = orphans->branches[orphans->next_branch++];
        buf_addf(&lister->path, "%s/%02x/", lister->branch.disk, lister->branch.slice);
    } else {
        const char *only = orphans->visitor.volume;
        lister->branch.volume = only ? only : volumes_name(volumes, orphans->volume);
        orphans->volume++;
        buf_adds(&lister->path, "/");
    }

    if (volume_erasable(volumes_state(volumes, lister->branch.volume)))
        list_directory(lister);
    else if (orphans->visitor.volume)
        orphans->counts.skipped++;
}

/* --- the scan --- */

/* Returns true if the lister has finished its branch, and can take another. */
static bool is_free(const struct lister *lister)
{
    return lister->state == LISTER_IDLE && !lister->stack.len;
}

static bool has_more_branches(const struct orphans *orphans)
{
    if (orphans->has_branches)
        return orphans->next_branch < orphans->branch_count;
    if (orphans->visitor.volume)
        return !orphans->volume;
    return orphans->volume < volumes_count(orphans->worker->master->volumes);
}

/* Orders branches by slice, disk and volume, so that branches that follow each other are on
 * different volumes if possible. */
static int compare_branches(const void *a, const void *b)
{
    const struct branch *x = a, *y = b;
    int order = x->slice != y->slice ? x->slice - y->slice : strcmp(x->disk, y->disk);
    return order ? order : strcmp(x->volume, y->volume);
}

/* Ends the search for branches, and prepares the listers for scanning them. A resumed scan has only
 * the branches of the remaining slices, so its number of listings is scaled up to all slices. */
static void sort_branches(struct orphans *orphans)
{
    orphans->has_branches = true;
    if (!orphans->branch_count)
        return;

    qsort(orphans->branches, orphans->branch_count, sizeof *orphans->branches, compare_branches);
    orphans->lister_count = orphans->volume < LISTERS_MAX ? orphans->volume : LISTERS_MAX;
    if (orphans->visitor.volume)
        orphans->lister_count = VISITOR_LISTERS;
    orphans->counts.listings = orphans->branch_count * BRANCH_LISTINGS * ORPHANS_SLICES /
                               (ORPHANS_SLICES - orphans->counts.slice);
}

/* Starts as many listings as are allowed. Branches that have been begun come first. */
static void start_listings(struct orphans *orphans)
{
    struct lister *listers = orphans->listers;
    for (size_t i = 0; i < orphans->lister_count; i++)
        if (orphans->allowance && listers[i].state == LISTER_IDLE && listers[i].stack.len)
            continue_branch(&listers[i]);
    for (size_t i = 0; i < orphans->lister_count; i++)
        while (orphans->allowance && is_free(&listers[i]) && has_more_branches(orphans))
            begin_branch(&listers[i]);
}

/* Returns true if the scan cannot end yet. Once it is stopped, only requests in progress count. */
static bool has_work(const struct orphans *orphans)
{
    for (size_t i = 0; i < orphans->lister_count; i++) {
        const struct lister *lister = &orphans->listers[i];
        if (orphans->stopped ? lister->state == LISTER_WAITING : !is_free(lister))
            return true;
    }
    return orphans->stopped ? orphans->checking : has_more_branches(orphans);
}

static void end_scan(struct orphans *orphans)
{
    orphans->ended(orphans->arg);

    for (size_t i = 0; i < LISTERS_MAX; i++) {
        buf_free(&orphans->listers[i].stack);
        buf_free(&orphans->listers[i].path);
        buf_free(&orphans->listers[i].text);
        json_free(orphans->listers[i].listing);
    }
    loop_timer_free(orphans->timer);
    free(orphans->branches);
    free(orphans);
}

/* Starts listings, or ends the scan. It always runs from the timer, so the call stack does not grow
 * with the number of directories. */
static void advance(void *arg)
{
    struct orphans *orphans = arg;
    if (!orphans->stopped) {
        start_listings(orphans);
        if (!orphans->has_branches && !has_work(orphans)) {
            sort_branches(orphans);
            start_listings(orphans);
        }
    }

    if (!has_work(orphans))
        end_scan(orphans);
}

struct orphans *orphans_start(struct worker *worker, uint64_t slice, void (*ended)(void *arg),
                              void *arg)
{
    struct orphans *orphans = xcalloc(1, sizeof *orphans);
    orphans->timer = loop_timer_new(worker->loop, advance, orphans);
    orphans->worker = orphans->file.worker = orphans->version.worker = worker;
    for (size_t i = 0; i < LISTERS_MAX; i++)
        orphans->listers[i].orphans = orphans;
    orphans->unlisted = (struct unlisted){
        .entry = &orphans->file, .file = &orphans->found, .done = unlisted_checked, .arg = orphans};
    orphans->lister_count = 1;
    orphans->began_ms = loop_wall_ms();
    orphans->counts.slice = slice;
    orphans->ended = ended;
    orphans->arg = arg;
    return orphans;
}

struct orphans *orphans_visit(struct worker *worker, const struct orphans_visitor *visitor,
                              void (*ended)(void *arg), void *arg)
{
    struct orphans *orphans = orphans_start(worker, 0, ended, arg);
    orphans->visitor = *visitor;
    orphans_allow(orphans, UINT64_MAX);
    return orphans;
}

void orphans_allow(struct orphans *orphans, uint64_t listings)
{
    orphans->allowance = listings;
    loop_timer_set(orphans->timer, 0);
}

struct orphans_progress orphans_progress(const struct orphans *orphans)
{
    struct orphans_progress progress = orphans->counts;
    if (!orphans->has_branches)
        return progress;

    progress.slice =
        has_more_branches(orphans) ? orphans->branches[orphans->next_branch].slice : ORPHANS_SLICES;
    for (size_t i = 0; i < orphans->lister_count; i++)
        if (!is_free(&orphans->listers[i]) && orphans->listers[i].branch.slice < progress.slice)
            progress.slice = orphans->listers[i].branch.slice;
    return progress;
}

/* A request in progress is not cancelled. The scan ends when it completes or times out. */
void orphans_stop(struct orphans *orphans)
{
    orphans->stopped = true;
    loop_timer_set(orphans->timer, 0);
}
