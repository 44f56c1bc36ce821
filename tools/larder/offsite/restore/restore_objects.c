/* Runs rclone for a restore. Its listings are read line by line, and only hashes are kept. */
#include "tools/larder/offsite/restore/restore_objects.h"

#include <assert.h>
#include <stdlib.h>

#include "common/base/json.h"
#include "common/base/table.h"
#include "common/base/text.h"
#include "common/protocol/restoring.h"
#include "tools/larder/follow/follow_extras.h"
#include "tools/larder/follow/rclone_run.h"
#include "tools/larder/offsite/list/files.h"
#include "tools/larder/offsite/store.h"
#include "tools/larder/offsite/target_files.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { WORDS_MAX = 24, LOGGED_ERRORS_MAX = 10 };

static const char *folder_of(const struct restore_objects *objects)
{
    return objects->to.data + strlen(OFFSITE_REMOTE);
}

/* Returns the list's entry of an object, or NULL. */
static struct list_entry *find_entry(const struct restore_objects *objects, const char *name)
{
    SCOPED_BUF path = BUF_INIT;
    buf_addf(&path, "%s/%s", folder_of(objects), name);
    return objects->list ? list_find(objects->list, buf_text(&path)) : NULL;
}

static bool is_refused(const struct restore_objects *objects, const struct list_entry *entry)
{
    return entry && entry->verdict >= FILE_TRUNCATED && objects->refuses_corrupt;
}

/* Runs rclone on the selected objects. Filters select them, because rclone would take a path for
 * an object even if a folder has the same name. */
static bool run_selected(const struct restore_objects *objects, struct rclone_run *run,
                         const char *const *words)
{
    SCOPED_BUF object = BUF_INIT, folder = BUF_INIT, line = BUF_INIT;
    const char *all[WORDS_MAX] = {"--no-unicode-normalization"};
    size_t count = 1;

    /*
     * Build a filter for the object, with its wildcards escaped, and one for the folder of that
     * name.
     */
    buf_adds(&object, "--include=/");
    for (const char *at = objects->only; *at; at++)
        buf_addf(&object, "%s%c", strchr("\\*?[]{}", *at) ? "\\" : "", *at);
    bool is_folder = object.len && object.data[object.len - 1] == '/';
    buf_addf(&folder, "%s%s**", buf_text(&object), is_folder ? "" : "/");
    if (!buf_ok(&object) || !buf_ok(&folder))
        return false;

    /* A list of names replaces the filters. See replace() for why rclone must list the folders. */
    if (run->names)
        all[count++] = "--no-traverse=false";
    else
        all[count++] = *objects->only ? folder.data : "--exclude=/" RCLONE_STAGING "/**";
    if (!is_folder && !run->names)
        all[count++] = object.data;
    for (; *words; words++) {
        assert(count + 1 < WORDS_MAX);
        all[count++] = *words;
    }

    run->output = &line;
    bool good = rclone_run(run, all);
    run->output = NULL;
    return good && buf_ok(&line);
}

/* --- Tables of hashes, whose items of `size` bytes each begin with one --- */

static uint64_t hash_name(const struct restore_objects *objects, const char *name)
{
    return hash_bytes(objects->seed, name, strlen(name));
}

static void sort_hashes(struct buf *table, size_t size)
{
    if (table->len)
        qsort(table->data, table->len / size, size, hash_order);
}

static const void *find_hash(const struct buf *table, size_t size, uint64_t hash)
{
    return table->len ? bsearch(&hash, table->data, table->len / size, size, hash_order) : NULL;
}

/* --- The survey --- */

static void note_present(void *arg, const char *name)
{
    struct restore_objects *objects = arg;
    uint64_t hash = hash_name(objects, name);
    buf_add(&objects->present, &hash, sizeof hash);
}

static bool was_present(const struct restore_objects *objects, const char *name)
{
    return find_hash(&objects->present, sizeof(uint64_t), hash_name(objects, name)) != NULL;
}

/* Counts an object of TARGET, from a line "SIZE;NAME". */
static void note_saved(void *arg, const char *line)
{
    struct restore_objects *objects = arg;
    const char *separator = strchr(line, ';');
    const char *name = separator ? separator + 1 : "";
    uint64_t size;
    if (!decimal_next(&line, &size))
        size = 0;

    if (objects->list) {
        SCOPED_BUF path = BUF_INIT;
        buf_addf(&path, "%s/%s", folder_of(objects), name);
        list_note_file(objects->list, buf_text(&path), size);
    }

    objects->count++;
    if (was_present(objects, name))
        return;
    objects->absent++;
    objects->absent_bytes += size;
}

