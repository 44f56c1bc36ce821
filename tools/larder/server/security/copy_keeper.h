/*
 * Keeps the encrypted copy (secrets_copy.h) up to date while `larder server` starts and runs.
 *
 * The password is the secret key that the root access key has in the store. The copy therefore
 * follows a rotation, wherever that was made, and a revoked password does not open it.
 *
 * A machine with its secrets in memory (secrets_memory.h) needs a copy at every start. While it is
 * given another password than the store has, it therefore keeps a second copy with that password.
 */
#pragma once

#include <stdint.h>

#include "common/base/buf.h"

struct machine;

struct copy_keeper {
    bool is_on;
    struct buf content, password;        /* What all disks in use are known to have. */
    struct buf root_user, root_password; /* The root access key at this revision of the accounts. */
    uint64_t revision;
    uint64_t retry_ms; /* After a failure, nothing is written before this time. */
};

/* What a start knows when it decides whether the machine keeps a copy. */
struct copy_facts {
    bool has_secrets_dir;
    bool is_in_memory; /* That directory is in memory. */
    bool has_copy;     /* One of the disks has a copy. */
    bool has_key_ring; /* The store has encrypted objects, whose key any one disk must give back. */
    bool can_join_again;    /* The machine has joined, or has --machines. */
    bool is_left_alone;     /* It has joined, but is now the store's only machine. */
    bool has_password_file; /* `larder init` cannot restore a password that is in a variable. */
    bool is_moving;         /* This start is the first with a secrets directory. */
    bool has_new_root_key;  /* The last start had no root access key, or had another. */
};

/* A copy begins with a change by the operator, with the key ring, or when the other machines are
 * gone. */
[[nodiscard]] bool copy_keeper_is_wanted(const struct copy_facts *facts);

/* Writes the copy to each disk that lacks the present cluster secret. Call it when the secrets are
 * ready, and before the record revokes their predecessors. A failure is printed. */
void copy_keeper_begin(struct machine *machine);
/* Writes the copy again if the secrets or the password have changed. Call it every second or so. */
void copy_keeper_refresh(struct machine *machine);
void copy_keeper_free(struct copy_keeper *keeper);
