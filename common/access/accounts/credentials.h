/*
 * The accounts in the --credentials file. Each line gives an access key, its secret key and its
 * permissions. If prefixes follow, the permissions apply only to objects whose keys start with one
 * of the prefixes:
 *
 *   # ACCESS-KEY SECRET PERMISSIONS [PREFIX...]
 *   backup    s3cr3t read,write /backups/ /my%20files/
 *   anonymous -      read       /public/
 *   visitor   s3same read,expires=2030-01-31
 *
 * Every account may also download and list whatever the account "anonymous" may. A line can
 * have policies instead of permissions; see account_details.h.
 *
 * The functions may be called from any thread.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/access/accounts/account_details.h"
#include "common/base/status.h"

/* RIGHT_ADMIN and RIGHT_KEYS each include all the permissions before them. */
enum right {
    RIGHT_DOWNLOAD = 1, /* Get an object whose key is known. */
    RIGHT_LIST = 2,     /* List and watch keys. The file grants this only as part of "read". */
    RIGHT_READ = RIGHT_DOWNLOAD | RIGHT_LIST,
    RIGHT_WRITE = 4,
    RIGHT_ADMIN = 8,
    RIGHT_KEYS = 16,       /* Manage the stored accounts. */
    RIGHT_METRICS = 32,    /* Prefixes do not apply to it; see account_may_read_metrics(). */
    RIGHT_POLICY = 64,     /* The line's details take the place of all other permissions. */
    RIGHT_CIPHERTEXT = 128 /* Back up encrypted objects. No other permission includes it. */
};

/* The cause in a message if text_decode() fails for a credentials file. */
#define CREDENTIALS_NO_UTF16 "the C library cannot convert UTF-16; save the file as UTF-8"

struct buf;
struct credentials;
/* An account is one line of the file. It is immutable and reference-counted, so it stays valid
 * after credentials_replace() or credentials_free(). A store without credentials uses NULL as the
 * account. The functions below treat NULL as an account that is named "larder" and has every
 * permission. */
struct account;

/* Reads and checks the file, and appends its text. The function blocks. On failure, it appends the
 * file name, line number and cause to `why`. The message never quotes the file, which contains
 * secret keys. If `is_optional` is set, a file that is missing or has no accounts yields no text.
 *
 * If the file is being written, a reload fails with ST_LOCKED. The first read has no accounts to
 * keep, so it returns the complete lines, and appends a warning to `why` if it skips the rest. */
[[nodiscard]] enum status credentials_read(const char *path, bool is_reload, bool is_optional,
                                           struct buf *text, struct buf *why);
/* Reads the file for the first time, and makes a set of its accounts. */
[[nodiscard]] enum status credentials_open(struct credentials **opened, const char *path,
                                           struct buf *why);
void credentials_free(struct credentials *c); /* Accepts NULL. */

/* Parses the policies of a set whenever its accounts are replaced. `parse` returns NULL on
 * failure. */
struct policy_reader {
    void *(*parse)(const char *document, const char *dialect);
    void (*free)(void *policy);
};

/* Makes a set without accounts. If `reader` is NULL, no policy allows anything. */
[[nodiscard]] struct credentials *credentials_new(const struct policy_reader *reader);
/* Replaces all accounts with those in `lines`. `why_incomplete` is NULL, or a static text that says
 * why further accounts may exist. Returns false, and leaves no account, if a line is invalid. */
[[nodiscard]] bool credentials_replace(struct credentials *c, const struct buf *lines,
                                       const char *why_incomplete);
const char *credentials_why_incomplete(const struct credentials *c);
[[nodiscard]] bool credentials_are_empty(struct credentials *c);

/* Sets the time by which credentials_have_expired() judges an account, less its `ago_ms`. A
 * disabled account counts as expired. */
void credentials_set_time(struct credentials *c, uint64_t now_ms);
[[nodiscard]] bool credentials_have_expired(const struct credentials *c, const struct account *a,
                                            uint64_t ago_ms);