static bool list(struct restore_objects *objects, const struct buf *path, const char *format,
                 rclone_listed *each)
{
    struct rclone_run run = {.on_line = each, .arg = objects, .noise = "directory not found"};
    bool good =
        run_selected(objects, &run,
                     RCLONE_WORDS("lsf", "--recursive", "--files-only", format, "--", path->data));

    /* A folder that does not exist counts as empty. */
    bool is_absent = run.found_no_directory && !objects->count;
    if ((good || is_absent) && buf_ok(&objects->present))
        return true;

    output_error("rclone could not list /%s/ in %s", folder_of(objects),
                 path == &objects->to ? "the store" : "TARGET");
    return false;
}

bool restore_objects_survey(struct restore_objects *objects, bool bucket_exists)
{
    objects->seed = hash_seed();
    if (bucket_exists && !list(objects, &objects->to, "--format=p", note_present))
        return false;
    sort_hashes(&objects->present, sizeof(uint64_t));

    return list(objects, &objects->from, "--format=sp", note_saved);
}

/* --- Files that a power cut has truncated --- */

/*
 * A file that was not synced yet can lose its end, and keep its time. The list cannot judge such a
 * file, but it must not replace the intact object. It is recognized because it has that object's
 * time, and is shorter.
 */
struct sifting {
    const struct restore_objects *objects;
    struct buf stored;    /* A struct timed_size for each of the store's objects, sorted. */
    struct buf sound;     /* The names of the files that may replace their objects, as lines. */
    struct buf truncated; /* The sorted hashes of the other names. */
};

struct timed_size {
    uint64_t hash; /* Of the time and the name. */
    uint64_t size;
};

static bool is_unchecked(const struct restore_objects *objects, const char *name)
{
    const struct list_entry *entry = find_entry(objects, name);
    return !entry || entry->verdict == FILE_UNCHECKED;
}

/* Parses a line "SIZE;TIME;NAME". Returns the name, or NULL if the line has another form. */
static const char *parse_timed_size(const struct restore_objects *objects, const char *line,
                                    struct timed_size *parsed)
{
    if (!decimal_next(&line, &parsed->size) || *line++ != ';')
        return NULL;

    parsed->hash = hash_bytes(objects->seed, line, strlen(line));
    const char *separator = strchr(line, ';');
    return separator ? separator + 1 : NULL;
}

static void note_stored(void *arg, const char *line)
{
    struct sifting *sifting = arg;
    struct timed_size object;
    if (parse_timed_size(sifting->objects, line, &object))
        buf_add(&sifting->stored, &object, sizeof object);
}

static void sift_file(void *arg, const char *line)
{
    struct sifting *sifting = arg;
    const struct restore_objects *objects = sifting->objects;
    struct timed_size file;
    const char *name = parse_timed_size(objects, line, &file);
    if (!name)
        return;

    const struct timed_size *object = find_hash(&sifting->stored, sizeof file, file.hash);
    bool is_truncated = object && file.size < object->size && is_unchecked(objects, name);

    /* If a write was the file's last change, rclone has not given it the object's time. */
    if (!is_truncated || offsite_ends_with_write(objects->from.data, name)) {
        buf_addf(&sifting->sound, "%s\n", name);
        return;
    }

    uint64_t hash = hash_name(objects, name);
    buf_add(&sifting->truncated, &hash, sizeof hash);
    say("incomplete in the copy: /%s/%s\n", folder_of(objects), name);
}

static bool list_named(struct sifting *sifting, const struct buf *path, const struct buf *names,
                       rclone_listed *each)
{
    struct rclone_run run = {
        .names = names->data, .names_len = names->len, .on_line = each, .arg = sifting};
    return run_selected(
        sifting->objects, &run,
        RCLONE_WORDS("lsf", "--recursive", "--files-only", "--format=stp", "--", path->data));
}

/* Divides `names` into `sound` and `truncated`. */
static bool sift(struct sifting *sifting, const struct buf *names)
{
    const struct restore_objects *objects = sifting->objects;
    if (!objects->refuses_truncated) {
        buf_add(&sifting->sound, names->data, names->len);
        return buf_ok(&sifting->sound);
    }

    bool is_listed = list_named(sifting, &objects->to, names, note_stored);
    sort_hashes(&sifting->stored, sizeof(struct timed_size));
    if (is_listed)
        is_listed = list_named(sifting, &objects->from, names, sift_file);
    sort_hashes(&sifting->truncated, sizeof(uint64_t));

    if (!is_listed && !interrupt_seen())
        output_error("rclone could not list the objects to overwrite in /%s/", folder_of(objects));
    return is_listed && buf_ok(&sifting->stored) && buf_ok(&sifting->sound) &&
           buf_ok(&sifting->truncated);
}

