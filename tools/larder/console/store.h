/*
 * This module is the console's client for masters and volume servers. Its functions may be called
 * on any thread. They block, but every request has a timeout.
 */
#pragma once

#include <stdint.h>

#include "common/access/session.h"
#include "common/base/buf.h"
#include "common/format/objects/key.h"
#include "common/protocol/reports/account_report.h"
#include "common/protocol/reports/scrub_report.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/reports/traffic_report.h"
#include "common/protocol/volume_list.h"

struct http_call_spec;
struct store;

enum { USER_KEY_SIZE = 1024 };

/* The access key of a user who has signed in. */
struct user_key {
    char name[USER_KEY_SIZE], secret[USER_KEY_SIZE];
    /* Only the temporary access key from a single sign-on has a token and an expiry time. */
    char session_token[SESSION_TOKEN_MAX + 1];
    uint64_t expires_ms;
};

/* Returns `seconds`, or the number of seconds until the access key expires if that is smaller. */
static inline unsigned user_key_limit(const struct user_key *key, unsigned seconds, uint64_t now_ms)
{
    uint64_t left = key->expires_ms > now_ms ? (key->expires_ms - now_ms) / 1000 : 0;
    return key->expires_ms && left < seconds ? (unsigned)left : seconds;
}

/* Creates a struct store, which holds the console's clients. `masters` is passed to client_new()
 * and must outlive the struct. Returns NULL if threads or descriptors run out, or after printing an
 * error if `masters` is invalid. */
[[nodiscard]] struct store *store_new(const char *masters);
void store_free(struct store *store);

/* A series of requests from one thread, and the result of the latest one. */
struct session {
    struct store *store;
    struct client *client;
    struct user_key *key;
    const char *browser; /* The "ADDRESS:PORT" of the user's browser, or NULL. */
    int status;          /* The HTTP status, or 0 if there was no response. */
    struct buf why;      /* The reason for a failure, worded to follow "Could not …". */
};

/* Starts a session. Until it ends, this thread signs its requests to masters only with `key`, and
 * says that they are for `browser`. If `key` is NULL, it uses the credentials of the process. The
 * caller must call session_end() even if this returns false. */
[[nodiscard]] bool session_begin(struct store *store, struct user_key *key, const char *browser,
                                 struct session *session);
/* Keeps the cluster secret from signing the rest of the session. A session without a user then has
 * only the access key of the process, if there is one. */
void session_drop_secret(struct session *session);
/* Ends a session. It also accepts a zeroed session that has not begun. */
void session_end(struct session *session);

/* Returns whether a quota has refused the last request. The status alone does not show that. */
bool session_exceeds_quota(const struct session *session);

/* Sends a request to the master, and returns true if the status is 2xx. `body` may be NULL. */
bool store_request(struct session *session, const char *method, const char *path, const char *body);
/* Like store_request(), but the method, headers, body and timeouts come from `spec`. */
bool store_send(struct session *session, const struct http_call_spec *spec, const char *path);
/* Sends a GET and returns the parsed response, or NULL on failure. Free it with json_free(). */
[[nodiscard]] struct json *store_json(struct session *session, const char *path);
/* Returns whether the master says that the bucket of `key`, whose name it writes, does not exist.
 * Storing the key would then create that bucket. */
bool store_lacks_bucket(struct session *session, const char *key, char bucket[KEY_BUCKET_MAX + 1]);
/* Starts a scrub on each available volume server, and the master's audit, which compares the index
 * with the files on the volumes. Returns false if any of them failed to start. */
[[nodiscard]] bool store_scrub(struct session *session);

/* What the session may do with the keys that start with some prefix. It only shapes the pages,
 * because the master checks every request itself. */
struct permissions {
    /* If the master refuses the credentials, `known` and `authenticated` are
     * false and everything else is true. */
    bool known;
    bool authenticated; /* The master has verified the access key. */
    bool admin, list, download, write;
    bool settings, keys; /* It may change the settings of this bucket, and manage access keys. */
    bool overwrite;      /* The master lets a PUT replace an object. */
    struct account_report report; /* The response to /admin/account. It is empty without one. */
};

/* Fills in `may`. The caller must call permissions_free() even if this returns false. */
[[nodiscard]] bool store_permissions(struct session *session, const char *prefix,
                                     struct permissions *may);
void permissions_free(struct permissions *may);

struct drain_count {
    int64_t left; /* The number of keys on the volume, or -1 if unknown. */
    int64_t peak; /* The highest count seen during this drain. */
};

struct survey_volume {
    const struct listed_volume *volume;
    bool has_scrub;
    struct scrub_report scrub; /* It is zeroed unless the volume server has responded. */
    struct drain_count drain;
};

enum { SURVEY_TRAFFIC_ROWS = 10 };

/* All the data that the overview page shows. */
struct survey {
    struct store_status status; /* The leader's. */
    struct volume_list list;
    size_t count;
    struct survey_volume *volumes;
    struct traffic_report traffic; /* Its rows are ranked. */
    bool has_traffic;
};

/* Fills in `survey`. The caller must call survey_free() even if this returns false. */
[[nodiscard]] bool store_survey(struct session *session, struct survey *survey);
/* Fills in only `traffic` and `has_traffic`. */
void store_survey_traffic(struct session *session, struct survey *survey);
void survey_free(struct survey *survey);
