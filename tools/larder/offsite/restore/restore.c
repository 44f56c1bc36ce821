/*
 * Runs `larder offsite restore`. It first examines the store and TARGET, and prints a plan. It then
 * pauses the copy, checks the files against the list, and restores one bucket after the other. It
 * never changes TARGET. A later run knows an unfinished bucket by the policy that closes it.
 *
 * `target.store` is "" if TARGET has no marker (target.h), as with a copy that was set up by hand.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/access/accounts/restore_key.h"
#include "common/base/json.h"
#include "common/base/table.h"
#include "common/base/text.h"
#include "tools/larder/api/buckets/buckets.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/list/findings.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/offsite/past.h"
#include "tools/larder/offsite/restore/restore_objects.h"
#include "tools/larder/offsite/restore/restore_rules.h"
#include "tools/larder/offsite/restore/restore_settings.h"
#include "tools/larder/offsite/saved_settings.h"
#include "tools/larder/offsite/schedule.h"
#include "tools/larder/offsite/store.h"
#include "tools/larder/offsite/target_files.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/question.h"

struct bucket {
    char name[KEY_BUCKET_MAX + 1];
    const struct json *saved; /* NULL if TARGET has no settings for the bucket. */
    bool is_new;              /* This run or an unfinished one creates the bucket. */
    bool is_closed;           /* An unfinished run has created it. */
    struct restore_objects objects;
};

struct restore {
    const struct offsite_options *options;
    const char *path;   /* What to restore, as "BUCKET[/NAME]", or "" for everything. */
    struct buf copy_of; /* What TARGET holds, in the same form, but without a final '/'. */
    uint64_t at_ms;     /* The time of --at. */

    struct offsite_config config;
    struct offsite_store store;
    struct offsite_target target;
    struct night last_night; /* The newest night that is known to have `path`, or zero. */
    struct copy_audit audit;
    struct remote s3;
    struct json *saved; /* The settings of all buckets in TARGET, or NULL. */

    struct bucket *buckets;
    size_t count, capacity;
    /* The plan has found something that the user must confirm, or that forbids the restore. */
    bool needs_consent, is_unsafe;

    struct restore_counts counts;
    uint64_t created, omitted_settings; /* The buckets created, and the settings left out. */
};

static bool fail_for_memory(void)
{
    output_error("cannot restore: out of memory");
    return false;
}

/* --- 1. The command line --- */

static const char *without_root(const char *path)
{
    if (s3_url_is(path))
        path += strlen("s3://");
    return path + strspn(path, "/");
}

static bool read_arguments(struct restore *restore)
{
    const struct offsite_options *options = restore->options;
    if (options->argument && !*options->argument) {
        output_error("PATH is empty. To restore everything, leave it out");
        return false;
    }
    restore->path = without_root(options->argument ? options->argument : "");
    return offsite_parse_at(options->at, &restore->at_ms);
}

/* --- 2. TARGET --- */

static bool has_list(const struct restore *restore)
{
    return restore->audit.list.text == LIST_VALID;
}

static bool open_list(struct restore *restore)
{
    if (restore->options->settings_only)
        return true;

    restore->audit = (struct copy_audit){.target = &restore->target, .path = restore->path};
    if (!restore->copy_of.len && !copy_audit_open(&restore->audit))
        return false;
    if (restore->audit.list.text == LIST_INVALID && !restore->options->salvage) {
        output_error("cannot check the copy, because " OFFSITE_LIST " in TARGET is corrupt. Choose "
                     "an earlier state with --at, or restore unchecked files with --salvage");
        return false;
    }

    if (!has_list(restore))
        say("The copy has no list, so the restore cannot check it for missing or corrupt files.\n");
    return true;
}

