/*
 * Gives the store its root access key, whose name and secret key come from options or variables.
 *
 * The account's line has a comment that marks it as the root key. If the name changes, the old key
 * is found by that mark and removed, so that a default such as minioadmin does not stay valid.
 *
 * A secret key that the store has revoked stays revoked while a machine merely keeps starting with
 * it. It applies again only if the operator changes the machine's root key back to it, and never
 * in this way if the store's secrets were replaced after a leak.
 *
 * A machine that joins with a token does not change the store's root key. Its own key applies only
 * once the operator has changed that.
 *
 * No message contains the name, because it often equals the secret key.
 */
#pragma once

#include "common/base/buf.h"

struct machine;

/* What an edit of the accounts has done. */
struct root_key_outcome {
    /* In this order: the accounts had to change, a former root key was removed, an ordinary access
     * key had the name, the root key had another secret key, and the key is new among existing
     * accounts. */
    bool has_changed, has_removed, has_taken_over, has_replaced_secret, has_added;
    bool has_lifted_limits; /* The root key had fewer permissions, prefixes or an expiry date. */
    bool has_kept_similar;  /* Another access key may be a former root key with a mistyped mark. */
};

struct root_key {
    const char *name;          /* NULL if this start was given no root key. */
    const char *origin;        /* The option or variable that gave the name. */
    const char *secret_origin; /* The one that gave the secret key. */
    const char *secret_file;   /* The file that it names, or NULL. */
    char name_text[512]; /* The name from a variable. One that fills this is too long anyway. */
    struct buf secret;
    struct root_key_outcome outcome; /* What the edits have done, until it is reported. */
    bool is_read;                    /* root_key_read() has run. */
    bool is_settled;                 /* The store has accepted or refused the key. */
};

/* Reads the key from the options or variables, if it is there. A second call does nothing. */
[[nodiscard]] bool root_key_read(struct machine *machine);
/* Appends the former root password, if the variables give one. */
[[nodiscard]] bool root_key_read_former(const struct machine *machine, struct buf *password);
/* Reads and checks the key, and notes in the record that the store needs credentials. It writes
 * nothing. */
[[nodiscard]] bool root_key_choose(struct machine *machine);
/* Puts the key into the machine's mirror, so that it applies from the master's first request. The
 * operator's own credentials file is left alone. */
[[nodiscard]] bool root_key_write(struct machine *machine);
/* Makes sure that the running store has the key, which an outdated mirror cannot achieve, or warns
 * that it was revoked. On failure, it prints nothing, and appends the reason to `why`. */
[[nodiscard]] bool root_key_store(struct machine *machine, struct buf *why);
/* Returns whether the machine's last start had no root access key, or had another. */
[[nodiscard]] bool root_key_is_new(const struct machine *machine);
/* Finds the account `name` in a credentials file, or the marked account if `name` is NULL, and
 * replaces the content of `user` and `secret`. If there is none, it only returns false. */
[[nodiscard]] bool root_key_find(const struct buf *accounts, const char *name, struct buf *user,
                                 struct buf *secret);
/* Appends the password in a file, as --root-password-file reads it, or prints why it cannot. */
[[nodiscard]] bool root_key_read_password(const char *path, struct buf *password);
