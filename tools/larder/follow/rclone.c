/* Builds rclone's command lines, and interprets its results; see rclone.h. */
#include "tools/larder/follow/rclone.h"

#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/json.h"
#include "common/base/text.h"
#include "common/format/objects/modified_time.h"
#include "common/protocol/ciphertext.h"
#include "tools/larder/follow/rclone_run.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { MINOR_VERSION_MIN = 60, CHECKERS = 32, LABELS_PER_RUN = 500 };

/* --- Checks before the start --- */

/* Returns how many names one run of this rclone version can take, or 0 if there is no limit. With
 * --no-traverse, rclone before 1.63 deadlocks if lookups fail and there are more than two names per
 * checker, and 1.70 can deadlock after 100 names. Without that flag, every batch would list whole
 * folders, and a deletion would rest on a listing instead of a 404. */
static size_t safe_name_count(uint64_t major, uint64_t minor)
{
    uint64_t checkers;
    if (major > 1 || (minor >= 63 && minor != 70))
        return 0;

    if (!decimal_parse(getenv("RCLONE_CHECKERS"), &checkers) || !checkers || checkers > CHECKERS)
        checkers = CHECKERS;
    return 2 * (size_t)checkers;
}

/* Unsets the variables that would mix rclone's log into its results, or contradict --quiet. */
static void drop_logging_variables(void)
{
    static const char *const names[] = {"RCLONE_PROGRESS",     "RCLONE_VERBOSE",
                                        "RCLONE_LOG_LEVEL",    "RCLONE_LOG_FILE",
                                        "RCLONE_USE_JSON_LOG", "RCLONE_SYSLOG"};
    for (size_t i = 0; i < countof(names); i++)
        (void)unsetenv(names[i]);
}

bool rclone_check_version(struct rclone_remotes *remotes)
{
    drop_logging_variables();

    SCOPED_BUF output = {};
    uint64_t major = 0, minor = 0;
    bool runs = rclone_run(&(struct rclone_run){.output = &output}, RCLONE_WORDS("version"));

    const char *at = buf_text(&output) + strcspn(buf_text(&output), "0123456789");
    bool known = runs && decimal_next(&at, &major) && *at++ == '.' && decimal_next(&at, &minor);
    bool good = known && (major > 1 || (major == 1 && minor >= MINOR_VERSION_MIN));
    remotes->names_max = safe_name_count(major, minor);

    if (known && !good)
        output_error("rclone %u.%u is too old; install rclone 1.%d or later", (unsigned)major,
                     (unsigned)minor, MINOR_VERSION_MIN);
    else if (!good && !interrupt_seen())
        output_error("cannot run rclone; install rclone 1.%d or later in a directory of PATH",
                     MINOR_VERSION_MIN);
    return good;
}

/* Returns rclone's description of a remote, in which aliases are resolved, and appends its path to
 * `folder`, between slashes. Prints an error and returns NULL on failure. */
static struct json *describe(const char *role, const char *remote, struct buf *folder)
{
    SCOPED_BUF output = {};
    bool ran = rclone_run(&(struct rclone_run){.output = &output},
                          RCLONE_WORDS("backend", "features", "--", remote));
    struct json *json = ran ? json_parse(buf_text(&output), output.len, NULL) : NULL;

    const char *root = json_text(json_member(json, "Root"));
    if (root && json_text(json_member(json, "Name"))) {
        buf_addf(folder, "/%s%s", root, *root ? "/" : "");
        return json;
    }

    if (!interrupt_seen())
        output_error("rclone cannot open %s; " RCLONE_CHECK_ADVICE, role);
    json_free(json);
    return NULL;
}

/*
 * Returns whether the remote has buckets, is not a wrapper around another remote, and has a path
 * that rclone spells literally.
 */
static bool is_s3_path(const struct json *remote)
{
    const struct json *features = json_member(remote, "Features");
    const char *root = string_member(remote, "Root");
    return json_bool(json_member(features, "BucketBased"), false) &&
           !json_bool(json_member(features, "UnWrap"), false) &&
           (!*root || rclone_classify(root) == RCLONE_NAME_VERBATIM);
}

/* Returns whether rclone would overwrite the remote's files in place, although it can rename them.
 * Since 1.63, rclone reports PartialUploads, and uses temporary names where they are needed. */