static bool open_target(struct restore *restore)
{
    const struct offsite_options *options = restore->options;
    const char *typed = options->from ? options->from : buf_text(&restore->config.target);
    if (!*typed) {
        output_error("no copy is set up on this machine. Name the copy's directory or rclone "
                     "remote with --from TARGET");
        return false;
    }

    /* A copy that was set up by hand may have a SOURCE such as "store:photos". */
    struct buf *copy_of = &restore->copy_of;
    const char *colon = strchr(buf_text(&restore->config.source), ':');
    if (options->copy_of)
        buf_adds(copy_of, without_root(options->copy_of));
    else if (colon && !strcmp(typed, buf_text(&restore->config.target)))
        buf_adds(copy_of, without_root(colon + 1));
    while (copy_of->len && copy_of->data[copy_of->len - 1] == '/')
        buf_truncate(copy_of, copy_of->len - 1);
    if (!buf_ok(copy_of))
        return fail_for_memory();

    if (!offsite_target_open(&restore->target, typed))
        return false;
    if (copy_of->len && *restore->target.store) {
        output_error("TARGET holds a whole store, so leave out --copy-of");
        return false;
    }
    if (*restore->path &&
        !offsite_find_last_night(&restore->target, restore->path, &restore->last_night))
        return false;
    if (options->at && !offsite_go_back(&restore->target, restore->at_ms))
        return false;
    if (!open_list(restore))
        return false;
    if (options->without_settings)
        return true;
    return offsite_load_settings(restore->target.path.data, &restore->saved);
}

/* --- 3. The plan --- */

/* Returns what `path` selects in the folder, which is "" for all of it. Returns NULL if `path` lies
 * elsewhere. */
static const char *part_in(const char *path, const char *folder)
{
    const char *rest = *path ? text_after_prefix(path, folder) : "";
    if (!rest || !*rest)
        return rest;
    return *rest == '/' ? rest + 1 : NULL;
}

/* Returns whether TARGET is a local directory whose files are as rclone has written them. rclone
 * sets the marker's time too, so the marker shows if `cp -r` has rewritten all files. Without a
 * marker, only this machine's configured TARGET counts. */
static bool is_own_directory(const struct restore *restore)
{
    const char *path = restore->target.path.data;
    if (!offsite_path_is_local(path))
        return false;
    if (!*restore->target.store)
        return !restore->options->from;
    return offsite_has_original_times(path);
}

/* Sets `file_owner` to the owner of the job's own folder, or of a crypt remote's directory. */
static void find_file_owner(const struct offsite_target *target, struct restore_objects *objects)
{
    SCOPED_BUF path = BUF_INIT;
    struct stat folder;
    offsite_target_join(target->base.data, target->crypt.len ? "" : OFFSITE_RESERVED, &path);
    if (offsite_target_is_on_disk(target) && !stat(buf_text(&path), &folder))
        (void)snprintf(objects->file_owner, sizeof objects->file_owner, "%u:%u", folder.st_uid,
                       folder.st_gid);
}

/* Adds the bucket of a folder, unless PATH lies elsewhere, or the bucket is in the plan already. */
static bool select_folder(struct restore *restore, const char *folder)
{
    struct bucket bucket = {.objects.only = part_in(restore->path, folder)};
    int len = snprintf(bucket.name, sizeof bucket.name, "%.*s", (int)strcspn(folder, "/"), folder);
    if (!bucket.objects.only)
        return true;
    if (len > KEY_BUCKET_MAX || !restore_is_bucket_name(bucket.name)) {
        say("Skipping '%s' in TARGET, because no bucket can have that name.\n", folder);
        return true;
    }

    for (size_t i = 0; i < restore->count; i++)
        if (!strcmp(restore->buckets[i].name, bucket.name))
            return true;

    struct bucket *grown =
        grow_list(restore->buckets, restore->count, &restore->capacity, sizeof bucket);
    if (!grown)
        return fail_for_memory();
    restore->buckets = grown;

    bucket.objects.is_own_directory = is_own_directory(restore);
    bucket.objects.list = has_list(restore) ? &restore->audit.list : NULL;
    find_file_owner(&restore->target, &bucket.objects);
    bucket.saved = json_find(restore->saved, "bucket", bucket.name);
    offsite_target_join(restore->target.path.data, restore->copy_of.len ? "" : folder,
                        &bucket.objects.from);
    buf_addf(&bucket.objects.to, OFFSITE_REMOTE "%s", folder);
    restore->buckets[restore->count++] = bucket;
    if (!buf_ok(&bucket.objects.from) || !buf_ok(&bucket.objects.to))
        return fail_for_memory();
    return true;
}

/*
 * Adds the buckets that have saved settings or a folder in TARGET, or just that of --copy-of. This
 * splits `target.entries` in place.
 */
