/*
 * Asks MinIO to search its drives for the keys of a bucket; see key_search.h. MinIO silently leaves
 * out a drive whose search fails. A drive therefore counts only if it has stayed online, and has
 * either returned an object or has nothing in the bucket.
 */
#include "tools/larder/import/key_search.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/hashes/block_digest.h"
#include "common/base/json.h"
#include "common/base/text.h"
#include "common/format/mc_cipher.h"
#include "common/format/network/url.h"
#include "common/format/objects/key.h"
#include "common/format/xml.h"
#include "common/format/zip_stream.h"
#include "tools/larder/import/remote.h"
#include "tools/larder/terminal/interrupt.h"

#define TOO_LARGE "the bucket is too large to be searched safely"

enum {
    OBJECTS_MAX = 200000, /* MinIO keeps the name of each file in memory until it has sent all. */
    FILES_MAX = 20 * OBJECTS_MAX,
    PAGE_KEYS = 1000,
    SLOTS = 2 * OBJECTS_MAX,
    DRIVES_MAX = 256,
    UNLISTED_BYTES_MAX = 32 * 1024 * 1024
};
/* A key is LISTED if an S3 listing has it, and FOUND if the search has. */
enum { LISTED = 1, FOUND = 2, MARKS = LISTED | FOUND };
/* Each step is one request. FORMATS finds the drives, and TOP_LEVEL shows which of them have
 * anything in the bucket. */
enum step { FORMATS, TOP_LEVEL, OBJECTS, BACKSLASHES, STEPS };

/* The pattern of each step. The pattern for OBJECTS misses any path with a backslash, so
 * BACKSLASHES asks for all files with such a path. */
static const char *const patterns[STEPS] = {"format.json", "*", "**/xl.meta", "**/*\\\\*"};

struct drive {
    char *path; /* It ends with a slash. */
    struct json *format;
    bool has_matches[STEPS], is_online[STEPS];
};

struct key_search {
    struct remote *source;
    const char *bucket;
    enum step step;
    bool has_matches[STEPS], is_too_large;
    size_t keys, files, drive_count;
    struct drive drives[DRIVES_MAX];
    struct buf unlisted;   /* Keys that each end with a NUL. */
    uint64_t slots[SLOTS]; /* The hashes of keys, with MARKS as the lowest bits. */
};

struct key_search *key_search_new(struct remote *source, const char *bucket)
{
    struct key_search *search = xcalloc(1, sizeof *search);
    search->source = source;
    search->bucket = bucket;
    return search;
}

void key_search_free(struct key_search *search)
{
    if (!search)
        return;
    for (size_t i = 0; i < search->drive_count; i++) {
        free(search->drives[i].path);
        json_free(search->drives[i].format);
    }
    buf_free(&search->unlisted);
    free(search);
}

/* --- Keys --- */

/* Adds marks to a key, and returns those that it had. With no marks, it only looks the key up. If
 * the table is too full for a new key, it sets `is_too_large` instead. */
static unsigned mark(struct key_search *search, const char *key, unsigned marks)
{
    uint64_t hash;
    block_digest_hash64(key, strlen(key), 0, (char *)&hash);
    uint64_t *slots = search->slots, at = hash % SLOTS;
    while (slots[at] && (slots[at] | MARKS) != (hash | MARKS))
        at = (at + 1) % SLOTS;

    unsigned before = slots[at] & MARKS;
    if (!marks)
        return before;

    if (!before)
        search->keys++;
    if (!before && search->keys > SLOTS * 3 / 4)
        search->is_too_large = true;
    else
        slots[at] |= (hash & ~(uint64_t)MARKS) | marks;
    return before;
}

void key_search_add_listed(struct key_search *search, const char *key)
{
    (void)mark(search, key, LISTED);
}

bool key_search_lacks(struct key_search *search, const char *key)
{
    return mark(search, key, 0) == LISTED;
}

bool key_search_visit(const struct key_search *search, drives_visitor *visit, void *arg)
{
    const struct buf *keys = &search->unlisted;
    for (size_t at = 0; at < keys->len; at += strlen(keys->data + at) + 1)
        if (!visit(arg, keys->data + at))
            return false;
    return true;
}

/* --- Reading a response --- */

static bool remove_suffix(char *text, const char *suffix)
{
    size_t len = strlen(text), suffix_len = strlen(suffix);
    if (len < suffix_len || strcmp(text + len - suffix_len, suffix) != 0)
        return false;
    text[len - suffix_len] = '\0';
    return true;
}

static bool add_drive(struct key_search *search, const char *path, const char *text, size_t len)
{
    if (search->drive_count == DRIVES_MAX)
        return false;

    struct drive *drive = &search->drives[search->drive_count++];
    drive->path = xstrdup(path);
    drive->format = json_parse(text, len, NULL);
    return true;
}

/*
 * Records a file that the search has found in the bucket. If it is an object's metadata, its key is
 * FOUND.
 */
static void add_match(struct key_search *search, struct drive *drive, char *key)
{
    search->has_matches[search->step] = drive->has_matches[search->step] = true;
    if (!remove_suffix(key, "/xl.meta"))
        return;

    if (remove_suffix(key, FOLDER_SUFFIX))
        memcpy(key + strlen(key), "/", sizeof "/");
    if (!mark(search, key, FOUND))
        buf_add(&search->unlisted, key, strlen(key) + 1);
    search->is_too_large |= search->unlisted.len > UNLISTED_BYTES_MAX;
}