static bool needs_staging(const struct json *remote)
{
    const struct json *features = json_member(remote, "Features");
    return !json_member(features, "PartialUploads") &&
           !json_bool(json_member(features, "BucketBased"), false) &&
           json_bool(json_member(features, "Move"), false);
}

static bool overlap(const struct buf *a, const struct buf *b)
{
    return !strncmp(buf_text(a), buf_text(b), a->len < b->len ? a->len : b->len);
}

bool rclone_find_prefix(struct rclone_remotes *remotes, struct buf *prefix)
{
    SCOPED_BUF folder = {};
    SCOPED_JSON *source = describe("SOURCE", remotes->source, prefix);
    SCOPED_JSON *target = source ? describe("TARGET", remotes->target, &folder) : NULL;

    const char *problem = NULL;
    if (target && !is_s3_path(source))
        problem = "SOURCE must be rclone's S3 remote for the store, as in store:, store:BUCKET or "
                  "store:BUCKET/FOLDER";
    else if (target && overlap(prefix, &folder) &&
             !strcmp(string_member(source, "Name"), string_member(target, "Name")))
        problem = "SOURCE and TARGET overlap; choose a TARGET outside SOURCE";
    if (problem)
        output_error("%s", problem);

    const struct json *features = json_member(target, "Features");
    const char *root = string_member(target, "Root");
    remotes->drops_metadata = !json_bool(json_member(features, "UserMetadata"), false);
    remotes->is_local = json_bool(json_member(features, "IsLocal"), false);
    remotes->is_root_of_buckets = !*root && json_bool(json_member(features, "BucketBased"), false);

    /* On Linux, rclone assumes that every local file system respects case. */
    if (remotes->is_local)
        remotes->name_rules = name_rules_probe(root);
    remotes->name_rules.ignores_case |= json_bool(json_member(features, "CaseInsensitive"), false);

    if (target && needs_staging(target)) {
        rclone_add_folder(&remotes->staging, remotes->target);
        buf_adds(&remotes->staging, RCLONE_STAGING);
    }

    return target && !problem;
}

/* Sets *is_backup if the remote has the marker of a copy that is no mirror. Returns false if the
 * remote cannot be read. */
static bool find_marker(const char *remote, bool *is_backup)
{
    SCOPED_BUF path = {}, text = {};
    rclone_add_folder(&path, remote);
    buf_adds(&path, RCLONE_RESERVED "/copy.json");

    struct rclone_run run = {.output = &text, .noise = "directory not found"};
    bool is_read = rclone_run(&run, RCLONE_WORDS("cat", "--head=65536", "--", buf_text(&path)));
    SCOPED_JSON *marker = json_parse(buf_text(&text), text.len, NULL);
    *is_backup = json_member(marker, "copy_of") != NULL;
    return is_read || run.found_no_directory;
}

enum rclone_target_use rclone_check_target(const struct rclone_remotes *remotes)
{
    bool is_backup, is_mirrored = false;
    if (!find_marker(remotes->target, &is_backup)) {
        if (!interrupt_seen())
            output_error("rclone cannot read TARGET; " RCLONE_CHECK_ADVICE);
        return RCLONE_TARGET_IS_UNREADABLE;
    }

    /* If the source is a bucket with such a copy, the target has the marker as an object. */
    if (is_backup && !find_marker(remotes->source, &is_mirrored)) {
        output_error(
            "cannot tell whether the copy of 'larder offsite' in TARGET comes from SOURCE, "
            "because rclone cannot read SOURCE. If it does not, choose another TARGET");
        return RCLONE_TARGET_IS_UNREADABLE;
    }
    if (!is_backup || is_mirrored)
        return RCLONE_TARGET_IS_FREE;

    output_error("stopped, because TARGET has a copy of 'larder offsite', whose files this command "
                 "would delete. Choose another TARGET");
    return RCLONE_TARGET_IS_BACKUP;
}

/* --- Listings --- */

struct listing {
    rclone_listed *each;
    void *arg;
    bool has_lines;
};

/* Passes on one listed name. Each line is a complete name, because rclone encodes line breaks. */
static void on_listed_line(void *arg, const char *line)
{
    struct listing *listing = arg;
    listing->has_lines = true;
    if (rclone_has_valid_components(line))
        listing->each(listing->arg, line);
}

