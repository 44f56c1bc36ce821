/* Reads what a mirror says about itself: its list, its change files, its settings and its files. */
#include "tools/larder/offsite/mirror/sources.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "common/access/accounts/restore_key.h"
#include "common/base/json.h"
#include "common/base/text.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/restore/restore_rules.h"
#include "tools/larder/offsite/shown_name.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { CHUNK_SIZE = 64 * 1024, TEXT_BYTES_MAX = 100 * 1000 * 1000, FAT_TICK_NS = 10 * 1000 * 1000 };

/* Returns whether a result of medium_read_end() says something about the file. */
static bool is_verdict(enum status st)
{
    return st == ST_OK || st == ST_NOT_FOUND || st == ST_CORRUPT;
}

/* Adds a record for a name as rclone spells it, unless its key is not wanted. */
static void note(struct mirror *mirror, const char *name, enum collation_source source,
                 const char *text)
{
    SCOPED_BUF key = {};
    buf_addf(&key, "/%s%s", mirror->copy_of, *mirror->copy_of ? "/" : "");
    old_name_decode(&key, name);

    if (text_after_prefix(key.data + 1, mirror->path))
        collation_add(&mirror->collation, key.data, source, text);
}

/* --- The settings --- */

enum status mirror_read_text(struct medium *medium, const char *name, struct buf *text)
{
    struct medium_reader *reader = medium_read_begin(medium, name, false);
    char chunk[CHUNK_SIZE];
    for (size_t len; text->len < TEXT_BYTES_MAX && (len = medium_read(reader, chunk, CHUNK_SIZE));)
        buf_add(text, chunk, len);

    return medium_read_end(reader);
}

enum list_verdict mirror_read_settings(struct medium *medium, struct json **buckets)
{
    SCOPED_BUF text = {};
    enum status st = mirror_read_text(medium, MIRROR_SETTINGS, &text);
    if (st == ST_NOT_FOUND || (!st && !text.len))
        st = mirror_read_text(medium, MIRROR_NEXT_SETTINGS, &text);

    *buckets = st ? NULL : restore_parse_settings(buf_text(&text), text.len);
    if (!is_verdict(st))
        return LIST_HAS_FAILED;
    return st == ST_CORRUPT || (text.len && !*buckets) ? LIST_IS_CORRUPT : LIST_IS_VALID;
}

/* --- The list --- */

/* Passes on a file's lines. A text that does not consist of lines yields ST_CORRUPT. */
static enum status read_lines(struct mirror *mirror, const char *name,
                              void (*each)(void *mirror, const char *line))
{
    struct medium_reader *reader = medium_read_begin(mirror->medium, name, false);
    struct old_lines lines = {.each = each, .arg = mirror};
    char chunk[CHUNK_SIZE];
    bool is_text = true;
    for (size_t len; is_text && (len = medium_read(reader, chunk, sizeof chunk));)
        is_text = old_lines_add(&lines, chunk, len);

    enum status st = medium_read_end(reader);
    return !st && (!is_text || lines.len) ? ST_CORRUPT : st;
}

static void note_listed(void *arg, const char *line)
{
    struct mirror *mirror = arg;
    struct old_entry entry;
    const char *name = old_list_parse_line(&mirror->list, line, &entry);
    if (name)
        note(mirror, name, COLLATION_LIST, line);
}

static bool read_list(struct mirror *mirror, const char *name)
{
    enum status st = read_lines(mirror, name, note_listed);
    if (st == ST_CORRUPT || mirror->list.text == OLD_LIST_PARTIAL)
        mirror->list.text = OLD_LIST_INVALID;
    return is_verdict(st);
}

static void note_changing(void *arg, const char *name)
{
    struct mirror *mirror = arg;
    mirror->list.is_complete = false;
    if (*name)
        note(mirror, name, COLLATION_CHANGES, "");
}

/* A change file may be unfinished, because the old job changed nothing until it was durable. */
static bool read_changes(struct mirror *mirror)
{
    SCOPED_BUF names = {};
    if (!medium_list(mirror->medium, MIRROR_CHANGES, medium_add_name, &names))
        return false;
    if (names.len && !medium_prefetch(mirror->medium, &names))
        return false;

    for (size_t at = 0; at < names.len; at += strlen(names.data + at) + 1)
        if (!is_verdict(read_lines(mirror, names.data + at, note_changing)))
            return false;
    return true;
}

