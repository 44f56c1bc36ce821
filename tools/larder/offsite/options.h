/* The command line of `larder offsite`, and its actions. Each action returns the exit status. */
#pragma once

/* A text is NULL unless it was given. */
struct offsite_options {
    const char *argument; /* The TARGET of `setup`, the PATH of `restore`, or a copy's name. */
    bool local;           /* Standard input has no token. */
    bool restore;         /* This is for `token`. */

    /* These are for `setup`. */
    char *name, *keep;
    bool nightly, continuous, take_over;

    /* These are for `run`. */
    char *stamp, *supervised;
    bool once;
    unsigned allow_deletions;

    /* These are for `restore`, and the first two also for `check`. */
    char *from, *at, *copy_of, *to;
    bool overwrite, salvage, dry_run, yes, settings_only, without_settings;
    bool without_tags; /* This is also for `token`. */
    char *root_password_file;
    bool without_keys, without_history;
};

int offsite_token_command(const struct offsite_options *options);
int offsite_setup(const struct offsite_options *options);
int offsite_run_copy(const struct offsite_options *options);
int offsite_status(const struct offsite_options *options);
int offsite_check(const struct offsite_options *options);
int offsite_restore(const struct offsite_options *options);
int offsite_remove(const struct offsite_options *options);
