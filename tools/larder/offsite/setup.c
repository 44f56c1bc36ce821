/*
 * Implements `larder offsite setup`. It checks TARGET, writes the marker, saves the configuration,
 * and starts the first copy. After an interruption, each step can be repeated.
 */
#include <dirent.h>
#include <errno.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "common/base/text.h"
#include "tools/larder/api/buckets/buckets.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/api/offsite_reports.h"
#include "tools/larder/follow/follow_history.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/first_copy.h"
#include "tools/larder/offsite/keep.h"
#include "tools/larder/offsite/nights.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/offsite/schedule.h"
#include "tools/larder/offsite/store.h"
#include "tools/larder/offsite/target_files.h"
#include "tools/larder/offsite/target_rules.h"
#include "tools/larder/server/disks/mounts.h"
#include "tools/larder/server/network/network.h"
#include "tools/larder/service/disk_rules.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

#define INSIDE_STORE                                                                               \
    "TARGET is inside the store, and would be lost with it. Choose another disk or site"

struct setup {
    const struct offsite_options *options;
    struct offsite_config config; /* Its origin and its token remain those of any earlier setup. */
    struct offsite_store store;
    struct offsite_target target;
    struct bucket_list buckets;
    uint64_t keep_seconds; /* The value of --keep, if that was given. */
};

/* --- Checks --- */

/*
 * Checks that any copy that this machine already has is one of the whole store, goes to the same
 * TARGET, and is not paused.
 */
static bool check_earlier_copy(const struct setup *setup)
{
    const struct offsite_config *config = &setup->config;
    SCOPED_BUF earlier = BUF_INIT, wanted = BUF_INIT;
    if (!offsite_target_normalize(setup->options->argument, &wanted))
        return false;
    if (config->origin == OFFSITE_NONE)
        return true;

    if (!offsite_target_normalize(buf_text(&config->target), &earlier) ||
        !buf_equal(&earlier, &wanted)) {
        output_error("this machine already copies to another TARGET, and can run only one copy. "
                     "To give that copy up, run 'larder offsite remove'");
        return false;
    }

    /*
     * A copy that was set up by hand has a path after the colon if it covers only part of the
     * store.
     */
    const char *colon = strrchr(buf_text(&config->source), ':');
    if (colon && colon[strspn(colon, ":/")]) {
        output_error(
            "cannot take over this machine's copy, because it has only a part of the store. "
            "Run 'larder offsite remove', and choose an empty TARGET");
        return false;
    }
    return offsite_check_not_paused();
}

static bool has_file(const struct buf *dir, const char *name)
{
    SCOPED_BUF path = BUF_INIT;
    return !access(offsite_target_join(buf_text(dir), name, &path), F_OK);
}

/*
 * Checks that a local TARGET is outside the store, and that its disk is mounted. `is_new` says that
 * it is empty or absent.
 */
static bool check_directory(const char *path, bool is_new)
{
    /* Find the file system, and any directory of a store, among the path's ancestors. */
    struct stat root = {0}, nearest = {0}, info;
    bool is_in_store = false;
    for (size_t len = 0; len <= strlen(path); len++) {
        if (path[len] && path[len] != '/')
            continue;
        SCOPED_BUF dir = BUF_INIT;
        buf_addf(&dir, "%.*s/", (int)len, path);
        if (!stat(buf_text(&dir), &info))
            nearest = info;
        is_in_store |= has_file(&dir, "members.json") || has_file(&dir, ".larder/id");
    }
    bool is_on_system_disk = !stat("/", &root) && nearest.st_dev == root.st_dev;

    char point[DISK_PATH_SIZE];
    if (is_in_store)
        output_error(INSIDE_STORE);
    else if (mounts_find_missing(path, point))
        output_error("TARGET's disk is not mounted. Run 'mount %s' first", point);
    else if (is_new && is_on_system_disk && disk_rules_seems_unmounted(path, false))
        output_error(
            "%s is on the system disk, so its own disk is probably not mounted. Mount that "
            "disk, or choose a directory outside /mnt and /media",
            path);
    else
        return true;
    return false;
}

/* Returns whether the directory has anything but `name`, "lost+found" and hidden files. */
static bool has_other_entries(const char *path, const char *name)
{
    DIR *dir = opendir(path);
    if (!dir)
        return errno != ENOENT;

    bool has = false;
    for (const struct dirent *entry; !has && (entry = readdir(dir));)
        has = *entry->d_name != '.' && strcmp(entry->d_name, name) != 0 &&
              !text_is_one_of("lost+found|" OFFSITE_RESERVED, entry->d_name);
    (void)closedir(dir);
    return has;
}

