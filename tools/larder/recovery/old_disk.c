/*
 * Compares replaced disks with the store; see old_disk.h. The files that the store lacks go into a
 * second scan, which groups them by version, so that overwritten ones can be left out.
 */
#include "tools/larder/recovery/old_disk.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/format/objects/guard_keys.h"
#include "common/format/objects/stored_headers.h"
#include "common/format/placement/placement.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/features.h"
#include "tools/larder/api/info.h"
#include "tools/larder/recovery/examine.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/old_attributes.h"
#include "tools/larder/recovery/old_quarantine.h"
#include "tools/larder/recovery/old_settings.h"
#include "tools/larder/recovery/old_sidecar.h"
#include "tools/larder/recovery/recover/known_files.h"
#include "tools/larder/recovery/recover/recovered_file.h"
#include "tools/larder/recovery/response.h"
#include "tools/larder/recovery/scan.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { LOCATIONS_MAX = 4096 };

struct comparison {
    const struct old_disk_hooks *hooks;
    const struct inventory *inventory;
    struct client *client;
    struct http_fetcher *fetcher;
    struct scan_reader *store; /* Reads the scan of the store's volumes. */
    struct stored_settings *settings;
    struct scan_group group; /* The result of the latest lookup, normally in `store`. */
    struct scan *unknown;    /* The old files that the store lacks. */
    struct location locations[LOCATIONS_MAX]; /* The directories that contain "aa/bb/NAME". */
    uint32_t location_count;
    const char *span_location;    /* The location to which `span` belongs. */
    struct known_files_span span; /* The cached result of known_files_find(). */
    size_t dir_len;     /* The length of the current argument, without trailing slashes. */
    bool has_objects;   /* Whether that directory has any. */
    bool has_volume;    /* Whether that directory has a volume that is not running. */
    bool is_incomplete; /* Whether some path could not be compared. */
};

/* Reports a path that cannot be compared, and marks the comparison as incomplete. Returns ST_OK,
 * because the rest of a failing disk is still worth comparing. */
static enum status skip(struct comparison *comparison, const char *path, const char *why)
{
    output_error("cannot compare '%s': %s. Keep the disk, because it may have objects that the "
                 "store lacks",
                 path, why);
    comparison->is_incomplete = true;
    return ST_OK;
}

/* --- One file --- */

/*
 * Returns true if `a` was written before `b`. The generations normally decide. If either is 0, the
 * times decide, because a key that was removed completely starts again at that generation.
 *
 * Times within the same second count as equal, because a listing may be no more precise. The
 * exception is two files of generation 0 with different MD5s, which are clearly different objects.
 */
static bool is_older(const struct scan_file *a, const struct scan_file *b)
{
    const char *a_md5 = scan_object_md5(a), *b_md5 = scan_object_md5(b);
    if (!a->generation && !b->generation && *a_md5 && *b_md5 && strcmp(a_md5, b_md5) != 0)
        return a->modified < b->modified;
    if ((a->generation && b->generation) || a->modified / 1000 == b->modified / 1000)
        return a->generation < b->generation;
    return a->modified < b->modified;
}

const struct scan_file *old_disk_newest(const struct scan_list *files)
{
    const struct scan_file *newest = files->items;
    for (size_t i = 1; i < files->count; i++)
        if (is_older(newest, &files->items[i]))
            newest = &files->items[i];
    return newest;
}

/* Returns true if the store has a visible object with a file that is at least as new as `old`.
 * Garbage does not count, because the master is about to remove it. */
static bool is_known(const struct scan_group *store, const struct scan_file *old)
{
    for (size_t i = 0; i < store->files.count && info_is_visible(&store->record); i++) {
        const struct scan_file *file = &store->files.items[i];
        /* A quarantined file is compared by its MD5 too, because whatever has corrupted it may have
         * changed its time. */
        bool is_intact_twin = old->is_in_old_quarantine && file->generation == old->generation &&
                              *scan_object_md5(old) &&
                              !strcmp(scan_object_md5(file), scan_object_md5(old));
        if (file->generation <= store->record.generation &&
            (is_intact_twin || !is_older(file, old)))
            return true;
    }
    return false;
}