bool rclone_list(const char *remote, rclone_listed *each, void *arg)
{
    SCOPED_BUF line = {};
    struct listing listing = {.each = each, .arg = arg};
    struct rclone_run run = {.output = &line,
                             .noise = "directory not found",
                             .on_line = on_listed_line,
                             .arg = &listing};
    bool listed =
        rclone_run(&run, RCLONE_WORDS("lsf", "--recursive", "--files-only", "--", remote));
    return listed || (run.found_no_directory && !listing.has_lines);
}

struct timed_listing {
    const char *directory; /* The remote if it is a local path, or NULL. */
    rclone_timed *each;
    void *arg;
    bool is_malformed;
};

/* Parses a time such as 2030-01-31T12:00:00.5+01:00. */
static bool parse_time(const char *text, time_t *seconds)
{
    struct tm parts = {}, zone = {};
    const char *rest = strptime(text, "%Y-%m-%dT%H:%M:%S", &parts);
    if (!rest || !strptime(rest + strspn(rest, ".0123456789"), "%z", &zone))
        return false;
    *seconds = timegm(&parts) - zone.tm_gmtoff;
    return true;
}

/* Parses the JSON line of one object, and passes on its name and time. For a local file it uses the
 * ctime, because the modification time is the one that the client has set. */
static void on_timed_line(void *arg, const char *line)
{
    struct timed_listing *listing = arg;
    const char *end = strrchr(line, '}');
    if (!end)
        return;

    SCOPED_JSON *json = json_parse(line, (size_t)(end + 1 - line), NULL);
    const char *name = string_member(json, "Path");
    SCOPED_BUF path = {};
    struct stat file;
    time_t stored;
    if (listing->directory)
        buf_addf(&path, "%s/%s", listing->directory, name);
    if (!parse_time(string_member(json, "ModTime"), &stored)) {
        listing->is_malformed = true;
        return;
    }

    if (path.len && !stat(path.data, &file))
        stored = file.st_ctime;
    listing->each(listing->arg, name, stored);
}

bool rclone_list_times(const char *remote, rclone_timed *each, void *arg)
{
    SCOPED_BUF line = {};
    /* In rclone's syntax, a colon before any slash ends the name of a remote. */
    bool is_local = remote[strcspn(remote, ":/")] != ':';
    struct timed_listing listing = {
        .directory = is_local ? remote : NULL, .each = each, .arg = arg};
    struct rclone_run run = {.output = &line, .on_line = on_timed_line, .arg = &listing};

    /* The kept time of an imported object would make a new store look like an old one. */
    const char *stored_times = "--header=" HEADER_STORED_TIMES ":true";
    bool listed =
        rclone_run(&run, RCLONE_WORDS("lsjson", "--recursive", "--files-only", "--no-mimetype",
                                      "--use-server-modtime", stored_times, "--", remote));
    if (listing.is_malformed)
        output_error(
            "cannot tell which side is newer, because rclone lists an object without a "
            "time. To overwrite all that differ, run this command once with --allow-deletions N");
    return listed && !listing.is_malformed;
}

void rclone_list_buckets(const char *source, rclone_timed *each, void *arg)
{
    SCOPED_BUF line = {}, root = {};
    struct timed_listing listing = {.each = each, .arg = arg};
    struct rclone_run run = {.output = &line, .on_line = on_timed_line, .arg = &listing};

    const char *colon = strrchr(source, ':');
    buf_add(&root, source, colon ? (size_t)(colon + 1 - source) : 0);
    if (root.len)
        (void)rclone_run(&run, RCLONE_WORDS("lsjson", "--dirs-only", "--", buf_text(&root)));
}

/* Parses one log line of a dry run, which logs each action that it skips. Passes on the object's
 * name, unless the action would only set its modification time. */
static void on_logged_line(void *arg, const char *line)
{
    const struct listing *listing = arg;
    SCOPED_JSON *json = json_parse(line, strlen(line), NULL);
    const char *name = string_member(json, "object");
    const char *action = string_member(json, "skipped");

    if (*action && !strstr(action, "modification time"))
        listing->each(listing->arg, name);
    else if (!json || (!strcmp(string_member(json, "level"), "error") &&
                       !text_after_prefix(string_member(json, "msg"), RCLONE_ODD_KEY)))
        output_error("rclone cannot compare SOURCE and TARGET: %s", line);
}

