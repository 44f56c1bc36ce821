/*
 * Implements `larder recover`:
 *
 * 1. prepare() finds the store's disks and the old volumes. If the user wants unknown objects back,
 *    recover_unknown() gives them records, which makes them unreadable objects.
 * 2. copy_files() searches for unreadable objects as `larder verify --missing-files` does, and
 *    recovers their files (recovery/recover/recover_files.h).
 * 3. restore_replicas() waits until the master has taken those files back, and runs a repair.
 * 4. The check of `larder verify --old-disk` decides whether the old disks are still needed.
 *
 * Only step 4 reads the store's own files. If it finds bad ones, steps 2 to 4 are repeated once.
 * The command keeps no state, because the index shows what is left to do.
 *
 * An object is *unknown* if an old disk has it but the index does not, so that it was either lost
 * or deleted. A `home` is the key under which one version is examined (recovery/history.h).
 */
#include <limits.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/format/objects/guard_keys.h"
#include "common/protocol/arrival.h"
#include "tools/larder/api/info.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/commands/maintenance/repair.h"
#include "tools/larder/commands/maintenance/verify.h"
#include "tools/larder/recovery/old_disk.h"
#include "tools/larder/recovery/recover/recover_files.h"
#include "tools/larder/recovery/recover/recover_records.h"
#include "tools/larder/recovery/scan.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

/* What a search for unreadable objects has found. */
struct tally {
    _Atomic uint64_t objects;  /* The clients' objects, versions and delete markers. */
    _Atomic uint64_t numbered; /* How many of those have a version ID. */
    _Atomic uint64_t internal; /* The internal keys, such as those of buckets' settings. */
};

struct recover {
    struct verify_plan plan;
    struct client *client;
    struct file_recovery recovery;
    struct option_list unknown;           /* The values of --unknown. */
    struct recover_records_choice choice; /* The unknown objects to bring back. */
    struct tally unreadable;              /* What the last run of copy_files() has found. */
    struct buf names;                     /* The names of the old volumes, for the verdict. */
    struct buf stray;                     /* The first file in an old volume that is no object. */
    /* The remaining members belong to the current comparison of the old disks with the store. */
    uint64_t deleted;       /* The number of old files whose objects have been deleted. */
    uint64_t cannot_return; /* How many of the unknown files no option brings back. */
};

static bool parse_key(const char *text, struct key *key)
{
    if (!s3_url_is(text))
        return arguments_key(text, false, key);

    SCOPED_BUF path = {};
    s3_url_convert(text, false, &path);
    return arguments_key(buf_text(&path), true, key);
}

static bool parse_choice(struct recover *recover)
{
    struct recover_records_choice *choice = &recover->choice;
    choice->named = xcalloc(recover->unknown.count, sizeof *choice->named);
    for (; choice->count < recover->unknown.count; choice->count++)
        if (!parse_key(recover->unknown.items[choice->count], &choice->named[choice->count].key))
            return false;
    return true;
}

static bool prepare(struct recover *recover, char *const *dirs, int count)
{
    struct file_recovery *recovery = &recover->recovery;
    enum status st = live_disks_find(&recovery->live, recover->client);
    for (int i = 0; i < count && !st; i++)
        if (!old_volumes_add(&recovery->old, dirs[i], &recovery->live))
            st = ST_BAD_REQUEST;

    old_volumes_name(&recovery->old, &recover->names);
    recover->plan.without = recovery->live.skipped;
    return !st;
}

static void say_step(const char *text)
{
    say("%s\n", text);
    (void)fflush(stdout);
}

/* Asks the master, and returns true if the key is known not to have this file's version. */
static bool index_lacks(struct client *client, const struct key *key, const struct scan_file *file)
{
    SCOPED_INFO info = {};
    enum status st = info_fetch(client, key, &info);
    if (st)
        return st == ST_NOT_FOUND;
    return !info_is_visible(&info.record) || info.record.generation != file->generation;
}

/* Returns whether the store no longer needs this old file, and counts those of deleted objects. */
static bool is_obsolete(void *arg, const struct key *home, const struct scan_file *file,
                        bool is_absent)
{
    struct recover *recover = arg;
    if (!is_absent)
        return true;

    /* The version may only have lost its files, or have moved while the index was listed. */
    struct key alternate;
    if (history_alternate_key(&alternate, home) && !index_lacks(recover->client, &alternate, file))
        return false;
    if (!index_lacks(recover->client, home, file))
        return false;
    recover->deleted++;
    return true;
}