/* Parses a time of ISO 8601, or a date, which stands for its start in UTC. */
[[nodiscard]] bool credentials_parse_time(const char *text, uint64_t *ms);

/* A line that defines an account. Its members are valid only during the call that receives it. */
struct account_line {
    unsigned number; /* The first line has the number 1. */
    const struct account *account;
    /* The comment without marks and details, or "". It begins with '#', unless it consists of the
     * words after CREDENTIALS_KEYS_MARK. */
    const char *comment;
    bool is_mistyped;   /* A mark is mistyped (account_marks.h), so the account grants nothing. */
    bool is_misleading; /* It may grant more than it seems to (account_slips.h). */
};
typedef void account_visitor(void *arg, const struct account_line *line);

/* Parses the content of a credentials file, and calls `visit` for each account in the order of the
 * lines. It fails like credentials_open(), except that it accepts a file without accounts. `path`
 * names the file in messages. If it is NULL, the message for an invalid line has only the cause. */
[[nodiscard]] enum status credentials_scan_eager(const struct buf *content, const char *path,
                                                 account_visitor *visit, void *arg,
                                                 struct buf *why);
/* Returns whether a line's second word stands for a secret key with spaces. */
[[nodiscard]] bool credentials_is_encoded_secret(const char *word);
/* Returns the secret key that a word stands for. It decodes the word in place. */
[[nodiscard]] const char *credentials_decode_secret(char *word);
/* Appends the word that stands for a secret key in a line. */
void credentials_add_secret(struct buf *line, const char *secret);
/* Returns the permissions that a word such as "read" grants, or 0 if the word is unknown. */
unsigned credentials_permission(const char *word);
/* Replaces CREDENTIALS_METRICS_MARK, which is the last prefix and begins at the offset `at`, with
 * the permission that it stands for. */
void credentials_take_metrics_mark(unsigned *permissions, struct buf *prefixes, size_t at);
/* If the last prefix, which begins at the offset `at`, is
 * CREDENTIALS_CIPHERTEXT_MARK, replaces it in the same way. */
void credentials_take_ciphertext_mark(unsigned *permissions, struct buf *prefixes, size_t at);

/* Finds the account of an access key, or the anonymous account if `access_key` is NULL. Returns
 * false if there is none. The caller must call account_release(). */
[[nodiscard]] bool credentials_find(struct credentials *c, const char *access_key,
                                    struct account **found);

[[nodiscard]] bool credentials_have_policy(struct credentials *c, const char *name);
/* Works in the same way, but an unchanged built-in policy does not count. */
[[nodiscard]] bool credentials_have_own_policy(struct credentials *c, const char *name);

/* The parts of an account that is not in the set; see web_session.h. */
struct web_identity {
    const char *principal, *display_name;
    const char *policies; /* Their names are separated by commas. NULL makes it an admin. */
    /* The account's secret key is that of the entry with this name, followed by `salt`. */
    const char *secret_entry, *salt;
    bool is_console;
    const char *claims; /* The text for account_claims(), or NULL. */
};
/* Makes such an account for one request. It is like a user with those of the policies that exist.
 * Returns NULL if the entry with the secret is missing. */
[[nodiscard]] struct account *credentials_new_identity(struct credentials *c,
                                                       const struct web_identity *identity);

/* Returns whether an account that was found earlier is still in the set, and unchanged. For a web
 * identity, the complete set must be unchanged. */
[[nodiscard]] bool credentials_still_have(struct credentials *c, const struct account *a);

/* Returns an anonymous account without permissions. It stands for an unsigned request if the file
 * has no "anonymous" line, because a bucket policy may still allow that request. */
struct account *account_nobody(void);

/* Makes the account of a session (session.h) for one request. It has the parent's name and
 * prefixes, but no permissions other than to read and write, unless the parent is a web identity.
 * It expires no later than the parent. `policy` is "" if the session has none. */
