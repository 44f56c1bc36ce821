/* Builds rclone's command lines, and interprets its results; see rclone.h. */
#include "tools/larder/commands/rclone.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/base/quantity.h"
#include "common/base/text.h"
#include "tools/larder/server/child.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    MINOR_VERSION_MIN = 60,
    POLL_MS = 20,
    ASK_MS = 1000,
    GRACE_MS = 3000, /* After SIGTERM, rclone has this long to abort its multipart uploads. */
    TIMEOUT_MS = 5 * 60 * 1000, /* The default of rclone's --timeout. */
    IDLE_BYTES_PER_SECOND = 64, /* Go's runtime reads and writes a little even in a deadlock. */
    CHECKERS = 32,
    EXIT_NO_DIRECTORY = 3 /* rclone's exit status for a missing directory or bucket. */
};

#define STAGING    ".larder-follow-staging"
#define WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

/* --- Progress --- */

/* rclone's own deadlines do not cover a deadlock, and its statistics stand still during a long
 * listing. So its progress is measured by the bytes that it reads and writes, on sockets too. */
struct progress {
    uint64_t period_ms; /* 0 if there is no limit. */
    uint64_t checked_ms, bytes;
};

static uint64_t idle_timeout_ms(void)
{
    const char *text = getenv("RCLONE_TIMEOUT");
    unsigned long long ms;
    return text && !quantity_parse(QUANTITY_DURATION, text, strlen(text), &ms) ? ms : TIMEOUT_MS;
}

/* Returns the number that follows `label` near the start of a file, or 0. */
static uint64_t read_number(const char *path, const char *label)
{
    char text[256] = "";
    int file = open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0)
        return 0;
    const char *at = read(file, text, sizeof text - 1) > 0 ? strstr(text, label) : NULL;
    (void)close(file);
    return at ? strtoull(at + strlen(label), NULL, 10) : 0;
}

/* Includes descendants, because "rclone" may be a script. Returns 0 if the kernel does not count.
 */
static uint64_t bytes_moved(pid_t pid)
{
    uint64_t bytes = 0;
    while (pid) {
        char path[64];
        (void)snprintf(path, sizeof path, "/proc/%d/io", pid);
        bytes += read_number(path, "rchar:") + read_number(path, "wchar:");
        (void)snprintf(path, sizeof path, "/proc/%d/task/%d/children", pid, pid);
        pid = (pid_t)read_number(path, "");
    }
    return bytes;
}

/* Prints an error and returns true if a whole period has passed without progress. */
static bool has_stalled(struct progress *progress, pid_t pid)
{
    if (!progress->period_ms || loop_now_ms() - progress->checked_ms < progress->period_ms)
        return false;
    uint64_t before = progress->bytes, seconds = progress->period_ms / 1000;
    progress->bytes = bytes_moved(pid);
    progress->checked_ms = loop_now_ms();
    if (!progress->bytes || progress->bytes - before > seconds * IDLE_BYTES_PER_SECOND)
        return false;
    output_error("ending rclone, because it has made no progress for %u seconds. If this repeats, "
                 "check SOURCE and TARGET, or raise RCLONE_TIMEOUT",
                 (unsigned)seconds);
    return true;
}

/* --- Running rclone --- */

struct run {
    const struct rclone_remotes *changes; /* Set if the run changes the target. */
    const char *names; /* The lines that name the only objects to work on, or NULL. */
    size_t names_len;
    size_t checkers;    /* The number of parallel lookups, or 0 for the default. */
    struct buf *output; /* Receives standard output, unless it is NULL. */
    /* In a listing, this function consumes the lines of `output` as they arrive. */
    void (*on_line)(void *arg, const char *line);
    void *arg;
    const char *noise;       /* Errors that contain this text are not copied. */
    bool is_immutable;       /* An object that differs is an error, and is not overwritten. */
    bool found_no_directory; /* Set by run_rclone(). */
};

/* Reads some output without blocking, and returns whether there was any. */
static bool read_output(const struct run *run, int pipe_end)
{
    char data[16 * 1024];
    ssize_t len = run->output ? read(pipe_end, data, sizeof data) : 0;
    for (ssize_t i = 0; i < len; i++) {
        if (data[i] != '\n' || !run->on_line) {
            buf_addc(run->output, data[i]);
        } else if (buf_ok(run->output)) {
            run->on_line(run->arg, buf_text(run->output));
            buf_clear(run->output);
        }
    }
    return len > 0;
}

