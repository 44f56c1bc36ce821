/*
 * Decides whether `larder key` works on a store or on a file, and sends its requests to the store.
 *
 * The local store of `larder server` gets both: the request while it can store the change, and
 * otherwise an edit of its file, which it stores later. If the store has other machines, such an
 * edit revokes nothing there, so the command then fails.
 */
#pragma once

#include "tools/larder/api/accounts.h"
#include "tools/larder/commands/keys/key_command.h"

/* Sets key->client for a store, key->path for a file, or both for the local store, whose file is
 * the fallback. `needs_store` rules out a file. It prints any error, and returns an exit status. */
[[nodiscard]] int key_store_choose(struct key_command *key, bool needs_store);

/* Returns the response, or NULL. If key->client is then NULL, the file is to be used instead. */
[[nodiscard]] struct json *key_store_call(struct key_command *key, struct accounts_call call);
/* Returns whether the gains of this `add` are to be named. They are not if it only replaces the
 * secret key or disables the access key, or if it adds an access key other than ANONYMOUS. */
[[nodiscard]] bool key_store_names_gains(const struct key_command *key);
/* Sends the change of an account. If that fails, key->client has the same meaning. */
[[nodiscard]] bool key_store_change(struct key_command *key, enum account_action action);
/* Returns false if the change has not reached the whole store. */
[[nodiscard]] bool key_store_check_is_everywhere(struct key_command *key);

/* Synchronizes the credentials file with the store. `larder server` would do this within a second
 * or two, but the user may have edited the file just before this command, and may read it just
 * after. */
void key_store_exchange_file(const struct key_command *key);
/* Does the same for the mirror of a store on this machine, and makes that mirror key->path. */
void key_store_exchange_mirror(struct key_command *key);