/* Reads a replica that has no MD5 attribute, and returns true if its content has this MD5. */
static bool has_content(const struct key *home, const struct scan_file *old, const char *md5)
{
    int dir = open(old->location, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0)
        return false;

    struct recovered_file file = RECOVERED_FILE_INIT;
    bool matches = false;
    if (name_path(&file.path, home, old->generation, old->naming, old->label) == ST_OK)
        matches = recovered_file_read(&file, dir) == 0 && !strcmp(file.md5, md5);

    recovered_file_close(&file);
    (void)close(dir);
    return matches;
}

/*
 * Returns true if the store's object has other content than a file for which is_known() is true.
 * That need not be a deliberate overwrite. If the index had lost the old object, a client may have
 * found the key missing, and created it again.
 */
static bool is_displaced(const struct scan_group *store, const struct scan_file *old)
{
    const struct record *record = &store->record;
    if (!key_is_client_object(&store->key) || naming_is_marker(old->naming))
        return false;
    if (record->md5[0] && *scan_object_md5(old))
        return strcmp(record->md5, scan_object_md5(old)) != 0;

    /* Look for a file from the same write. Only generation 0 is used more than once. An object that
     * never gets an MD5 was not uploaded to larder, and its replicas may differ in their times. */
    bool is_only_write = old->generation || (!record->md5[0] && !record->md5_pending);
    for (size_t i = 0; i < store->files.count; i++) {
        const struct scan_file *file = &store->files.items[i];
        if (file->generation != old->generation || file->generation != record->generation)
            continue;

        bool has_same_size =
            file->size == old->size || scan_object_size(file) == scan_object_size(old);
        if (has_same_size && (is_only_write || file->modified == old->modified))
            return false;
    }
    return !record->md5[0] || !has_content(&store->key, old, record->md5);
}

/* Returns true if `ours`, the header lines in the store, lack a header that the old file has in
 * `theirs`. Only names are compared. The checksum is ignored, because replicas need not agree on
 * it. */
static bool lacks_header(const char *ours, const char *theirs)
{
    for (const char *end; (end = strchr(theirs, '\n')); theirs = end + 1) {
        bool is_checksum = !strncmp(theirs, STORED_CHECKSUM, strlen(STORED_CHECKSUM));
        if (!is_checksum && !memmem(ours, strlen(ours), theirs, strcspn(theirs, " \n")))
            return true;
    }
    return false;
}

struct header_search {
    const struct scan_file *old;
    bool are_safe; /* Whether the old file's headers are not needed. */
};

/* Sets `are_safe` if this file of the store has all the old file's headers, or belongs to a later
 * object. */
static void search_headers(void *arg, const struct scan_file *file)
{
    struct header_search *search = arg;
    const char *md5 = scan_object_md5(file), *old_md5 = scan_object_md5(search->old);
    bool is_successor = *md5 && *old_md5 && strcmp(md5, old_md5) != 0;
    const char *ours = file->headers ? file->headers : "", *theirs = search->old->headers;
    bool has_all = !lacks_header(ours, theirs) && !old_sidecar_lacks_access(ours, theirs);
    if (is_successor || has_all)
        search->are_safe = true;
}

/* Finds out whether the old file of a known object is still needed for its headers. It is, if the
 * store's disks were copied without their attributes, or if someone has uploaded the bare file. */
static enum status compare_headers(struct comparison *comparison, const struct scan_file *old,
                                   bool *is_needed)
{
    const struct scan_group *store = &comparison->group;
    struct header_search search = {.old = old};
    bool is_same_version = key_is_client_object(&store->key) && !naming_is_marker(old->naming) &&
                           old->generation == store->record.generation;
    if (!old->headers[0] || !is_same_version)
        return ST_OK;

    /* If both naming schemes give the same path, a decoded record has minikeyvalue's scheme, but a
     * scan has larder's. */
    struct record listed = store->record;
    if (listed.naming == NAMING_MKV && name_is_same_in_both(&store->key))
        listed.naming = NAMING_LARDER;
    enum status st =
        scan_each_replica(comparison->store, &store->key, &listed, search_headers, &search);
    *is_needed = !search.are_safe;
    return st;
}

/* Makes the first `len` bytes of `path` the last of `locations`, unless they are already. That is
 * the location of the file that compare_object() gets next. */
static enum status enter_location(struct comparison *comparison, const char *path, size_t len)
{
    struct location location = {};
    uint32_t count = comparison->location_count;
    (void)snprintf(location.name, sizeof location.name, "%.*s", (int)len, path);
    if (len > VOLUME_NAME_MAX || count == LOCATIONS_MAX) {
        output_error("cannot compare %s, because the limit is %d disks, with paths of %d bytes. "
                     "Give fewer or shorter directories",
                     location.name, LOCATIONS_MAX - 1, VOLUME_NAME_MAX);
        return ST_BAD_REQUEST;
    }

