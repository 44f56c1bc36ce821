/* Implements the command line of `larder follow`. follow_engine.c makes the copy. */
#include <stdcountof.h>

#include "tools/larder/follow/follow_engine.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"

static int follow(void *options, char *const *args, int)
{
    return follow_engine_run(options, args[0], args[1]);
}

int follow_run(int argc, char **argv)
{
    struct follow_options given = {};
    const struct option_spec options[] = {
        {"master", 'm', OPTION_TEXT, &given.master, 0, 0, NULL, "URL",
         "address of the master of SOURCE's store (required, unless LARDER_MASTER is set)"},
        {"once", 0, OPTION_FLAG, &given.once, 0, 0, NULL, NULL,
         "make one copy and exit, as for a nightly job"},
        {"stamp", 0, OPTION_TEXT, &given.stamp, 0, 0, NULL, "FILE",
         "keep FILE's modification time as old as the copy is behind, for monitoring (default: "
         "none)"},
        {"allow-empty", 0, OPTION_FLAG, &given.allow_empty, 0, 0, NULL, NULL,
         "if SOURCE has no objects, remove all objects from TARGET"},
        {"allow-unencrypted", 0, OPTION_FLAG, &given.allow_unencrypted, 0, 0, NULL, NULL,
         "also copy objects that the store encrypts, although TARGET gets their plain text"},
        {"allow-deletions", 0, OPTION_UNSIGNED, &given.allow_deletions, 0, 0, NULL, "N",
         "after SOURCE was replaced or restored, remove up to N objects from TARGET, and overwrite "
         "all that differ; this applies only once (default: 0, which only adds objects)"},
    };

    const struct option_program program = {
        "larder follow", "SOURCE TARGET",
        "Keeps TARGET equal to the store's current objects, until it is stopped. Both are paths\n"
        "of rclone 1.60 or later, and SOURCE is an S3 remote for the master's store, as in\n"
        "store:, store:BUCKET or store:BUCKET/FOLDER.\n"
        "Changes are copied within seconds. Everything is compared at the start, once a day, and\n"
        "if changes were missed. If SOURCE was replaced or restored, objects are only added.\n"
        "Files that a comparison finds only in TARGET move into its folder @larder/removed, and\n"
        "are deleted after 30 days.\n"
        "For a backup with earlier states, use 'larder offsite'; see larder-offsite(7).\n"
        "Exit status: 0 stopped by a signal, 1 failure, 2 usage error or a refused SOURCE.\n"
        "With --once, 0 means that the copy is complete, and withheld changes are a failure.\n\n"
        "Examples:\n"
        "  # Keep a copy of all buckets in the rclone remote 'vault:'.\n"
        "  export LARDER_TLS_CA=ca.pem LARDER_CREDENTIALS=/etc/larder/reader\n"
        "  larder follow -m https://store1:3000 store: vault:\n"
        "  # Copy one bucket to a local directory, and exit.\n"
        "  export LARDER_TLS_CA=ca.pem LARDER_CREDENTIALS=/etc/larder/reader\n"
        "  larder follow --once -m https://store1:3000 store:photos ./photos-copy",
        options, countof(options)};
    return arguments_run(&program, argc, argv, 2, 2, follow, &given);
}
