/*
 * The engine of `larder follow`, which keeps a copy of the store's current objects with rclone. One
 * thread collects the events of a watch. The main thread repeats these steps:
 *
 * 1. Take the collected events, and keep the last one of each key.
 * 2. Delete and copy those keys, in batches.
 * 3. Compare everything, if the target may lack changes for which there is no event.
 * 4. If the target has every change that was taken, update the stamp.
 *
 * With --once, the command ends after the first comparison that succeeds.
 *
 * An event only says which key to check, and the bytes always come from the current object. A
 * comparison is requested only once the watch is open, so no change falls between them. It follows
 * the events from before a gap, so an outdated deletion cannot undo its work.
 *
 * Objects in the target are deleted or overwritten only while the source's history is unbroken
 * (follow_history.h), and a deletion also needs a 404 from the source. Otherwise objects are only
 * added, until a comparison finds that nothing would be lost, or an option allows the loss. If
 * a reboot is the only reason for doubt, that applies only to some keys (follow_withheld.h).
 * A file is moved aside (follow_removed.h) if the watch has not reported its deletion, or if it is
 * overwritten while the history is in doubt.
 *
 * This file uses these terms:
 *
 * - A *gap* is a period whose changes the watch may not have reported.
 * - The source is in *doubt* while its history is not known to be unbroken.
 * - A *survey* is the master's own listing of the source, which each comparison takes.
 * - The *stamp* is the file of --stamp. The target has every change up to its modification time.
 */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/thread.h"
#include "common/format/objects/key.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/watch_stream.h"
#include "tools/larder/follow/follow_ages.h"
#include "tools/larder/follow/follow_engine.h"
#include "tools/larder/follow/follow_extras.h"
#include "tools/larder/follow/follow_history.h"
#include "tools/larder/follow/follow_removed.h"
#include "tools/larder/follow/follow_source.h"
#include "tools/larder/follow/follow_withheld.h"
#include "tools/larder/follow/rclone.h"
#include "tools/larder/follow/rclone_trust.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    BATCH_KEYS = 10 * 1000,
    BATCH_TRIES = 3,
    WAITING_KEYS_MAX = 1000 * 1000,
    WAITING_BYTES_MAX = 256 * 1024 * 1024,
    IDLE_MS = 200,
    /* A master that has lost etcd refuses new watches, but sends heartbeats on the open ones. */
    RENEW_MS = 25 * 1000,
    /* An object's time has only seconds. If it were copied within its own second, a comparison of
     * times could not tell the copy from an overwrite in that same second. */
    SETTLE_MS = 1000,
    RETRY_MS = 1000, /* The first pause after a failure. It doubles each time. */
    RETRY_MAX_MS = 5 * 60 * 1000,
    REST_FACTOR = 4, /* After a comparison, batches get this many times its duration. */
    REST_MAX_MS = 60 * 60 * 1000,
    ONCE_TRIES = 3,            /* With --once, the number of comparisons that may fail. */
    ONCE_WATCH_MS = 60 * 1000, /* With --once, how long to wait for the master to accept a watch. */
    DAY_MS = 24 * 60 * 60 * 1000
};

enum { WRITTEN = 'w', DELETED = 'd' };

/* What the watch has reported since the main thread last took it. */
struct news {
    struct buf events; /* Each is WRITTEN or DELETED, a name relative to the prefix, and a NUL. */
    size_t count;
    bool has_gap;            /* Changes before or between the events are unknown. */
    bool has_encoded_name;   /* A key has changed that only a comparison can copy. */
    bool has_impossible_key; /* An object was written that rclone cannot copy. */
    bool has_freed_key;      /* Such an object may have been removed. */
    bool has_ended;          /* The watch has ended for good. */
    struct timespec time;    /* When the last event or heartbeat arrived, or zero. */
};

struct follower {
    char *master, *stamp; /* The options. */
    bool once, allow_unencrypted;
    struct rclone_remotes remotes;
    struct buf prefix; /* The prefix of the source's keys, which ends with '/'. */

    /* Only the watch's thread uses this. */
    struct watch_stream stream;

    pthread_mutex_t lock; /* Protects the next two members. */
    struct news news;
    bool is_continuous; /* If this is false, the next event or heartbeat follows a gap. */

    /* Only the main thread uses these. The times in milliseconds are from loop_now_ms(). */
    bool needs_comparison;
    bool has_impossible_key; /* The source has an object that rclone cannot copy. */
    bool is_starting;        /* The options may still allow a loss. */
    struct follow_history history;
    struct withheld withheld;
    struct name_claims claims; /* Those of the last survey, and of the events since then. */
    bool listings_disagree;    /* As found by the last survey. */
    bool is_accepted;          /* The source was accepted after that survey. */
    struct news unapplied;     /* The changes that were not made, and the writes since then. */
    uint64_t rest_until_ms;    /* A needed comparison waits until this time. */
    uint64_t daily_ms;         /* When the daily comparison is due, or 0 before the first one. */
    unsigned retry_ms;         /* The last pause after a failed comparison, or 0 after a success. */
    struct timespec unstamped; /* The time of the last news, or zero if the stamp has it. */
    bool is_source_failing;    /* The last check of its history has failed. */
    bool has_encrypted; /* The last comparison saw encrypted objects, so batches check labels. */
};

/* --- The watch's thread --- */

/* Makes the next event or heartbeat report a gap. */
static void expect_gap(struct follower *follower)
{
    SCOPED_LOCK(&follower->lock);
    follower->is_continuous = false;
}

