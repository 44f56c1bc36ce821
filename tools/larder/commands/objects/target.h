/*
 * Checks the target of `put`, `sync`, `cp` and `mv`, which is the key or the folder in the store at
 * which they create objects. A target that cannot be what the user means is refused. If a script
 * may really mean it, the command only warns. Neither happens with --raw.
 */
#pragma once

#include "tools/larder/api/object_list.h"

struct client;

enum target_use {
    TARGET_PUT_KEY,
    TARGET_PUT_FOLDER,
    TARGET_SYNC, /* Users of rsync and cp may expect the last two to write local files. */
    TARGET_COPY
};

struct target {
    enum target_use use;
    const char *typed;    /* The argument on the command line. */
    const char *resolved; /* That argument after s3_url_resolve(). */
    const char *source;   /* The first file or key that goes there. */
    bool raw;
};

enum target_fault {
    TARGET_FINE,
    /* These are refused. */
    TARGET_DASH,
    TARGET_URL,
    TARGET_DOTS,
    TARGET_EMPTY,
    TARGET_NEXT_FILE,
    /* These get a warning. */
    TARGET_DOTS_IN_KEY,
    TARGET_URL_AS_KEY,
    TARGET_HOST,
    TARGET_OTHER_FILE,
    TARGET_LOCAL
};

/* Judges a target by its text, and by the files and directories on this machine. */
[[nodiscard]] enum target_fault target_judge(const struct target *target);

/* Prints the error or the warning for a target. Returns false if it is refused. */
[[nodiscard]] bool target_check(const struct target *target);

/* Follows the advice to add --raw. If that option would make `typed` name another key, this says
 * how to write the same key. */
void target_explain_raw(const char *typed);

/* Asks whether a bucket or a folder has the name of a new object, which was then probably meant to
 * go into it. A loop of such commands would keep only its last object. */
[[nodiscard]] enum object_lookup target_find_folder(struct client *client, const struct key *key);
/* Asks whether an object has that name too. A nightly `put` or `cp` must be able to replace its
 * object after another client has created such a folder. */
[[nodiscard]] bool target_is_object(struct client *client, const struct key *key);
/* Prints the error for the name of a bucket or a folder. */
void target_refuse_folder(const char *typed);

/* Returns whether the bucket of a prefix, which begins with '/', is known not to exist. This takes
 * a request. */
[[nodiscard]] bool target_lacks_bucket(struct client *client, const struct buf *prefix);

/* Returns whether the text begins with a scheme, such as "https://". */
[[nodiscard]] bool target_is_url(const char *text);
