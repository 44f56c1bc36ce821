/* Changes the stored accounts (accounts.h) on all masters and shards. */
#pragma once

#include "common/access/accounts/account_table.h"
#include "common/base/status.h"

struct worker;

#define ACCOUNTS_TOO_LARGE                                                                         \
    "the store has no space for more access keys and policies; remove some first, or see "         \
    "larder-security(7), 'Limits'"

/* The caller owns this struct, which must stay valid until `done` is called. */
struct accounts_change {
    struct worker *worker; /* Its master must be the leader. */
    const char *request_id;
    /* Edits the table. It is called again, with a new table, if another change came first, and
     * with a `size_limit` if the result was too large. If it fails, it may append the reason to
     * `why`. If it is NULL, the table is only encrypted again. */
    enum status (*edit)(void *arg, struct account_table *table, struct buf *why);
    bool discards; /* The stored accounts must be unreadable, and are replaced by none. */
    /* Called once. After ST_OK, `table` is durable and in force. `why` may be NULL. */
    void (*done)(void *arg, enum status st, const char *why, const struct account_table *table);
    void *arg;
    /* The remaining members are private. */
    struct loop_timer *timer;
    uint64_t until_ms; /* A change that keeps being overtaken gives up at this time. */
    bool is_full;      /* The table was too large, so it has a `size_limit` in the next attempt. */
    struct account_table table;
    struct buf expired; /* The service accounts that were removed to free space. */
};

/* Starts the change, and later calls `done` once. */
void accounts_change(struct accounts_change *change);

/* A background job that encrypts the key ring and the accounts with the current secret if they have
 * the previous one. It runs on the first event loop. */
[[nodiscard]] struct reencryption *reencryption_new(struct worker *worker);