/* Records the time of an event or heartbeat, and any gap before it. The caller holds the lock. */
static void note_arrival(struct follower *follower)
{
    follower->news.has_gap |= !follower->is_continuous;
    follower->is_continuous = true;
    (void)clock_gettime(CLOCK_REALTIME, &follower->news.time);
}

static void on_heartbeat(void *arg)
{
    struct follower *follower = arg;
    SCOPED_LOCK(&follower->lock);
    note_arrival(follower);
}

static void add_event(struct news *news, char kind, const char *name)
{
    buf_addc(&news->events, kind);
    buf_add(&news->events, name, strlen(name) + 1);
    news->count++;

    /* Drop the events if there are too many. The gap then causes a comparison. */
    if (news->count > WAITING_KEYS_MAX || news->events.len > WAITING_BYTES_MAX) {
        buf_free(&news->events);
        news->count = 0;
        news->has_gap = true;
    }
}

/*
 * Adds a change that the watch has reported to the news. It always returns true, so that the watch
 * continues.
 */
static bool on_change(void *arg, const struct json *json)
{
    struct follower *follower = arg;
    const char *path = json_text(json_member(json, "key"));
    const char *event = buf_text(&follower->stream.event);
    bool deleted = !strcmp(event, "delete") || !strcmp(event, "unlink");

    struct key key;
    if (key_from_path(&key, path, strlen(path)) ||
        strncmp(key.bytes, follower->prefix.data, follower->prefix.len) != 0)
        return true;

    const char *name = key.bytes + follower->prefix.len;
    uint64_t size = (uint64_t)json_int(json_member(json, "size"), 0);
    enum source_key kind = source_classify(&follower->prefix, name, size);
    bool is_impossible = kind == SOURCE_KEY_IMPOSSIBLE;
    if (kind == SOURCE_KEY_ENCODED)
        source_log_skipped(&follower->prefix, name,
                           "rclone spells this name differently; left to a comparison");
    else if (!deleted && (is_impossible || kind == SOURCE_KEY_OUTSIDE))
        source_log_skipped(&follower->prefix, name, SOURCE_RENAME_ADVICE);

    SCOPED_LOCK(&follower->lock);
    if (kind == SOURCE_KEY_VERBATIM)
        add_event(&follower->news, deleted ? DELETED : WRITTEN, name);
    follower->news.has_encoded_name |= kind == SOURCE_KEY_ENCODED;
    follower->news.has_impossible_key |= is_impossible && !deleted;
    follower->news.has_freed_key |= deleted && (is_impossible || kind == SOURCE_KEY_FOLDER);
    note_arrival(follower);
    return true;
}

static void *watch(void *arg)
{
    struct follower *follower = arg;
    while (watch_stream_run(&follower->stream) == WATCH_MISSED) {
        log_event(LOG_WARN, "follow", "event=missed why=\"the master no longer has some changes\"");
        follower->stream.last_id[0] = 0;
        expect_gap(follower);
        interrupt_sleep(IDLE_MS);
    }

    SCOPED_LOCK(&follower->lock);
    follower->news.has_ended = true;
    return NULL;
}

/* --- The source's history --- */

/* Returns the verdict on the source's history. An unbroken history counts as unknown if the master
 * and rclone list different keys, because it proves nothing if rclone reads another store. */
static enum history_verdict current_verdict(const struct follower *follower)
{
    enum history_verdict verdict = follower->history.verdict;
    bool has_doubt = follower->listings_disagree && !follower->is_accepted;
    return verdict == HISTORY_UNBROKEN && has_doubt ? HISTORY_UNKNOWN : verdict;
}

/* Returns whether the keys that are not withheld may be deleted and overwritten despite a doubt. */
static bool follows_others(const struct follower *follower)
{
    return follower->history.is_continued && !follower->listings_disagree &&
           follower->withheld.is_known;
}

/* Keeps --allow-deletions and --allow-empty from applying again; see follow_history_spend(). */
static void spend_options(struct follower *follower)
{
    follower->is_starting = false;
    follow_history_spend(&follower->history);
}

/* Ends the pause that the source's failure has caused. Until a comparison has accepted a restored
 * source, every overwrite or deletion by a client would be withheld. */
static void resume(struct follower *follower)
{
    follower->retry_ms = 0;
    follower->rest_until_ms = 0;
}

/* Checks the history before a decision that depends on it, and returns false if that is impossible
 * at present. Another store can accept the watch's position as one of its own, so a new reason for
 * doubt counts as a gap, both now and when the watch resumes. */
static bool update_history(struct follower *follower)
{
    bool is_checked = follow_history_check(&follower->history, false);
    if (follower->history.has_changed) {
        follower->history.has_changed = false;
        withheld_forget(&follower->withheld);
        spend_options(follower);
        follower->needs_comparison = true;
        expect_gap(follower);
    }

    if (is_checked && follower->is_source_failing && follower->needs_comparison)
        resume(follower);
    follower->is_source_failing = !is_checked;
    return is_checked;
}

/* Checks the history again, and returns whether the decisions since update_history() still hold.
 * Every change to the target passes through here, and `is_running` is set while rclone makes it. A
 * long copy is not ended just because the master does not respond, for the source itself refuses
 * the downloads once it has left the epochs that were checked. */
static bool may_change(void *arg, bool is_running)
{
    struct follower *follower = arg;
    struct follow_history *history = &follower->history;
    struct buf epochs = {};

    bool is_checked = follow_history_check(history, is_running);
    bool may = (is_checked || is_running) && !history->has_changed;

    /* Set the epochs for the next run of rclone. A run in progress must end if they differ. */
    if (!follower->listings_disagree)
        follow_history_add_epochs(history, &epochs);
    bool is_same = !strcmp(buf_text(&epochs), buf_text(&follower->remotes.epochs));
    buf_free(&follower->remotes.epochs);
    follower->remotes.epochs = epochs;

    return may && (is_same || !is_running);
}