static bool is_mount_point(const char *path)
{
    SCOPED_BUF parent = BUF_INIT;
    struct stat own, above;
    return !stat(path, &own) && !stat(offsite_target_join(path, "..", &parent), &above) &&
           own.st_dev != above.st_dev;
}

/* Returns whether TARGET's file system has nothing but the directories that lead to TARGET. That
 * distinguishes a new disk from the empty mount point of a disk that is missing. */
static bool is_on_empty_disk(const char *base)
{
    SCOPED_BUF path = BUF_INIT;
    buf_adds(&path, base);

    for (const char *name = ""; *buf_text(&path) == '/' && !has_other_entries(path.data, name);) {
        if (is_mount_point(path.data))
            return true;
        char *slash = strrchr(path.data, '/');
        *slash = '\0';
        name = slash + 1;
    }
    return false;
}

static bool has_bucket(const struct setup *setup, const char *name, size_t len)
{
    for (size_t i = 0; i < setup->buckets.count; i++)
        if (text_equals(name, len, setup->buckets.items[i].name))
            return true;
    return false;
}

/*
 * Checks that the copy would delete nothing in TARGET that may be needed (target_rules.h). It also
 * fills `setup->buckets`.
 */
static bool check_contents(struct setup *setup)
{
    SCOPED_BUF why = BUF_INIT, stray = BUF_INIT;
    enum object_lookup objects = object_list_find_folder(setup->store.client, "", 0);
    if (objects == OBJECT_UNKNOWN && client_status(setup->store.client) == 403) {
        output_error("could not list the store, because a bucket's policy denies that to the "
                     "token's access key. If a restore was interrupted, run it again. Otherwise, "
                     "run 'larder offsite token "
                     ">FILE', exempt the new access key in 'larder key list' from that Deny, and "
                     "repeat this command with <FILE");
        return false;
    }

    bool is_listed = buckets_summarize(setup->store.client, NULL, &setup->buckets, &why);
    if (!is_listed || objects == OBJECT_UNKNOWN) {
        output_error("could not list the store%s", buf_text(&why));
        return false;
    }

    const char *marked = setup->target.store;
    bool expects_copy =
        setup->config.origin == OFFSITE_SET_UP && !is_on_empty_disk(setup->target.base.data);
    struct target_facts facts = {.is_configured = expects_copy,
                                 .is_store_empty = objects == OBJECT_ABSENT,
                                 .takes_over = setup->options->take_over};
    if (*marked)
        facts.marker =
            strcmp(marked, setup->store.token.store) ? MARKER_OF_OTHER_STORE : MARKER_OF_STORE;

    /*
     * Classify the names at the top of TARGET. `stray` gets an example for the error, preferably a
     * file.
     */
    for (const char *at = buf_text(&setup->target.entries); *at; at += strcspn(at, "\n") + 1) {
        size_t len = strcspn(at, "/\n");
        bool is_folder = at[len] == '/', is_stray = !is_folder || !has_bucket(setup, at, len);
        if (is_stray && !facts.has_files) {
            buf_clear(&stray);
            buf_add(&stray, at, len);
        }
        facts.has_files |= !is_folder;
        facts.has_folders |= is_folder;
        facts.has_stray_folders |= is_folder && is_stray;
    }

    switch (target_rules_judge(&facts)) {
    case TARGET_USABLE:
        return true;
    case TARGET_VANISHED:
        return offsite_target_check_marker(setup->target.path.data, setup->store.token.store);
    case TARGET_HAS_OTHER_FILES:
        output_error("TARGET has other files than the store's buckets, such as '%s', and the copy "
                     "would delete them. Choose an empty directory or bucket. If they are a backup "
                     "that you need, run 'larder offsite restore --from TARGET'",
                     buf_text(&stray));
        break;
    case TARGET_AWAITS_RESTORE:
        output_error(
            "the store is empty, but TARGET has %s. To bring a lost store back, run 'larder "
            "offsite restore --from TARGET'. For a new copy, choose an empty TARGET",
            *marked ? "the copy of another store" : "other files, which may be a copy");
        break;
    case TARGET_OF_OTHER_STORE:
        output_error("TARGET has the copy of another store than the token's. Check the token and "
                     "TARGET. If this store replaces that store, run 'larder offsite restore' "
                     "first, and then add --take-over");
        break;
    case TARGET_MADE_BY_HAND:
        output_error("TARGET has other files, in folders with the names of the store's buckets. If "
                     "they are a copy of this store, add --take-over. Otherwise, choose an empty "
                     "TARGET");
        break;
    }
    return false;
}

