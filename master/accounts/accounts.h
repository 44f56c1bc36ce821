/*
 * Decides which accounts are in force on this master. They come from two places: the accounts that
 * belong to the store (buckets/encrypted_accounts.h), and the --credentials file. account_merge.h
 * has the rules that combine them.
 *
 * If the stored accounts cannot be read, or the index may be outdated, only those of the file work.
 * A master that has seen stored accounts never becomes open.
 */
#pragma once

#include "common/access/accounts/account_merge.h"
#include "common/access/accounts/account_slips.h"
#include "master/buckets/value.h"

struct account;
struct master;
struct worker;

#define ACCOUNT_CHANGED  "the access key has just been changed or removed; try again"
#define ACCOUNTS_INVALID "this release cannot parse the store's access keys; upgrade this master"

/* The largest table fits into the largest document after encryption and base64. */
enum {
    ACCOUNTS_DOCUMENT_MAX = SETTINGS_BYTES_MAX - 64,
    ACCOUNTS_TABLE_MAX = ACCOUNTS_DOCUMENT_MAX / 4 * 3 - 64,
    ACCOUNTS_WITH_RESERVE_MAX = SETTINGS_WITH_RESERVE_MAX / 4 * 3 - 128
};

/* Sets master->accounts, and loads the file like credentials_open(). */
[[nodiscard]] enum status accounts_open(struct master *master, struct buf *why);
/* Loads the file again, like credentials_read(). Only the main thread may call it. */
[[nodiscard]] enum status accounts_reload(struct master *master, struct buf *why);
/* Returns a number that changes whenever the file is loaded. */
uint64_t accounts_file_number(const struct master *master);
void accounts_free(struct master *master);

/* The functions below must run on an event loop. */

/* Brings master->credentials up to date. Call it at the start of each request. */
void accounts_refresh(struct master *master);

/* A member of a cluster authenticates a request before its index has caught up. Afterwards, this
 * returns whether the account is still the same. `account` may be NULL. */
[[nodiscard]] bool accounts_confirm(struct master *master, const struct account *account);

/* Returns whether some of the accounts in force come from the store, or mirror its accounts. */
[[nodiscard]] bool accounts_are_stored(const struct master *master);

/* Returns how full the stored table was at the last accounts_refresh(). */
unsigned accounts_percent_full(const struct master *master);

/* Returns whether the cluster secret was replaced after a leak, but the secret keys were not. */
[[nodiscard]] bool accounts_need_rotation(const struct master *master);

/* Appends the first few names whose lines had this slip at the last accounts_refresh(). */
void accounts_name_slips(const struct master *master, enum account_slip kind, struct buf *names);

/* Returns whether this master's mirror has had edits for a while that the store has not
 * accepted. */
[[nodiscard]] bool accounts_have_unstored_edits(const struct master *master);
/* The leader notes whether the last file that a machine sent was too large. That machine repeats
 * its request, so the note expires. */
void accounts_note_oversized_file(const struct master *master, bool is_oversized);
[[nodiscard]] bool accounts_have_oversized_file(const struct master *master);

/* Call this if signature_check() has returned `st`. If an account that this master's index lacks so
 * far may explain that, it returns true, and later calls `retry`, which must check the request once
 * more. */
[[nodiscard]] bool accounts_catch_up(struct worker *worker, enum status st,
                                     void (*retry)(void *arg), void *arg);

/* The stored accounts, as this master's index has them. */
struct stored_accounts {
    struct account_table table;
    uint64_t number; /* The number of the settings that hold them, or 0 if there are none. */
    bool needs_reencryption; /* They are encrypted with the previous secret. */
};

/* Fills in a zeroed struct. Returns NULL, or why the accounts are not available. The caller frees
 * the table in both cases. */
[[nodiscard]] const char *accounts_read_stored(const struct master *master,
                                               struct stored_accounts *stored);
/* Appends the document of the setting that replaces the one with the number `base`. */
[[nodiscard]] bool accounts_encrypt(struct buf *out, uint64_t base, const struct buf *text);
/* Applies this master's file, if it has one, to a table. It fails like account_merge(), and the
 * table must not be used then. */
[[nodiscard]] enum status accounts_merge_file(const struct master *master,
                                              struct account_table *table);
