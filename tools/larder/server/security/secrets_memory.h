/*
 * Keeps the secrets directory (secrets_dir.h) in memory, for a machine that has a strong root
 * password but no --secrets-dir, such as a container.
 *
 * Each start fills the directory from the disks' archive (secrets_archive.h), which needs the
 * cluster secret. That comes from the operator's options, or else from the encrypted copy
 * (secrets_copy.h), which the root password opens. Two rules keep a machine from locking itself
 * out:
 *
 * 1. The archive gets a new cluster secret before the copy does, and before the record revokes the
 *    former secret. If a start is interrupted in between, the option with the new secret opens it.
 * 2. The password of the present start always opens a copy, even if the store has rotated that
 *    password since (copy_keeper.h). A thief may have done that.
 */
#pragma once

#include <stdint.h>

#include "common/base/buf.h"
#include "tools/larder/server/memory_dir.h"

struct machine;

struct secrets_memory {
    struct memory_dir dir;
    bool is_on;                 /* The secrets are in `dir`, and this start leaves them there. */
    struct buf former_password; /* The one that the operator has given, if any. */
    struct buf saved;           /* The archive's content at the last attempt to write it. */
    uint64_t retry_ms;          /* If that attempt has failed, the time of the next one. */
};

/* What the first start of a machine knows when it decides where the secrets go. */
struct memory_facts {
    bool has_strong_password;
    bool has_option;    /* --secrets-dir is given, possibly with an empty value. */
    bool is_service;    /* The package's commands need the secrets while the service is stopped. */
    bool is_setup_only; /* The start that follows may be the service's, or lack the password. */
    bool creates_store; /* The machine does that alone, or with the others of --machines. */
    bool joins_store_with_secrets_apart;
};

[[nodiscard]] bool secrets_memory_is_wanted(const struct memory_facts *facts);

/* If the record has the secrets in memory, this creates and fills their directory, or says which
 * password it needs. It also fills any other secrets directory that was lost, if the root password
 * can. It writes nothing to the data disks. Call it after secrets_dir_load(). */
[[nodiscard]] bool secrets_memory_open(struct machine *machine);
/* Gives a new machine such a directory if it should have one. Call it after root_key_choose(). */
void secrets_memory_choose(struct machine *machine);
/* Returns the password that the next start will have, unless the operator changes it, or "". */
const struct buf *secrets_memory_password(const struct machine *machine);
/* Writes the archive if the directory has changed. Call it every second or so. */
void secrets_memory_save(struct machine *machine);
/* Checks that the root password can bring the present cluster secret back from a disk. */
[[nodiscard]] bool secrets_memory_check_saved(const struct machine *machine);
/* Returns true, and says so, if the directory has been deleted. A new start fills it again. */
[[nodiscard]] bool secrets_memory_report_loss(const struct machine *machine);
void secrets_memory_close(struct secrets_memory *memory);
