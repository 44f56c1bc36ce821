/* Runs the copy of `larder follow`. */
#pragma once

/* The options of `larder follow`. */
struct follow_options {
    char *master, *stamp; /* Either may be NULL. */
    bool once, allow_empty, allow_unencrypted;
    unsigned allow_deletions;
};

/* Copies from one rclone path to another, and returns the exit status of `larder follow`. */
int follow_engine_run(const struct follow_options *options, const char *source, const char *target);