/* --- Copying and verifying --- */

/* The state of one run of rclone. */
struct pass {
    const struct restore_objects *objects;
    struct progress *progress; /* May be NULL. */
    /* With --overwrite, this gets the names of the existing objects that differ or cannot be read.
     * Otherwise it is NULL, and those objects are kept. */
    struct buf *to_replace;
    bool has_replaced; /* Every object should be identical by now, except for `truncated`. */
    const struct buf *truncated; /* See struct sifting. May be NULL. */
    uint64_t compared, errors;   /* The objects compared, and the errors that rclone has logged. */
    struct restore_counts counts;
};

static void on_logged(void *arg, const char *line)
{
    struct pass *pass = arg;
    SCOPED_JSON *json = json_parse(line, strlen(line), NULL);
    const char *message = json ? string_member(json, "msg") : line;

    if (pass->progress && strstr(message, "Copied ("))
        progress_add(pass->progress, 1);
    bool is_error = !json || !strcmp(string_member(json, "level"), "error");
    if (is_error && pass->errors++ < LOGGED_ERRORS_MAX)
        output_error("rclone: /%s/%s: %s", folder_of(pass->objects), string_member(json, "object"),
                     message);
}

/* Appends the absent objects that may be restored, as lines. Returns whether any other is
 * refused. */
static bool name_acceptable(const struct restore_objects *objects, struct buf *names)
{
    bool has_refused = false;
    for (size_t i = 0; objects->refuses_corrupt && i < objects->list->count; i++) {
        const struct list_entry *entry = &objects->list->entries[i];
        const char *rest = text_after_prefix(list_name(objects->list, entry), folder_of(objects));
        if (!entry->is_present || !rest || *rest != '/')
            continue;

        if (is_refused(objects, entry))
            has_refused = true;
        else if (!was_present(objects, rest + 1))
            buf_addf(names, "%s\n", rest + 1);
    }
    return has_refused;
}

/* Copies the objects that the store lacks. The header protects an object that a client writes after
 * rclone has listed its folder. rclone's exit status is ignored, because the comparison finds
 * whatever has not arrived. */
static void copy_absent(const struct restore_objects *objects)
{
    static const char header[] = "--header=" HEADER_KEEP_EXISTING ":true";
    SCOPED_BUF names = BUF_INIT;
    bool has_refused = name_acceptable(objects, &names);
    if (has_refused && (!names.len || !buf_ok(&names)))
        return;

    struct pass pass = {objects, .progress = progress_new("restoring", "objects", objects->absent)};
    struct rclone_run run = {.on_line = on_logged,
                             .arg = &pass,
                             .noise = "seek log file",
                             .file_owner = objects->file_owner};
    if (has_refused) {
        run.names = names.data;
        run.names_len = names.len;
    }

    /* Periodic statistics would keep rclone_run() from noticing a stall. */
    (void)run_selected(objects, &run,
                       RCLONE_WORDS("copy", "--metadata", "--ignore-existing", header,
                                    "--quiet=false", "--log-level=INFO", "--stats=0",
                                    "--use-json-log", "--log-file=/dev/stdout", "--",
                                    objects->from.data, objects->to.data));
    progress_free(pass.progress);
}

/* Before release 1.63, rclone writes a new file in place, and can leave it incomplete. If there is
 * a list, the audit has found such files already. */
static bool is_cut_short(const struct pass *pass, const char *name)
{
    const struct restore_objects *objects = pass->objects;
    if (pass->truncated && find_hash(pass->truncated, sizeof(uint64_t), hash_name(objects, name)))
        return true;
    return !objects->list && objects->is_own_directory &&
           offsite_ends_with_write(objects->from.data, name);
}

/* Reads a line "MARK NAME". The mark is '=' for an identical object, '*' for a different one, '+'
 * for one that the store lacks, and '!' after an error. */