static bool select_buckets(struct restore *restore)
{
    if (restore->copy_of.len)
        return select_folder(restore, restore->copy_of.data);

    bool good = true;
    for (size_t i = 0; good && i < json_count(restore->saved); i++)
        good = select_folder(restore, string_member(json_item(restore->saved, i), "bucket"));

    char *rest = restore->target.entries.data;
    for (char *entry; good && (entry = strsep(&rest, "\n")) && *entry;) {
        char *slash = strchr(entry, '/');
        if (slash) {
            *slash = '\0';
            good = select_folder(restore, entry);
        } else if (!*restore->target.store) {
            output_error("TARGET is not a copy of a whole store, because its file '%s' is in no "
                         "bucket. If it holds one bucket or folder, name that with --copy-of",
                         entry);
            good = false;
        }
    }
    return good;
}

static bool is_of_other_store(const struct restore *restore)
{
    return *restore->target.store && strcmp(restore->target.store, restore->store.token.store) != 0;
}

static void show_objects(const struct restore *restore, const struct bucket *bucket)
{
    const struct restore_objects *objects = &bucket->objects;
    const uint64_t existing = objects->count - objects->absent;
    SCOPED_BUF line = BUF_INIT;

    progress_counts(&line, "add # object~ (", &objects->absent);
    progress_bytes(&line, objects->absent_bytes);
    buf_addc(&line, ')');
    if (existing)
        progress_counts(&line,
                        restore->options->overwrite
                            ? ", compare # existing object~, and overwrite any that differ"
                            : ", and keep # existing object~",
                        &existing);

    const char *where = "";
    if (bucket->is_closed)
        where = " in an unfinished bucket";
    else if (bucket->is_new)
        where = " in a new bucket";
    say("/%s/%s: %s%s\n", objects->to.data + strlen(OFFSITE_REMOTE), objects->only, buf_text(&line),
        where);
}

/*
 * Marks the restore as unsafe if the settings depend on objects' tags, unless --without-tags was
 * given.
 */
static void check_tags(struct restore *restore, const struct bucket *bucket,
                       const struct json *settings)
{
    if (restore->options->without_tags || !restore_depends_on_tags(settings))
        return;

    restore->is_unsafe = true;
    output_error("cannot restore /%s/, because its policy or lifecycle rules depend on objects' "
                 "tags, which the copy lacks. %s",
                 bucket->name,
                 bucket->is_new ? "With --without-tags, the bucket gets a policy that refuses "
                                  "whatever tags would decide"
                                : "Make sure that they neither expose nor expire an object "
                                  "without tags, and then add --without-tags");
}

/* Marks the restore as unsafe if the existing bucket lacks a protection that the copy has. */
static void check_protection(struct restore *restore, const struct bucket *bucket,
                             const struct json *present)
{
    SCOPED_BUF missing = BUF_INIT;
    restore_add_missing_protection(&missing, bucket->saved, present);
    if (!missing.len && buf_ok(&missing))
        return;

    restore->is_unsafe = true;
    say("  The bucket lacks this saved protection:\n%s", buf_text(&missing));
    output_error("cannot restore /%s/, because the bucket lacks a saved Deny or public access "
                 "block. Set that again, or delete the bucket if it is empty. If you have lifted "
                 "the protection on purpose, restore this bucket alone, with --without-settings",
                 bucket->name);
}

/* Prints a bucket's part of the plan, and notes what speaks against it. */
static void judge_bucket(struct restore *restore, const struct bucket *bucket,
                         const struct json *present)
{
    const struct restore_objects *objects = &bucket->objects;
    bool overwrites = restore->options->overwrite && objects->count > objects->absent;
    show_objects(restore, bucket);
    restore->needs_consent |= overwrites;

    if (bucket->is_new && bucket->saved) {
        restore->needs_consent |= restore_show_settings(bucket->saved);
        check_tags(restore, bucket, bucket->saved);
    } else if (bucket->is_new) {
        say("  without saved settings. If it had a Deny, versioning or a default retention, first "
            "create it with those yourself.\n");
        restore->needs_consent = true;
    } else {
        restore_show_differences(bucket->saved, present);
    }

    if (!bucket->is_new && (objects->absent || overwrites)) {
        check_tags(restore, bucket, present);
        check_protection(restore, bucket, present);
        restore->needs_consent |= is_of_other_store(restore);
    }
}

