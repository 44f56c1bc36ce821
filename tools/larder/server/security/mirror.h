/*
 * Exchanges a credentials file with the store's accounts (common/access/accounts/account_merge.h).
 * The master merges the file, and a mirror is then rewritten from the result.
 *
 * A *mirror* is a credentials file that larder keeps as a copy of the store's accounts, and that
 * the operator may edit. The operator's own file of --credentials is only imported, and never
 * written.
 */
#pragma once

#include "common/access/accounts/account_merge.h"
#include "common/base/buf.h"

#define MIRROR_NAME "security/credentials"

struct mirror {
    const char *path;
    enum account_source source;
    /* Sends a POST to the master, and appends the body of its response. Returns false, and appends
     * the reason instead, if that fails. */
    bool (*post)(void *arg, const char *path, const char *body, struct buf *response);
    void *arg;
    /* The remaining members are the results. */
    struct buf content; /* What the file now contains. */
    uint64_t revision;  /* The revision of the store's accounts. */
    struct buf undone;  /* The names for which the file was outdated, or "". */
    struct buf why;     /* The reason for a failure. */
    bool is_local;      /* The mirror could not be written. */
};

/* Reads the file into `content`. A missing file counts as empty. Returns false if the file cannot
 * be read or is being written, which the master reports. */
[[nodiscard]] bool mirror_read(struct mirror *mirror);
/* Sends `content` to the store, and appends the accounts that result, with their revision line, to
 * `stored`. It blocks, and does not touch the file. */
[[nodiscard]] bool mirror_merge(struct mirror *mirror, struct buf *stored);
/* Sends `content`, and blocks. Returns false unless the store has merged it, and a mirror has been
 * brought up to date. If the store refuses a part, this prints the names, and keeps a copy of the
 * mirror. */
[[nodiscard]] bool mirror_exchange(struct mirror *mirror);
void mirror_free(struct mirror *mirror);
