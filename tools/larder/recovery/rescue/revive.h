/*
 * Gives the index the records of the unknown objects that the user wants back; see
 * common/protocol/revival.h. rescue.h then copies their files, as for any other lost object.
 */
#ifndef LARDER_TOOLS_REVIVE_H
#define LARDER_TOOLS_REVIVE_H

#include "tools/larder/recovery/rescue/rescue.h"

struct named_key {
    struct key key;
    bool is_found; /* Set by revive_run() if an unknown object has this key. */
};

/* The objects that the user wants back. */
struct revive_choice {
    bool all;
    struct named_key *named;
    size_t count;
};

/* `unknown` has the files that the store lacks. Prints a line for each chosen version. A version
 * that has to be skipped is no failure. */
enum status revive_run(const struct rescue *rescue, struct client *client,
                       struct revive_choice *choice, const struct scan *unknown) MUST_CHECK;

#endif