[[nodiscard]] struct account *account_new_session(struct account *parent, const char *access_key,
                                                  const char *secret, uint64_t expires_ms,
                                                  const char *policy);
/* Returns the temporary access key of a session, or NULL for any other account. */
const char *account_session_key(const struct account *a);
/* Returns the text of a session's policy, or NULL if the account has none. */
const char *account_policy_text(const struct account *a);
/* Hands the parsed form of that policy to the account. Call it at most once, before another thread
 * sees the account. Until then, account_policy() returns NULL, which allows nothing. */
void account_set_policy(struct account *a, void *policy, void (*free_policy)(void *policy));

/* Returns the parent of a session or of a service account, or NULL. */
const struct account *account_parent(const struct account *a);
/* Returns the name of the topmost parent, by which policies and ACLs know the account. */
const char *account_principal(const struct account *a);
/* Returns whether the account's own policies must allow each request. So must those of its
 * parents. */
[[nodiscard]] bool account_is_restricted(const struct account *a);
/* Returns one of those policies, or NULL after the last. If one of them is missing or invalid, the
 * account has none, because that one may have had a Deny. A user's policies include those of its
 * groups. */
const void *account_policy(const struct account *a, size_t i);
/* Returns the name of a policy that account_policy() has returned, or NULL if it has none. */
const char *account_policy_name(const struct account *a, size_t i);
/* Returns whether stored policies restrict the account or one of its parents. */
[[nodiscard]] bool account_has_policies(const struct account *a);
#define ACCOUNT_DISABLED                                                                           \
    "the access key is disabled, or its parent is disabled or removed, or a group or policy that " \
    "it needs is missing"
/* This is also true if a parent is disabled or missing, or if a member of a group lacks one of its
 * groups or policies. */
[[nodiscard]] bool account_is_disabled(const struct account *a);
const char *account_detail(const struct account *a, enum account_detail detail); /* Or NULL. */

void account_release(struct account *a);
const char *account_name(const struct account *a);
/* Returns the name for logs. For a web identity, it also names the person. */
const char *account_display_name(const struct account *a);
[[nodiscard]] bool account_is_web_identity(const struct account *a); /* Or the session of one. */
/* Returns the claims of a web identity or its session, and "" for any other account. */
const char *account_claims(const struct account *a);
[[nodiscard]] bool account_is_console_session(const struct account *a);
const char *account_secret(const struct account *a); /* `a` must not be NULL. */
[[nodiscard]] bool account_is_anonymous(const struct account *a);
/* These two functions return what the account's own line grants. `previous` is NULL for the first
 * prefix, and the result is NULL after the last. `a` must not be NULL. */
unsigned account_permissions(const struct account *a);
const char *account_next_prefix(const struct account *a, const char *previous);
uint64_t account_expires_ms(const struct account *a); /* Returns 0 if it never expires. */
/* Returns whether the account has the permission for `key`, which includes the leading '/'.
 * Permissions are granted by prefix, so a true result also holds for every key that starts with
 * `key`. If the account has policies, they must still be asked, and it never has RIGHT_ADMIN. */
[[nodiscard]] bool account_may(const struct account *a, enum right right, const char *key,
                               size_t len);
/* Works like account_may() for a request that the account's policies have allowed. */
[[nodiscard]] bool account_may_by_policy(const struct account *a, enum right right, const char *key,
                                         size_t len);
/* This takes the metrics permission, or the admin permission for all keys. */
[[nodiscard]] bool account_may_read_metrics(const struct account *a);
/* Returns whether the account has any permission for at least one key that starts with `prefix`. */
[[nodiscard]] bool account_may_see(const struct account *a, const char *prefix, size_t len);
/* Works like account_may_see(), but the permission to download is not enough. It decides whether a
 * list of buckets shows a name. */
[[nodiscard]] bool account_may_discover(const struct account *a, const char *prefix, size_t len);