/* Returns whether the bucket is more than an empty folder that rclone has left in TARGET. A bucket
 * without objects counts if all of it is selected, and it has saved settings or is unfinished. */
static bool has_content(const struct bucket *bucket)
{
    bool is_known = bucket->saved || bucket->is_closed;
    return bucket->objects.count || (is_known && !*bucket->objects.only);
}

static bool plan_bucket(struct restore *restore, struct bucket *bucket)
{
    SCOPED_BUF why = BUF_INIT;
    SCOPED_JSON *present = NULL;
    bool exists;
    if (!buckets_exists(restore->store.client, bucket->name, &exists, &why)) {
        output_error("could not look up the bucket /%s/%s", bucket->name, buf_text(&why));
        return false;
    }
    if (exists && !offsite_fetch_settings(restore->store.client, bucket->name, &present))
        return false;
    bucket->is_closed = restore_policy_closes(string_member(present, "policy"));
    bucket->is_new = !exists || bucket->is_closed;

    if (!restore->options->settings_only && !restore_objects_survey(&bucket->objects, exists))
        return false;
    if (has_content(bucket))
        judge_bucket(restore, bucket, present);
    return true;
}

/* Refuses to restore protected objects into a store without access keys, which can neither close a
 * bucket nor enforce a Deny. */
static bool check_access_keys(const struct restore *restore)
{
    bool needs_keys = restore->target.needs_keys;
    for (size_t i = 0; i < restore->count; i++)
        needs_keys |= restore_policy_denies(string_member(restore->buckets[i].saved, "policy"));
    if (!needs_keys || *restore->store.token.access_key || restore->options->without_settings)
        return true;

    output_error("cannot restore, because the copied store demanded access keys, but this store is "
                 "open to everyone who can reach it. Restart it with a root access key; see "
                 "larder-one-machine(7). To restore unprotected objects, add --without-settings");
    return false;
}

/* Names the store, and asks for consent if the token may be that of an unrelated store. */
static void show_store(struct restore *restore)
{
    struct client *client = restore->store.client;
    say("Restoring into the store at %s.\n", client_responder(client));
    if (is_of_other_store(restore)) {
        bool is_empty = object_list_find_folder(client, "", 0) == OBJECT_ABSENT;
        say("The copy was made from another store%s.\n",
            is_empty ? "" : ", and this store is not empty, so check that it is the right one");
        restore->needs_consent |= !is_empty;
    } else if (*restore->target.store && restore->config.origin == OFFSITE_NONE) {
        say("This machine does not make the copy, so the restore cannot pause it.\n");
    }
}

/* Says if TARGET is not as `larder offsite` would have left it. */
static void show_target(const struct restore *restore)
{
    const char *path = restore->target.path.data;
    if (!*restore->target.store && restore->options->from && !restore->copy_of.len)
        say("TARGET lacks " OFFSITE_MARKER ". Unless the copy was set up by hand, --from is "
            "wrong: it may name the copy's parent directory, or the remote beneath a 'crypt' "
            "remote.\n");
    else if (*restore->target.store && offsite_path_is_local(path) && !is_own_directory(restore))
        say("TARGET seems to have been copied without its extended attributes, which have the "
            "objects' headers and metadata. If you still have the original, restore from that, or "
            "copy it with 'cp -a' or 'rsync -aX'.\n");
}

static void report_nothing(const struct restore *restore)
{
    if (restore->last_night.time_ms) {
        output_error("the copy has nothing at /%s. For the last night that has it, use --at %s",
                     restore->path, restore->last_night.name);
        return;
    }

    output_error("the copy has nothing at /%s. Check that name, and that TARGET is right and "
                 "mounted. %s",
                 restore->path,
                 restore->options->at
                     ? "The time of --at must be after the objects were first copied, and "
                       "before their deletion reached the copy"
                     : "If a deletion has reached the copy, choose a time before it with --at");
}