static bool may_continue(const struct run *run, uint64_t *asked_ms)
{
    if (!run->changes || loop_now_ms() - *asked_ms < ASK_MS)
        return true;
    bool may = run->changes->may_change(run->changes->arg, true);
    *asked_ms = loop_now_ms();
    return may;
}

/* Returns false if rclone had to be ended. The signals go to its whole process group. */
static bool wait_for_exit(struct child *child, const struct run *run, int pipe_end)
{
    struct progress progress = {.period_ms = idle_timeout_ms(), .checked_ms = loop_now_ms()};
    uint64_t kill_ms = 0, asked_ms = loop_now_ms();
    while (!child_poll(child)) {
        if (kill_ms && loop_now_ms() >= kill_ms) {
            (void)kill(-child->pid, SIGKILL);
        } else if (!kill_ms && (interrupt_seen() || has_stalled(&progress, child->pid) ||
                                !may_continue(run, &asked_ms))) {
            (void)kill(-child->pid, SIGTERM);
            kill_ms = loop_now_ms() + GRACE_MS;
        }
        if (!read_output(run, pipe_end))
            (void)poll(NULL, 0, POLL_MS);
    }
    while (read_output(run, pipe_end))
        continue;
    return !kill_ms;
}

/* Returns whether rclone succeeded. It inherits a file in memory, which holds the names. */
static bool run_rclone(struct run *run, const char *const *words)
{
    if (run->changes && !run->changes->may_change(run->changes->arg, false))
        return false;
    int file = memfd_create("rclone", 0), ends[2] = {-1, -1};
    bool good = file >= 0 && !pipe2(ends, O_CLOEXEC) && !fcntl(ends[0], F_SETFL, O_NONBLOCK) &&
                (!run->names || write(file, run->names, run->names_len) == (ssize_t)run->names_len);
    if (!good)
        output_error("cannot create a temporary file for rclone: %s", strerror(errno));
    struct child child = {.results = run->output ? ends[1] : 0};
    child.noise = run->noise;
    child_set_path(&child, "rclone", "rclone");
    child_add(&child, "--quiet");
    child_add(&child, "--low-level-retries=3");
    if (run->names) {
        child_add(&child, "--files-from-raw=/proc/self/fd/%d", file);
        child_add(&child, "--no-traverse");
        child_add(&child, "--retries=1");
    }
    if (run->changes && run->changes->epochs.len) {
        child_add(&child, "--header-download=Larder-If-Epoch:%s", run->changes->epochs.data);
        child_add(&child, "--multi-thread-streams=0"); /* Those would not send the header. */
    }
    if (run->changes && run->changes->staging.len && !run->names)
        child_add(&child, "--exclude=/" STAGING "{,/**}");
    if (run->is_immutable)
        child_add(&child, "--immutable");
    if (run->checkers)
        child_add(&child, "--checkers=%zu", run->checkers);
    for (; *words; words++)
        child_add(&child, "%s", *words);
    good = good && !interrupt_seen() && child_start(&child) && wait_for_exit(&child, run, ends[0]);
    run->found_no_directory = good && child_exited_with(&child, EXIT_NO_DIRECTORY);
    good = good && child_exited_with(&child, 0) && !interrupt_seen();
    if (file >= 0)
        (void)close(file);
    if (ends[0] >= 0) {
        (void)close(ends[0]);
        (void)close(ends[1]);
    }
    child_free(&child);
    return good;
}

/* --- Checks before the start --- */

/* With --no-traverse, rclone before 1.63 deadlocks if lookups fail and there are more than two
 * names per checker, and 1.70 can deadlock after 100 names. Without that flag, every batch would
 * list whole folders, and a deletion would rest on a listing instead of a 404. */
static size_t safe_name_count(uint64_t major, uint64_t minor)
{
    uint64_t checkers;
    if (major > 1 || (minor >= 63 && minor != 70))
        return 0;
    if (!decimal_parse(getenv("RCLONE_CHECKERS"), &checkers) || !checkers || checkers > CHECKERS)
        checkers = CHECKERS;
    return 2 * (size_t)checkers;
}

