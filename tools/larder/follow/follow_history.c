/* Fetches, compares and remembers the source's lineage; see follow_history.h. */
#include "tools/larder/follow/follow_history.h"

#include <fcntl.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/files/durable.h"
#include "common/base/hashes/md5.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/objects/key.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/lineage.h"
#include "tools/larder/terminal/output.h"

/* A change in the set of shards is trusted only if the checks before and after it are at most this
 * far apart. In a longer gap, a shard could have been restored after it joined, or before it left.
 * The watch's heartbeat causes a check every 15 seconds. */
enum { ATTENDED_MS = 60 * 1000 };

static const char *const verdicts[] = {"unbroken", "unknown", "broken"};

/* Returns whether a check has succeeded, or the loaded file has had a lineage. */
static bool has_lineage(const struct follow_history *history)
{
    return json_count(lineage_in(history->last)) > 0;
}

void follow_history_add_epochs(const struct follow_history *history, struct buf *out)
{
    const struct json *shard;
    for (size_t i = 0; (shard = json_item(lineage_in(history->last), i)); i++) {
        if (!*string_member(shard, "epoch")) {
            buf_clear(out);
            return;
        }
        buf_addf(out, " %s", string_member(shard, "epoch"));
    }
}

bool follow_history_may_be_stranger(const struct follow_history *history)
{
    return !history->store.len || !has_lineage(history);
}

bool follow_history_has_spent(const struct follow_history *history, size_t deletions)
{
    char word[32];
    (void)snprintf(word, sizeof word, " %zu ", deletions);
    return strstr(buf_text(&history->spent_deletions), word) != NULL;
}

/* Marks this run's --allow-empty and --allow-deletions as used; see follow_history_spend(). */
static void mark_spent(struct follow_history *history)
{
    history->is_empty_spent |= history->allow_empty;
    if (history->allow_deletions && !follow_history_has_spent(history, history->allow_deletions))
        buf_addf(&history->spent_deletions, " %u ", history->allow_deletions);
}

/* --- The file --- */

static void find_directory(struct buf *path)
{
    const char *state = getenv("XDG_STATE_HOME"), *home = getenv("HOME");
    if (state && *state == '/') {
        buf_addf(path, "%s/larder/", state);
        return;
    }

    if (!home || !*home) {
        const struct passwd *user = getpwuid(geteuid());
        home = user ? user->pw_dir : "";
    }
    buf_addf(path, "%s/.local/state/larder/", home);
}

