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
#include "common/format/network/url.h"
#include "common/format/objects/key.h"
#include "common/http/client/http_client.h"
#include "tools/larder/api/client.h"
#include "tools/larder/terminal/output.h"

/* A change in the set of shards is trusted only if the checks before and after it are at most this
 * far apart. In a longer gap, a shard could have been restored after it joined, or before it left.
 * The watch's heartbeat causes a check every 15 seconds. */
enum { ATTENDED_MS = 60 * 1000 };
enum { REQUEST_MS = 15 * 1000 };

static const char *const verdicts[] = {"unbroken", "unknown", "broken"};

static const struct json *shards_of(const struct json *response)
{
    return json_member(response, "lineage");
}

bool follow_history_is_reported(const struct follow_history *history)
{
    return json_count(shards_of(history->last)) > 0;
}

static const char *store_of(const struct json *response)
{
    return string_member(json_item(shards_of(response), 0), "store");
}

void follow_history_add_epochs(const struct follow_history *history, struct buf *out)
{
    const struct json *shard;
    for (size_t i = 0; (shard = json_item(shards_of(history->last), i)); i++) {
        if (!*string_member(shard, "epoch")) {
            buf_clear(out);
            return;
        }
        buf_addf(out, " %s", string_member(shard, "epoch"));
    }
}

