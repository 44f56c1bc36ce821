/*
 * The *provisions* are the root access key (root_key.h) and the buckets that a start must create.
 *
 * The file DIR/pending exists until the running store has confirmed both. Meanwhile, this machine's
 * master reports that it is not ready. The file lists the buckets, so those of --setup-only are
 * created by the next start.
 */
#pragma once

#include <stdint.h>

#include "common/base/buf.h"

struct child;
struct machine;

struct provisions {
    struct buf buckets; /* The entries (provisions.c), each followed by a newline. */
    size_t created;     /* The length of the part of `buckets` that has been handled. */
    bool is_retry;      /* An attempt to create the next bucket has failed. */
    bool has_any;       /* This start has something to provide. */
    bool is_pending;    /* The store has yet to confirm it. */
    uint64_t failing_since_ms;
    bool has_reported; /* A failure has been printed. */
};

/* Checks the options, the variables and the bucket folders (bucket_folders.h). It writes
 * nothing. */
[[nodiscard]] bool provisions_choose(struct machine *machine);
/* Only checks a value of --buckets, which may be NULL. */
[[nodiscard]] bool provisions_check_buckets(const char *list);
/* Writes DIR/pending, or takes the buckets from it if this start was given none. It then
 * removes the bucket folders, so call it before anything else creates a folder. */
[[nodiscard]] bool provisions_prepare(struct machine *machine);
/* Adds the master's option that delays its readiness. */
void provisions_add_options(const struct machine *machine, struct child *child);
/* Does some of the pending work, if the store accepts writes. Call it at every check. */
void provisions_apply(struct machine *machine);
void provisions_free(struct machine *machine);
