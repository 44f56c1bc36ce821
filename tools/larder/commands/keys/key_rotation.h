/* Implements `larder key rotate-all`; see common/access/accounts/account_rotation.h. */
#pragma once

#include "common/base/buf.h"

struct client;
struct edited_file;
struct json;

/* Prints the access keys in a master's list, like `larder key list`. */
typedef bool key_list_printer(void *arg, const struct json *list);

/* Saves new secret keys in the file `path`, puts them in force, and prints a report. On failure, it
 * appends the reason to `why`. */
[[nodiscard]] bool key_rotation_run(struct client *client, const char *path, bool json,
                                    key_list_printer *print_list, void *arg, struct buf *why);

struct rotation_outcome {
    bool has_root_key;
    /* The report's list of the secrets that are unchanged, except for the root password. */
    struct buf unchanged;
};

/* Works like key_rotation_run(), but fills in a zeroed `outcome` instead of printing a report. */
[[nodiscard]] bool key_rotation_run_quietly(struct client *client, const char *path,
                                            struct rotation_outcome *outcome, struct buf *why);
/* Checks that a rotation would accept the file. `is_used` says that an earlier one has written
 * it. */
[[nodiscard]] bool key_rotation_check_file(const char *path, bool *is_used, struct buf *why);
/* Reads the secret key of an access key from a rotation's file. It prints nothing. */
[[nodiscard]] bool key_rotation_read_secret(const char *path, const char *name, struct buf *secret);

/* Opens and locks a file for secret keys, which only the caller will be able to read. It refuses a
 * path in a data directory, and a file that has content but does not start with `heading`. */
[[nodiscard]] bool key_open_secret_file(struct edited_file *file, const char *path,
                                        const char *heading, struct buf *why);