static bool plan(struct restore *restore)
{
    bool has_any = false;
    if (!select_buckets(restore) || !check_access_keys(restore))
        return false;
    show_store(restore);
    show_target(restore);

    for (size_t i = 0; i < restore->count; i++) {
        if (!plan_bucket(restore, &restore->buckets[i]))
            return false;
        has_any |= has_content(&restore->buckets[i]);
    }
    if (!copy_audit_find_absent(&restore->audit))
        return false;
    if (!has_any) {
        report_nothing(restore);
        return false;
    }

    if (restore->options->at)
        say("A restore deletes nothing, so objects that were created since then remain.\n");
    if (!restore->options->settings_only)
        say("Restored objects get new times. Lifecycle rules count from the restore, and programs "
            "that compare times, such as 'aws s3 sync', take the objects for new.\n");
    say("A copy omits the buckets' version histories, empty folders and objects outside buckets, "
        "and "
        "the objects' tags, locks, ACLs and Expires headers.\n");
    return output_flush() && !restore->is_unsafe;
}

static bool get_consent(const struct restore *restore)
{
    if (!restore->needs_consent || restore->options->yes)
        return true;

    output_note("Check the plan, because whoever controls TARGET could have changed the copy.");
    if (question_ask_tty("Restore this?"))
        return true;
    output_error("nothing was restored, because the plan was not confirmed. If it is right, add "
                 "--yes");
    return false;
}

/* --- 4. The changes --- */

/*
 * Restores one bucket, and returns whether that is finished. A new bucket is created closed, and is
 * opened only after its objects and settings have arrived.
 */
static bool restore_bucket(struct restore *restore, struct bucket *bucket)
{
    bool overwrites = restore->options->overwrite;
    bucket->objects.refuses_corrupt = restore->audit.corrupt && !restore->options->salvage;
    bucket->objects.refuses_truncated =
        (restore->audit.unchecked || !has_list(restore)) && !restore->options->salvage;
    if (!bucket->is_new)
        return restore_objects_copy(&bucket->objects, overwrites, &restore->counts);

    if (!restore_begin_bucket(&restore->s3, bucket->name, bucket->saved))
        return false;
    if (!restore_objects_copy(&bucket->objects, overwrites, &restore->counts)) {
        output_error("/%s/ stays closed to clients until a restore succeeds. If some objects "
                     "cannot be restored, open it by restoring %s with --settings-only",
                     bucket->name, bucket->name);
        return false;
    }
    if (!restore_finish_bucket(&restore->s3, bucket->name, bucket->saved,
                               &restore->omitted_settings)) {
        output_error("/%s/ stays closed to clients until the store accepts that setting",
                     bucket->name);
        return false;
    }

    restore->created++;
    return true;
}

static void summarize(const struct restore *restore)
{
    const struct restore_counts *counts = &restore->counts;
    const struct {
        uint64_t number;
        const char *text;
    } lines[] = {
        {restore->created, "Created # bucket~."},
        {counts->identical, "The store already had # identical object~."},
        {counts->kept, "Kept # differing object~, which may be newer than the copy. To replace an "
                       "object, restore it with --overwrite."},
        {counts->unreadable,
         "Could not read # existing object~. A disk may merely be offline, so check 'larder "
         "status'. If an object is lost, restore it with --overwrite."},
        {counts->cut_short,
         "An interrupted copy seems to have left # incomplete file~ in TARGET. Such a file was "
         "restored only if the store lacked the object, so check it."},
        {counts->failed, "Could not restore # object~."},
        {restore->omitted_settings, "Left out # setting~, which the errors above show."},
    };

    const struct copy_audit *audit = &restore->audit;
    bool is_checked =
        has_list(restore) && !audit->unchecked && !(audit->corrupt && restore->options->salvage);
    progress_print(is_checked ? "Restored and verified # object~ against the copy's list."
                              : "Restored # object~, and compared each with its file in the copy.",
                   &counts->restored);
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++)
        if (lines[i].number)
            progress_print(lines[i].text, &lines[i].number);

    copy_audit_summarize(audit);
    if (audit->corrupt && !restore->options->salvage)
        say("No corrupt file was restored. Try another disk, or an earlier state with --at. To "
            "restore a file as it is, give its name and --salvage.\n");
}

/* Pauses the copy. The file of a pause has the PATH of the unfinished restore, or is empty if there
 * are several. Only a restore of that PATH, or of everything, may resume the copy. */
