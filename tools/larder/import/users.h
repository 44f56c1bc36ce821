/* Copies MinIO's users, groups, service accounts and policies into the store. */
#pragma once

struct client;

struct users_options {
    const char *path; /* The file that `mc admin cluster iam export` has written. */
    bool is_dry_run, trusts_source_ip;
    bool adds_missing; /* A missing name is created even if the store may have forgotten its
                          removal. */
    /* The store has objects of the source, but no record of their import. It may have been restored
     * from a copy, and would then know no earlier removal. */
    bool follows_unrecorded;
};

/* Returns whether the file is valid, fits into the store, and needs no option that is missing.
 * Otherwise, it prints an error. It changes nothing. */
[[nodiscard]] bool import_users_check(struct client *client, const struct users_options *options);

/* Imports the file, and prints a report. Returns
 * false if anything was not carried over. The source must have accepted the access key in
 * AWS_ACCESS_KEY_ID, because that is how MinIO's root user is recognized.
 * `locked_buckets` names the buckets with object lock, separated by commas. */
[[nodiscard]] bool import_users(struct client *client, const struct users_options *options,
                                const char *locked_buckets);
