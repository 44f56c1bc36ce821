/* Parses the command line of `larder disk`, and runs its job. */
#include "tools/larder/commands/machine/disks/disk.h"

#include <stdcountof.h>

#include "common/base/text.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

static const struct {
    const char *words;
    bool (*work)(struct job *job);
    const char *by_hand;
} actions[] = {
    {"add", disk_add, BY_HAND("restart 'larder server' with the further directory")},
    {"replace", disk_replace,
     BY_HAND("stop 'larder server', and run it once with '--setup-only --replace DIR'")},
    {"remove|rm", disk_remove,
     BY_HAND("run 'larder drain --wait DIR', stop 'larder server', and run it once with "
             "'--setup-only --forget DIR' in place of DIR")},
};

static const char summary[] =
    "Adds, replaces or removes disks of this machine. Run it as root. DIR is larder's directory\n"
    "on the disk, such as /mnt/disk2/larder. The command checks first, edits\n"
    "/etc/larder/server.conf, restarts the service, and waits for the result. If it is\n"
    "interrupted, run it again. It never formats, mounts or erases a disk.\n\n"
    "  add      Use the disk that you have mounted. DIR is created if necessary.\n"
    "  replace  Refill the empty disk that you have mounted in place of the old disk.\n"
    "           Before the exchange, it says whether the store can do without the old disk.\n"
    "           If the store refuses a disk that has returned, it renames the old volume,\n"
    "           fills an empty one beside it, and runs 'larder recover'.\n"
    "  remove   Move the objects off the disk if it still works, and give it up.\n\n"
    "'replace' also works without systemd, as in a container. If 'larder server' cannot start\n"
    "there, run the command in a temporary container with the same mounts.\n\n"
    "Without failover, the first disk has the only index. The store is unavailable while it\n"
    "moves the index off that disk, or rebuilds the index if that disk is lost.\n"
    "If objects would be lost, the command asks on a terminal, and otherwise refuses.\n"
    "'larder status' lists the disks, and 'larder recover' checks an old disk.\n"
    "Exit status: 0 the job is done, 1 it was refused or is unfinished, 2 usage error.\n\n"
    "Examples:\n"
    "  # Add the disk that is mounted at /mnt/disk3.\n"
    "  larder disk add /mnt/disk3/larder\n"
    "  # Refill the new disk that is now mounted at /mnt/disk2.\n"
    "  larder disk replace /mnt/disk2/larder\n"
    "  # Find out what removing a disk would do.\n"
    "  larder disk remove --dry-run /mnt/disk2/larder";

static int run(struct job_options *options, char *const *args, int count)
{
    for (size_t i = 0; count && i < countof(actions); i++) {
        if (!text_is_one_of(actions[i].words, args[0]))
            continue;

        if (options->replicas && actions[i].work != disk_remove) {
            output_error("disk: --replicas applies only to 'larder disk remove'");
            return EXIT_TROUBLE;
        }
        if (!arguments_check_count("larder disk", count - 1, 1, DISKS_MAX))
            return EXIT_TROUBLE;

        options->works_without_unit = actions[i].work == disk_replace;
        return job_run(actions[i].work, options, actions[i].by_hand, args + 1, (size_t)count - 1);
    }

    output_error("disk: give 'add', 'replace' or 'remove', and a directory; see 'larder disk "
                 "--help'. To list the disks, run 'larder status'");
    return EXIT_TROUBLE;
}

int disk_run(int argc, char **argv)
{
    struct job_options o = {};
    const struct option_spec options[] = {
        JOB_OPTIONS(o),
        {"yes", 'y', OPTION_FLAG, &o.yes, 0, 0, NULL, NULL,
         "continue without asking, unless objects would be lost"},
        {"replicas", 0, OPTION_UNSIGNED, &o.replicas, 1, PLACEMENT_BEST_MAX, NULL, "N",
         "with 'remove', keep only N replicas of each object from now on (default: unchanged)"},
        JOB_STORE_OPTION(o),
    };
    const struct option_program program = {"larder disk", "add|replace|remove [OPTION]... DIR...",
                                           summary, options, countof(options)};

    int rest = argc;
    enum options_result parsed = options_parse(&program, argc, argv, &rest);
    int status = parsed == OPTIONS_EXIT ? EXIT_OK : EXIT_TROUBLE;
    if (parsed == OPTIONS_OK)
        status = run(&o, argv + rest, argc - rest);
    options_free(&program);
    return status;
}