/* Calls `each` for every object that the target lacks, or has with another size, or with another
 * MD5 or time, as `by_md5` chooses. rclone's log arrives through a pipe, so its complaint about
 * seeking is noise. */
static bool rclone_compare(const struct rclone_remotes *remotes, bool by_md5, rclone_listed *each,
                           void *arg)
{
    SCOPED_BUF line = {};
    struct listing listing = {.each = each, .arg = arg};
    struct rclone_run run = {
        .output = &line, .noise = "seek log file", .on_line = on_logged_line, .arg = &listing};

    return rclone_run(&run, RCLONE_WORDS("copy", "--dry-run", "--quiet=false", "--log-level=NOTICE",
                                         "--use-json-log", "--log-file=/dev/stdout",
                                         "--no-unicode-normalization",
                                         by_md5 ? "--checksum" : "--checksum=false", "--",
                                         remotes->source, remotes->target));
}

/* --- Changes --- */

/* Returns a run for as many names as rclone can take, and advances `at` past them. `max`
 * applies if rclone has no limit. */
static struct rclone_run take_names(const struct rclone_remotes *remotes, const char **at,
                                    size_t max)
{
    max = remotes->names_max ? remotes->names_max : max;
    struct rclone_run run = {.changes = remotes, .names = *at, .checkers = remotes->names_max / 2};
    for (size_t count = 0; **at && count < max; count++) {
        *at += strcspn(*at, "\n");
        *at += **at == '\n';
    }
    run.names_len = (size_t)(*at - run.names);
    return run;
}

static bool run_on_names(const struct rclone_remotes *remotes, const struct buf *names,
                         const char *const *words)
{
    for (const char *at = buf_text(names); *at;) {
        struct rclone_run run = take_names(remotes, &at, SIZE_MAX);
        if (!rclone_run(&run, words))
            return false;
    }
    return true;
}

/* Appends "NAME=REMOTE" in quotes, and doubles any quote in the remote. */
static void add_upstream(struct buf *option, const char *name, const char *remote)
{
    buf_addf(option, "\"%s=", name);
    for (; *remote; remote++) {
        if (*remote == '"')
            buf_addc(option, '"');
        buf_addc(option, *remote);
    }
    buf_addc(option, '"');
}

/* Renames staged files to their places. rclone does not move from a folder to its parent, so a
 * combined remote presents the two side by side. */
static bool move_staged(const struct rclone_remotes *remotes, const struct buf *names,
                        enum rclone_existing existing)
{
    if (!names->len)
        return true;

    SCOPED_BUF option = {};
    buf_adds(&option, "--combine-upstreams=");
    add_upstream(&option, "staging", remotes->staging.data);
    buf_addc(&option, ' ');
    add_upstream(&option, "target", remotes->target);

    struct rclone_run run = {
        .names = names->data, .names_len = names->len, .checkers = remotes->names_max / 2};
    return rclone_run(&run,
                      RCLONE_WORDS("move", option.data, "--metadata", "--no-unicode-normalization",
                                   existing == RCLONE_KEEP ? "--ignore-existing" : "--ignore-times",
                                   "--", ":combine:staging", ":combine:target"));
}

/* Moves the staged files that the target lacks into place, and discards the others. Only files that
 * the target has are staged, and rclone deletes each just before the rename. So a staged file is
 * complete if the target lacks it, and is not needed otherwise. */
bool rclone_settle(struct rclone_remotes *remotes)
{
    if (!remotes->staging.len || remotes->is_settled)
        return true;

    SCOPED_BUF names = {};
    struct rclone_run run = {.output = &names, .noise = "directory not found"};
    if (!rclone_run(&run, RCLONE_WORDS("lsf", "--recursive", "--files-only", "--",
                                       remotes->staging.data))) {
        remotes->is_settled = run.found_no_directory && !names.len;
        return remotes->is_settled;
    }

    if (!move_staged(remotes, &names, RCLONE_KEEP))
        return false;
    remotes->is_settled =
        rclone_run(&(struct rclone_run){}, RCLONE_WORDS("purge", "--", remotes->staging.data));
    return remotes->is_settled;
}

/* Overwrites files by way of the staging folder. After a failure, the staged files that match the
 * source are still renamed. Downloads use one stream, because an interrupted download with several
 * streams could have its full size but not its content. */