    if (!count || strcmp(comparison->locations[count - 1].name, location.name) != 0)
        comparison->locations[comparison->location_count++] = location;
    return ST_OK;
}

/* Returns true if today's index has certainly known the file (known_files.h). Any difference from
 * the store was then made by a client, and is no loss. The span of the last location is cached. */
static bool index_has_known(struct comparison *comparison, const struct scan_file *file)
{
    if (!file->created)
        return false;
    if (comparison->span_location != file->location) {
        comparison->span_location = file->location;
        comparison->span = known_files_find(comparison->client, file->location);
    }
    return known_files_include(comparison->span, file);
}

/* Adds a file of the last location to `unknown` if the store lacks its object, or some of its
 * headers or properties. */
static enum status compare_object(struct comparison *comparison, const struct key *key,
                                  struct scan_file *file)
{
    const struct old_disk_hooks *hooks = comparison->hooks;
    struct key space;
    const struct key *home = scan_home_key(&space, key, file->generation, file->naming);
    enum status st = scan_lookup(comparison->store, home, &comparison->group);
    if (st)
        return st;

    uint32_t location = comparison->location_count - 1;
    file->location = comparison->locations[location].name;
    bool is_absent = !is_known(&comparison->group, file), is_needed = is_absent;
    if (key_is_settings(home) && !(hooks && hooks->take))
        is_needed = true; /* report_settings() decides, once the newest file is known. */
    else if (!is_absent && key_is_sidecar(home))
        is_needed = old_sidecar_is_needed(comparison->fetcher, comparison->inventory,
                                          &comparison->group, file);
    else if (!is_absent && is_displaced(&comparison->group, file))
        is_needed = true;
    else if (!is_absent)
        st = compare_headers(comparison, file, &is_needed);
    if (st || !is_needed)
        return st;

    /*
     * If the index has known the file, a client has changed or deleted the object since. Without
     * hooks, changed objects are left out, but absent ones are still reported.
     */
    if (index_has_known(comparison, file)) {
        bool is_obsolete =
            hooks ? hooks->is_obsolete(hooks->arg, home, file, is_absent) : !is_absent;
        if (is_obsolete)
            return ST_OK;
    }
    return scan_add(comparison->unknown, SCAN_FILE, key, location, file);
}

/* Handles a file whose path names no object. A file in lost+found may still be one. */
static enum status note_stray(struct comparison *comparison, const char *path)
{
    if (strstr(path, "/lost+found/"))
        return skip(comparison, path, "fsck could not recover its name");
    if (comparison->hooks)
        comparison->hooks->stray(comparison->hooks->arg, path);
    return ST_OK;
}

static struct scan_file file_of(const FTSENT *entry)
{
    const struct timespec time = entry->fts_statp->st_mtim;
    return (struct scan_file){.size = (uint64_t)entry->fts_statp->st_size,
                              .modified =
                                  (uint64_t)time.tv_sec * 1000 + (uint64_t)time.tv_nsec / 1000000};
}

/* Compares a corrupt file as if it were at its former path. It may be all that is left of an object
 * or a lock. */
static enum status compare_quarantined(struct comparison *comparison, const FTSENT *entry)
{
    SCOPED_BUF disk = {}, former = {}, headers = {};
    buf_add(&disk, entry->fts_path, entry->fts_parent->fts_pathlen - strlen(OLD_QUARANTINE));
    if (!old_quarantine_identify(buf_text(&disk), entry->fts_name, &former))
        return ST_OK;

    struct key key;
    struct scan_file file = file_of(entry);
    if (name_parse(buf_text(&former), former.len, &key, &file.generation, &file.naming,
                   &file.label))
        return skip(comparison, entry->fts_path, "no readable note beside it names its object");
    file.is_in_old_quarantine = true;
    old_attributes_read(entry->fts_path, &file, &headers);

    comparison->has_objects = true;
    enum status st = enter_location(comparison, buf_text(&disk), disk.len);
    if (st)
        return st;
    return compare_object(comparison, &key, &file);
}

/* Compares one file with the store. To find its key, it tries each tail of the file's path as
 * "/aa/bb/NAME". */