static void note_stray(void *arg, const char *path)
{
    struct recover *recover = arg;
    if (!recover->stray.len && old_volumes_contain(&recover->recovery.old, path))
        buf_adds(&recover->stray, path);
}

static void note_cannot_return(void *arg)
{
    struct recover *recover = arg;
    recover->cannot_return++;
}

/*
 * Compares the old disks with the store. If `take` is not NULL, it receives the unknown files, and
 * no replica is read.
 */
static struct verify_result compare(struct recover *recover, char *const *dirs, int count,
                                    enum status (*take)(void *arg, const struct scan *unknown))
{
    const struct old_disk_hooks hooks = {is_obsolete, note_stray, note_cannot_return, take,
                                         recover};
    recover->deleted = recover->cannot_return = 0;
    return verify_old_disks(&recover->plan, dirs, count, &hooks);
}

static enum status take_unknown(void *arg, const struct scan *unknown)
{
    struct recover *recover = arg;
    return recover_records_run(&recover->recovery, recover->client, &recover->choice, unknown);
}

/* Gives records to the unknown objects that the options select. Returns false if that was asked
 * for, and is not complete. */
static bool recover_unknown(struct recover *recover, char *const *dirs, int count)
{
    if (!recover->choice.all && !recover->choice.count)
        return true;
    output_error(
        "warning: an unknown object may have been deleted on purpose, so deleted objects "
        "may return. Each object returns with its old ACL, which may make it public again");
    say_step("Verifying the unknown objects on the old disk.");
    return compare(recover, dirs, count, take_unknown).is_complete;
}

static void tally_add(struct tally *tally, const struct key *home)
{
    struct version_parts parts;
    if (!key_is_client_object(home)) {
        tally->internal++;
        return;
    }
    tally->objects++;
    if (version_key_split(home->bytes, home->len, &parts))
        tally->numbered++;
}

/* Appends what `before` has more than `after`. `objects` is a pattern for progress_counts(). */
static void add_difference(struct buf *out, const char *objects, const struct tally *before,
                           const struct tally *after)
{
    uint64_t count = before->objects > after->objects ? before->objects - after->objects : 0;
    progress_counts(out, objects, &count);
    if (count > 1 && before->numbered > after->numbered)
        buf_adds(out, " (counting each version and delete marker)");
    if (before->internal > after->internal)
        progress_counts(out, " and # internal record~",
                        (uint64_t[]){before->internal - after->internal});
}

static void copy_version(void *arg, struct client *client, const struct key *home,
                         const struct findings *findings)
{
    struct recover *recover = arg;
    tally_add(&recover->unreadable, home);
    recover_files_of_version(&recover->recovery, client, home, findings);
}

static void say_copied(const struct recover *recover)
{
    const struct file_recovery *recovery = &recover->recovery;
    SCOPED_BUF text = {};
    add_difference(&text, "# unreadable object~", &recover->unreadable, &(struct tally){});
    buf_adds(&text, recovery->dry_run ? "; would copy" : "; copied");
    progress_counts(&text, " # file~ with # byte~", (uint64_t[]){recovery->files, recovery->bytes});
    say_step(buf_text(&text));
}

static void say_recovered(const struct tally *before, const struct tally *after)
{
    SCOPED_BUF text = {};
    add_difference(&text, "# object~", before, after);
    say("Recovered %s.\n", buf_text(&text));
}

static struct verify_result copy_files(struct recover *recover)
{
    struct file_recovery *recovery = &recover->recovery;
    recovery->files = recovery->bytes = 0;
    recover->unreadable = (struct tally){};

    say_step("Searching the old disk for the objects that the store cannot read.");
    struct verify_result found = verify_unreadable(&recover->plan, copy_version, recover);
    if (found.unreadable)
        say_copied(recover);
    else if (found.is_complete && !recover->choice.all && !recover->choice.count)
        say("No object is known to be unreadable, so there is nothing to copy.\n");
    return found;
}

/* Waits while the store takes the copied files back and repairs their objects. The next check shows
 * whether this has succeeded. A repair cannot finish while a volume is down, so the command then
 * does not wait for one. */
static void restore_replicas(const struct recover *recover, bool expects_files)
{
    say_step("Waiting for the store to restore its replicas.");
    if (expects_files) { /* They may also come from a run that has just been killed. */
        interrupt_sleep(ARRIVAL_MS);
        (void)wait_for_round(recover->client);
    }
    if (!recover->recovery.live.unavailable && !interrupt_seen())
        (void)repair_and_wait(recover->client);
}

