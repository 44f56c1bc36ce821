/*
 * Gives the index the records of the unknown objects that the user wants back; see
 * common/protocol/revival.h. recover_files.h then copies their files, as for any other lost object.
 */
#pragma once

#include "tools/larder/recovery/recover/recover_files.h"

struct named_key {
    struct key key;
    bool is_found; /* Set by recover_records_run() if an unknown object has this key. */
};

/* The objects that the user wants back. */
struct recover_records_choice {
    bool all;
    struct named_key *named;
    size_t count;
};

/* `unknown` has the files that the store lacks. Prints a line for each chosen version. A version
 * that has to be skipped is no failure. */
[[nodiscard]] enum status recover_records_run(const struct file_recovery *recovery,
                                              struct client *client,
                                              struct recover_records_choice *choice,
                                              const struct scan *unknown);