static bool replace_files(struct rclone_remotes *remotes, const struct buf *names)
{
    if (!rclone_settle(remotes))
        return false;

    remotes->is_settled = false;
    const char *staging = remotes->staging.data;
    SCOPED_BUF complete = {};
    bool has_all =
        run_on_names(remotes, names,
                     RCLONE_WORDS("copy", "--metadata", "--no-unicode-normalization",
                                  "--multi-thread-streams=0", "--", remotes->source, staging));
    if (!has_all)
        (void)rclone_run(&(struct rclone_run){.changes = remotes, .output = &complete},
                         RCLONE_WORDS("check", "--one-way", "--match=-",
                                      "--no-unicode-normalization", "--", staging,
                                      remotes->source));

    bool has_moved = move_staged(remotes, has_all ? names : &complete, RCLONE_OVERWRITE);
    bool is_settled = rclone_settle(remotes);
    return is_settled && has_all && has_moved;
}

/* Finds which of a run's names the target has. If the lookups fail, it lists the folders instead,
 * because a single name that is impossible in the target fails all the lookups. */
static bool find_present(const char *target, struct rclone_run run, struct buf *present)
{
    run.output = present;
    run.noise = "directory not found";
    for (int lists = 0; lists <= 1; lists++) {
        buf_clear(present);
        if (rclone_run(&run,
                       RCLONE_WORDS("lsf", "--recursive", "--files-only",
                                    lists ? "--no-traverse=false" : "--no-traverse", "--", target)))
            return true;
    }
    return run.found_no_directory && !present->len;
}

/* Copies new files directly, and replaces the others. */
static bool copy_with_staging(struct rclone_remotes *remotes, const struct buf *names)
{
    SCOPED_BUF present = {};
    bool good = true;
    for (const char *at = buf_text(names); *at;) {
        struct rclone_run run = take_names(remotes, &at, SIZE_MAX);
        if (!find_present(remotes->target, run, &present))
            return false;

        /* If the target has all the names, both lists have the same length, and no file is new. */
        if (present.len != run.names_len)
            good &= rclone_run(&run, RCLONE_WORDS("copy", "--metadata",
                                                  "--no-unicode-normalization", "--ignore-existing",
                                                  "--", remotes->source, remotes->target));
        if (present.len)
            good &= replace_files(remotes, &present);
    }
    return good;
}

static int line_order(const void *a, const void *b)
{
    const char *x = *(const char *const *)a, *y = *(const char *const *)b;
    size_t x_len = strcspn(x, "\n"), y_len = strcspn(y, "\n");
    int order = memcmp(x, y, x_len < y_len ? x_len : y_len);
    return order ? order : (x_len > y_len) - (x_len < y_len);
}

/* Returns whether one of the sorted lines is the name of a folder that contains `line`. */
static bool is_nested(const char *line, const char *const *lines, size_t count, struct buf *folder)
{
    for (size_t len = 0;; len++) {
        len += strcspn(line + len, "/\n");
        if (line[len] != '/')
            return false;

        buf_clear(folder);
        buf_add(folder, line, len);
        const char *name = buf_text(folder);
        if (bsearch((const void *)&name, (const void *)lines, count, sizeof *lines, line_order))
            return true;
    }
}

/* Moves each name that is inside another of the names to `nested`. */
static void split_nested(struct buf *names, struct buf *nested)
{
    SCOPED_BUF index = {}, folder = {};
    struct buf outer = {};

    /* Sort pointers to the lines, so that is_nested() can search them. */
    for (const char *at = buf_text(names); *at; at += strcspn(at, "\n") + 1)
        buf_add(&index, (const void *)&at, sizeof at);
    const char **lines = (const char **)(void *)index.data;
    size_t count = index.len / sizeof *lines;
    if (count)
        qsort((void *)lines, count, sizeof *lines, line_order);

    for (size_t i = 0; i < count; i++) {
        struct buf *list = is_nested(lines[i], lines, count, &folder) ? nested : &outer;
        buf_add(list, lines[i], strcspn(lines[i], "\n") + 1);
    }

    buf_free(names);
    *names = outer;
}

/* If a list has both "a" and "a/b", rclone 1.60 skips the second without an error. So each level
 * of such names gets runs of its own. If `words` is NULL, the files are copied with staging. */