/* --- Batches --- */

/* Orders events by name, and those of one name by their arrival. */
static int event_order(const void *a, const void *b)
{
    const char *x = *(const char *const *)a, *y = *(const char *const *)b;
    int order = strcmp(x + 1, y + 1);
    return order ? order : (x > y) - (x < y);
}

/* Fills `events` with the last event of each key, and returns their number. */
static size_t find_last_events(const struct news *news, const char **events)
{
    const char *at = news->events.data;
    size_t count = 0;
    for (size_t i = 0; i < news->count; i++, at += strlen(at) + 1)
        events[i] = at;
    qsort((void *)events, news->count, sizeof *events, event_order);

    for (size_t i = 0; i < news->count; i++)
        if (i + 1 == news->count || strcmp(events[i] + 1, events[i + 1] + 1) != 0)
            events[count++] = events[i];
    return count;
}

/* Applies the events to the target, and requests a comparison if that fails or is not allowed.
 * `is_withheld` says that their keys are withheld. Deletions come first, because in a file system a
 * file and a directory cannot share a name. */
static void apply_batch(struct follower *follower, const char *const *events, size_t count,
                        bool is_withheld)
{
    SCOPED_BUF written = {}, deleted = {};
    for (size_t i = 0; i < count; i++)
        buf_addf(*events[i] == DELETED ? &deleted : &written, "%s\n", events[i] + 1);

    /* Try until the objects are copied, and the deletions are either made or not allowed. */
    bool has_deleted = !deleted.len, has_copied = false, only_adds = false;
    for (unsigned tries = 0; tries < BATCH_TRIES && !((has_deleted || only_adds) && has_copied);
         tries++) {
        interrupt_sleep(tries ? (unsigned)RETRY_MS << (tries - 1) : 0);
        if (!update_history(follower))
            continue;

        /*
         * During a doubt, nothing is deleted or overwritten, unless follows_others() covers the
         * keys.
         */
        only_adds = current_verdict(follower) != HISTORY_UNBROKEN &&
                    (is_withheld || !follows_others(follower));

        if (!has_deleted && !only_adds)
            has_deleted = rclone_delete(&follower->remotes, &deleted);
        if (!has_copied)
            has_copied = rclone_copy(&follower->remotes, &written,
                                     only_adds ? RCLONE_KEEP : RCLONE_OVERWRITE);
    }

    /* If the source has encrypted objects, their copies must have their labels too. */
    bool is_applied = has_deleted && has_copied && !only_adds;
    if (is_applied && follower->has_encrypted)
        is_applied = rclone_check_labels(&follower->remotes, &written);
    if (is_applied)
        log_event(LOG_INFO, "follow", "event=batch keys=%zu", count);
    else
        follower->needs_comparison = true;

    /* Log the keys that have failed, and keep the events that the next comparison needs. */
    for (size_t i = 0; i < count && !interrupt_seen(); i++) {
        bool is_deletion = *events[i] == DELETED;
        bool has_failed = is_deletion ? !has_deleted && !only_adds : !has_copied;
        if (has_failed)
            source_log_skipped(&follower->prefix, events[i] + 1,
                               "its batch failed three times; left to a comparison");

        bool must_keep =
            is_deletion ? !has_deleted : only_adds || !has_copied || follower->unapplied.count > 0;
        if (must_keep)
            add_event(&follower->unapplied, *events[i], events[i] + 1);
    }
}

/* Moves the events of withheld keys to the end, and returns the number of the others. */
static size_t put_withheld_last(const struct withheld *withheld, const char **events, size_t count)
{
    size_t others = 0;
    for (size_t i = 0; i < count; i++) {
        const char *event = events[i];
        if (!withheld_has(withheld, event + 1)) {
            events[i] = events[others];
            events[others++] = event;
        }
    }
    return others;
}

/* Requests a comparison if the event's key may share its file with another key. */
static void check_claim(struct follower *follower, const char *event)
{
    if (!name_rules_ignore_any(follower->claims.rules))
        return;

    SCOPED_BUF key = {}, why = {};
    buf_addf(&key, "%s%s", follower->prefix.data, event + 1);
    bool has_claim = name_claims_add(&follower->claims, key.data, &why);
    bool may_free_file = *event == DELETED && follower->has_impossible_key;
    follower->needs_comparison |= !has_claim || may_free_file;
}

/* Applies the last event of each key to the target, in batches. */
static void apply_events(struct follower *follower, const struct news *news)
{
    const char **events = (const char **)xcalloc(news->count, sizeof *events);
    size_t count = find_last_events(news, events);
    for (size_t i = 0; i < count; i++)
        check_claim(follower, events[i]);

    interrupt_sleep(SETTLE_MS);

    /* A batch has either only withheld keys, or none. */
    size_t max = follower->remotes.names_max ? follower->remotes.names_max : BATCH_KEYS;
    size_t others = put_withheld_last(&follower->withheld, events, count);
    for (size_t at = 0, len; at < count && !interrupt_seen(); at += len) {
        len = (at < others ? others : count) - at;
        len = len < max ? len : max;
        apply_batch(follower, events + at, len, at >= others);
    }
    free((void *)events);
}

/* --- Comparisons --- */

enum comparison { COMPARED, COMPARISON_FAILED, COMPARISON_REFUSED };

