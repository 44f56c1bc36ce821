/*
 * Implements `larder recover`:
 *
 * 1. prepare() finds the store's disks and the old volumes.
 * 2. copy_files() searches for unreadable objects as `larder verify --missing-files` does, and
 *    rescues their files (recovery/rescue/rescue.h).
 * 3. restore_replicas() waits until the master has taken those files back, and runs a repair.
 * 4. The check of `larder verify --old-disk` decides whether the old disks are still needed.
 *
 * Only step 4 reads the store's own files. If it finds bad ones, steps 2 to 4 are repeated once.
 * The command keeps no state, because the index shows what is left to do.
 */
#include <limits.h>
#include <stdio.h>

#include "common/protocol/arrival.h"
#include "tools/larder/commands/maintenance/repair.h"
#include "tools/larder/commands/maintenance/verify.h"
#include "tools/larder/recovery/rescue/rescue.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

struct recover {
    struct verify_plan plan;
    struct client *client;
    struct rescue rescue;
};

static bool prepare(struct recover *recover, char *const *dirs, int count)
{
    struct rescue *rescue = &recover->rescue;
    enum status st = live_disks_find(&rescue->live, recover->client);
    for (int i = 0; i < count && !st; i++)
        st = old_volumes_add(&rescue->old, dirs[i], &rescue->live) ? ST_OK : ST_BAD_REQUEST;
    if (!buf_ok(&rescue->old.paths) || !buf_ok(&rescue->old.names))
        st = ST_NO_MEMORY;
    if (st == ST_NO_MEMORY)
        output_error("%s", status_text(st));
    recover->plan.without = rescue->live.skipped;
    return !st;
}

static void say_step(const char *text)
{
    say("%s\n", text);
    (void)fflush(stdout);
}

static struct verify_result copy_files(struct recover *recover)
{
    struct rescue *rescue = &recover->rescue;
    rescue->files = rescue->bytes = 0;
    say_step("Searching the old disk for the objects that the store cannot read.");
    struct verify_result found = verify_unreadable(&recover->plan, rescue_version, rescue);
    if (found.unreadable)
        progress_print(rescue->dry_run ? "# unreadable object~; would copy # file~ with # byte~"
                                       : "# unreadable object~; copied # file~ with # byte~",
                       (uint64_t[]){found.unreadable, rescue->files, rescue->bytes});
    else if (found.is_complete)
        say("No object is known to be unreadable, so there is nothing to copy.\n");
    return found;
}

/* The next check shows whether this has succeeded. A repair cannot finish while a volume is down,
 * so the command then does not wait for one. */
static void restore_replicas(const struct recover *recover, bool expects_files)
{
    say_step("Waiting for the store to restore its replicas.");
    if (expects_files) { /* They may also come from a run that has just been killed. */
        interrupt_sleep(ARRIVAL_MS);
        (void)!wait_for_round(recover->client);
    }
    if (!recover->rescue.live.unavailable && !interrupt_seen())
        (void)repair_and_wait(recover->client);
}

static void name_lost(void *arg UNUSED, struct client *client UNUSED, const struct key *home,
                      const struct findings *findings UNUSED)
{
    SCOPED_BUF name = BUF_INIT;
    history_full_name(&name, home);
    say("lost      %s\n", buf_text(&name));
}

/* Runs steps 2 to 4. Sets *again if step 4 has found problems that another round may solve. */
static struct verify_result run_steps(struct recover *recover, char *const *dirs, int count,
                                      bool *again)
{
    struct verify_result result = copy_files(recover);
    uint64_t before = result.unreadable;
    *again = false;
    result.is_complete &= !recover->rescue.is_refused;
    if (!result.is_complete || recover->rescue.dry_run)
        return result;
    restore_replicas(recover, before);
    if (before)
        result = verify_unreadable(&recover->plan, name_lost, NULL);
    if (result.is_complete && result.unreadable < before)
        progress_print("Recovered # object~.", (uint64_t[]){before - result.unreadable});
    if (!result.is_complete || recover->rescue.live.unavailable)
        return result;
    say_step("Reading every replica, and comparing the old disk with the store.");
    uint64_t known = result.unreadable;
    result = verify_old_disks(&recover->plan, dirs, count);
    /* Another round cannot help the objects that this round has failed to recover. */
    *again = known ? result.unreadable > known : result.problems > result.unknown + result.extra;
    return result;
}

