/*
 * Connects this process to the store that a token names. Call
 * these functions while there are no other threads. If they return false, they have printed why.
 */
#pragma once

#include "tools/larder/api/client.h"
#include "tools/larder/import/remote.h"
#include "tools/larder/offsite/token.h"

struct offsite_config;
struct offsite_options;

/* The struct starts zeroed, and must not be moved. */
struct offsite_store {
    struct offsite_token token;
    bool owns_key; /* This command has created the access key, and closing the store removes it. */
    struct client *client; /* It signs with the token's access key. */
    struct endpoint s3;    /* The S3 endpoint of a machine that is up, for remote_open(). */
};

/* Reads the token from standard input if that is a pipe or a file. Otherwise, it gets a new token
 * from the store on this machine. It refuses a token whose `restores` differs. */
[[nodiscard]] bool offsite_store_get_token(struct offsite_store *store,
                                           const struct offsite_options *options, bool restores);
/* Finds a machine that is up, and checks that it belongs to the token's store. S3 requests and
 * rclone then trust the token's CA, so a process connects to one such store at a time. rclone also
 * trusts the CA of the store on this machine, which may hold TARGET. */
[[nodiscard]] bool offsite_store_connect(struct offsite_store *store);
/* Moves the token into the store, and connects. */
[[nodiscard]] bool offsite_store_connect_saved(struct offsite_store *store,
                                               struct offsite_token *token);
void offsite_store_close(struct offsite_store *store);
/* Works like remote_open() on the store's S3 endpoint. Any thread may call this. */
[[nodiscard]] bool offsite_store_open_s3(const struct offsite_store *store, struct remote *s3);

/* The result points into the token. */
struct client_credentials offsite_token_credentials(const struct offsite_token *token);
/* Connects only to the token's masters. Returns NULL after an error. */
[[nodiscard]] struct client *offsite_token_client(const struct offsite_token *token);
/* Returns a client for another thread. It does not read the system's CAs again, which is slow. */
[[nodiscard]] struct client *offsite_token_further_client(const struct offsite_token *token);
enum token_verdict { TOKEN_ACCEPTED, TOKEN_KEY_REFUSED, TOKEN_FAILED };
[[nodiscard]] enum token_verdict offsite_try_token(const struct offsite_token *token);

/* Removes an access key from the store on this machine. A failure is only printed. */
void offsite_remove_local_key(const char *name);

/* Connects as an administrator instead, like `larder key`. Returns NULL after an error. */
[[nodiscard]] struct client *offsite_admin_client(void);
/* Connects as an administrator to the store on this machine, and puts its present addresses and CA
 * into the configuration's token. Returns NULL unless it is the token's store. It ignores the
 * variables that name a master, a CA or a cluster secret, which may be meant for another store. */
[[nodiscard]] struct client *offsite_own_store_client(struct offsite_config *config);