/* Notes the files that a check of release 1.7.0 has found corrupt on this machine. */
static void read_findings(struct mirror *mirror)
{
    SCOPED_BUF path = {}, names = {};
    const char *id = mirror->target->id;
    offsite_config_path("offsite.corrupt", &path);
    buf_addf(&path, "%s%s", *id ? "-" : "", id);
    (void)durable_read_limited(AT_FDCWD, buf_text(&path), TEXT_BYTES_MAX, &names);

    for (char *rest = names.data, *name; (name = strsep(&rest, "\n"));)
        note(mirror, name, COLLATION_FINDINGS, "");
}

bool mirror_open(struct mirror *mirror)
{
    if (*mirror->copy_of)
        return true;
    if (!read_list(mirror, MIRROR_LIST))
        return false;

    if (mirror->list.text == OLD_LIST_ABSENT) {
        if (!read_list(mirror, MIRROR_NEXT_LIST))
            return false;
        if (mirror->list.text == OLD_LIST_INVALID)
            mirror->list.text = OLD_LIST_ABSENT; /* The first list was never finished. */
    }

    if (mirror->list.text != OLD_LIST_VALID)
        return true;
    if (mirror->purpose == MIRROR_TO_CONVERT)
        read_findings(mirror);
    return read_changes(mirror);
}

void mirror_close(struct mirror *mirror)
{
    md5_free(mirror->list.digest);
    mirror->list.digest = NULL;
    collation_free(&mirror->collation);
}

/* --- The files --- */

bool mirror_ends_with_write(const struct mirror *mirror, const char *file)
{
    SCOPED_BUF path = {};
    struct stat facts;
    const char *directory = mirror->target->path.data;
    if (!offsite_path_is_local(directory) ||
        stat(offsite_target_join(directory, file, &path), &facts))
        return false;

    /* FAT has coarse times, and no separate time of change. */
    bool is_precise = facts.st_mtim.tv_nsec % FAT_TICK_NS != 0;
    return is_precise && facts.st_mtim.tv_sec == facts.st_ctim.tv_sec &&
           facts.st_mtim.tv_nsec == facts.st_ctim.tv_nsec;
}

/* Takes the owner from the old job's own folder, or else from the directory. */
static void find_style(struct mirror *mirror)
{
    const struct offsite_target *target = mirror->target;
    struct mirror_style *style = &mirror->style;
    style->is_on_disk = offsite_target_is_on_disk(target);
    style->is_escaped = *target->store;

    SCOPED_BUF path = {};
    struct stat folder;
    bool has_own_folder = *target->store && !target->crypt.len;
    offsite_target_join(target->base.data, has_own_folder ? OFFSITE_RESERVED : "", &path);
    if (!style->is_on_disk || stat(buf_text(&path), &folder))
        return;
    (void)snprintf(style->uid, sizeof style->uid, "%u", folder.st_uid);
    (void)snprintf(style->gid, sizeof style->gid, "%u", folder.st_gid);
}

struct listing {
    struct mirror *mirror;
    struct buf skipped; /* The last folder that was named as skipped. */
    uint64_t files, written, tagged;
    bool has_failed;
};

/* Returns whether a file stands for an object, and explains any surprising reason why not. */
static bool is_object(struct listing *listing, const char *name)
{
    const struct mirror *mirror = listing->mirror;
    SCOPED_BUF folder = {};
    buf_add(&folder, name, strcspn(name, "/"));
    if (text_is_one_of(OFFSITE_RESERVED "|" RCLONE_STAGING "|lost+found", buf_text(&folder)))
        return false;
    if (rclone_find_removed(name))
        return false;
    if (*mirror->copy_of)
        return true;

    bool is_at_top = !strchr(name, '/');
    if (is_at_top && !*mirror->target->store && !listing->has_failed) {
        SCOPED_BUF encoded = {};
        output_error("TARGET is not a copy of a whole store, because its file '%s' is in no "
                     "bucket. If it holds one bucket or folder, name that with --copy-of",
                     shown_name(name, &encoded));
        listing->has_failed = true;
    }
    if (is_at_top || restore_is_bucket_name(buf_text(&folder)))
        return !is_at_top;

    if (!buf_equal(&folder, &listing->skipped)) {
        SCOPED_BUF encoded = {};
        say("Skipping '%s' in TARGET, because no bucket can have that name.\n",
            shown_name(buf_text(&folder), &encoded));
    }
    buf_assign(&listing->skipped, &folder);
    return false;
}

