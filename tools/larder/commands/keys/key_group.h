/* Implements `larder key group`, which adds, changes, shows, lists and removes groups. */
#pragma once

#include "common/base/attr.h"

struct account_text;
struct buf;
struct client;

struct key_group {
    char *const *args; /* The words after "group". */
    int count;
    struct account_text *wanted; /* --status and --policy, whose list is split in place. */
    bool update, force, json;
};

/* Returns NULL, or what is wrong with the command line. */
const char *key_group_check(const struct key_group *command) MUST_CHECK;
/* On failure, it appends the reason to `why`. */
bool key_group_run(struct client *client, const struct key_group *command,
                   struct buf *why) MUST_CHECK;
