/* Builds rclone's command lines, and interprets its results; see rclone.h. */
#include "tools/larder/commands/rclone.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "tools/larder/server/child.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    MINOR_VERSION_MIN = 60,
    POLL_MS = 20,
    GRACE_MS = 3000, /* After SIGTERM, rclone has this long to abort its multipart uploads. */
    OUTPUT_MAX = 64 * 1024,
    EXIT_NO_DIRECTORY = 3 /* rclone's exit status for a missing directory or bucket. */
};

#define WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

/* --- Running rclone --- */

struct run {
    const struct buf *names; /* The only objects to work on, or NULL. */
    struct buf *output;      /* Receives the beginning of standard output, unless it is NULL. */
    bool stops_at_output;    /* End rclone as soon as it has printed something. */
    bool found_no_directory; /* Set by run_rclone(). */
};

static void wait_for_exit(struct child *child, const struct run *run)
{
    uint64_t kill_ms = 0;
    while (!child_poll(child)) {
        struct stat file;
        bool has_enough = run->stops_at_output && !fstat(child->results, &file) && file.st_size;
        if (has_enough || (kill_ms && loop_now_ms() >= kill_ms)) {
            child_signal(child, SIGKILL);
        } else if (!kill_ms && interrupt_seen()) {
            child_signal(child, SIGTERM);
            kill_ms = loop_now_ms() + GRACE_MS;
        }
        (void)poll(NULL, 0, POLL_MS);
    }
}

static void read_output(int file, struct buf *output)
{
    char *text = buf_extend(output, OUTPUT_MAX);
    ssize_t len = text ? pread(file, text, OUTPUT_MAX, 0) : 0;
    buf_truncate(output, len > 0 ? (size_t)len : 0);
}

/* Returns whether rclone succeeded. It inherits a file in memory, which either holds the names or
 * receives the output. Its network operations have rclone's own deadlines. */
static bool run_rclone(struct run *run, const char *const *words)
{
    int file = memfd_create("rclone", 0);
    const struct buf *names = run->names;
    struct child child = {.results = run->output ? file : 0};
    if (run->stops_at_output)
        child.noise =
            "directory not found"; /* For the caller, that is a result and not an error. */
    child_set_path(&child, "rclone", "rclone");
    child_add(&child, "--quiet");
    child_add(&child, "--low-level-retries=3");
    if (names) {
        child_add(&child, "--files-from-raw=/proc/self/fd/%d", file);
        child_add(&child, "--no-traverse");
        child_add(&child, "--retries=1");
    }
    for (; *words; words++)
        child_add(&child, "%s", *words);
    bool good =
        file >= 0 && (!names || write(file, names->data, names->len) == (ssize_t)names->len);
    if (!good)
        output_error("cannot create a temporary file for rclone: %s", strerror(errno));
    good = good && !interrupt_seen() && child_start(&child);
    if (good) {
        wait_for_exit(&child, run);
        if (run->output)
            read_output(file, run->output);
        run->found_no_directory = child_exited_with(&child, EXIT_NO_DIRECTORY);
        good = child_exited_with(&child, 0) && !interrupt_seen();
    }
    if (file >= 0)
        (void)close(file);
    child_free(&child);
    return good;
}

/* --- Checks before the start --- */

bool rclone_check_version(void)
{
    struct buf output = BUF_INIT;
    uint64_t major = 0, minor = 0;
    bool runs = run_rclone(&(struct run){.output = &output}, WORDS("version"));
    const char *at = buf_text(&output) + strcspn(buf_text(&output), "0123456789");
    bool known = runs && decimal_next(&at, &major) && *at++ == '.' && decimal_next(&at, &minor);
    bool good = known && (major > 1 || (major == 1 && minor >= MINOR_VERSION_MIN));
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

static bool overlap(const struct buf *a, const struct buf *b)
{
    return !strncmp(buf_text(a), buf_text(b), a->len < b->len ? a->len : b->len);
}

bool rclone_find_prefix(const struct rclone_remotes *remotes, struct buf *prefix)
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
    bool good = target && !problem && buf_ok(prefix);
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

enum rclone_name rclone_classify(const char *name)
{
    const char *end = name + strlen(name);
    if (!*name || *name == '/' || end[-1] == '/' || strstr(name, "//"))
        return RCLONE_NAME_IMPOSSIBLE;
    for (const char *at = name; at < end; at += strcspn(at, "/") + 1) {
        size_t len = strcspn(at, "/");
        if (len <= 2 && strspn(at, ".") == len)
            return RCLONE_NAME_IMPOSSIBLE;
    }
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

/* --- Operations --- */

bool rclone_copy(const struct rclone_remotes *remotes, const struct buf *names)
{
    return !names->len ||
           run_rclone(&(struct run){.names = names},
                      WORDS("copy", "--metadata", "--no-unicode-normalization", "--ignore-times",
                            "--", remotes->source, remotes->target));
}

/* Unlike `delete`, `sync` spares an object that the source has, and removes emptied directories.
 * With a list and --no-traverse, it looks up each name and lists nothing. */
bool rclone_delete(const struct rclone_remotes *remotes, const struct buf *names)
{
    return !names->len || run_rclone(&(struct run){.names = names},
                                     WORDS("sync", "--metadata", "--no-unicode-normalization", "--",
                                           remotes->source, remotes->target));
}

enum rclone_contents rclone_contents(const char *remote)
{
    struct buf output = BUF_INIT;
    struct run run = {.output = &output, .stops_at_output = true};
    bool listed = run_rclone(&run, WORDS("lsf", "--recursive", "--files-only", "--", remote));
    enum rclone_contents contents = RCLONE_UNREADABLE;
    if (output.len)
        contents = RCLONE_HAS_OBJECTS;
    else if (buf_ok(&output) && (listed || run.found_no_directory))
        contents = RCLONE_EMPTY;
    buf_free(&output);
    return contents;
}

/* rclone compares either times or MD5s, and each misses some overwrites of the same size. A time
 * has only seconds, and a client can set it. An MD5 is unknown for a multipart upload, and in an
 * encrypted remote. So there are two passes, of which the second needs little more than listings.
 */
bool rclone_sync(const struct rclone_remotes *remotes)
{
    bool by_time =
        run_rclone(&(struct run){0}, WORDS("sync", "--metadata", "--no-unicode-normalization", "--",
                                           remotes->source, remotes->target));
    bool by_md5 =
        run_rclone(&(struct run){0}, WORDS("copy", "--metadata", "--no-unicode-normalization",
                                           "--checksum", "--", remotes->source, remotes->target));
    return by_time && by_md5;
}

bool rclone_clear(const struct rclone_remotes *remotes)
{
    return run_rclone(&(struct run){0}, WORDS("delete", "--", remotes->target));
}