/* Appends why the old disks must be kept, or nothing if they may be erased. */
static void add_objection(struct buf *out, const struct verify_result *result,
                          const struct rescue *rescue)
{
    const char *unavailable = rescue->live.unavailable;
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
    else if (result->unknown && rescue->old.doubt)
        buf_adds(out, "the store lacks the objects that are listed as 'unknown',\nand may still be "
                      "using that directory.");
    else if (rescue->old.doubt)
        buf_adds(out, rescue->old.doubt);
    else if (result->unknown)
        buf_adds(out, "the store lacks the objects that are listed as 'unknown'.\nIf clients have "
                      "deleted all of them, you may erase it. Otherwise, first\nupload those that "
                      "you need with 'larder put KEY FILE'.");
}

static int give_verdict(const struct rescue *rescue, const struct verify_result *result)
{
    const char *names = buf_text(&rescue->old.names);
    SCOPED_BUF why = BUF_INIT;
    if (rescue->dry_run && result->is_complete) {
        say("Nothing was changed. Keep %s until you have run this command without --dry-run.\n",
            names);
        return EXIT_OK;
    }
    add_objection(&why, result, rescue);
    if (why.len || !buf_ok(&why)) {
        say("Keep %s, because %s\n", names, buf_text(&why));
        return result->is_complete ? EXIT_FAILED : EXIT_TROUBLE;
    }
    say("You may erase %s. The store needs no object from there.\n", names);
    return EXIT_OK;
}

static int run(void *arg, char *const *dirs, int count)
{
    struct recover *recover = arg;
    int status = EXIT_TROUBLE;
    client_raise_fd_limit();
    recover->client = client_new(recover->plan.master);
    if (recover->client && prepare(recover, dirs, count)) {
        bool again;
        struct verify_result result = run_steps(recover, dirs, count, &again);
        if (again && !interrupt_seen())
            result = run_steps(recover, dirs, count, &again);
        status = give_verdict(&recover->rescue, &result);
    }
    buf_free(&recover->rescue.old.paths);
    buf_free(&recover->rescue.old.names);
    live_disks_free(&recover->rescue.live);
    client_free(recover->client);
    return output_flush() ? status : EXIT_TROUBLE;
}

static const char summary[] =
    "Copies the objects that the store cannot read from old disks, restores their replicas,\n"
    "and says whether you may erase those disks. Run it as root on any machine of the store,\n"
    "before you erase a disk that you have replaced or removed.\n\n"
    "OLD_DIR is the old disk's mount point, its larder directory, or a directory such as\n"
    "volume or volume.old-TIME. The command never writes there, and never brings back a\n"
    "deleted object. Its last step reads every replica in the store, which can take hours.\n"
    "Clients can keep using the store. If you interrupt the command, run it again to continue.\n"
    "See larder-recovery(7), 'Recover objects from an old disk'.\n\n"
    "Exit status: 0 you may erase OLD_DIR (with --dry-run: the search is complete), 1 keep it,\n"
    "2 usage error, wrong directory, or the check is incomplete.\n\n"
    "Examples:\n"
    "  # Recover what only the disk at /mnt/old has, and find out whether it may be erased.\n"
    "  larder recover /mnt/old\n"
    "  # Show what would be copied from two disks.\n"
    "  larder recover --dry-run /mnt/old1 /mnt/old2";

int recover_run(int argc, char **argv)
{
    struct recover recover = {0};
    const struct option_spec options[] = {
        MASTER_OPTION(recover.plan.master),
        {"dry-run", 'n', OPTION_FLAG, &recover.rescue.dry_run, 0, 0, NULL, NULL,
         "list the objects that would be copied, and change nothing"},
        {"scratch", 0, OPTION_TEXT, &recover.plan.scratch, 0, 0, NULL, "DIR",
         "directory for the scratch database (default: TMPDIR or /tmp)"},
    };
    const struct option_program program = {"larder recover", "[OPTION]... OLD_DIR...", summary,
                                           options, sizeof options / sizeof options[0]};
    return arguments_run(&program, argc, argv, 1, INT_MAX, run, &recover);
}
