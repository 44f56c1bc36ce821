/* Opens and lists a TARGET that larder reaches through rclone. */
#include "tools/larder/offsite/medium/remote.h"

#include <limits.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/base/json.h"
#include "common/base/text.h"
#include "tools/larder/offsite/medium/tree.h"
#include "tools/larder/offsite/target.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    CHUNK_SIZE = 64 * 1024,
    LINE_BYTES_MAX = 4 * PATH_MAX,
    /* Other servers keep rclone's defaults, because many of them accept only ten connections. */
    BUCKET_REQUESTS = 16,
    DOWNLOADS_MAX = 8 /* Each has a connection, and an rclone process of about 60 MB. */
};

/* --- Commands --- */

void remote_prepare(struct rclone_call *call, const char *verb)
{
    static const char *const words[] = {
        /* rclone 1.60 would refuse these as options. A kill would leave a temporary file that
         * nothing deletes, and not every server lets a client set a folder's time. */
        "RCLONE_INPLACE=true", "RCLONE_NO_UPDATE_DIR_MODTIME=true", "rclone", "--quiet",
        "--retries=1", "--low-level-retries=3",
        /* Two keys may differ only in how they compose an accent. */
        "--no-unicode-normalization",
        /* rclone would otherwise skip a folder whose name differs from another's only in case. */
        "--disable=CaseInsensitive",
        /* The access key need not be allowed to create buckets. */
        "--s3-no-check-bucket",
        /* A server that hashes a large file would look stalled. */
        "--sftp-disable-hashcheck", "--sftp-set-modtime=false", "--local-no-set-modtime"};

    child_set_path(&call->child, "rclone", "env");
    for (size_t i = 0; i < countof(words); i++)
        child_add(&call->child, "%s", words[i]);
    child_add(&call->child, "%s", verb);
}

void remote_add_path(const struct remote *remote, struct rclone_call *call, const char *name)
{
    SCOPED_BUF path = {};
    child_add(&call->child, "%s", offsite_target_join(remote->path.data, name, &path));
}

void remote_add_parallelism(const struct remote *remote, struct rclone_call *call)
{
    if (remote->kind != REMOTE_BUCKET)
        return;

    if (!getenv("RCLONE_TRANSFERS"))
        child_add(&call->child, "--transfers=%d", BUCKET_REQUESTS);
    if (!getenv("RCLONE_CHECKERS"))
        child_add(&call->child, "--checkers=%d", BUCKET_REQUESTS);
}

void remote_exclude_skipped(struct rclone_call *call)
{
    for (const char *const *folder = medium_skipped_folders; *folder; folder++)
        child_add(&call->child, "--exclude=/%s/**", *folder);
}

void remote_prepare_for_names(const struct remote *remote, struct rclone_call *call,
                              const char *verb)
{
    remote_prepare(call, verb);
    remote_add_parallelism(remote, call);
    child_add(&call->child, "--files-from-raw=-");
    if (!remote->medium.avoids_lookups)
        child_add(&call->child, "--no-traverse");
}

bool remote_is_valid_name(const char *name)
{
    return tree_is_valid_name(name) && !strpbrk(name, "\r\n");
}

bool remote_fail(struct remote *remote, const struct rclone_call *call, const char *action,
                 const char *name)
{
    /* These only end a night early. remote_probe_space() also finds the other full remotes. */
    static const char *const full[] = {
        "no space left", "remaining disk space", "disk quota exceeded", "QuotaExceeded",
        "StorageFull",   "Insufficient Storage", "insufficient_space",  NULL};
    if (interrupt_seen())
        return false;

    bool is_full = rclone_call_mentions(call, full);
    if (is_full)
        remote->medium.is_full = true;

    rclone_call_print_messages(call);
    output_error("rclone cannot %s %s%sTARGET. %s", action, name, *name ? " in " : "",
                 is_full ? "Free some space there, or raise its quota"
                         : "Check that TARGET is reachable, and its permissions and free space");
    return false;
}

/* --- Presence --- */