static void name_lost(void *arg, struct client *, const struct key *home, const struct findings *)
{
    SCOPED_BUF name = {};
    tally_add(arg, home);
    history_full_name(&name, home);
    say("lost      %s\n", buf_text(&name));
}

/* Runs steps 2 to 4, and returns the result of the last check that ran. Sets *again if step 4 has
 * found problems that another round may solve. */
static struct verify_result run_steps(struct recover *recover, char *const *dirs, int count,
                                      bool *again)
{
    struct verify_result result = copy_files(recover);
    uint64_t before = result.unreadable;
    *again = false;
    result.is_complete &= !recover->recovery.is_refused;
    if (!result.is_complete || recover->recovery.dry_run)
        return result;
    restore_replicas(recover, before);

    struct tally lost = {};
    if (before)
        result = verify_unreadable(&recover->plan, name_lost, &lost);
    if (result.is_complete && result.unreadable < before)
        say_recovered(&recover->unreadable, &lost);
    if (!result.is_complete || recover->recovery.live.unavailable)
        return result;

    say_step("Reading every replica, and comparing the old disk with the store.");
    uint64_t known = result.unreadable;
    result = compare(recover, dirs, count, NULL);
    if (recover->deleted)
        progress_print("The old disk has # file~ of objects that were deleted after it had left.",
                       &recover->deleted);

    /* Repeat if more objects have turned out to be unreadable. Another round cannot help the
     * `known` ones, which this round has failed to recover. If there are none of those, repeat
     * after any problem other than an unknown or extra file. */
    *again = known ? result.unreadable > known : result.problems > result.unknown + result.extra;
    return result;
}

static void add_unknown_advice(struct buf *out, uint64_t unknown, const struct recover *recover)
{
    bool has_objects = unknown > recover->cannot_return;
    buf_adds(out, "the store lacks what is listed as 'unknown'.");
    if (recover->cannot_return)
        buf_adds(
            out,
            "\nThis command cannot bring back settings, access keys, files in quarantine, or tags\n"
            "and locks that were changed since. Set or upload those again, and repeat this "
            "command.\n"
            "If it still lists such a file, and the store has all that you need from that file, "
            "move\n"
            "it out of the old volume. On a read-only disk, first run 'mount -o remount,rw "
            "MOUNT_POINT'.");

    if (has_objects && recover->choice.all)
        buf_adds(out, "\nThe lines above say why objects were skipped. See larder-recovery(7),\n"
                      "'Bring back unknown objects'.");
    else if (has_objects)
        buf_adds(
            out,
            "\nThe objects were lost, deleted or overwritten. To bring them back, run this "
            "command again\n"
            "with --all-unknown, or with --unknown KEY for each one that you need.\n"
            "If the store has a later object with the same key, first rename it with 'larder mv'.");
}

/* Names both unknown objects and other files, because a user who needs none of the objects may
 * erase the disks without asking again. */
static void add_unexplained_files(struct buf *out, uint64_t unknown, const struct recover *recover)
{
    if (unknown)
        add_unknown_advice(out, unknown, recover);
    if (recover->stray.len)
        buf_addf(out,
                 "%s has files that are not objects, such as\n%s. larder cannot tell whether they "
                 "are needed.\nMove them away, or give only the volume's directory, and run this "
                 "command again.",
                 unknown ? "\nIt also" : "it", buf_text(&recover->stray));
}

/* Appends why the old disks must be kept, or nothing if they may be erased. */
static void add_objection(struct buf *out, const struct verify_result *result,
                          const struct recover *recover)
{
    const struct file_recovery *recovery = &recover->recovery;
    const char *unavailable = recovery->live.unavailable;

    if (!result->is_complete)
        buf_adds(out, "the check is not complete.\nRemove the cause, and run this command again.");
    else if (unavailable)
        buf_addf(out,
                 "%s is unavailable, so the store cannot be checked.\nBring it back, replace it or "
                 "give it up, and run this command again.",
                 unavailable);
    else if (result->unreadable)
        progress_counts(out,
                        "the store still cannot read # object~.\nRun this command with your other "
                        "old disks. If there are none, see\nlarder-recovery(7), 'An object is "
                        "beyond repair'.",
                        &result->unreadable);
    else if (result->problems > result->unknown)
        buf_adds(out, "the store has the problems that are listed above.\nSee larder-recovery(7), "
                      "'Before you erase an old disk'.");
    else if (result->unknown && recovery->old.doubt)
        buf_adds(out, "the store lacks the objects that are listed as 'unknown',\nand may still be "
                      "using that directory.");
    else if (recovery->old.doubt)
        buf_adds(out, recovery->old.doubt);
    else
        add_unexplained_files(out, result->unknown, recover);
}

