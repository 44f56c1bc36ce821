/*
 * The state of one run of `larder key`, which its verbs share.
 *
 * An *account* is an access key with its permissions. A *mirror* is the credentials file that
 * `larder server` keeps equal to the stored accounts (common/access/accounts/account_merge.h).
 *
 * Unless it says otherwise, a function that takes this state appends to `why` if it fails.
 */
#pragma once

#include "common/access/accounts/account_text.h"
#include "common/base/options/options.h"
#include "tools/larder/api/access.h"
#include "tools/larder/commands/keys/key_group.h"
#include "tools/larder/files/edited_file.h"

/* What a credentials file contains. */
struct survey {
    const char *name;            /* The account to look for, or NULL. */
    unsigned line;               /* The number of that account's line, or 0 if it has none. */
    struct account_text account; /* The parts of that line. */
    size_t accounts, admins;     /* The number of all accounts, and of those with admin. */
    unsigned child_line;         /* The line of one of that account's service accounts, or 0. */
    unsigned misleading_line;    /* The number of such a line (account_slips.h), or 0. */
    size_t name_width;           /* The length of the longest name. */
    bool any_expires; /* An account expires or is disabled, so a list needs that column. */
};

struct key_command {
    char *file, *store, *master, *ca, *secret, *import_secret, *expires, *parent, *status, *meaning;
    struct option_list permissions, prefixes, buckets, policies, groups;
    bool update, rotate, force, json;

    const char *verb;
    const char *default_file; /* The file to use without --file, or NULL. */
    struct key_group group;
    const struct json *stored_groups; /* This is set only while the access keys are listed. */
    struct credentials *linked;       /* The listed access keys; see accounts_link(). */
    char *const *policy_args;         /* The words after "policy". */
    const char *keys_file;            /* The FILE of "rotate-all", "export" or "import". */
    const char *name;                 /* The access key to add, change or remove, or NULL. */
    bool is_anonymous;                /* That name is ANONYMOUS. */
    const char *path;                 /* The credentials file, or NULL if there is none. */
    const char *used_store;           /* The directory in --store or LARDER_STORE, if it is used. */
    struct buf found_store;           /* The directory of the running store, if none was named. */
    struct client *client;            /* NULL if the command works on the file. */
    bool is_local;                    /* connect_to() was given the store on this machine. */
    bool is_partial;                  /* The file stands in for a store that has other machines. */
    struct account_text wanted;       /* The parts that the options give. The others are empty. */
    struct edited_file edited;
    struct survey before, after; /* The accounts before and after the change. */
    struct preview preview;      /* What a change of the store has gained. */
    struct buf warning;          /* A warning about the saved access key. */
    size_t listed;               /* The number of accounts printed as JSON so far. */
    struct buf why;              /* The reason for a failure. */
};

/* Prints a usage error, and returns false. */
bool key_command_refuse(const char *why);
/* Names what the command works on, for messages. */
const char *key_command_place(const struct key_command *key);

/* Fills in a zeroed survey of the lines in `content`. */
[[nodiscard]] bool key_command_survey(struct key_command *key, const struct buf *content,
                                      struct survey *survey);

/* Returns the account's prefixes, for people. */
const char *key_command_prefixes(const struct account_text *account);
/* Returns what the account has access to: its prefixes, or its policies, which go into `text`. */
const char *key_command_scope(const struct account_text *account, struct buf *text);