bool remote_check_disk(const struct remote *remote)
{
    struct stat facts;
    if (!remote->disk || (!stat(remote->disk_path.data, &facts) && facts.st_dev == remote->device))
        return true;

    output_error("the disk of %s is no longer mounted. Mount it again", remote->disk_path.data);
    return false;
}

bool remote_check_presence(struct remote *remote)
{
    if (!remote->is_marked)
        return true;

    struct rclone_call call = {};
    remote_prepare(&call, "lsf");
    child_add(&call.child, "--files-only");
    child_add(&call.child, "--");
    remote_add_path(remote, &call, OFFSITE_RESERVED);
    rclone_call_start_reading(&call, NULL);

    char byte;
    bool is_present = rclone_call_read(&call, &byte, 1) > 0;
    if (!is_present) {
        (void)rclone_call_wait(&call);
        remote_fail(remote, &call, "find", OFFSITE_MARKER);
    }
    rclone_call_free(&call);
    return is_present;
}

/* --- Listing --- */

struct listing {
    const char *folder;
    bool skips_folders; /* See medium_skips_folder(). */
    medium_listed *each;
    void *arg;
    uint64_t lines;
};

/* Reports the file in a line such as "12;photos/cat.jpg". Its size is -1 if it is not known. */
static bool report_line(void *arg, const char *line)
{
    struct listing *listing = arg;
    uint64_t size = 0;
    const char *rest = line + strcspn(line, ";");
    const size_t digits = (size_t)(rest - line);
    if (!*rest || !(text_equals(line, digits, "-1") || decimal_parse_bytes(line, digits, &size)))
        return false;

    SCOPED_BUF name = {}, top = {};
    buf_addf(&name, "%s%s%s", listing->folder, *listing->folder ? "/" : "", rest + 1);
    buf_add(&top, buf_text(&name), strcspn(buf_text(&name), "/"));

    listing->lines++;
    bool is_skipped = listing->skips_folders && medium_skips_folder(buf_text(&top));
    if (!is_skipped && remote_is_valid_name(buf_text(&name)))
        listing->each(listing->arg, name.data, size);
    return true;
}

bool remote_read_lines(struct rclone_call *call, const struct buf *names, remote_line_taker *each,
                       void *arg)
{
    rclone_call_start_reading(call, names);

    SCOPED_BUF line = {};
    char chunk[CHUNK_SIZE];
    for (size_t len; (len = rclone_call_read(call, chunk, sizeof chunk));) {
        const char *at = chunk, *const end = chunk + len;
        for (const char *newline; (newline = memchr(at, '\n', (size_t)(end - at)));) {
            buf_add(&line, at, (size_t)(newline - at));
            if (!each(arg, buf_text(&line)))
                return false;
            buf_clear(&line);
            at = newline + 1;
        }

        buf_add(&line, at, (size_t)(end - at));
        if (line.len > LINE_BYTES_MAX)
            return false;
    }
    return line.len ? false : rclone_call_wait(call);
}

/* Completes a prepared `rclone lsf`, and runs it. */
static bool run_listing(const struct remote *remote, struct rclone_call *call,
                        const struct buf *names, struct listing *listing)
{
    child_add(&call->child, "--recursive");
    child_add(&call->child, "--files-only");
    child_add(&call->child, "--format=sp");
    child_add(&call->child, "--");
    remote_add_path(remote, call, listing->folder);
    return remote_read_lines(call, names, report_line, listing);
}

void remote_look_up(struct remote *remote, const struct buf *names, medium_listed *each, void *arg)
{
    struct listing listing = {.folder = "", .each = each, .arg = arg};
    struct rclone_call call = {};
    remote_prepare_for_names(remote, &call, "lsf");

    if (!run_listing(remote, &call, names, &listing))
        remote_fail(remote, &call, "look up the new files in", "");
    rclone_call_free(&call);
}