/* The events that the target does not reflect yet, because they failed or are still waiting. */
struct backlog {
    struct follower *follower;
    const struct extras *extras;
    bool is_loaded;
    struct news news;
    const char **events; /* The last event of each key, sorted by name. */
    size_t count;
};

static void add_all_events(struct news *to, const struct news *from)
{
    buf_add(&to->events, buf_text(&from->events), from->events.len);
    to->count += from->count;
}

/* Collects the backlog, after a pause that lets the events of the latest deletions arrive. */
static void load_backlog(struct backlog *backlog)
{
    struct follower *follower = backlog->follower;
    interrupt_sleep(SETTLE_MS);

    add_all_events(&backlog->news, &follower->unapplied);
    pthread_mutex_lock(&follower->lock);
    add_all_events(&backlog->news, &follower->news);
    pthread_mutex_unlock(&follower->lock);

    backlog->events = (const char **)xcalloc(backlog->news.count, sizeof *backlog->events);
    backlog->count = find_last_events(&backlog->news, backlog->events);
    backlog->is_loaded = true;
}

static void free_backlog(struct backlog *backlog)
{
    buf_free(&backlog->news.events);
    free((void *)backlog->events);
}

static int name_order(const void *name, const void *event)
{
    return strcmp(name, *(const char *const *)event + 1);
}

/* Returns whether the last event of this key in the backlog is of this kind. */
static bool saw(struct backlog *backlog, char kind, const char *name)
{
    if (backlog->follower->history.verdict == HISTORY_BROKEN)
        return false; /* The object may only have had the same name as the copy's. */

    if (!backlog->is_loaded)
        load_backlog(backlog);

    const char *const *event = (const char *const *)bsearch(
        name, (const void *)backlog->events, backlog->count, sizeof *event, name_order);
    return event && **event == kind;
}

/* Returns whether a comparison must keep the target's copy of this key. No event ends the
 * protection of a withheld key, because its copy may be the last one. */
static bool is_withheld_key(void *arg, const char *name)
{
    const struct follower *follower = ((const struct backlog *)arg)->follower;
    return follower->history.is_withholding && withheld_has(&follower->withheld, name);
}

/* Returns whether a client is known to have deleted this key, which only the target has. The proof
 * is usually an event. A key that was equal on both sides after the doubt began needs no event,
 * because only a client can have removed it. That does not apply if the source is empty. */
static bool saw_deletion(void *arg, const char *name)
{
    struct backlog *backlog = arg;
    if (is_withheld_key(backlog, name))
        return false;
    return (follows_others(backlog->follower) && backlog->extras->source_count) ||
           saw(backlog, DELETED, name);
}

static bool saw_write(void *arg, const char *name)
{
    return saw(arg, WRITTEN, name);
}

/* Returns how many objects may be deleted although the watch has not reported their deletion.
 * SIZE_MAX means that there is no limit. `is_empty` says that the source has no objects. */
static size_t count_allowed(const struct follower *follower, bool is_empty)
{
    enum history_verdict verdict = current_verdict(follower);
    const struct follow_history *history = &follower->history;
    if (verdict == HISTORY_UNBROKEN && (!is_empty || history->allow_empty))
        return SIZE_MAX;

    if (!follower->is_starting)
        return 0;
    if (verdict == HISTORY_UNKNOWN && is_empty && history->allow_empty && !history->is_empty_spent)
        return SIZE_MAX;

    if (!follow_history_has_spent(history, history->allow_deletions))
        return history->allow_deletions;
    log_event(LOG_WARN, "follow",
              "event=option_ignored why=\"an earlier run has used up --allow-deletions %u\"",
              history->allow_deletions);
    return 0;
}

/* Returns a value for --allow-deletions that covers `count` objects, and is not used up. */
static size_t advised_count(const struct follower *follower, size_t count)
{
    while (follow_history_has_spent(&follower->history, count))
        count++;
    return count;
}

static enum comparison refuse_empty(const struct follower *follower, size_t count)
{
    const char *about_allow_empty = " or --allow-empty";
    if (current_verdict(follower) == HISTORY_BROKEN)
        about_allow_empty = ". --allow-empty does not apply to a replaced or restored store";
    else if (follower->history.is_empty_spent)
        about_allow_empty = ". --allow-empty has been used up";

    output_error("stopped, because SOURCE has no objects but TARGET has some. Check the names in "
                 "SOURCE. If the store was lost, restore it as in larder-mirror(7). To delete the "
                 "objects in TARGET, run this command once with --allow-deletions %zu%s",
                 advised_count(follower, count), about_allow_empty);
    return COMPARISON_REFUSED;
}

/* Returns whether keys may have changed that the waiting events do not name. The caller holds the
 * lock. */
static bool has_unnamed_changes(const struct follower *follower)
{
    return follower->news.has_gap || follower->news.has_encoded_name || !follower->is_continuous;
}

/* Finds the set of withheld keys. The listings do not show one moment, so the keys that have
 * changed since the doubt began are withheld too. If some of those are not known, the set stays
 * unknown, and the next comparison tries again. */
static void find_withheld(struct follower *follower, const struct extras *extras)
{
    struct backlog backlog = {.follower = follower};
    if (!withheld_begin(&follower->withheld, extras, &follower->remotes))
        return;

    load_backlog(&backlog);
    for (size_t i = 0; i < backlog.count; i++)
        withheld_add(&follower->withheld, extras, backlog.events[i] + 1);

    pthread_mutex_lock(&follower->lock);
    bool has_gap = has_unnamed_changes(follower);
    pthread_mutex_unlock(&follower->lock);
    if (!has_gap)
        withheld_finish(&follower->withheld);
    free_backlog(&backlog);
}