/* Reads a line of `rclone lsjson`, which has one file, or a bracket. */
static void note_file(void *arg, const char *line)
{
    struct listing *listing = arg;
    const char *end = strrchr(line, '}');
    if (!end)
        return;

    SCOPED_BUF text = {}, file = {};
    buf_add(&text, line, (size_t)(end + 1 - line));
    SCOPED_JSON *json = json_parse(buf_text(&text), text.len, NULL);
    const char *name = string_member(json, "Path");
    if (!*name) {
        output_error("cannot understand rclone's listing of TARGET: %s", line);
        listing->has_failed = true;
    }
    if (!*name || !is_object(listing, name))
        return;

    struct file_tag tag;
    listing->files++;
    listing->tagged += tag_of_file(&tag, name);
    old_name_decode(&file, name);
    if (!*listing->mirror->target->store)
        listing->written += mirror_ends_with_write(listing->mirror, buf_text(&file));
    note(listing->mirror, name, COLLATION_FILES, buf_text(&text));
}

/* Appends an option that spares rclone the files which are not wanted. */
static void add_filter(struct buf *option, const struct mirror *mirror)
{
    if (*mirror->copy_of || !*mirror->path) {
        buf_adds(option, "--exclude=/" OFFSITE_RESERVED "/**");
        return;
    }

    SCOPED_BUF spelt = {};
    rclone_spell(&spelt, mirror->path);
    buf_adds(option, "--include=/");
    for (const char *at = buf_text(&spelt); *at; at++)
        buf_addf(option, "%s%c", strchr("\\*?[]{}", *at) ? "\\" : "", *at);
    buf_adds(option, "**");
}

/* Returns whether TARGET knows its files' MD5s without reading them, as S3 does. */
static bool knows_md5s(const struct offsite_target *target)
{
    SCOPED_BUF output = {};
    if (offsite_target_is_on_disk(target) ||
        !rclone_run(&(struct rclone_run){.output = &output},
                    RCLONE_WORDS("backend", "features", "--", target->path.data)))
        return false;

    SCOPED_JSON *json = json_parse(buf_text(&output), output.len, NULL);
    return json_has_text(json_member(json, "Hashes"), "md5") &&
           !json_bool(json_member(json_member(json, "Features"), "SlowHash"), true);
}

static bool list_files(struct listing *listing)
{
    const struct offsite_target *target = listing->mirror->target;
    SCOPED_BUF line = {}, filter = {};
    add_filter(&filter, listing->mirror);

    const char *hashes = knows_md5s(target) ? "--hash-type=md5" : "--hash=false";
    struct rclone_run run = {
        .output = &line, .on_line = note_file, .arg = listing, .noise = "directory not found"};
    bool is_listed =
        rclone_run(&run, RCLONE_WORDS("lsjson", "--recursive", "--files-only", "--metadata", hashes,
                                      filter.data, "--", target->path.data));
    if (is_listed || (run.found_no_directory && !listing->files))
        return !listing->has_failed;

    if (!interrupt_seen())
        output_error("rclone cannot list TARGET; " RCLONE_CHECK_ADVICE);
    return false;
}

bool mirror_list_files(struct mirror *mirror)
{
    if (!rclone_check_version(&(struct rclone_remotes){}))
        return false;
    find_style(mirror);

    struct listing listing = {.mirror = mirror};
    bool is_listed = list_files(&listing);
    buf_free(&listing.skipped);
    if (!is_listed)
        return false;

    bool is_marked = *mirror->target->store;
    if (!is_marked && listing.files && listing.tagged == listing.files) {
        output_error("cannot read TARGET, because its files belong to a copy whose folder "
                     "" OFFSITE_RESERVED " is elsewhere. Name the directory that has that folder");
        return false;
    }

    /* After `cp -r`, all files end with a write, so that says nothing about any one of them. */
    mirror->has_original_times = is_marked ? !mirror_ends_with_write(mirror, MIRROR_SETTINGS)
                                           : 2 * listing.written <= listing.files;
    return true;
}