/* Handles one file of the ZIP archive in the response. Returns false to end the download. */
static bool add_file(void *arg, const char *name, const char *start, size_t len)
{
    struct key_search *search = arg;
    char path[ZIP_NAME_MAX + 1];
    memcpy(path, name, strlen(name) + 1);

    search->files++;
    search->is_too_large |= search->files > FILES_MAX;
    if (search->is_too_large)
        return false;

    for (size_t i = 0; i < search->drive_count; i++) {
        struct drive *drive = &search->drives[i];
        const char *file = text_after_prefix(path, drive->path);
        const char *key = text_after_prefix(text_after_prefix(file, search->bucket), "/");
        if (key) {
            add_match(search, drive, path + (key - path)); /* It changes the key. */
            return true;
        }

        /* A response with any match ends with this file from each drive that is online. */
        if (file && !strcmp(file, FORMAT_FILE)) {
            drive->is_online[search->step] = true;
            return true;
        }
    }

    /* In the first step, each format file introduces a drive. A report of an error fails the
     * step. */
    if (search->step == FORMATS && remove_suffix(path, FORMAT_FILE))
        return add_drive(search, path, start, len);
    return !remove_suffix(path, "-err.txt");
}

static bool unzip(void *zip, const char *data, size_t len)
{
    return zip_stream_add(zip, data, len);
}

static bool decrypt(void *download, const char *data, size_t len)
{
    return !interrupt_seen() && mc_download_add(download, data, len);
}

static bool run_step(struct key_search *search)
{
    struct remote *source = search->source;
    struct zip_stream *zip = zip_stream_new(add_file, search);
    struct mc_download download = {.write = unzip, .arg = zip};

    SCOPED_BUF query = {};
    url_put_text(&query, "file", patterns[search->step]);
    url_put_text(&query, "volume", search->step == FORMATS ? ".minio.sys" : search->bucket);
    const struct remote_request request = {.method = "GET",
                                           .bucket = "minio",
                                           .key = "admin/v3/inspect-data",
                                           .query = buf_text(&query) + 1,
                                           .write = decrypt,
                                           .arg = &download};

    search->files = 0;
    bool ok = remote_send(source, &request);

    bool is_invalid = source->st == ST_CLOSED;
    if (ok)
        is_invalid = !mc_download_end(&download) || !zip_stream_is_complete(zip);
    if (is_invalid)
        ok = remote_reject(source, "its response is incomplete or invalid");
    if (source->http == 403)
        ok = remote_reject(source, "its access key needs admin:InspectData, as the root key has");

    zip_stream_free(zip);
    if (search->is_too_large)
        return remote_reject(source, TOO_LARGE);
    return ok;
}

/* --- Searching --- */

/* Returns whether the drive with this ID counts, by the rule at the top of this file. */
static bool was_searched(const void *arg, const char *id)
{
    const struct key_search *search = arg;
    for (size_t i = 0; id && i < search->drive_count; i++) {
        const struct drive *drive = &search->drives[i];
        if (strcmp(id, string_member(json_member(drive->format, "xl"), "this")) != 0)
            continue;

        for (int step = 0; step < STEPS; step++)
            if (search->has_matches[step] && !drive->is_online[step])
                return false;
        return drive->has_matches[OBJECTS] || !drive->has_matches[TOP_LEVEL];
    }
    return false;
}

/* Returns false if a versioned bucket is too large for the search, or cannot be listed. Deleted
 * keys are missing from the ordinary listing, but cost MinIO as much memory as other keys. */
static bool check_versions(struct remote *source, const char *bucket)
{
    if (remote_get(source, bucket, NULL, "versioning=") &&
        !strstr(buf_text(&source->body), "<Status>"))
        return true;

    struct xml *page = NULL;
    bool ok = true;
    for (int count = 0; ok && !xml_has_text(page, "IsTruncated", "false"); count += PAGE_KEYS) {
        /* Without a version in the marker, the next page begins at the next key. */
        const char *marker = xml_text(page, "NextKeyMarker");
        SCOPED_BUF query = {};
        buf_addf(&query, "versions=&encoding-type=url&key-marker=");
        for (; marker && *marker; marker++)
            if (*marker == '%')
                buf_addc(&query, '%');
            else
                key_encode(&query, *marker == '+' ? " " : marker, 1);

        xml_free(page);
        page = NULL;
        if (count < OBJECTS_MAX)
            ok = remote_get(source, bucket, NULL, buf_text(&query));
        else
            ok = remote_reject(source, TOO_LARGE);
        if (ok && xml_parse(&page, buf_text(&source->body), source->body.len))
            ok = remote_reject(source, "its list of versions is invalid");
    }

    xml_free(page);
    return ok;
}

bool key_search_run(struct key_search *search)
{
    struct remote *source = search->source;
    if (search->keys > OBJECTS_MAX)
        return remote_reject(source, TOO_LARGE);
    if (!check_versions(source, search->bucket))
        return false;

    for (; search->step < STEPS; search->step++)
        if (!run_step(search))
            return false;

    /* The result is complete only if enough drives of every server pool were searched. */
    bool ok = false;
    for (size_t i = 0; i < search->drive_count; i++) {
        const struct json *format = search->drives[i].format;
        if (!drives_cover_pool(format, was_searched, search)) {
            ok = false;
            break;
        }
        ok |= json_member(format, "xl") != NULL;
    }
    if (!ok)
        return remote_reject(source, "it could search too few of its drives, for example because "
                                     "objects were being deleted, or a key has a backslash");
    return true;
}