/* Makes the changes that the batches have missed, for the keys that are not withheld. If the
 * withheld keys are not known yet, it finds them instead. A failure needs no handling, because the
 * withheld keys cause another comparison anyway. */
static void follow_others(struct follower *follower, const struct extras *extras)
{
    if (follows_others(follower))
        withheld_follow_others(&follower->withheld, extras, &follower->remotes, &follower->prefix);
    else if (follower->history.is_continued && !follower->listings_disagree)
        find_withheld(follower, extras);
}

/* Copies the objects that the target lacks, and returns whether that has made it equal. */
static bool add_missing(struct follower *follower, struct extras *extras)
{
    follow_others(follower, extras);

    size_t count = extras->unseen_count;
    const char *doubt = current_verdict(follower) == HISTORY_BROKEN
                            ? "SOURCE was replaced or restored"
                            : "the history of SOURCE is unknown";
    if (count)
        log_event(
            LOG_ERROR, "follow",
            "event=deletions_withheld objects=%zu why=\"only TARGET has these objects, and %s. "
            "Either the store has lost them, or clients have deleted them. To bring back a lost "
            "object, run 'larder offsite restore PATH'. Without PATH, deleted objects return too; "
            "see larder-mirror(7), 'Withheld deletions'. To move them all, and all "
            "that differ, into " RCLONE_REMOVED
            ", run this command once with --allow-deletions %zu or more\"",
            count, doubt, advised_count(follower, count));
    extras_log_unseen(extras, &follower->prefix, "only_in_target");

    bool is_same = true;
    if (extras->source_count)
        is_same = rclone_copy_all(&follower->remotes, RCLONE_KEEP);

    SCOPED_BUF differing = {};
    if (!is_same && !interrupt_seen())
        (void)extras_list_differing(extras, &follower->remotes, &differing);
    extras_log_names(&differing, &follower->prefix, "differs");
    if (!is_same && !count && !interrupt_seen())
        log_event(
            LOG_ERROR, "follow",
            "event=overwrites_withheld why=\"%s. Either clients have overwritten the objects "
            "logged as 'differs', or they are newer in TARGET. To bring back a newer one, see "
            "larder-mirror(7), 'Withheld deletions'. To overwrite them all in TARGET, and keep "
            "the old files in " RCLONE_REMOVED ", run this "
            "command once with --allow-deletions %zu\"",
            doubt, advised_count(follower, 1));
    return is_same && !count;
}

/* Returns whether a withheld key may have changed during this comparison, whose listings can then
 * hide that the key differs. The pause lets the latest events arrive. */
static bool has_withheld_news(struct follower *follower, const struct extras *extras)
{
    if (!follower->history.is_withholding || extras->allowed)
        return false;

    interrupt_sleep(SETTLE_MS);
    SCOPED_LOCK(&follower->lock);
    bool has = has_unnamed_changes(follower);
    const char *at = follower->news.events.data;
    for (size_t i = 0; i < follower->news.count && !has; i++, at += strlen(at) + 1)
        has = extras_both_have(extras, at + 1) && withheld_has(&follower->withheld, at + 1);
    return has;
}

/* Ends any doubt and returns true, unless the history or a withheld key has changed during the
 * comparison. */
static bool accept_source(struct follower *follower, const struct extras *extras)
{
    if (has_withheld_news(follower, extras) || !may_change(follower, false))
        return false;

    follow_history_accept(&follower->history);
    withheld_forget(&follower->withheld);
    follower->is_accepted = true;
    return true;
}

static void add_encoded_name(void *names, const char *name)
{
    if (rclone_classify(name) != RCLONE_NAME_VERBATIM)
        buf_addf(names, "%s\n", name);
}

/* Lists and surveys the source. If that fails, nothing may be copied, because the index may serve
 * outdated objects. */
static bool examine_source(struct follower *follower, struct extras *extras,
                           struct source_survey *survey)
{
    if (!rclone_settle(&follower->remotes) || !update_history(follower))
        return false;

    if (!extras_list_source(extras, follower->remotes.source))
        return false;
    if (!source_survey(follower->master, &follower->prefix, extras, survey))
        return false;
    if (survey->has_encoded_encrypted &&
        !rclone_list(follower->remotes.source, add_encoded_name, survey->encrypted))
        return false;

    follower->has_encrypted = survey->encrypted->len > 0;
    follower->has_impossible_key = survey->impossible_keys > 0;
    follower->listings_disagree = survey->disagrees;
    follower->is_accepted = false;
    return true;
}

/* Returns whether the target's file is the copy of an object whose folder is spelt differently. A
 * target that ignores case has only one folder for "Trip/a" and "trip/b". */
static bool is_in_shared_folder(struct follower *follower, const char *name, size_t len)
{
    SCOPED_BUF key = {};
    buf_addf(&key, "%s%.*s", follower->prefix.data, (int)len, name);
    const char *owner = name_claims_find(&follower->claims, key.data);
    return owner && strcmp(strrchr(owner, '/'), strrchr(key.data, '/')) == 0;
}

/* Logs these extras, and moves them aside. */
static bool move_aside(struct follower *follower, const struct buf *extras)
{
    SCOPED_BUF names = {};
    for (const char *name = buf_text(extras); *name;) {
        size_t len = strcspn(name, "\n");
        if (!is_in_shared_folder(follower, name, len))
            buf_add(&names, name, len + 1);
        name += len + 1;
    }

    extras_log_names(&names, &follower->prefix, "removing");
    return removed_add(&follower->remotes, &names, RCLONE_KEEP);
}

