/* Makes a URL with which anyone can download one object from the S3 endpoint, until the URL
 * expires, and lists and revokes the lasting links among these URLs. These functions print nothing.
 */
#pragma once

#include "common/base/buf.h"
#include "common/format/objects/key.h"
#include "common/format/objects/version.h"

struct client;
struct link_list;

enum { SHARE_SECONDS_MAX = 7 * 24 * 3600 }; /* This is S3's limit. */

/* The caller sets the members up to `endpoint`, and zeroes the rest. */
struct share {
    struct client *client; /* It must sign its requests with the access key below. */
    const struct key *key;
    struct version_id version;           /* VERSION_NONE for whichever version is current. */
    const char *access_key, *secret_key; /* NULL for the process's own, if it has one. */
    const char *session_token;           /* NULL unless the access key is temporary. */
    unsigned seconds;                    /* From 1 to LINK_SECONDS_MAX. */
    const char *name; /* The name for a lasting link, or NULL. With "", the master chooses it. */
    /* The S3 endpoint as recipients reach it, such as "https://s3.example.com". If it is NULL,
     * LARDER_S3_ENDPOINT names it, or else the master does. */
    const char *endpoint;

    struct buf url;
    struct buf link_name, creator; /* These are empty unless the URL is a lasting link. */
    /* When the URL expires. It is 0 if the store has no credentials, so that the URL is unsigned
     * and never expires. */
    uint64_t expires_ms;
    bool ends_early; /* The access key expires before `seconds` have passed, and so does the URL. */
    bool loopback;   /* The URL works only on the machine that it names. */
    struct buf why;  /* The reason for a failure, as from client_why(). */
};

/* Returns whether the URL is to be a *lasting link*, which the master stores and signs
 * (common/access/accounts/link_entry.h). The cluster secret may then replace the access key. */
[[nodiscard]] bool share_is_lasting(const struct share *share);

/* Returns whether the URL serves whichever object has the key at the time of a download. */
[[nodiscard]] bool share_follows_name(const struct share *share);

/* Checks that the object exists and that the access key may read it, and sets `url`. The caller
 * must call share_free() even if this returns false. */
[[nodiscard]] bool share_make(struct share *share);
void share_free(struct share *share);

/* On failure, these append the reason to `why`. The caller frees `list->memory` in any case. For
 * `expires_ms`, see struct link_change. */
[[nodiscard]] bool share_list(struct client *client, struct link_list *list, struct buf *why);
[[nodiscard]] bool share_revoke(struct client *client, const char *name, uint64_t expires_ms,
                                struct buf *why);