static int give_verdict(const struct recover *recover, const struct verify_result *result)
{
    const struct file_recovery *recovery = &recover->recovery;
    const char *names = buf_text(&recover->names);
    SCOPED_BUF why = {};
    if (recovery->dry_run && result->is_complete) {
        say("Nothing was changed. Keep %s until you have run this command without --dry-run.\n",
            names);
        return EXIT_OK;
    }

    add_objection(&why, result, recover);
    if (why.len) {
        say("Keep %s, because %s\n", names, buf_text(&why));
        return result->is_complete ? EXIT_FAILED : EXIT_TROUBLE;
    }

    say("Only volumes were examined, and no index, secrets or other files beside them.\n");
    say("You may erase %s. The store needs no object from there.\n", names);
    return EXIT_OK;
}

static int run(void *arg, char *const *dirs, int count)
{
    struct recover *recover = arg;
    int status = EXIT_TROUBLE;
    client_raise_fd_limit();
    if (parse_choice(recover))
        recover->client = client_new(recover->plan.master);
    if (recover->client && prepare(recover, dirs, count)) {
        /* Even after a failure, the objects that have got records need their files. */
        bool is_recovered = recover_unknown(recover, dirs, count);
        bool again;
        struct verify_result result = run_steps(recover, dirs, count, &again);
        if (again && !interrupt_seen())
            result = run_steps(recover, dirs, count, &again);
        result.is_complete &= is_recovered;
        status = give_verdict(recover, &result);
    }

    buf_free(&recover->recovery.old.paths);
    buf_free(&recover->names);
    buf_free(&recover->stray);
    free(recover->choice.named);
    live_disks_free(&recover->recovery.live);
    client_free(recover->client);
    return output_flush() ? status : EXIT_TROUBLE;
}

static const char summary[] =
    "Copies the objects that the store cannot read from old disks, restores their replicas,\n"
    "and says whether you may erase the volumes on those disks. Run it as root on any machine\n"
    "of the store, before you erase a disk that you have replaced or removed.\n\n"
    "OLD_DIR is the old disk's mount point, its larder directory, or a directory such as\n"
    "volume or volume.old-TIME. The command never writes there. Its last step reads every\n"
    "replica in the store, which can take hours. Clients can keep using the store. If you\n"
    "interrupt the command, run it again to continue.\n\n"
    "An object is listed as unknown if the index lacks it, and may have lost it. Such objects\n"
    "return only with --unknown or --all-unknown, because they may also have been deleted.\n"
    "See larder-recovery(7), 'Before you erase an old disk'.\n\n"
    "Exit status: 0 you may erase the directories in the last line (with --dry-run: the search\n"
    "is complete), 1 keep them, 2 usage error, wrong directory, or the check is incomplete.\n\n"
    "Examples:\n"
    "  # Recover what only the disk at /mnt/old has, and find out whether it may be erased.\n"
    "  larder recover /mnt/old\n"
    "  # Also bring back an object that was listed as unknown.\n"
    "  larder recover --unknown photos/a.jpg /mnt/old\n"
    "  # Show what would be copied from two disks.\n"
    "  larder recover --dry-run /mnt/old1 /mnt/old2";

int recover_run(int argc, char **argv)
{
    struct recover recover = {};
    const struct option_spec options[] = {
        MASTER_OPTION(recover.plan.master),
        {"dry-run", 'n', OPTION_FLAG, &recover.recovery.dry_run, 0, 0, NULL, NULL,
         "list the objects that would be copied, and change nothing"},
        {"unknown", 0, OPTION_REPEATED, &recover.unknown, 0, 0, NULL, "KEY",
         "bring back this unknown object with all its versions; write KEY as it is listed, or as "
         "s3://BUCKET/KEY; may be repeated"},
        {"all-unknown", 0, OPTION_FLAG, &recover.choice.all, 0, 0, NULL, NULL,
         "bring back all unknown objects; deleted objects may return"},
        {"scratch", 0, OPTION_TEXT, &recover.plan.scratch, 0, 0, NULL, "DIR",
         "directory for the scratch database (default: TMPDIR or /tmp)"},
    };
    const struct option_program program = {"larder recover", "[OPTION]... OLD_DIR...", summary,
                                           options, countof(options)};
    return arguments_run(&program, argc, argv, 1, INT_MAX, run, &recover);
}