static bool list_files(struct medium *medium, const char *folder, medium_listed *each, void *arg)
{
    struct remote *remote = remote_of(medium);
    struct listing listing = {
        .folder = folder, .skips_folders = !*folder, .each = each, .arg = arg};
    struct rclone_call call = {};
    if (!remote_check_disk(remote))
        return false;

    /* With a filter, rclone would send a request for each folder of a bucket. */
    remote_prepare(&call, "lsf");
    if (listing.skips_folders && remote->kind != REMOTE_BUCKET)
        remote_exclude_skipped(&call);

    bool is_complete = run_listing(remote, &call, NULL, &listing);
    bool is_missing = !listing.lines && rclone_call_exited_with(&call, RCLONE_EXIT_NO_DIRECTORY);
    if (!is_complete && !is_missing)
        remote_fail(remote, &call, "list", folder);
    rclone_call_free(&call);

    /* In a bucket, a missing folder looks empty. */
    if (is_missing || (is_complete && !listing.lines && remote->kind == REMOTE_BUCKET))
        return remote_check_presence(remote);
    return is_complete;
}

/* --- Opening --- */

static bool find_kind(struct remote *remote)
{
    struct rclone_call call = {};
    remote_prepare(&call, "backend");
    child_add(&call.child, "features");
    child_add(&call.child, "--");
    remote_add_path(remote, &call, "");
    rclone_call_start_reading(&call, NULL);

    SCOPED_BUF text = {};
    char chunk[CHUNK_SIZE];
    for (size_t len; (len = rclone_call_read(&call, chunk, sizeof chunk));)
        buf_add(&text, chunk, len);

    SCOPED_JSON *json = json_parse(buf_text(&text), text.len, NULL);
    const struct json *features = json_member(json, "Features");
    bool is_known = rclone_call_wait(&call) && features;
    if (!is_known)
        remote_fail(remote, &call, "open", "");
    rclone_call_free(&call);

    if (json_bool(json_member(features, "BucketBased"), false))
        remote->kind = REMOTE_BUCKET;
    else if (json_bool(json_member(features, "Move"), false))
        remote->kind = REMOTE_FOLDERS;
    else
        remote->kind = REMOTE_FIXED_FOLDERS;
    return is_known;
}

static bool open_disk(struct remote *remote, const char *path)
{
    buf_adds(&remote->disk_path, path);
    remote->disk = medium_open_directory(path);
    if (!remote->disk)
        return false;

    remote->device = medium_directory_device(remote->disk);
    return true;
}

static bool open_parts(struct remote *remote, const struct offsite_target *target)
{
    buf_assign(&remote->path, &target->path);
    if (offsite_target_is_on_disk(target) && !open_disk(remote, buf_text(&target->base)))
        return false;

    spool_delete_abandoned();
    if (!spool_open(&remote->outgoing) || !spool_open(&remote->incoming))
        return false;
    return find_kind(remote);
}

static void close_remote(struct medium *medium)
{
    struct remote *remote = remote_of(medium);
    spool_close(&remote->outgoing);
    spool_close(&remote->incoming);
    (void)sem_destroy(&remote->download_slots);
    (void)pthread_mutex_destroy(&remote->folder_lock);
    medium_close(remote->disk);
    buf_free(&remote->made_folder);
    buf_free(&remote->disk_path);
    buf_free(&remote->path);
}

static const struct backend backend = {
    .writer_size = sizeof(struct remote_writer),
    .reader_size = sizeof(struct remote_reader),
    .close = close_remote,
    .list = list_files,
    .create = remote_create,
    .write = remote_write,
    .finish = remote_finish,
    .discard = remote_discard,
    .confirm = remote_confirm,
    .probe_space = remote_probe_space,
    .flush = remote_flush,
    .remove = remote_remove,
    .prefetch = remote_prefetch,
    .read_begin = remote_read_begin,
    .read = remote_read,
    .read_end = remote_read_end,
};

struct medium *medium_open_remote(const struct offsite_target *target)
{
    struct medium *medium = medium_new(&backend, sizeof(struct remote));
    struct remote *remote = remote_of(medium);
    (void)sem_init(&remote->download_slots, 0, DOWNLOADS_MAX);
    (void)pthread_mutex_init(&remote->folder_lock, NULL);
    remote->is_marked = *target->store != '\0';
    remote->is_encrypted = target->crypt.len > 0;
    if (open_parts(remote, target))
        return medium;

    medium_close(medium);
    return NULL;
}