bool rclone_check_version(struct rclone_remotes *remotes)
{
    struct buf output = BUF_INIT;
    uint64_t major = 0, minor = 0;
    bool runs = run_rclone(&(struct run){.output = &output}, WORDS("version"));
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
    buf_free(&output);
    return good;
}

/* Returns rclone's description of a remote, in which aliases are resolved, and appends its path to
 * `folder`, between slashes. Prints an error and returns NULL on failure. */
static struct json *describe(const char *role, const char *remote, struct buf *folder)
{
    struct buf output = BUF_INIT;
    bool ran =
        run_rclone(&(struct run){.output = &output}, WORDS("backend", "features", "--", remote));
    struct json *json = ran ? json_parse(buf_text(&output), output.len, NULL) : NULL;
    const char *root = json_text(json_member(json, "Root"));
    buf_free(&output);
    if (root && json_text(json_member(json, "Name"))) {
        buf_addf(folder, "/%s%s", root, *root ? "/" : "");
        return json;
    }
    if (!interrupt_seen())
        output_error("rclone cannot open %s; check it with 'rclone lsd', as the same user", role);
    json_free(json);
    return NULL;
}

static bool is_s3_path(const struct json *remote)
{
    const struct json *features = json_member(remote, "Features");
    const char *root = string_member(remote, "Root");
    return json_bool(json_member(features, "BucketBased"), false) &&
           !json_bool(json_member(features, "UnWrap"), false) &&
           (!*root || rclone_classify(root) == RCLONE_NAME_PLAIN);
}

/* Since 1.63, rclone reports PartialUploads, and uses temporary names where they are needed. */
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
    struct buf folder = BUF_INIT;
    struct json *source = describe("SOURCE", remotes->source, prefix);
    struct json *target = source ? describe("TARGET", remotes->target, &folder) : NULL;
    const char *problem = NULL;
    if (target && !is_s3_path(source))
        problem = "SOURCE must be rclone's S3 remote for the store, as in store:, store:BUCKET or "
                  "store:BUCKET/FOLDER";
    else if (target && overlap(prefix, &folder) &&
             !strcmp(string_member(source, "Name"), string_member(target, "Name")))
        problem = "SOURCE and TARGET overlap; choose a TARGET outside SOURCE";
    if (problem)
        output_error("%s", problem);
    if (target && needs_staging(target))
        buf_addf(&remotes->staging, "%s%s" STAGING, remotes->target,
                 strcmp(remotes->target + strcspn(remotes->target, ":/"), ":") ? "/" : "");
    bool good = target && !problem && buf_ok(prefix) && buf_ok(&remotes->staging);
    json_free(source);
    json_free(target);
    buf_free(&folder);
    return good;
}

/* --- Names --- */

/* rclone replaces control characters with their symbols (U+2400 to U+2421), and dots and slashes
 * with their full-width forms. It quotes those replacements with U+201B. */
static bool is_encoded_character(const char *at, size_t len)
{
    if (len == 1)
        return (unsigned char)*at < ' ' || *at == 0x7f;
    if (len == 3)
        return (memcmp(at, "\u2400", 3) >= 0 && memcmp(at, "\u2421", 3) <= 0) ||
               !memcmp(at, "\u201B", 3) || !memcmp(at, "\uFF0E", 3) || !memcmp(at, "\uFF0F", 3);
    return false;
}

static bool has_valid_components(const char *name)
{
    for (;; name++) {
        size_t len = strcspn(name, "/");
        if (len <= 2 && strspn(name, ".") == len)
            return false;
        name += len;
        if (!*name)
            return true;
    }
}

/* rclone takes a U+201B in a key for its own quote. Unless that quotes something, rclone then asks
 * for a different key. */
static bool has_stray_quote(const char *name)
{
    for (const char *at = name; (at = strstr(at, "\u201B")); at += 6)
        if (strncmp(at + 3, "\u201B", 3) != 0 && strncmp(at + 3, "\uFF0F", 3) != 0)
            return true;
    return false;
}

static bool is_staging(const char *name)
{
    return !strcmp(name, STAGING) || !strncmp(name, STAGING "/", sizeof STAGING);
}

