/* Sends requests about the stored accounts to a master (larder-api(7), 'Access keys'). */
#pragma once

#include "common/access/accounts/account_request.h"

struct buf;
struct client;
struct credentials;
struct json;
struct preview;

struct accounts_call {
    const char *query;      /* A parameter, or NULL. */
    const struct buf *body; /* The body of a POST, or NULL for a GET. */
    bool is_repeatable;     /* It is harmless to send the request again if its response is lost. */
    bool retries;           /* A failure that may be temporary is retried. */
    /* The result: no master has responded, or the store cannot handle the request at present. */
    bool was_unavailable;
    /* Unless this is NULL, the master is first asked what the edit would gain (access.h). If the
     * edit is then withheld, the call fails without a reason. */
    struct preview *preview;
    struct buf *warning; /* Unless this is NULL, it receives the master's warning about the edit. */
};

/* Returns the JSON response, which the caller frees. Both bodies are encrypted if the client has
 * the cluster secret. On failure, it appends the reason to `why` and returns NULL. */
[[nodiscard]] struct json *accounts_call(struct client *client, struct accounts_call *call,
                                         struct buf *why);

/* Ends all sessions of single sign-on. On failure, it appends the reason to `why`. */
[[nodiscard]] bool accounts_end_sessions(struct client *client, struct buf *why);

/* Gives the account a random secret key. The client generates it, so that repeating a request
 * changes nothing more. */
[[nodiscard]] bool accounts_generate_secret(struct account_text *wanted, struct buf *why);

/* Appends the names of the buckets that the account's prefixes lie in but that do not exist,
 * percent-encoded and separated by commas. Returns false if the master could not be asked. */
[[nodiscard]] bool accounts_add_missing_buckets(struct client *client,
                                                const struct account_text *account,
                                                struct buf *names);

struct account_change {
    enum account_action action;
    const char *name;
    const struct account_text *wanted;
    bool generated; /* The secret key in `wanted` comes from accounts_generate_secret(). */
    bool force;     /* The last admin may be removed or restricted. */
};

/* Adds, updates or removes an account, and reads what was stored into the zeroed `stored`. Of
 * `call`, the caller sets only `retries`, `preview` and `warning`. On failure, it appends the
 * reason to `why`. */
[[nodiscard]] bool accounts_apply(struct client *client, const struct account_change *change,
                                  struct accounts_call *call, struct account_text *stored,
                                  struct buf *why);

/* Returns the dialect of a stored policy in the master's list, or NULL. A change should keep it,
 * because the policy's Deny would otherwise cover less. */
const char *accounts_policy_dialect(const struct json *list, const char *name);
/* Adds, replaces or removes a policy. `document` and `dialect` may be NULL. Returns like
 * accounts_call(). */
[[nodiscard]] struct json *accounts_change_policy(struct client *client, enum account_action action,
                                                  const char *name, const char *document,
                                                  const char *dialect, struct accounts_call *call,
                                                  struct buf *why);
/* Returns the named policy in the master's list of accounts, or NULL. */
const struct json *accounts_find_policy(const struct json *list, const char *name);
/* Appends what an account with RIGHT_POLICY has instead of prefixes, such as "policies: a,b". */
void accounts_describe_policies(struct buf *out, const struct account_text *account);

/* Appends the master's list as the lines of a credentials file, with a dummy for each secret
 * key. Returns false if the list is invalid. */
[[nodiscard]] bool accounts_add_lines(struct buf *lines, const struct json *list);
/* Links such lines to their parents. Returns NULL if a line is invalid. Call credentials_free() on
 * the set. */
[[nodiscard]] struct credentials *accounts_link(const struct buf *lines);
/* Gives the named account the expiry time and the status that it inherits in that set. */
void accounts_inherit(struct account_text *account, const char *name, struct credentials *linked);