static bool run_by_level(struct rclone_remotes *remotes, const struct buf *names,
                         const char *const *words)
{
    struct buf level = {};
    buf_add(&level, buf_text(names), names->len);
    bool good = true;

    while (level.len) {
        struct buf nested = {};
        split_nested(&level, &nested);
        if (words)
            good &= run_on_names(remotes, &level, words);
        else
            good &= copy_with_staging(remotes, &level);
        buf_free(&level);
        level = nested;
    }

    buf_free(&level);
    return good;
}

bool rclone_copy(struct rclone_remotes *remotes, const struct buf *names,
                 enum rclone_existing existing)
{
    if (!rclone_settle(remotes))
        return false;

    if (remotes->staging.len && existing == RCLONE_OVERWRITE)
        return run_by_level(remotes, names, NULL);
    return run_by_level(
        remotes, names,
        RCLONE_WORDS("copy", "--metadata", "--no-unicode-normalization",
                     existing == RCLONE_KEEP ? "--ignore-existing" : "--ignore-times", "--",
                     remotes->source, remotes->target));
}

/* Deletes with `sync`, which unlike `delete` spares an object that the source has, and removes
 * emptied directories. With a list and --no-traverse, it looks up each name and lists nothing. */
bool rclone_delete(struct rclone_remotes *remotes, const struct buf *names)
{
    if (!rclone_settle(remotes))
        return false;

    return run_by_level(remotes, names,
                        RCLONE_WORDS("sync", "--ignore-existing", "--metadata",
                                     "--no-unicode-normalization", "--", remotes->source,
                                     remotes->target));
}

bool rclone_move_aside(struct rclone_remotes *remotes, const char *base, const struct buf *names,
                       const char *folder, enum rclone_existing existing)
{
    SCOPED_BUF source = {}, target = {}, option = {};
    buf_addf(&source, "%s%s", remotes->source, base);
    rclone_add_folder(&target, remotes->target);
    buf_addf(&option, "--backup-dir=%s%s", buf_text(&target), folder);
    buf_adds(&target, base);
    if (!rclone_settle(remotes))
        return false;

    const char *choice = existing == RCLONE_KEEP ? "--ignore-existing" : "--ignore-times";
    return run_by_level(remotes, names,
                        RCLONE_WORDS("sync", choice, "--metadata", option.data,
                                     "--no-unicode-normalization", "--", source.data, target.data));
}

/* --- Labels of encrypted objects --- */

struct label_search {
    bool only_missing; /* A copy with another label is not reported. */
    rclone_listed *each;
    void *arg;
};

/* Returns those of the run's objects that the remote has, or NULL on failure. */
static struct json *list_metadata(const char *remote, struct rclone_run run)
{
    SCOPED_BUF output = {};
    run.changes = NULL;
    run.output = &output;
    bool ran = rclone_run(
        &run, RCLONE_WORDS("lsjson", "--recursive", "--files-only", "--metadata", "--", remote));
    return ran ? json_parse(buf_text(&output), output.len, NULL) : NULL;
}

static const char *label_of(const struct json *object)
{
    return string_member(json_member(object, "Metadata"), CIPHERTEXT_LABEL);
}

static const struct json *find_object(const struct json *list, const char *name)
{
    for (size_t i = 0; i < json_count(list); i++)
        if (!strcmp(string_member(json_item(list, i), "Path"), name))
            return json_item(list, i);
    return NULL;
}

static bool compare_labels(const struct rclone_remotes *remotes, struct rclone_run run,
                           struct label_search search)
{
    SCOPED_JSON *originals = list_metadata(remotes->source, run);
    SCOPED_JSON *copies = NULL;
    for (size_t i = 0; i < json_count(originals); i++) {
        const char *name = string_member(json_item(originals, i), "Path");
        const char *label = label_of(json_item(originals, i));
        if (!*label)
            continue;

        /* List the copies only when the first encrypted object turns up. */
        if (!copies)
            copies = list_metadata(remotes->target, run);
        if (!copies)
            return false;

        const struct json *copy = find_object(copies, name);
        if (!copy)
            continue;
        bool is_wrong = search.only_missing ? !*label_of(copy) : strcmp(label, label_of(copy)) != 0;
        if (is_wrong)
            search.each(search.arg, name);
    }
    return originals != NULL;
}

