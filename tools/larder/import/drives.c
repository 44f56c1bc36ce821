/* Identifies MinIO's drives, and searches their directories for keys and buckets; see drives.h. */
#include "tools/larder/import/drives.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/options/options.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { FORMAT_MAX = 1024 * 1024 };

struct drives {
    char *const *dirs;
    size_t count;
    struct json *formats[]; /* Each drive's FORMAT_FILE. */
};

/* --- Identifying the drives --- */

static struct json *read_format(const char *dir)
{
    char path[PATH_MAX], *text = xmalloc(FORMAT_MAX);
    (void)snprintf(path, sizeof path, "%s/" FORMAT_FILE, dir);
    FILE *file = fopen(path, "re");
    const char *why = file ? "its format is unknown" : strerror(errno);
    struct json *format = NULL;
    if (file) {
        size_t len = fread(text, 1, FORMAT_MAX, file);
        format = json_parse(text, len, NULL);
        (void)fclose(file);
    }
    free(text);

    if (json_count(json_member(json_member(format, "xl"), "sets")) || json_member(format, "fs"))
        return format;

    output_error("cannot read %s: %s. Give --minio-data the directories of 'minio server', as a "
                 "user who may read them",
                 path, why);
    json_free(format);
    return NULL;
}

struct drives *drives_open(const struct option_list *dirs)
{
    struct drives *drives = xcalloc(1, sizeof *drives + dirs->count * sizeof(struct json *));
    drives->dirs = dirs->items;
    for (; drives->count < dirs->count; drives->count++) {
        drives->formats[drives->count] = read_format(dirs->items[drives->count]);
        if (!drives->formats[drives->count]) {
            drives_free(drives);
            return NULL;
        }
    }
    return drives;
}

void drives_free(struct drives *drives)
{
    for (size_t i = 0; drives && i < drives->count; i++)
        json_free(drives->formats[i]);
    free(drives);
}

/* Returns whether one of the drives in `arg` has this ID. */
static bool includes(const void *arg, const char *id)
{
    const struct drives *drives = arg;
    for (size_t i = 0; id && i < drives->count; i++)
        if (!strcmp(id, string_member(json_member(drives->formats[i], "xl"), "this")))
            return true;
    return false;
}

/* Requires a majority of each erasure set. MinIO can read an object only if at least half of the
 * set's drives have it, so any majority includes one of them. */
bool drives_cover_pool(const struct json *format, drives_filter *counts, const void *arg)
{
    const struct json *sets = json_member(json_member(format, "xl"), "sets");
    for (size_t i = 0; i < json_count(sets); i++) {
        const struct json *set = json_item(sets, i);
        size_t counted = 0;
        for (size_t drive = 0; drive < json_count(set); drive++)
            counted += counts(arg, json_text(json_item(set, drive)));
        if (2 * counted <= json_count(set))
            return false;
    }
    return true;
}

bool drives_are_enough(const struct drives *drives)
{
    for (size_t i = 0; i < drives->count; i++)
        if (!drives_cover_pool(drives->formats[i], includes, drives))
            return false;
    return true;
}

/* --- Looking up a key --- */

/* Returns the file's mode, or 0. */
static mode_t mode_of(const char *dir, const char *name, const char *suffix)
{
    char path[PATH_MAX];
    struct stat info;
    int len = snprintf(path, sizeof path, "%s/%s%s", dir, name, suffix);
    return len < PATH_MAX && !stat(path, &info) ? info.st_mode : 0;
}

/* Returns the first drive on which the directory `name` is an object, or the number of drives. */
static size_t first_holder(const struct drives *drives, const char *name)
{
    size_t i = 0;
    while (i < drives->count && !S_ISREG(mode_of(drives->dirs[i], name, "/xl.meta")) &&
           !S_ISREG(mode_of(drives->dirs[i], name, "/xl.json")))
        i++;
    return i;
}

bool drives_have(const struct drives *drives, const char *bucket, const char *key)
{
    char name[PATH_MAX];
    int len = (int)strlen(key);

    /* MinIO's former format has a plain file for each object, and so can hide none. */
    bool is_plain = json_member(drives->formats[0], "fs") != NULL;
    bool is_folder = !is_plain && len && key[len - 1] == '/';
    (void)snprintf(name, sizeof name, "%s/%.*s%s", bucket, len - is_folder, key,
                   is_folder ? FOLDER_SUFFIX : "");

    if (is_plain)
        return mode_of(drives->dirs[0], name, "") != 0;
    return first_holder(drives, name) < drives->count;
}