enum rclone_name rclone_classify(const char *name)
{
    const char *end = name + strlen(name);
    if (!has_valid_components(name) || has_stray_quote(name) || is_staging(name))
        return RCLONE_NAME_IMPOSSIBLE;
    enum rclone_name kind = RCLONE_NAME_PLAIN;
    for (size_t len; name < end; name += len) {
        len = text_utf8(name, (size_t)(end - name));
        if (!len)
            return RCLONE_NAME_IMPOSSIBLE;
        if (is_encoded_character(name, len))
            kind = RCLONE_NAME_ENCODED;
    }
    return kind;
}

/* --- Listings --- */

struct listing {
    rclone_listed *each;
    void *arg;
    bool has_lines;
};

/* rclone's spelling of a name has no line breaks. */
static void on_listed_line(void *arg, const char *line)
{
    struct listing *listing = arg;
    listing->has_lines = true;
    if (has_valid_components(line))
        listing->each(listing->arg, line);
}

bool rclone_list(const char *remote, rclone_listed *each, void *arg)
{
    struct buf line = BUF_INIT;
    struct listing listing = {.each = each, .arg = arg};
    struct run run = {.output = &line,
                      .noise = "directory not found",
                      .on_line = on_listed_line,
                      .arg = &listing};
    bool listed = run_rclone(&run, WORDS("lsf", "--recursive", "--files-only", "--", remote));
    bool good = buf_ok(&line) && (listed || (run.found_no_directory && !listing.has_lines));
    buf_free(&line);
    return good;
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
    struct tm parts = {0}, zone = {0};
    const char *rest = strptime(text, "%Y-%m-%dT%H:%M:%S", &parts);
    if (!rest || !strptime(rest + strspn(rest, ".0123456789"), "%z", &zone))
        return false;
    *seconds = timegm(&parts) - zone.tm_gmtoff;
    return true;
}

/* Each object has a line. A file's modification time is the client's, so its ctime is used. */
static void on_timed_line(void *arg, const char *line)
{
    struct timed_listing *listing = arg;
    const char *end = strrchr(line, '}');
    if (!end)
        return;
    struct json *json = json_parse(line, (size_t)(end + 1 - line), NULL);
    const char *name = string_member(json, "Path");
    struct buf path = BUF_INIT;
    struct stat file;
    time_t stored;
    if (listing->directory)
        buf_addf(&path, "%s/%s", listing->directory, name);
    if (parse_time(string_member(json, "ModTime"), &stored))
        listing->each(listing->arg, name,
                      path.len && !stat(path.data, &file) ? file.st_ctime : stored);
    else
        listing->is_malformed = true;
    buf_free(&path);
    json_free(json);
}

bool rclone_list_times(const char *remote, rclone_timed *each, void *arg)
{
    struct buf line = BUF_INIT;
    struct timed_listing listing = {.directory =
                                        remote[strcspn(remote, ":/")] == ':' ? NULL : remote,
                                    .each = each,
                                    .arg = arg};
    struct run run = {.output = &line, .on_line = on_timed_line, .arg = &listing};
    bool good = run_rclone(&run, WORDS("lsjson", "--recursive", "--files-only", "--no-mimetype",
                                       "--use-server-modtime", "--", remote)) &&
                buf_ok(&line);
    if (listing.is_malformed)
        output_error(
            "cannot tell which side is newer, because rclone lists an object without a "
            "time. To overwrite all that differ, run this command once with --allow-deletions N");
    buf_free(&line);
    return good && !listing.is_malformed;
}

void rclone_list_buckets(const char *source, rclone_timed *each, void *arg)
{
    struct buf line = BUF_INIT, root = BUF_INIT;
    struct timed_listing listing = {.each = each, .arg = arg};
    struct run run = {.output = &line, .on_line = on_timed_line, .arg = &listing};
    const char *colon = strrchr(source, ':');
    buf_add(&root, source, colon ? (size_t)(colon + 1 - source) : 0);
    if (root.len)
        (void)run_rclone(&run, WORDS("lsjson", "--dirs-only", "--", buf_text(&root)));
    buf_free(&root);
    buf_free(&line);
}