static enum status compare_file(struct comparison *comparison, const FTSENT *entry)
{
    struct scan_file file = file_of(entry);
    struct key key;
    enum status st = ST_NOT_FOUND;
    const char *path = entry->fts_path, *tail = strchr(path + comparison->dir_len, '/');
    for (; tail; tail = strchr(tail + 1, '/')) {
        st = name_parse(tail, strlen(tail), &key, &file.generation, &file.naming, &file.label);
        if (st != ST_NOT_FOUND)
            break;
    }
    if (!tail)
        return note_stray(comparison, path);

    comparison->has_objects = true;
    if (!st)
        st = enter_location(comparison, path, (size_t)(tail - path));
    if (st)
        return st;

    SCOPED_BUF headers = {};
    old_attributes_read(path, &file, &headers);
    return compare_object(comparison, &key, &file);
}

/* --- One directory --- */

bool old_disk_is_locked(const char *dir, const char *relative)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s/.larder/lock", dir, relative);
    int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_refused = flock(fd, LOCK_SH | LOCK_NB) && errno == EWOULDBLOCK;
    (void)close(fd);
    return is_refused;
}

/* Returns true if a volume server has locked the directory. The new disk usually has the old one's
 * path, and comparing it with itself would prove nothing. The user's argument may be a single disk,
 * so its parent is checked too. */
static bool is_in_use(const FTSENT *dir)
{
    return old_disk_is_locked(dir->fts_path, ".") ||
           (dir->fts_level == FTS_ROOTLEVEL && old_disk_is_locked(dir->fts_path, ".."));
}

/* Returns whether the entry is directly inside a volume's hidden directory. */
static bool is_in_state_directory(const FTSENT *entry)
{
    return entry->fts_level > 1 && !strcmp(entry->fts_parent->fts_name, ".larder");
}

/* Handles one entry of the tree. Of ".larder", only the quarantine and the files that were set
 * aside are entered. */
static enum status visit(struct comparison *comparison, FTS *tree, FTSENT *entry)
{
    bool has_objects =
        !strcmp(entry->fts_name, "quarantine") || !strcmp(entry->fts_name, SET_ASIDE_DIRECTORY);
    if (is_in_state_directory(entry) && !has_objects) {
        (void)fts_set(tree, entry, FTS_SKIP);
        return ST_OK;
    }

    switch (entry->fts_info) {
    case FTS_F:
        if (is_in_state_directory(entry->fts_parent))
            return compare_quarantined(comparison, entry);
        return compare_file(comparison, entry);
    case FTS_D:
        comparison->has_volume |= !strcmp(entry->fts_name, ".larder");
        if ((!strcmp(entry->fts_name, ".larder") && !entry->fts_level) || is_in_use(entry))
            (void)fts_set(tree, entry, FTS_SKIP);
        else if (inventory_is_disk_name(entry->fts_name) && !fts_children(tree, FTS_NAMEONLY) &&
                 !errno)
            return skip(comparison, entry->fts_path, "it is empty, so its disk is not mounted");
        return ST_OK;
    case FTS_SLNONE:
        return skip(comparison, entry->fts_path, "the link's target does not exist");
    case FTS_DNR:
    case FTS_ERR:
    case FTS_NS:
        return skip(comparison, entry->fts_path, strerror(entry->fts_errno));
    default:
        return ST_OK;
    }
}

/* Compares all files below one of the user's directories. Fails if it has no old volume. */
static enum status walk(struct comparison *comparison, char *dir)
{
    FTS *tree = fts_open((char *[]){dir, NULL}, FTS_LOGICAL, NULL);
    if (!tree)
        return skip(comparison, dir, strerror(errno));

    comparison->has_objects = comparison->has_volume = false;
    comparison->dir_len = strlen(dir);
    while (comparison->dir_len && dir[comparison->dir_len - 1] == '/')
        comparison->dir_len--;

    enum status st = ST_OK;
    FTSENT *entry;
    while (!st && (entry = fts_read(tree))) {
        if (interrupt_seen())
            st = ST_CLOSED;
        else
            st = visit(comparison, tree, entry);
    }
    if (!st && errno) /* At the end of the tree, fts_read() clears errno. */
        st = skip(comparison, dir, strerror(errno));
    (void)fts_close(tree);