static bool pause_copy(const char *path, bool *may_resume)
{
    SCOPED_BUF file = BUF_INIT, earlier = BUF_INIT, text = BUF_INIT;
    offsite_config_path(OFFSITE_PAUSE_FILE, &file);
    enum status st = durable_read(AT_FDCWD, buf_text(&file), &earlier);
    *may_resume = st == ST_NOT_FOUND || !*path || !strcmp(path, buf_text(&earlier));

    buf_adds(&text, *may_resume ? path : "");
    if (!offsite_config_write(OFFSITE_PAUSE_FILE, &text))
        return false;
    return offsite_interrupt();
}

/* Pauses the copy, and restores the buckets. After a failure, the copy stays paused, because it
 * would delete what has not come back yet. A restore that has finished also returns false if it has
 * met an unreadable object or a fault in the copy, or has left out a setting. */
static bool carry_out(struct restore *restore)
{
    bool pauses = !restore->options->settings_only && restore->config.origin != OFFSITE_NONE;
    bool is_finished = true, may_resume = false;
    if (!remote_open(&restore->s3, &restore->store.s3))
        return fail_for_memory();
    if (setenv("RCLONE_S3_NO_CHECK_BUCKET", "true", 1) || setenv("RCLONE_TRANSFERS", "16", 0))
        return fail_for_memory();
    if (pauses && !pause_copy(restore->path, &may_resume))
        return false;
    if (!copy_audit_read(&restore->audit)) {
        output_error("nothing was restored, because the copy could not be checked. Run the same "
                     "command again%s",
                     pauses ? ". Until then, the copy stays paused" : "");
        return false;
    }

    (void)findings_add(&restore->audit, &restore->config);

    for (size_t i = 0; i < restore->count && !interrupt_seen(); i++)
        if (has_content(&restore->buckets[i]))
            is_finished &= restore_bucket(restore, &restore->buckets[i]);
    summarize(restore);

    if (!is_finished || interrupt_seen()) {
        output_error("the restore is not finished. Run the same command again to continue it%s",
                     pauses ? ". Until then, the copy stays paused" : "");
        return false;
    }

    bool holds_last_files = restore->counts.refused && !restore->options->at;
    if (may_resume && !holds_last_files && !offsite_resume())
        return false;
    if (pauses && holds_last_files)
        say("The copy stays paused, because it would delete the files that were not restored. When "
            "you no longer need them, run 'larder offsite resume'.\n");
    else if (pauses && !may_resume)
        say("The copy stays paused, because another restore may be unfinished. When all objects "
            "are back, run 'larder offsite resume'.\n");

    if (is_of_other_store(restore) && !*restore->path && !restore->options->settings_only)
        say("Bring back the access keys with 'larder key import FILE'. If this store replaces the "
            "old one, continue the copy with 'larder offsite setup TARGET --take-over'.\n");
    if (!restore->store.owns_key && *restore->store.token.access_key)
        say("The token can write to the store until it expires. To revoke it now, run 'larder key "
            "remove %s' there.\n",
            restore->store.token.access_key);

    bool has_faults = restore->counts.cut_short || restore->audit.absent || restore->audit.corrupt;
    return !restore->counts.unreadable && !has_faults && !restore->omitted_settings;
}

static bool run(struct restore *restore)
{
    if (!offsite_config_load(&restore->config))
        return false;

    if (!offsite_store_get_token(&restore->store, restore->options, true)) {
        if (restore->config.origin != OFFSITE_NONE)
            output_note("If the store is on another machine, pipe the output of 'larder offsite "
                        "token --restore' from there into this command.");
        return false;
    }
    if (!offsite_store_connect(&restore->store))
        return false;
    if (!open_target(restore))
        return false;

    if (!plan(restore))
        return false;
    if (restore->options->dry_run) {
        say("Nothing was changed, because this is a dry run.\n");
        return true;
    }
    if (!get_consent(restore))
        return false;
    return carry_out(restore);
}

int offsite_restore(const struct offsite_options *options)
{
    struct restore restore = {.options = options};
    if (!read_arguments(&restore))
        return 2;

    bool good = run(&restore);
    good &= output_flush();

    for (size_t i = 0; i < restore.count; i++)
        restore_objects_free(&restore.buckets[i].objects);
    free(restore.buckets);
    json_free(restore.saved);
    list_free(&restore.audit.list);
    buf_free(&restore.copy_of);
    remote_close(&restore.s3);
    offsite_target_free(&restore.target);
    offsite_store_close(&restore.store);
    offsite_config_free(&restore.config);
    return good ? 0 : 1;
}
