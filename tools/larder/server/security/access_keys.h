/*
 * Connects this machine's credentials file to the access keys that belong to the store. The file is
 * the mirror in DIR/security, or the operator's own, which is only imported. In an open store,
 * these functions do nothing.
 */
#pragma once

#include <stdint.h>

#include "common/base/buf.h"

#define PREVIOUS_SECRET "security/previous-secret"

struct child;
struct machine;

/* What access_keys_sync() remembers between its calls. */
struct access_keys {
    bool has_looked, has_synced; /* These say that `seen` and `synced` have been set. */
    struct buf seen;             /* The file's content at the last call. */
    struct buf synced;           /* Its content after the last exchange with the store. */
    uint64_t revision;           /* The store's revision after that exchange. */
    uint64_t latest_revision;    /* Its revision when it last responded. */
    uint64_t retry_ms;           /* No exchange is attempted before this time. */
    uint64_t failing_since_ms;   /* When the exchanges began to fail, or 0. */
    bool has_reported;           /* The present failure has been printed. */
};

/* Returns whether the machine's file is the operator's own, instead of the mirror. */
[[nodiscard]] bool access_keys_are_imported(const struct machine *machine);

/* If the cluster secret differs from `last`, that of the last start, this keeps the old one until
 * the access keys have been encrypted again. Call it before the token is written. */
[[nodiscard]] bool access_keys_keep_secret(const struct machine *machine, const struct buf *last);
/* Reads that old secret into an empty buffer, which stays empty if there is none. */
void access_keys_read_previous_secret(const struct machine *machine, struct buf *secret);
/* Appends the path of that secret's file, if there is one. */
void access_keys_find_previous_secret(const struct machine *machine, struct buf *path);
/* Adds the master's options for access keys and for the key ring. */
void access_keys_add_options(const struct machine *machine, struct child *child);
/* Sends the file's changes to the store, and the store's to the mirror. Call it every second or so.
 * If nothing has changed, it reads the file and makes one small request. */
void access_keys_sync(struct machine *machine);
/* Merges `accounts` into the store as if it were a mirror, and replaces it with the result. An
 * empty text just fetches the accounts. It fails until access_keys_sync() has succeeded, so that
 * the machine's file cannot undo the change. On failure, it only appends the reason to `why`. */
[[nodiscard]] bool access_keys_merge(struct machine *machine, struct buf *accounts,
                                     struct buf *why);
void access_keys_free(struct access_keys *keys);