/* A dry run logs each action that it skips. */
static void on_logged_line(void *arg, const char *line)
{
    const struct listing *listing = arg;
    struct json *json = json_parse(line, strlen(line), NULL);
    const char *name = string_member(json, "object");
    const char *action = string_member(json, "skipped");
    if (*action && !strstr(action, "modification time"))
        listing->each(listing->arg, name);
    else if (!json || !strcmp(string_member(json, "level"), "error"))
        output_error("rclone cannot compare SOURCE and TARGET: %s", line);
    json_free(json);
}

static bool list_differences(const struct rclone_remotes *remotes, bool by_md5, rclone_listed *each,
                             void *arg)
{
    struct buf line = BUF_INIT;
    struct listing listing = {.each = each, .arg = arg};
    struct run run = {
        .output = &line, .noise = "seek log file", .on_line = on_logged_line, .arg = &listing};
    bool good = run_rclone(&run, WORDS("copy", "--dry-run", "--quiet=false", "--log-level=NOTICE",
                                       "--use-json-log", "--log-file=/dev/stdout",
                                       "--no-unicode-normalization",
                                       by_md5 ? "--checksum" : "--checksum=false", "--",
                                       remotes->source, remotes->target)) &&
                buf_ok(&line);
    buf_free(&line);
    return good;
}

bool rclone_list_differences(const struct rclone_remotes *remotes, rclone_listed *each, void *arg)
{
    return list_differences(remotes, false, each, arg) &&
           list_differences(remotes, true, each, arg);
}

/* --- Changes --- */

/* Returns a run for as many names as rclone can take, and advances `at` past them. */
static struct run take_names(const struct rclone_remotes *remotes, const char **at)
{
    size_t max = remotes->names_max ? remotes->names_max : SIZE_MAX;
    struct run run = {.changes = remotes, .names = *at, .checkers = remotes->names_max / 2};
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
        struct run run = take_names(remotes, &at);
        if (!run_rclone(&run, words))
            return false;
    }
    return true;
}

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
    struct buf option = BUF_INIT;
    buf_adds(&option, "--combine-upstreams=");
    add_upstream(&option, "staging", remotes->staging.data);
    buf_addc(&option, ' ');
    add_upstream(&option, "target", remotes->target);
    struct run run = {
        .names = names->data, .names_len = names->len, .checkers = remotes->names_max / 2};
    bool good =
        buf_ok(&option) && buf_ok(names) &&
        (!names->len ||
         run_rclone(&run, WORDS("move", option.data, "--metadata", "--no-unicode-normalization",
                                existing == RCLONE_KEEP ? "--ignore-existing" : "--ignore-times",
                                "--", ":combine:staging", ":combine:target")));
    buf_free(&option);
    return good;
}

/* Only files that the target has are staged, and rclone deletes each just before the rename. So a
 * staged file is complete if the target lacks it, and is not needed otherwise. */
bool rclone_settle(struct rclone_remotes *remotes)
{
    if (!remotes->staging.len || remotes->is_settled)
        return true;
    struct buf names = BUF_INIT;
    struct run run = {.output = &names, .noise = "directory not found"};
    if (run_rclone(&run, WORDS("lsf", "--recursive", "--files-only", "--", remotes->staging.data)))
        remotes->is_settled =
            move_staged(remotes, &names, RCLONE_KEEP) &&
            run_rclone(&(struct run){0}, WORDS("purge", "--", remotes->staging.data));
    else
        remotes->is_settled = run.found_no_directory && !names.len;
    buf_free(&names);
    return remotes->is_settled;
}

/* Overwrites files by way of the staging folder. After a failure, those that match the source are
 * still renamed. A download with several streams could have its full size but not its content. */
static bool replace_files(struct rclone_remotes *remotes, const struct buf *names)
{
    if (!rclone_settle(remotes))
        return false;
    remotes->is_settled = false;
    const char *staging = remotes->staging.data;
    struct buf complete = BUF_INIT;
    bool has_all = run_on_names(remotes, names,
                                WORDS("copy", "--metadata", "--no-unicode-normalization",
                                      "--multi-thread-streams=0", "--", remotes->source, staging));
    if (!has_all)
        (void)run_rclone(&(struct run){.changes = remotes, .output = &complete},
                         WORDS("check", "--one-way", "--match=-", "--no-unicode-normalization",
                               "--", staging, remotes->source));
    bool has_moved = move_staged(remotes, has_all ? names : &complete, RCLONE_OVERWRITE);
    buf_free(&complete);
    return rclone_settle(remotes) && has_all && has_moved;
}

