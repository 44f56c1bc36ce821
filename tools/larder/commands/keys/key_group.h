/* Implements `larder key group`, which adds, changes, shows, lists and removes groups. */
#pragma once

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
[[nodiscard]] const char *key_group_check(const struct key_group *command);
/* On failure, it appends the reason to `why`. */
[[nodiscard]] bool key_group_run(struct client *client, const struct key_group *command,
                                 struct buf *why);