/* Overwrites the files that differ, and moves their present content aside. While the source is in
 * doubt, such a file may be the user's own, or the last copy of an object. */
static bool replace_differing(struct follower *follower, struct extras *extras)
{
    if (has_withheld_news(follower, extras))
        return false;

    SCOPED_BUF names = {};
    bool is_replaced = extras_list_differing(extras, &follower->remotes, &names);
    if (is_replaced) {
        extras_log_names(&names, &follower->prefix, "replacing");
        is_replaced = removed_add(&follower->remotes, &names, RCLONE_OVERWRITE);
    }

    /* One such file must not keep new objects out of the target. */
    if (!is_replaced && !interrupt_seen())
        (void)rclone_copy_all(&follower->remotes, RCLONE_KEEP);
    return is_replaced;
}

/* Makes the changes of one comparison. */
static enum comparison make_equal(struct follower *follower, struct extras *extras,
                                  const struct source_survey *survey)
{
    /* Find the objects that only the target has, and decide how many of them may be deleted. */
    bool is_empty = !extras->source_count;
    if (is_empty)
        log_event(LOG_WARN, "follow",
                  "event=empty why=\"SOURCE has no objects, or does not exist\"");
    extras->allowed = count_allowed(follower, is_empty);
    if (!extras_list_target(extras, &follower->remotes))
        return COMPARISON_FAILED;
    spend_options(follower);

    bool has_too_many = extras->unseen_count > extras->allowed;
    if (has_too_many)
        follow_history_withhold(&follower->history);
    if (is_empty && has_too_many)
        return refuse_empty(follower, extras->unseen_count);

    /* Trust a source of unknown history if it has every key of a target that is merely stale. */
    const struct age_evidence evidence = {follow_history_may_be_stranger(&follower->history),
                                          saw_write, is_withheld_key, extras->arg};
    size_t suspects = 0;
    bool must_check_ages = current_verdict(follower) == HISTORY_UNKNOWN && !has_too_many &&
                           !extras->allowed && extras->common_count;
    if (must_check_ages && !ages_count_suspects(&follower->remotes, &evidence, &suspects))
        return COMPARISON_FAILED;
    if (suspects)
        follow_history_withhold(&follower->history);

    /* Only add objects if the target could otherwise lose some without permission. */
    bool only_adds = has_too_many || suspects ||
                     (current_verdict(follower) == HISTORY_BROKEN && !extras->allowed);
    if (only_adds) {
        if (!add_missing(follower, extras))
            return COMPARISON_FAILED;
        return accept_source(follower, extras) ? COMPARED : COMPARISON_FAILED;
    }

    if (current_verdict(follower) != HISTORY_UNBROKEN && !replace_differing(follower, extras))
        return COMPARISON_FAILED;
    bool seen_have_events = !follows_others(follower); /* See saw_deletion(). */
    if (!accept_source(follower, extras))
        return COMPARISON_FAILED;

    removed_delete_expired(&follower->remotes, &extras->expired);
    bool has_deleted = seen_have_events ? rclone_delete(&follower->remotes, &extras->seen)
                                        : move_aside(follower, &extras->seen);
    if (has_deleted)
        has_deleted = move_aside(follower, &extras->unseen);

    bool has_copied = true;
    if (!is_empty)
        has_copied = rclone_copy_all(&follower->remotes, RCLONE_OVERWRITE);
    if (!has_copied && survey->encrypted->len && !rclone_reads_ciphertext(&follower->remotes))
        log_event(LOG_WARN, "follow",
                  "event=has_encrypted why=\"rclone cannot read an encrypted object. Check that "
                  "SOURCE's access key has the permission 'ciphertext', and run 'larder verify'; "
                  "see larder-offsite(7)\"");
    return has_deleted && has_copied ? COMPARED : COMPARISON_FAILED;
}

static void explain_clash(const struct key *clash)
{
    SCOPED_BUF key = {};
    key_encode(&key, clash->bytes, clash->len);
    output_error("a directory cannot hold both the object %s and the folder of that name. Rename "
                 "the object with 'larder mv'",
                 buf_text(&key));
}

static enum comparison run_comparison(struct follower *follower, struct extras *extras,
                                      struct source_survey *survey)
{
    enum rclone_target_use use = rclone_check_target(&follower->remotes);
    if (use == RCLONE_TARGET_IS_BACKUP)
        return COMPARISON_REFUSED;
    if (use == RCLONE_TARGET_IS_UNREADABLE || !examine_source(follower, extras, survey))
        return COMPARISON_FAILED;

    /* The source refuses to send such objects anyway, but only this check can say what to do. */
    if (survey->encrypting.len && !follower->allow_unencrypted) {
        output_error("the store encrypts objects in the bucket %s, but TARGET would get their "
                     "plain text. Use 'larder offsite', which keeps them encrypted, or add "
                     "--allow-unencrypted",
                     survey->encrypting.data);
        return COMPARISON_REFUSED;
    }

    enum comparison result = make_equal(follower, extras, survey);
    if (result == COMPARISON_FAILED && follower->remotes.is_local && survey->clash.len)
        explain_clash(&survey->clash);
    return result;
}

/* Compares everything, and schedules the next comparison. New changes wait for a comparison, so a
 * key that always fails or always needs one must not cause them back to back. */
static enum comparison compare(struct follower *follower)
{
    uint64_t start_ms = loop_now_ms();
    log_event(LOG_INFO, "follow", "event=comparing");