    if (st || comparison->has_objects || comparison->is_incomplete)
        return st;
    if (comparison->hooks && comparison->has_volume) {
        say("The volume in %s has no objects.\n", dir);
        return ST_OK;
    }
    output_error("cannot compare %s, because it has no volume with objects, or only one that is "
                 "running. Mount the old disk, and give its directory",
                 dir);
    return ST_BAD_REQUEST;
}

/* --- The report --- */

/* Returns false if file `i` has been overwritten by another in the list, or if an earlier entry is
 * the same replica or fragment. */
static bool is_worth_naming(const struct scan_list *files, size_t i)
{
    const struct scan_file *file = &files->items[i];
    for (size_t j = 0; j < files->count; j++) {
        const struct scan_file *other = &files->items[j];
        if (other->generation > file->generation && is_older(file, other))
            return false;
        if (j < i && other->generation == file->generation && !is_older(other, file) &&
            label_equal(other->label, file->label))
            return false;
    }
    return true;
}

enum status old_disk_find_version(struct scan_reader *reader, const struct key *sidecar,
                                  struct scan_group *group)
{
    struct key object, space;
    uint64_t generation = version_key_object(&object, sidecar).generation;
    enum status st = ST_OK;
    scan_group_clear(group);

    /* The version is under its version key, or else it is the null version, under the object's
     * key. */
    if (generation)
        st = scan_lookup(reader, scan_home_key(&space, &object, generation, NAMING_VERSION), group);
    if (!st && !group->files.count)
        st = scan_lookup(reader, &object, group);
    if (st)
        return st;

    bool is_found = group->files.count && old_disk_newest(&group->files)->generation == generation;
    return is_found ? ST_OK : ST_NOT_FOUND;
}

/* Returns true if the group is the sidecar of an object that a later upload has replaced. */
static bool is_replaced_sidecar(struct comparison *comparison, struct scan_reader *unknown,
                                const struct scan_group *group)
{
    struct scan_group *found = &comparison->group;
    struct key object;
    struct version_id id = version_key_object(&object, &group->key);

    /*
     * The sidecar still matters if its version exists, on an old disk or in the store. Generation 0
     * in the store proves nothing, because it may be a later object.
     */
    if (id.kind != VERSION_SIDECAR ||
        old_disk_find_version(unknown, &group->key, found) != ST_NOT_FOUND)
        return false;
    if (id.generation &&
        old_disk_find_version(comparison->store, &group->key, found) != ST_NOT_FOUND)
        return false;

    if (scan_lookup(comparison->store, &object, found) || !info_is_visible(&found->record))
        return false;
    return found->files.count &&
           old_disk_newest(&found->files)->modified > old_disk_newest(&group->files)->modified;
}

static const char *describe(const struct scan_group *store, const struct scan_file *file)
{
    if (file->is_in_old_quarantine)
        return "the store may lack what this corrupt file held. It is now in .larder/quarantine, "
               "and cannot be brought back from there";
    if (is_known(store, file) && key_is_sidecar(&store->key))
        return "the store has a weaker lock for this version, or lacks its tags or ACL, so set "
               "them again";
    if (is_known(store, file) && is_displaced(store, file))
        return "the store has a later object with this key, and may have lost this one before that";
    if (is_known(store, file))
        return "the store has this object, but lacks some of its headers";
    if (key_is_settings(&store->key))
        return "the store lacks these bucket settings or access keys, so set them again";
    if (key_is_sidecar(&store->key))
        return "the store lacks this change to a version's tags, lock or ACL";
    if (naming_is_marker(file->naming))
        return "the store has lost or removed this delete marker";
    return "the store has lost or deleted this object";
}

static void report_file(const struct old_disks *disks, const struct key *home,
                        const struct scan_file *file, const char *detail)
{
    struct finding finding = {.problem = PROBLEM_UNKNOWN,
                              .generation = file->generation,
                              .naming = file->naming,
                              .label = file->label};
    (void)snprintf(finding.location, sizeof finding.location, "%s", file->location);
    (void)snprintf(finding.detail, sizeof finding.detail, "%s", detail);
    disks->report(disks->arg, home, &finding);
}

/* Reports an old settings file if the store's newer settings lack some of its content. */
static void report_settings(const struct old_disks *disks, struct comparison *comparison,
                            const struct scan_file *file)
{
    SCOPED_BUF why = {};
    old_settings_compare(comparison->settings, &comparison->group, file, &why);
    if (why.len)
        report_file(disks, &comparison->group.key, file, buf_text(&why));
    if (why.len && disks->hooks)
        disks->hooks->cannot_return(disks->hooks->arg);
}