/* Creates the directory and its parents if necessary. Returns -1 on failure. */
static int open_directory(char *path)
{
    for (char *slash = path; (slash = strchr(slash + 1, '/'));) {
        *slash = '\0';
        (void)mkdir(path, 0700);
        *slash = '/';
    }
    return open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

/* Appends a spelling of TARGET that does not depend on slashes, symbolic links or the working
 * directory. A local directory need not exist yet. */
static void add_canonical_target(struct buf *out, const char *target)
{
    /* In rclone's syntax, a colon before any slash ends the name of a remote. */
    bool is_local = target[strcspn(target, ":/")] != ':';
    for (const char *at = target; *at; at += strspn(at, "/")) {
        size_t len = strcspn(at, "/");
        buf_addf(out, "%.*s/", (int)len, at);
        at += len;

        char *real = is_local ? realpath(buf_text(out), NULL) : NULL;
        if (real) {
            buf_clear(out);
            buf_addf(out, "%s%s", real, real[1] ? "/" : "");
        }
        free(real);
    }
}

/* Loads the saved lineage and verdict. If the file cannot be parsed, it assumes the worst that the
 * file could have recorded: the history is broken, and this run's options are spent. */
static void load(struct follow_history *history)
{
    int directory = open_directory(history->directory.data);
    history->verdict = HISTORY_UNKNOWN;
    if (directory < 0)
        return;

    if (durable_read(directory, history->name.data, &history->saved) != ST_NOT_FOUND) {
        history->last = json_parse(buf_text(&history->saved), history->saved.len, NULL);
        if (!history->last)
            log_event(LOG_WARN, "follow",
                      "event=history_broken why=\"%s%s is empty or unreadable\"",
                      history->directory.data, history->name.data);

        history->has_rebooted =
            strcmp(string_member(history->last, "boot"), buf_text(&history->boot)) != 0;
        history->is_withholding = json_bool(json_member(history->last, "withholding"), false);
        history->is_empty_spent = json_bool(json_member(history->last, "allow_empty"), false);
        buf_adds(&history->spent_deletions, string_member(history->last, "allow_deletions"));
        if (!history->last)
            mark_spent(history);

        buf_adds(&history->store, string_member(history->last, "store"));
        const char *verdict = string_member(history->last, "history");
        if (!strcmp(verdict, verdicts[HISTORY_UNBROKEN]))
            history->verdict = HISTORY_UNBROKEN;
        else if (strcmp(verdict, verdicts[HISTORY_UNKNOWN]) != 0)
            history->verdict = HISTORY_BROKEN;
        else
            history->is_continued = json_bool(json_member(history->last, "continued"), false);
    }

    (void)close(directory);
}

/* Replaces the file. If that fails, it empties the file, because outdated content could hide a
 * rollback. */
static bool write_file(const struct follow_history *history, const struct buf *text)
{
    int directory = open_directory(history->directory.data);
    if (directory < 0)
        return false;

    bool good = !durable_write(directory, history->name.data, text->data, text->len);
    if (!good) {
        int file = openat(directory, history->name.data, O_WRONLY | O_TRUNC | O_CLOEXEC);
        if (file >= 0)
            (void)close(file);
    }

    (void)close(directory);
    return good;
}

static void save(struct follow_history *history)
{
    struct buf text = {};
    buf_addf(&text, "{\"history\":\"%s\",\"boot\":\"%s\"", verdicts[history->verdict],
             buf_text(&history->boot));
    if (history->is_continued)
        json_put_bool(&text, "continued", true);
    if (history->is_withholding)
        json_put_bool(&text, "withholding", true);
    json_put_text(&text, "store", buf_text(&history->store));
    json_put_bool(&text, "allow_empty", history->is_empty_spent);
    json_put_text(&text, "allow_deletions", buf_text(&history->spent_deletions));
    if (has_lineage(history)) {
        buf_adds(&text, ",\"lineage\":");
        json_add_value(&text, lineage_in(history->last));
    }
    buf_adds(&text, "}\n");

    /* Write the file only if it does not have this text already. */
    bool is_saved = !history->cannot_save && !strcmp(buf_text(&text), buf_text(&history->saved));
    if (!is_saved)
        is_saved = write_file(history, &text);
    if (!is_saved && !history->cannot_save)
        log_event(LOG_WARN, "follow",
                  "event=history_unsaved why=\"cannot write in %s, so deletions will be withheld "
                  "after a restart. Set XDG_STATE_HOME to a writable directory\"",
                  history->directory.data);

    history->cannot_save = !is_saved;
    buf_free(&history->saved);
    history->saved = text;
}

/* Appends the file's name, which has a digest of the prefix and the target. Returns false if
 * OpenSSL lacks MD5. */
static bool add_file_name(struct buf *name, const struct buf *prefix, const char *target)
{
    unsigned char digest[MD5_SIZE];
    SCOPED_BUF canonical = {};
    add_canonical_target(&canonical, target);
    if (md5_pair(prefix->data, prefix->len + 1, canonical.data, canonical.len, digest))
        return false;

    char hex[MD5_HEX + 1];
    md5_hex(digest, hex);
    buf_addf(name, "follow-%s", hex);
    return true;
}

bool follow_history_path(struct buf *path, const struct buf *prefix, const char *target)
{
    find_directory(path);
    return add_file_name(path, prefix, target);
}

void follow_history_boot_id(struct buf *boot)
{
    if (!durable_read(AT_FDCWD, "/proc/sys/kernel/random/boot_id", boot))
        buf_truncate(boot, strcspn(buf_text(boot), "\n"));
}

bool follow_history_open(struct follow_history *history, const char *masters,
                         const struct buf *prefix, const char *target)
{
    if (!add_file_name(&history->name, prefix, target)) {
        output_error("cannot load the history of SOURCE, because OpenSSL provides no MD5");
        return false;
    }

    follow_history_boot_id(&history->boot);
    find_directory(&history->directory);
    key_encode(&history->prefix, prefix->data, prefix->len);
    load(history);
    history->client = client_new(masters);
    return history->client != NULL;
}

void follow_history_close(struct follow_history *history)
{
    client_free(history->client);
    json_free(history->last);
    buf_free(&history->prefix);
    buf_free(&history->directory);
    buf_free(&history->name);
    buf_free(&history->boot);
    buf_free(&history->store);
    buf_free(&history->spent_deletions);
    buf_free(&history->saved);
}

/* --- Checks --- */

/* Judges the step from the last lineage to that in `response`, and returns false if the master
 * cannot be asked. Sets *continues if the new lineage continues the last one. The verdict can be
 * HISTORY_UNKNOWN even then: if this machine and the master have both restarted, they may have
 * returned from one snapshot, and the file with them. */
static bool judge(const struct follow_history *history, const struct lineage_source *source,
                  const struct json *lineage, enum history_verdict *verdict, bool *continues)
{
    struct lineage_step step;
    if (!lineage_compare(source, lineage_in(history->last), lineage, &step))
        return false;

    bool is_other_store = !has_lineage(history) && history->store.len &&
                          strcmp(history->store.data, lineage_store(lineage)) != 0;
    bool is_broken = step.is_broken || is_other_store;
    bool may_share_snapshot = history->has_rebooted && step.has_new_epoch;
    bool was_attended = history->checked_ms && loop_now_ms() - history->checked_ms < ATTENDED_MS;
    *continues = !is_broken && (step.has_same_shards || (step.has_common_shard && was_attended));

    if (is_broken)
        *verdict = HISTORY_BROKEN;
    else
        *verdict = *continues && !may_share_snapshot ? HISTORY_UNBROKEN : HISTORY_UNKNOWN;
    return true;
}

bool follow_history_check(struct follow_history *history, bool is_quiet)
{
    const struct lineage_source source = {.client = history->client,
                                          .prefix = history->prefix.data,
                                          .action =
                                              is_quiet ? NULL : "check the history of SOURCE"};
    enum history_verdict step;
    bool continues;
    struct json *response = lineage_fetch(&source);
    if (!response || !judge(history, &source, lineage_in(response), &step, &continues)) {
        json_free(response);
        return false;
    }

    if (step == HISTORY_BROKEN && history->verdict != HISTORY_BROKEN)
        log_event(
            LOG_WARN, "follow",
            "event=history_broken why=\"SOURCE was replaced, restored, rebuilt or taken over\"");

    /* `is_continued` holds only while every doubtful step so far has continued the lineage. */
    if (step != HISTORY_UNBROKEN)
        history->is_continued =
            continues && (history->verdict == HISTORY_UNBROKEN || history->is_continued);

    /* The verdicts are declared from best to worst, and the worst one stays. */
    if (step > history->verdict)
        history->verdict = step;
    history->has_changed |= step != HISTORY_UNBROKEN && history->checked_ms;

    history->checked_ms = loop_now_ms();
    history->has_rebooted = false;
    json_free(history->last);
    history->last = response;
    save(history);

    bool is_restored = lineage_is_restored(lineage_in(response));
    if (is_restored && !is_quiet)
        output_error(
            "cannot copy SOURCE, because its index was restored or is outdated. If "
            "'larder status' on that store still asks for it, run 'larder verify --repair' "
            "there");
    return !is_restored;
}

void follow_history_withhold(struct follow_history *history)
{
    history->is_withholding |= history->verdict == HISTORY_UNKNOWN;
    save(history);
}

void follow_history_spend(struct follow_history *history)
{
    mark_spent(history);
    save(history);
}

void follow_history_accept(struct follow_history *history)
{
    if (has_lineage(history)) {
        buf_clear(&history->store);
        buf_adds(&history->store, lineage_store(lineage_in(history->last)));
    }

    if (!history->allow_empty && !history->allow_deletions) {
        history->is_empty_spent = false;
        buf_clear(&history->spent_deletions);
    }

    history->verdict = HISTORY_UNBROKEN;
    history->is_continued = history->is_withholding = false;
    save(history);
}