    struct backlog backlog = {.follower = follower};
    struct extras extras = {
        .saw_deletion = saw_deletion, .arg = &backlog, .is_whole_store = follower->prefix.len == 1};
    backlog.extras = &extras;
    struct source_survey survey = {.encrypted = &follower->remotes.encrypted,
                                   .claims = &follower->claims};
    enum comparison result = run_comparison(follower, &extras, &survey);
    buf_free(survey.encrypted);
    buf_free(&survey.encrypting);
    extras_free(&extras);
    free_backlog(&backlog);

    uint64_t now_ms = loop_now_ms(), rest_ms = (now_ms - start_ms) * REST_FACTOR;
    rest_ms = rest_ms < REST_MAX_MS ? rest_ms : REST_MAX_MS;

    follower->needs_comparison = result != COMPARED;
    if (result == COMPARED) {
        follower->retry_ms = 0;
        buf_free(&follower->unapplied.events);
        follower->unapplied.count = 0;
        log_event(LOG_INFO, "follow", "event=compared");
    } else if (result == COMPARISON_FAILED && !follower->once && !interrupt_seen()) {
        unsigned doubled_ms = follower->retry_ms ? 2 * follower->retry_ms : RETRY_MS;
        follower->retry_ms = doubled_ms < RETRY_MAX_MS ? doubled_ms : RETRY_MAX_MS;
        rest_ms = rest_ms > follower->retry_ms ? rest_ms : follower->retry_ms;
        log_event(LOG_ERROR, "follow", "event=comparison_failed retry_seconds=%u",
                  (unsigned)(rest_ms / 1000));
    }

    follower->rest_until_ms = now_ms + rest_ms;
    follower->daily_ms = now_ms + DAY_MS;
    return result;
}

static bool is_comparison_due(const struct follower *follower)
{
    if (follower->needs_comparison)
        return loop_now_ms() >= follower->rest_until_ms;
    return follower->daily_ms && loop_now_ms() >= follower->daily_ms;
}

/* --- The main loop --- */

/* Sets the stamp to the time of the news, so that its age includes the time spent copying. Prints
 * an error and returns false on failure. */
static bool update_stamp(struct follower *follower)
{
    const struct timespec times[] = {follower->unstamped, follower->unstamped};
    int file = open(follower->stamp, O_WRONLY | O_CREAT | O_CLOEXEC | O_NONBLOCK, 0666);
    bool is_updated = false;
    if (file >= 0)
        is_updated = futimens(file, times) == 0;
    if (!is_updated)
        output_file_error("cannot update the stamp", follower->stamp, strerror(errno));
    if (file >= 0)
        (void)close(file);

    follower->unstamped = (struct timespec){};
    return is_updated;
}

/* Does steps 1 and 2 at the top of this file, and returns the news without its events. */
static struct news apply_news(struct follower *follower)
{
    pthread_mutex_lock(&follower->lock);
    struct news news = follower->news;
    follower->news = (struct news){};
    pthread_mutex_unlock(&follower->lock);

    if (news.count)
        apply_events(follower, &news);
    buf_free(&news.events);

    follower->has_impossible_key |= news.has_impossible_key;
    follower->needs_comparison |= news.has_gap || news.has_encoded_name ||
                                  (news.has_freed_key && follower->has_impossible_key);
    return news;
}

/* Waits until the watch is open, and returns false if it does not open. The first news of a watch
 * has a gap, and so requests a comparison. */
static bool await_watch(struct follower *follower)
{
    uint64_t until_ms = loop_now_ms() + ONCE_WATCH_MS;
    while (!apply_news(follower).has_ended) {
        if (follower->needs_comparison)
            return true;
        if (loop_now_ms() >= until_ms)
            break;
        interrupt_sleep(IDLE_MS);
    }
    return false;
}

#define SKIPPED_ADVICE                                                                             \
    "rclone cannot copy the objects that are logged as 'skipped'. Rename them with 'larder mv'"

static int report_incomplete(const char *why)
{
    output_error("the copy is incomplete, because %s",
                 interrupt_seen() ? "the command was stopped. Run it again to continue" : why);
    return EXIT_FAILED;
}

/* Implements --once. It needs the watch too, because the guards rely on the changes that clients
 * make during a comparison. Those changes can also make a comparison fail, so it is repeated. */
static int copy_once(struct follower *follower)
{
    if (!await_watch(follower))
        return report_incomplete("SOURCE's master did not accept a watch. Check that store with "
                                 "'larder status'");

    for (unsigned tries = 1;; tries++) {
        (void)clock_gettime(CLOCK_REALTIME, &follower->unstamped);
        if (compare(follower) == COMPARISON_REFUSED)
            return EXIT_TROUBLE;

        bool is_checked = update_history(follower);
        if (is_checked && !follower->needs_comparison && !interrupt_seen())
            break;

        interrupt_sleep(tries < ONCE_TRIES ? tries * RETRY_MS : 0);
        bool gives_up = tries == ONCE_TRIES || interrupt_seen();
        if (!gives_up)
            gives_up = apply_news(follower).has_ended;
        if (gives_up) {
            if (follower->has_impossible_key)
                output_error(SKIPPED_ADVICE);
            return report_incomplete("changes failed or were withheld. See the messages above");
        }
    }

    if (follower->has_impossible_key)
        return report_incomplete(SKIPPED_ADVICE);

    log_event(LOG_INFO, "follow", "event=complete");
    if (follower->stamp && !update_stamp(follower))
        return EXIT_FAILED;
    return EXIT_OK;
}