static void on_compared(void *arg, const char *line)
{
    struct pass *pass = arg;
    if (!line[0] || line[1] != ' ')
        return;
    const char *name = line + 2, *folder = folder_of(pass->objects);
    bool is_old = was_present(pass->objects, name);

    pass->compared++;
    if (pass->progress)
        progress_add(pass->progress, 1);

    if (is_refused(pass->objects, find_entry(pass->objects, name))) {
        pass->counts.refused += !is_old;
    } else if (*line != '+' && is_cut_short(pass, name)) {
        pass->counts.cut_short++;
        if (!pass->has_replaced)
            say("incomplete in the copy: /%s/%s\n", folder, name);
    } else if (*line == '=') {
        pass->counts.identical += is_old;
        pass->counts.restored += !is_old;
    } else if (!is_old || *line == '+' || pass->has_replaced) {
        pass->counts.failed++;
        say("not restored: /%s/%s\n", folder, name);
    } else if (pass->to_replace) {
        buf_addf(pass->to_replace, "%s\n", name);
    } else if (*line == '*') {
        pass->counts.kept++;
        say("kept, although it differs: /%s/%s\n", folder, name);
    } else {
        pass->counts.unreadable++;
        say("unreadable: /%s/%s\n", folder, name);
    }
}

/* Compares the objects, and returns whether all of them were compared, even if some differ. rclone
 * also fails if it finds a difference, so its failure counts only if it has reported none. */
static bool compare(struct pass *pass)
{
    const struct restore_objects *objects = pass->objects;
    struct rclone_run run = {.on_line = on_compared, .arg = pass, .noise = "differ"};

    pass->progress = progress_new("verifying", "objects", objects->count);
    bool is_identical =
        run_selected(objects, &run,
                     RCLONE_WORDS("check", "--download", "--one-way", "--combined=-", "--",
                                  objects->from.data, objects->to.data));
    progress_free(pass->progress);

    bool has_findings = pass->compared > pass->counts.identical + pass->counts.restored;
    if (interrupt_seen())
        return false;
    if (pass->compared >= objects->count && (is_identical || has_findings))
        return true;
    output_error("could not verify all objects of /%s/, because rclone has failed or TARGET has "
                 "changed",
                 folder_of(objects));
    return false;
}

/* Overwrites the objects whose files are sound, and repeats the comparison `pass`. rclone must list
 * the folders, because in release 1.60 a lookup by name finds the latest version, in spite of
 * --at. */
static bool replace(struct pass *pass, const struct sifting *sifted)
{
    const struct restore_objects *objects = pass->objects;
    struct rclone_run run = {.names = sifted->sound.data,
                             .names_len = sifted->sound.len,
                             .file_owner = objects->file_owner};
    bool good = true;
    if (run.names_len)
        good = rclone_run(&run, RCLONE_WORDS("copy", "--metadata", "--no-unicode-normalization",
                                             "--ignore-times", "--no-traverse=false", "--",
                                             objects->from.data, objects->to.data));

    uint64_t untouched = pass->counts.identical;
    *pass = (struct pass){objects, .has_replaced = true, .truncated = &sifted->truncated};
    good &= compare(pass);

    /*
     * The second comparison has counted the overwritten objects as identical, because the store had
     * them before. Count them as restored instead.
     */
    if (pass->counts.identical > untouched) {
        pass->counts.restored += pass->counts.identical - untouched;
        pass->counts.identical = untouched;
    }
    return good;
}

static bool sift_and_replace(struct pass *pass, const struct buf *names)
{
    struct sifting sifting = {.objects = pass->objects};
    bool good = buf_ok(names);
    if (good)
        good = sift(&sifting, names);
    if (good)
        good = replace(pass, &sifting);

    pass->truncated = NULL;
    buf_free(&sifting.stored);
    buf_free(&sifting.sound);
    buf_free(&sifting.truncated);
    return good;
}

/* An identical object is never overwritten, because it would lose its tags and its ACL. */
bool restore_objects_copy(const struct restore_objects *objects, bool overwrites,
                          struct restore_counts *total)
{
    SCOPED_BUF names = BUF_INIT;
    struct pass pass = {objects, .to_replace = overwrites ? &names : NULL};
    if (!objects->count)
        return true;

    if (objects->absent)
        copy_absent(objects);
    bool good = compare(&pass);
    if (good && (names.len || !buf_ok(&names)))
        good = sift_and_replace(&pass, &names);

    total->restored += pass.counts.restored;
    total->identical += pass.counts.identical;
    total->kept += pass.counts.kept;
    total->unreadable += pass.counts.unreadable;
    total->cut_short += pass.counts.cut_short;
    total->refused += pass.counts.refused;
    total->failed += pass.counts.failed;
    return good && !pass.counts.failed;
}

void restore_objects_free(struct restore_objects *objects)
{
    buf_free(&objects->from);
    buf_free(&objects->to);
    buf_free(&objects->present);
}