/* Checks that a remote TARGET is not a bucket of the store itself. A store has many addresses, so
 * this writes a file to the remote, and asks the store for it. */
static bool check_remote(const struct setup *setup)
{
    const char *base = buf_text(&setup->target.base), *folder = strrchr(base, ':');
    folder = folder ? folder + strspn(folder, ":/") : "";
    if (!*folder)
        return true; /* A store would refuse the marker outside a bucket. */

    SCOPED_BUF in_store = BUF_INIT, path = BUF_INIT;
    struct key key;
    buf_addf(&in_store, "/%s", offsite_target_join(folder, OFFSITE_PROBE, &path));
    if (key_from_bytes(&key, buf_text(&in_store), in_store.len))
        return true;
    if (!offsite_target_write(base, OFFSITE_PROBE, &in_store))
        return false;

    struct listed_object object;
    enum status st;
    enum object_lookup found = object_list_find(setup->store.client, &key, &object, &st);
    (void)rclone_run(
        &(struct rclone_run){0},
        RCLONE_WORDS("deletefile", "--", offsite_target_join(base, OFFSITE_PROBE, &path)));

    if (found == OBJECT_FOUND)
        output_error(INSIDE_STORE);
    else if (found == OBJECT_UNKNOWN)
        output_error("could not list the store. Check it with 'larder status'");
    return found == OBJECT_ABSENT;
}

static bool check_target(struct setup *setup)
{
    const struct offsite_target *target = &setup->target;
    bool is_local = offsite_path_is_local(target->base.data);
    if (is_local && !check_directory(target->base.data, !*target->store && !target->entries.len))
        return false;
    if (!check_contents(setup))
        return false;
    if (is_local || *target->store)
        return true;
    return check_remote(setup);
}

/* --- Changes --- */

/* Writes the marker, unless it is right already. If it named another store, follow's history is
 * marked as doubtful, because that proves nothing about the files that are there now. */
static bool claim_target(struct setup *setup)
{
    const struct offsite_token *token = &setup->store.token;
    struct offsite_target *target = &setup->target;

    if (*target->store && strcmp(target->store, token->store) != 0) {
        struct history history = {0};
        SCOPED_BUF prefix = BUF_INIT;
        buf_addc(&prefix, '/');
        bool is_open =
            history_open(&history, token->masters.data, &prefix, target->path.data, target->id);
        if (is_open)
            history_doubt(&history);
        history_close(&history);
        if (!is_open)
            return false;
    }
    return offsite_target_mark(target, token->store, *token->access_key != '\0');
}

/* Refuses a file system that ignores case, by looking for the marker's folder in upper case. On a
 * disk with exFAT, for example, the object "a" would silently replace the object "A". */
static bool check_case(const struct buf *path)
{
    if (!offsite_path_is_local(buf_text(path)) || !has_file(path, "@LARDER"))
        return true;
    output_error("TARGET's file system does not distinguish upper from lower case, so objects "
                 "could replace each other. Format the disk with ext4, or use a 'crypt' remote");
    return false;
}

static bool lacks_attributes(const char *base)
{
    return offsite_path_is_local(base) && getxattr(base, "user.larder", NULL, 0) < 0 &&
           errno == ENOTSUP;
}

/* Decides how long nights are kept. Only --keep changes that for a copy that is already set up,
 * because nights take space and retain deleted objects. */
static bool choose_keep(struct setup *setup)
{
    struct offsite_config *config = &setup->config;
    bool can_keep = nights_are_possible(&setup->target);

    if (setup->options->keep) {
        config->keep_seconds = setup->keep_seconds;
    } else if (config->origin != OFFSITE_SET_UP && can_keep) {
        struct nights nights = {0};
        bool is_listed = nights_list(&setup->target, &nights);
        config->keep_seconds = keep_default(&nights, loop_wall_ms());
        nights_free(&nights);
        return is_listed;
    }

    if (can_keep || !config->keep_seconds)
        return true;
    output_error("TARGET cannot keep nights, because that needs a disk of this machine with hard "
                 "links. %s, and use --keep 0",
                 offsite_path_is_local(setup->target.base.data)
                     ? "Format the disk with ext4, or do without earlier states"
                     : "Turn on versioning in TARGET instead");
    return false;
}

/* Chooses the copy's name, and makes the store expect the copy. A failure is only printed, because
 * a store that cannot do so yet must not prevent a backup. */