/* Repeats the steps at the top of this file, and returns the exit status. */
static int keep_up(struct follower *follower)
{
    while (!interrupt_seen()) {
        struct news news = apply_news(follower);
        if (news.has_ended && !interrupt_seen())
            return EXIT_FAILED;

        /* A gap needs a comparison at once, unless the last comparison has failed. */
        if (news.has_gap && !follower->retry_ms)
            follower->rest_until_ms = 0;
        bool compares = is_comparison_due(follower);
        if (compares && compare(follower) == COMPARISON_REFUSED)
            return EXIT_TROUBLE;

        if (news.time.tv_sec)
            follower->unstamped = news.time;
        if (news.time.tv_sec || compares) {
            /* This also remembers a point in the history that includes all that was just copied. */
            if (!update_history(follower))
                follower->unstamped = (struct timespec){};
        }

        bool is_complete = !follower->needs_comparison && !follower->has_impossible_key;
        if (follower->stamp && follower->unstamped.tv_sec && is_complete && !interrupt_seen())
            (void)update_stamp(follower);

        interrupt_sleep(IDLE_MS);
    }
    return EXIT_OK;
}

static int watch_and_keep_up(struct follower *follower)
{
    pthread_t thread;
    struct watch_stream *stream = &follower->stream;

    /* Batches can precede the first comparison, which also checks this. */
    if (rclone_check_target(&follower->remotes) == RCLONE_TARGET_IS_BACKUP)
        return EXIT_TROUBLE;
    (void)rclone_settle(&follower->remotes); /* The source may be gone for good. */

    key_encode(&stream->prefix, follower->prefix.data, follower->prefix.len);
    stream->client = client_new(follower->master);
    if (!stream->client)
        return EXIT_FAILED;

    log_event(LOG_INFO, "follow", "event=watching master=%s", arguments_master(follower->master));
    if (!thread_start(&thread, watch, follower)) {
        output_error("cannot start the watch, because no thread could be started");
        return EXIT_FAILED;
    }

    int result = follower->once ? copy_once(follower) : keep_up(follower);
    if (!interrupt_seen())
        (void)raise(SIGTERM); /* This ends the watch. */
    pthread_join(thread, NULL);
    return result;
}

/* Checks that the stamp can be written. It does not create the stamp, because its existence means
 * that the first copy is complete. */
static bool check_stamp(const char *stamp)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s", stamp);
    if (!access(stamp, W_OK) || (errno == ENOENT && !access(dirname(path), W_OK)))
        return true;
    output_file_error("cannot write the stamp", stamp, strerror(errno));
    return false;
}

static int follow(struct follower *follower, const char *path, const char *target)
{
    if (!*path || !*target || !strncmp(path, "s3://", 5) || !strncmp(target, "s3://", 5)) {
        output_error("SOURCE and TARGET must be rclone paths, such as store:BUCKET and vault:");
        return EXIT_TROUBLE;
    }

    bool is_remote = target[strcspn(target, ":/")] == ':';
    bool is_directory = *target == '/' || strncmp(target, "./", 2) == 0;
    if (!is_remote && !is_directory) {
        output_error("TARGET needs a colon after the name of its remote, as in vault:. A local "
                     "directory must begin with / or ./");
        return EXIT_TROUBLE;
    }

    if (follower->stamp && !check_stamp(follower->stamp))
        return EXIT_TROUBLE;

    const char *master = follower->master ? follower->master : getenv("LARDER_MASTER");
    if (!master || !*master) {
        output_error("specify the master of SOURCE's store with -m URL or LARDER_MASTER, because "
                     "the default may belong to another store");
        return EXIT_TROUBLE;
    }

    if (!rclone_trust_extend(NULL))
        return EXIT_FAILED;

    /* Without a final slash, rclone would copy only an object that has the name of the folder. */
    SCOPED_BUF source = {};
    buf_addf(&source, "%s%s", path, strchr(":/", path[strlen(path) - 1]) ? "" : "/");

    follower->remotes = (struct rclone_remotes){.source = buf_text(&source),
                                                .target = target,
                                                .may_change = may_change,
                                                .arg = follower,
                                                .allows_unencrypted = follower->allow_unencrypted};
    follower->stream = (struct watch_stream){.on_change = on_change,
                                             .on_heartbeat = on_heartbeat,
                                             .arg = follower,
                                             .renew_ms = RENEW_MS};

    interrupt_watch();
    int result = EXIT_FAILED;
    bool is_ready = rclone_check_version(&follower->remotes) &&
                    rclone_find_prefix(&follower->remotes, &follower->prefix);
    follower->claims.rules = follower->remotes.name_rules;
    if (is_ready)
        is_ready =
            follow_history_open(&follower->history, follower->master, &follower->prefix, target);
    if (is_ready)
        result = watch_and_keep_up(follower);
    else if (interrupt_seen() && !follower->once)
        result = EXIT_OK;

    follow_history_close(&follower->history);
    withheld_forget(&follower->withheld);
    name_claims_clear(&follower->claims);
    client_free(follower->stream.client);
    watch_stream_free(&follower->stream);
    buf_free(&follower->news.events);
    buf_free(&follower->unapplied.events);
    buf_free(&follower->prefix);
    buf_free(&follower->remotes.epochs);
    buf_free(&follower->remotes.staging);
    return result;
}

int follow_engine_run(const struct follow_options *options, const char *source, const char *target)
{
    struct follower follower = {.master = options->master,
                                .stamp = options->stamp,
                                .once = options->once,
                                .allow_unencrypted = options->allow_unencrypted,
                                .lock = PTHREAD_MUTEX_INITIALIZER,
                                .is_starting = true,
                                .history.allow_empty = options->allow_empty,
                                .history.allow_deletions = options->allow_deletions};
    return follow(&follower, source, target);
}