/*
 * Returns whether a revival (recover_records.h) could bring this file's version back. That excludes
 * settings, a sidecar that the store has, and a version whose old files are all in quarantine.
 */
static bool may_return(const struct scan_group *store, const struct scan_group *old,
                       const struct scan_file *file)
{
    if (key_is_settings(&old->key) || (key_is_sidecar(&old->key) && is_known(store, file)))
        return false;
    for (size_t i = 0; i < old->files.count; i++) {
        const struct scan_file *twin = &old->files.items[i];
        if (twin->generation == file->generation && !twin->is_in_old_quarantine)
            return true;
    }
    return false;
}

/* Prints a sidecar's properties and its version's ID, so that the user can set them again. */
static enum status explain_sidecar(struct comparison *comparison, struct scan_reader *unknown,
                                   const struct key *sidecar, const struct scan_file *file)
{
    struct scan_group version = {};
    enum status st = old_disk_find_version(unknown, sidecar, &version);
    if (st == ST_NOT_FOUND)
        st = old_disk_find_version(comparison->store, sidecar, &version);

    old_sidecar_print(sidecar, file, st ? NULL : old_disk_newest(&version.files));
    scan_group_free(&version);
    return st == ST_NOT_FOUND ? ST_OK : st;
}

static enum status report_group(const struct old_disks *disks, struct comparison *comparison,
                                struct scan_reader *unknown, const struct scan_group *group)
{
    enum status st = scan_lookup(comparison->store, &group->key, &comparison->group);
    const struct scan_file *newest = old_disk_newest(&group->files);
    if (!st && key_is_settings(&group->key) && is_known(&comparison->group, newest)) {
        report_settings(disks, comparison, newest);
        return ST_OK;
    }

    for (size_t i = 0; i < group->files.count && !st; i++) {
        const struct scan_file *file = &group->files.items[i];
        if (!is_worth_naming(&group->files, i) || (naming_is_marker(file->naming) && !disks->hooks))
            continue;
        report_file(disks, &group->key, file, describe(&comparison->group, file));
        if (disks->hooks && !may_return(&comparison->group, group, file))
            disks->hooks->cannot_return(disks->hooks->arg);
        if (disks->hooks && key_is_sidecar(&group->key))
            st = explain_sidecar(comparison, unknown, &group->key, file);
    }
    return st;
}

static enum status report(const struct old_disks *disks, struct comparison *comparison)
{
    /* The readable part of a failing disk is worth taking. */
    if (disks->hooks && disks->hooks->take)
        return disks->hooks->take(disks->hooks->arg, comparison->unknown);

    struct scan_reader *reader = scan_reader_new(comparison->unknown);
    struct scan_reader *lookup = scan_reader_new(comparison->unknown);
    struct scan_group group = {};
    enum status st = ST_OK;
    while (!st) {
        st = scan_next(reader, &group);
        if (!st && !is_replaced_sidecar(comparison, lookup, &group))
            st = report_group(disks, comparison, lookup, &group);
    }

    scan_group_free(&group);
    scan_reader_free(lookup);
    scan_reader_free(reader);
    if (st != ST_NOT_FOUND)
        return st;
    return comparison->is_incomplete ? ST_IO : ST_OK;
}

enum status old_disks_compare(const struct old_disks *disks, struct client *client,
                              const struct inventory *inventory, const struct scan *store)
{
    struct comparison *comparison = xcalloc(1, sizeof *comparison);
    comparison->hooks = disks->hooks;
    comparison->inventory = inventory;
    comparison->client = client;
    comparison->fetcher = response_fetcher_new();
    comparison->store = scan_reader_new(store);
    comparison->settings = stored_settings_new(inventory, store);

    enum status st = ST_IO;
    if (comparison->fetcher && comparison->settings)
        st = scan_open_temporary(&comparison->unknown, disks->scratch, comparison->locations,
                                 LOCATIONS_MAX);
    for (size_t i = 0; i < disks->count && !st; i++)
        st = walk(comparison, disks->dirs[i]);
    if (!st)
        st = scan_flush(comparison->unknown);
    if (!st)
        st = report(disks, comparison);

    scan_group_free(&comparison->group);
    stored_settings_free(comparison->settings);
    scan_reader_free(comparison->store);
    http_fetcher_free(comparison->fetcher);
    scan_discard(comparison->unknown);
    free(comparison);
    return st;
}