/* Finds which of a run's names the target has. One name that is impossible there fails all the
 * lookups, so the folders are then listed. */
static bool find_present(const char *target, struct run run, struct buf *present)
{
    run.output = present;
    run.noise = "directory not found";
    for (int lists = 0; lists <= 1; lists++) {
        buf_clear(present);
        if (run_rclone(&run, WORDS("lsf", "--recursive", "--files-only",
                                   lists ? "--no-traverse=false" : "--no-traverse", "--", target)))
            return buf_ok(present);
    }
    return run.found_no_directory && !present->len;
}

/* Copies new files directly, and replaces the others. */
static bool copy_with_staging(struct rclone_remotes *remotes, const struct buf *names)
{
    struct buf present = BUF_INIT;
    bool good = true, is_reachable = true;
    for (const char *at = buf_text(names); *at && is_reachable;) {
        struct run run = take_names(remotes, &at);
        is_reachable = find_present(remotes->target, run, &present);
        if (is_reachable && present.len != run.names_len)
            good &= run_rclone(&run,
                               WORDS("copy", "--metadata", "--no-unicode-normalization",
                                     "--ignore-existing", "--", remotes->source, remotes->target));
        if (is_reachable && present.len)
            good &= replace_files(remotes, &present);
    }
    buf_free(&present);
    return good && is_reachable;
}

bool rclone_copy(struct rclone_remotes *remotes, const struct buf *names,
                 enum rclone_existing existing)
{
    if (!rclone_settle(remotes))
        return false;
    if (remotes->staging.len && existing == RCLONE_OVERWRITE)
        return copy_with_staging(remotes, names);
    return run_on_names(remotes, names,
                        WORDS("copy", "--metadata", "--no-unicode-normalization",
                              existing == RCLONE_KEEP ? "--ignore-existing" : "--ignore-times",
                              "--", remotes->source, remotes->target));
}

/* Unlike `delete`, `sync` spares an object that the source has, and removes emptied directories.
 * With a list and --no-traverse, it looks up each name and lists nothing. */
bool rclone_delete(struct rclone_remotes *remotes, const struct buf *names)
{
    return rclone_settle(remotes) && run_on_names(remotes, names,
                                                  WORDS("sync", "--ignore-existing", "--metadata",
                                                        "--no-unicode-normalization", "--",
                                                        remotes->source, remotes->target));
}

static void add_name(void *arg, const char *name)
{
    if (has_valid_components(name) && !is_staging(name))
        buf_addf(arg, "%s\n", name);
}

static bool copy_all_with_staging(struct rclone_remotes *remotes)
{
    bool good = run_rclone(&(struct run){.changes = remotes},
                           WORDS("copy", "--metadata", "--no-unicode-normalization",
                                 "--ignore-existing", "--", remotes->source, remotes->target));
    for (int by_md5 = 0; by_md5 <= 1; by_md5++) {
        struct buf names = BUF_INIT;
        good &= list_differences(remotes, by_md5, add_name, &names);
        good &= buf_ok(&names) && rclone_copy(remotes, &names, RCLONE_OVERWRITE);
        buf_free(&names);
    }
    return good;
}

/* rclone compares either times or MD5s, and each misses some overwrites of the same size. A time
 * has only seconds, and a client can set it. An MD5 is unknown for a multipart upload, and in an
 * encrypted remote. So there are two passes, of which the second needs little more than listings.
 */
bool rclone_copy_all(struct rclone_remotes *remotes, enum rclone_existing existing)
{
    if (remotes->staging.len && existing == RCLONE_OVERWRITE)
        return copy_all_with_staging(remotes);
    struct run run = {.changes = remotes, .is_immutable = existing == RCLONE_KEEP};
    bool by_time = run_rclone(&run, WORDS("copy", "--metadata", "--no-unicode-normalization", "--",
                                          remotes->source, remotes->target));
    bool by_md5 = run_rclone(&run, WORDS("copy", "--metadata", "--no-unicode-normalization",
                                         "--checksum", "--", remotes->source, remotes->target));
    return by_time && by_md5;
}