bool follow_history_may_be_stranger(const struct follow_history *history)
{
    return !history->store.len || !follow_history_is_reported(history);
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

    bool good = false;
    if (buf_ok(text))
        good = !durable_write(directory, history->name.data, text->data, text->len);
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
    struct buf text = BUF_INIT;
    buf_addf(&text, "{\"history\":\"%s\",\"boot\":\"%s\"", verdicts[history->verdict],
             buf_text(&history->boot));
    if (history->is_continued)
        json_put_bool(&text, "continued", true);
    if (history->is_withholding)
        json_put_bool(&text, "withholding", true);
    json_put_text(&text, "store", buf_text(&history->store));
    json_put_bool(&text, "allow_empty", history->is_empty_spent);
    json_put_text(&text, "allow_deletions", buf_text(&history->spent_deletions));
    if (follow_history_is_reported(history)) {
        buf_adds(&text, ",\"lineage\":");
        json_add_value(&text, shards_of(history->last));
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

/* Appends the ID to the file's name. If that file is missing, it begins as a copy of the file
 * without an ID, which has the history from before the target got its ID. */
static void select_id(struct follow_history *history, const char *id)
{
    SCOPED_BUF inherited = BUF_INIT;
    int directory = open_directory(history->directory.data);
    if (directory < 0)
        return;

    enum status st = durable_read(directory, history->name.data, &inherited);
    buf_addf(&history->name, "-%s", id);
    const char *name = buf_text(&history->name);
    if (st != ST_NOT_FOUND && faccessat(directory, name, F_OK, 0))
        (void)!durable_write(directory, name, buf_text(&inherited), inherited.len);
    (void)close(directory);
}

bool follow_history_open(struct follow_history *history, const char *masters,
                         const struct buf *prefix, const char *target, const char *target_id)
{
    /* The file is named after a digest of the prefix and the target. */
    unsigned char digest[MD5_SIZE] = {0};
    char hex[MD5_HEX + 1];
    SCOPED_BUF name = BUF_INIT;
    add_canonical_target(&name, target);
    enum status st = ST_NO_MEMORY;
    if (buf_ok(&name))
        st = md5_pair(prefix->data, prefix->len + 1, name.data, name.len, digest);

    if (!durable_read(AT_FDCWD, "/proc/sys/kernel/random/boot_id", &history->boot))
        buf_truncate(&history->boot, strcspn(buf_text(&history->boot), "\n"));

    md5_hex(digest, hex);
    buf_addf(&history->name, "follow-%s", hex);
    find_directory(&history->directory);
    key_encode(&history->request, prefix->data, prefix->len);
    buf_adds(&history->request, "?list&limit=1&lineage");
    if (st || !buf_ok(&history->name) || !buf_ok(&history->directory) ||
        !buf_ok(&history->request)) {
        output_error("cannot load the history of SOURCE: out of memory");
        return false;
    }

    if (*target_id)
        select_id(history, target_id);
    load(history);
    history->client = client_new(masters);
    return history->client != NULL;
}

void follow_history_apply_target_seal(struct follow_history *history, const char *target_seal)
{
    if (!*target_seal || !history->has_rebooted ||
        strcmp(target_seal, buf_text(&history->saved)) != 0)
        return;

    history->has_rebooted = false;
    save(history);
}

void follow_history_close(struct follow_history *history)
{
    client_free(history->client);
    json_free(history->last);
    buf_free(&history->request);
    buf_free(&history->directory);
    buf_free(&history->name);
    buf_free(&history->boot);
    buf_free(&history->store);
    buf_free(&history->spent_deletions);
    buf_free(&history->saved);
}

/* --- Checks --- */

/*
 * Returns the source's lineage, or NULL. With an `epoch`, each shard also reports how far it had
 * come in that earlier epoch.
 */
static struct json *fetch(const struct follow_history *history, const char *epoch, bool is_quiet)
{
    SCOPED_BUF path = BUF_INIT;
    buf_adds(&path, history->request.data);
    if (epoch)
        url_put_text(&path, "epoch", epoch);

    struct client *client = history->client;
    const struct http_call_spec spec = {.method = "GET", .timeout_ms = REQUEST_MS};
    enum status st = ST_NO_MEMORY;
    if (buf_ok(&path))
        st = client_send(client, &spec, path.data);
    struct json *response = !st && client_status(client) == 200 ? client_json(client) : NULL;

    if (!response && !is_quiet)
        client_explain(client, st, "check the history of SOURCE", NULL);
    if (!st && client_status(client) == 503)
        client_skip_master(client); /* This one may be cut off from the others. */
    return response;
}

static bool same_text(const struct json *a, const struct json *b, const char *name)
{
    return !strcmp(string_member(a, name), string_member(b, name));
}

static const struct json *find_same_shard(const struct json *response, const struct json *shard)
{
    const struct json *item;
    for (size_t i = 0; (item = json_item(shards_of(response), i)); i++)
        if (json_unsigned(item, "shard") == json_unsigned(shard, "shard"))
            break;
    return item;
}

/* Sets *is_broken unless a shard still has all the changes that it had `before`. Returns false if
 * the master cannot be asked. */
static bool judge_shard(const struct follow_history *history, const struct json *before,
                        const struct json *now, bool is_quiet, bool *is_broken)
{
    const char *epoch = string_member(before, "epoch");
    int64_t reached = json_int(json_member(now, "sequence"), -1);

    /* If a new epoch has begun, ask how far the shard had come in the one that was seen before. */
    if (*epoch && !same_text(before, now, "epoch")) {
        SCOPED_JSON *response = fetch(history, epoch, is_quiet);
        const struct json *shard = find_same_shard(response, before);
        if (!shard)
            return false;
        reached = json_int(json_member(shard, "reached"), -1);
    }

    *is_broken = !same_text(before, now, "index") ||
                 json_unsigned(before, "reconciled") != json_unsigned(now, "reconciled") ||
                 reached < json_int(json_member(before, "sequence"), 0);
    return true;
}

static bool is_restored(const struct json *response)
{
    for (size_t i = 0; i < json_count(shards_of(response)); i++)
        if (json_bool(json_member(json_item(shards_of(response), i), "restored"), false))
            return true;
    return false;
}

/* Judges the step from the last lineage to that in `response`, and returns false if the master
 * cannot be asked. Sets *continues if the new lineage continues the last one. The verdict can be
 * HISTORY_UNKNOWN even then: if this machine and the master have both restarted, they may have
 * returned from one snapshot, and the file with them. */
static bool judge(const struct follow_history *history, const struct json *response, bool is_quiet,
                  enum history_verdict *verdict, bool *continues)
{
    const struct json *old = shards_of(history->last), *new = shards_of(response);
    size_t old_count = json_count(old), new_count = json_count(new), common = 0;
    const char *store = old_count ? store_of(history->last) : buf_text(&history->store);
    bool is_broken = *store && new_count && strcmp(store, store_of(response)) != 0;
    bool may_share_snapshot = false;

    for (size_t i = 0; i < old_count && !is_broken; i++) {
        const struct json *before = json_item(old, i), *now = find_same_shard(response, before);
        if (now && !judge_shard(history, before, now, is_quiet, &is_broken))
            return false;
        common += now != NULL;
        may_share_snapshot |= history->has_rebooted && !same_text(before, now, "epoch");
    }

    bool was_attended = history->checked_ms && loop_now_ms() - history->checked_ms < ATTENDED_MS;
    is_broken |= is_restored(response);
    bool has_same_shards = common == old_count && common == new_count;
    *continues = !is_broken && (has_same_shards || (common && was_attended));

    if (is_broken)
        *verdict = HISTORY_BROKEN;
    else
        *verdict = *continues && !may_share_snapshot ? HISTORY_UNBROKEN : HISTORY_UNKNOWN;
    return true;
}

bool follow_history_check(struct follow_history *history, bool is_quiet)
{
    enum history_verdict step;
    bool continues;
    struct json *response = fetch(history, NULL, is_quiet);
    if (!response || !judge(history, response, is_quiet, &step, &continues)) {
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

    if (is_restored(response) && !is_quiet)
        output_error(
            "cannot copy SOURCE, because its index was restored or is outdated. If "
            "'larder status' on that store still asks for it, run 'larder verify --repair' "
            "there");
    return !is_restored(response);
}

void follow_history_doubt(struct follow_history *history)
{
    if (history->verdict == HISTORY_UNBROKEN)
        history->verdict = HISTORY_UNKNOWN;
    history->is_continued = false;
    save(history);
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
    if (follow_history_is_reported(history)) {
        buf_clear(&history->store);
        buf_adds(&history->store, store_of(history->last));
    }

    if (!history->allow_empty && !history->allow_deletions) {
        history->is_empty_spent = false;
        buf_clear(&history->spent_deletions);
    }

    history->verdict = HISTORY_UNBROKEN;
    history->is_continued = history->is_withholding = false;
    save(history);
}
