/*
 * Deals with a file that the orphan scan has found, if it belongs to a live or unlinked version
 * whose record does not list it. The removal rule (replicas/surplus.h) decides whether the file is
 * removed, kept or taken back.
 */
#pragma once

#include "master/repair/locked_record.h"
#include "master/replicas/surplus.h"

enum unlisted_result {
    UNLISTED_KEPT,
    /* The file is not needed. The caller may remove it before it unlocks the key. */
    UNLISTED_REMOVABLE,
    UNLISTED_FAILED /* The record could not be locked, read or written. */
};

/* The caller owns this struct, and sets all members but `retry`. `entry->key` is the object's key,
 * and is not locked. */
struct unlisted {
    struct locked_record *entry;
    const struct replica_file *file;
    void (*done)(void *arg, enum unlisted_result result); /* It must close `entry`. */
    void *arg;
    struct loop_message retry;
};

/* Returns true if the record lists the file as current or as garbage. The naming (name.h) is not
 * compared. Generation 0 may have a file under each of two namings, and keeping both is safer than
 * deleting the wrong file. */
[[nodiscard]] bool unlisted_is_known(const struct record *rec, const struct replica_file *file);

enum unlisted_case {
    UNLISTED_STARTED,   /* Only in this case is `done` called. */
    UNLISTED_IS_KNOWN,  /* The record lists the file. */
    UNLISTED_NO_VERSION /* No live or unlinked version was found, so the file may be an orphan. */
};

[[nodiscard]] enum unlisted_case unlisted_start(struct unlisted *job);