static void announce(struct setup *setup)
{
    struct offsite_config *config = &setup->config;
    const char *wanted = setup->options->name;
    SCOPED_BUF why = BUF_INIT;
    if (wanted && config->name.len && strcmp(wanted, config->name.data) != 0) {
        (void)!offsite_forget(setup->store.client, config->name.data, &why);
        buf_clear(&config->name);
        buf_clear(&why);
    }

    char host[NETWORK_HOST_SIZE];
    network_host_name(host);
    if (!wanted)
        wanted = offsite_name_is_valid(host) ? host : "offsite";
    if (!config->name.len)
        buf_adds(&config->name, wanted);

    if (offsite_register(setup->store.client, buf_text(&config->name),
                         config->nightly ? OFFSITE_NIGHTLY : OFFSITE_CONTINUOUS, &why))
        output_error("the store's status will not show this copy: %s", buf_text(&why));
}

static bool save(struct setup *setup)
{
    struct offsite_config *config = &setup->config;
    const struct offsite_token *old = &config->token, *token = &setup->store.token;
    config->nightly = setup->options->nightly;
    buf_clear(&config->target);
    buf_adds(&config->target, setup->target.path.data);
    announce(setup);

    int lock = offsite_config_lock();
    bool is_saved = offsite_config_save(config, token);
    offsite_config_unlock(lock);
    if (!is_saved)
        return false;

    bool replaces_key = *old->access_key && !strcmp(old->store, token->store) &&
                        strcmp(old->access_key, token->access_key) != 0;
    if (replaces_key && setup->store.owns_key)
        offsite_remove_local_key(old->access_key);
    else if (replaces_key)
        say("To revoke the previous token, run 'larder key remove %s' in the store.\n",
            old->access_key);

    /* The saved token needs its access key, so closing the store must not remove that. */
    setup->store.owns_key = false;
    return true;
}

static void explain(const struct setup *setup)
{
    static const char *const versions[] = {
        [OFFSITE_VERSIONS_KEPT] = "TARGET keeps old versions, so you can restore an earlier state.",
        [OFFSITE_VERSIONS_NONE] = "TARGET keeps no old versions, so a deletion or an overwrite "
                                  "reaches the copy for good.",
        [OFFSITE_VERSIONS_UNKNOWN] =
            "larder cannot tell whether TARGET keeps old versions. If it "
            "does not, a deletion or an\noverwrite reaches the copy for good."};

    const struct offsite_config *config = &setup->config;
    say("The copy '%s' is set up to run %s.\n", buf_text(&config->name),
        config->nightly ? "every night at 03:00" : "continuously");
    if (config->keep_seconds)
        progress_print("TARGET keeps each night for # day~, so you can restore an earlier state.",
                       (const uint64_t[]){config->keep_seconds / KEEP_DAY_SECONDS});
    else
        say("%s\n", versions[offsite_target_versions(&setup->target)]);
    say("It has the current objects and the buckets' settings, but no old versions, tags or "
        "locks.\n"
        "It has no access keys either. Save those in the store with 'larder key export FILE'.\n");

    if (lacks_attributes(setup->target.base.data))
        say("TARGET's file system has no extended attributes, so the copy lacks the objects'\n"
            "Content-Type and user metadata, and cannot hold encrypted objects.\n");
    if (!offsite_path_is_local(setup->target.path.data))
        say("A restore needs rclone's configuration, so keep that in a safe place too.\n");
}

static bool configure(struct setup *setup)
{
    if (!offsite_config_load(&setup->config) || !check_earlier_copy(setup))
        return false;
    offsite_config_note_environment(&setup->config);

    if (!offsite_store_get_token(&setup->store, setup->options, false) ||
        !offsite_store_connect(&setup->store))
        return false;
    if (!offsite_target_open(&setup->target, setup->options->argument) || !check_target(setup))
        return false;

    if (!claim_target(setup) || !check_case(&setup->target.path))
        return false;
    if (!choose_keep(setup) || !save(setup))
        return false;
    explain(setup);
    return true;
}

int offsite_setup(const struct offsite_options *options)
{
    if (options->name && !offsite_name_is_valid(options->name)) {
        output_error("--name: " OFFSITE_NAME_RULE);
        return EXIT_TROUBLE;
    }

    struct setup setup = {.options = options};
    const char *why = options->keep ? keep_parse(options->keep, &setup.keep_seconds) : NULL;
    if (why) {
        output_error("--keep: '%s' %s. Give the days, as in 90d, or 0 to add no nights",
                     options->keep, why);
        return EXIT_TROUBLE;
    }

    bool is_configured = configure(&setup);
    buckets_free(&setup.buckets);
    offsite_target_free(&setup.target);
    offsite_store_close(&setup.store);
    offsite_config_free(&setup.config);

    if (!is_configured)
        return EXIT_FAILED;
    return offsite_make_first_copy(options->nightly) ? EXIT_OK : EXIT_FAILED;
}