/* --- Searching --- */

struct search {
    const struct drives *drives;
    size_t drive;
    drives_visitor *visit;
    void *arg;
    char path[PATH_MAX];    /* DIR/BUCKET/KEY. Its size limits the depth of the search. */
    const char *name, *key; /* These point to BUCKET and KEY in `path`. */
    char decoded[PATH_MAX];
};

static bool fail(const struct search *search, int error)
{
    output_error("could not search %s for hidden objects: %s. Check that this user can read all of "
                 "--minio-data",
                 search->path, strerror(error));
    return false;
}

static bool visit_key(struct search *search)
{
    size_t len = strlen(search->key), suffix_len = strlen(FOLDER_SUFFIX);
    memcpy(search->decoded, search->key, len + 1);
    if (len >= suffix_len && !strcmp(search->key + len - suffix_len, FOLDER_SUFFIX))
        memcpy(search->decoded + len - suffix_len, "/", sizeof "/");
    return search->visit(search->arg, search->decoded);
}

/* At the end, returns NULL with errno set to 0. */
static const char *next_subdirectory(DIR *dir)
{
    for (;;) {
        errno = 0;
        const struct dirent *entry = readdir(dir);
        if (!entry)
            return NULL;
        if ((entry->d_type == DT_DIR || entry->d_type == DT_UNKNOWN) &&
            strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            return entry->d_name;
    }
}

/*
 * Visits the hidden keys in and below `path`. `is_hidden` is set if a directory above it is an
 * object.
 */
static bool search_directory(struct search *search, bool is_hidden)
{
    if (interrupt_seen())
        return false;

    DIR *dir = opendir(search->path);
    if (!dir && (errno == ENOENT || errno == ENOTDIR))
        return true;
    if (!dir)
        return fail(search, errno);

    /* Check that the directory can be searched. Without that permission it can still be opened, but
     * an object in it would go unnoticed. */
    bool ok = true;
    if (!mode_of(search->path, ".", "") && errno != ENOENT)
        ok = fail(search, errno);

    /* Several drives may have the object, so only the first of them reports it. */
    size_t len = strlen(search->path), holder = first_holder(search->drives, search->name);
    if (ok && is_hidden && holder == search->drive)
        ok = visit_key(search);

    /* If this directory is an object on any drive, it hides every key below it. */
    while (ok) {
        const char *child = next_subdirectory(dir);
        if (!child)
            break;

        size_t added = (size_t)snprintf(search->path + len, PATH_MAX - len, "/%s", child);
        if (added < PATH_MAX - len)
            ok = search_directory(search, is_hidden || holder < search->drives->count);
        else
            ok = fail(search, ENAMETOOLONG);
        search->path[len] = '\0';
    }
    if (ok && errno)
        ok = fail(search, errno);

    closedir(dir);
    return ok;
}

bool drives_find_hidden(const struct drives *drives, const char *bucket, drives_visitor *visit,
                        void *arg)
{
    struct search search = {.drives = drives, .visit = visit, .arg = arg};
    bool has_bucket = false;
    for (; search.drive < drives->count; search.drive++) {
        const char *dir = drives->dirs[search.drive];
        if (snprintf(search.path, PATH_MAX, "%s/%s", dir, bucket) >= PATH_MAX)
            return fail(&search, ENAMETOOLONG);
        search.name = search.path + strlen(dir) + 1;
        search.key = search.name + strlen(bucket) + 1;

        has_bucket |= S_ISDIR(mode_of(dir, bucket, ""));
        if (!search_directory(&search, false))
            return false;
    }

    if (!has_bucket)
        output_error("--minio-data lacks the bucket %s. Name the drives of this MinIO", bucket);
    return has_bucket;
}

bool drives_find_buckets(const struct drives *drives, drives_visitor *visit, void *arg)
{
    bool ok = true;
    for (size_t drive = 0; ok && drive < drives->count; drive++) {
        DIR *dir = opendir(drives->dirs[drive]);
        for (const char *name; dir && ok && (name = next_subdirectory(dir));) {
            /* Several drives may have the bucket, so only the first of them reports it. */
            size_t first = 0;
            while (first < drives->count && !S_ISDIR(mode_of(drives->dirs[first], name, "")))
                first++;
            if (first == drive && *name != '.' && strcmp(name, "lost+found") != 0)
                ok = visit(arg, name);
        }

        if (ok && errno) {
            output_file_error("cannot list the buckets in", drives->dirs[drive], strerror(errno));
            ok = false;
        }
        if (dir)
            closedir(dir);
    }
    return ok;
}