/* Reports each of these objects that is encrypted and has a copy without the same label. */
static bool search_labels(const struct rclone_remotes *remotes, const struct buf *names,
                          struct label_search search)
{
    SCOPED_BUF level = {};
    buf_add(&level, buf_text(names), names->len);
    bool good = true;

    while (good && level.len) {
        struct buf nested = {};
        split_nested(&level, &nested);
        for (const char *at = buf_text(&level); good && *at;)
            good = compare_labels(remotes, take_names(remotes, &at, LABELS_PER_RUN), search);
        buf_free(&level);
        level = nested;
    }
    return good;
}

static void report_missing_label(void *arg, const char *name)
{
    bool *is_missing = arg;
    if (!*is_missing)
        output_error("the copy of the encrypted object %s cannot be restored, because it lacks "
                     "its metadata. Choose a TARGET that keeps user metadata, such as S3",
                     name);
    *is_missing = true;
}

bool rclone_check_labels(const struct rclone_remotes *remotes, const struct buf *names)
{
    bool is_missing = false;
    bool searched = search_labels(remotes, names,
                                  (struct label_search){true, report_missing_label, &is_missing});
    return searched && !is_missing;
}

bool rclone_reads_ciphertext(const struct rclone_remotes *remotes)
{
    const char *names = buf_text(&remotes->encrypted);
    const struct rclone_run run = {.names = names, .names_len = strcspn(names, "\n")};
    SCOPED_JSON *objects = list_metadata(remotes->source, run);
    return *label_of(json_item(objects, 0));
}

/* --- Comparisons --- */

bool rclone_list_differences(const struct rclone_remotes *remotes, rclone_listed *each, void *arg)
{
    return rclone_compare(remotes, false, each, arg) && rclone_compare(remotes, true, each, arg) &&
           search_labels(remotes, &remotes->encrypted, (struct label_search){false, each, arg});
}

static void add_name(void *arg, const char *name)
{
    if (rclone_has_valid_components(name) && !rclone_is_staging(name))
        buf_addf(arg, "%s\n", name);
}

static bool copy_missing(const struct rclone_remotes *remotes)
{
    return rclone_run(&(struct rclone_run){.changes = remotes},
                      RCLONE_WORDS("copy", "--metadata", "--no-unicode-normalization",
                                   "--ignore-existing", "--", remotes->source, remotes->target));
}

static bool copy_all_with_staging(struct rclone_remotes *remotes)
{
    bool good = copy_missing(remotes);

    /* Replace the files that differ, first by their times and then by their MD5s. */
    for (int by_md5 = 0; by_md5 <= 1; by_md5++) {
        SCOPED_BUF names = {};
        good &= rclone_compare(remotes, by_md5, add_name, &names);
        good &= rclone_copy(remotes, &names, RCLONE_OVERWRITE);
    }
    return good;
}

/* Copies in two passes, because rclone compares either times or MD5s, and each misses some
 * overwrites of the same size. A time has only seconds, and a client can set it. An MD5 is unknown
 * for a multipart upload, and in an encrypted remote. The second pass needs little more than
 * listings. */
static bool copy_by_time_and_md5(struct rclone_remotes *remotes, enum rclone_existing existing)
{
    if (remotes->staging.len && existing == RCLONE_OVERWRITE)
        return copy_all_with_staging(remotes);

    struct rclone_run run = {.changes = remotes, .is_immutable = existing == RCLONE_KEEP};
    bool by_time = rclone_run(&run, RCLONE_WORDS("copy", "--metadata", "--no-unicode-normalization",
                                                 "--", remotes->source, remotes->target));
    bool by_md5 =
        rclone_run(&run, RCLONE_WORDS("copy", "--metadata", "--no-unicode-normalization",
                                      "--checksum", "--", remotes->source, remotes->target));
    return by_time && by_md5;
}

bool rclone_copy_all(struct rclone_remotes *remotes, enum rclone_existing existing)
{
    SCOPED_BUF stale = {};
    bool good = copy_by_time_and_md5(remotes, existing);

    /*
     * Compare the labels too, because an object that is encrypted again with a new key keeps its
     * size, and may keep its time.
     */
    good &=
        search_labels(remotes, &remotes->encrypted, (struct label_search){false, add_name, &stale});
    if (stale.len) {
        if (existing != RCLONE_OVERWRITE || !rclone_copy(remotes, &stale, existing))
            return false;
        good &= rclone_check_labels(remotes, &stale);
    }
    return good;
}
