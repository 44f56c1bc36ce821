/*
 * An edit is an operation that changes one key: a put, delete, unlink or rebalance. The code for
 * one kind of edit is called its flow. This module provides what all flows share: locking the key,
 * checking conditions, committing the record, and reporting the result.
 *
 * The native API and S3 use edit_submit() and edit_submit_eager(). The functions after those are
 * for the flows.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/status.h"
#include "common/format/objects/key.h"
#include "common/format/objects/record.h"
#include "common/format/objects/version.h"
#include "master/buckets/notification.h"
#include "master/index/index.h"
#include "master/objects/put/put_quota.h"

struct edit_flow;
struct history_change;
struct loop_timer;
struct put_operation;
struct settling;
struct sidecar_operation;
struct worker;

/* Receives the result of an edit, once, after it has released its locks. `why` is a message for the
 * client, or NULL. On success, `md5` is the MD5 in the key's record, or "" if it has none. Both
 * strings are valid only during the call. */
typedef void edit_done(void *arg, enum status st, const char *why, const char *md5);

/* The outcome of rebalance_flow. The caller zeroes it beforehand. */
struct rebalance_result {
    bool committed;        /* The replicas have been placed, and the new record is durable. */
    bool under_replicated; /* No complete form is available after the edit. */
    size_t replicas;       /* the number of replicas written */
    uint64_t bytes;        /* their total size, and that of the files from a conversion */
    /* Why the object still awaits conversion, or NULL. It is valid only during `done`. */
    const char *unconverted;
    bool may_retry; /* Another rebalance should soon be able to convert it. */
};

/* The version that a successful put, delete or unlink has created or destroyed. */
struct version_result {
    struct version_id id; /* VERSION_NONE if the bucket has no versioning and no ID was given */
    bool is_marker;
    bool was_absent; /* A deletion has neither hidden nor destroyed anything. */
};

/* What a background job saw when it decided on an edit. The edit fails with ST_CONDITION, or with
 * ST_NOT_FOUND, if this is no longer true once the key is locked. */
struct version_seen {
    uint64_t generation;
    /* The time in the version's metadata, or 0 if unknown. It tells objects apart that both have
     * generation 0, because the key was deleted and stored again. */
    uint64_t time_ms;
    bool noncurrent; /* The named version is not the key's newest. */
    bool alone;      /* The named version is the key's only one. */
    /* The version's properties have not changed since history_properties_revision() returned this.
     * If it is 0, they may have. */
    uint64_t properties_revision;
    /* These versions are noncurrent objects, and newer than the named version. */
    const struct version_id *newer;
    size_t newer_count;
};

/* A record that is stored under the edit's key or under one of its history keys. */
struct edit_version {
    struct key key;
    struct record rec;
};

/* The caller's description of an edit. It is copied, but everything that it points to must stay
 * valid until `done` is called. */
struct edit_operation {
    const char *request_id; /* the request's ID, for log lines */
    /* The values of If-Match, If-None-Match and If-Unmodified-Since. Each may be NULL. */
    const char *match, *none_match, *unmodified;
    const struct put_operation *put;         /* the object that put_flow stores */
    const struct sidecar_operation *sidecar; /* the change that sidecar_flow makes */
    struct rebalance_result *rebalance;      /* receives the outcome of rebalance_flow */
    /* The version that delete_flow destroys. The edit's key is always the object's own. Conditions
     * apply to this version, and the edit fails with ST_NOT_FOUND if it does not exist. If no
     * version is named and the bucket has versioning, delete_flow and unlink_flow add a delete
     * marker. They do so even if the key has no object, unless `must_exist` is set. */
    struct version_id version;
    bool must_exist; /* Without an object to hide, fail with ST_NOT_FOUND and add no marker. */
    bool bypass_governance;          /* The caller has checked that the client may do this. */
    const struct version_seen *seen; /* describes `version` or the current object; may be NULL */
    /* Is filled in before `done` reports success; may be NULL. A PUT already sets the ID when it
     * starts to write, but chooses another if a later write overtakes it. */
    struct version_result *result;
    uint64_t *time_ms; /* receives the time of the object that put_flow stores; may be NULL */
    /* The key is a history key, and the caller holds the lock of the object's own key. */
    bool nested;
    /* The caller holds the key's lock for several deletes at once (delete_batch.h). The edit fails
     * with ST_CONFLICT, and does nothing, if it might change the key's own record. */
    bool shares_lock;
    bool is_expiry; /* A lifecycle rule deletes the object, which notifications report. */
    bool is_import; /* The edit causes no notification, and applies no default retention. */
    const char *marker_stamp; /* It begins with an import's stamp for a new delete marker. */
    uint64_t marker_kept_ms;  /* The kept time (modified_time.h) of that marker, or 0. */
    /* The edit fails with ST_CONDITION unless `predecessor` is the key's newest version. That is
     * VERSION_NONE for a key without versions. */
    bool has_predecessor;
    struct version_id predecessor;
    bool ignores_suspension; /* The new version gets an ID even if versioning is suspended. */
    /*
     * Decides how this edit competes with other clients for the key:
     *
     * - If true, the edit fails with ST_CONFLICT if another client is changing the key. A PUT keeps
     *   the key locked even while its upload is stalled.
     * - If false, the edit waits for the other client. A PUT unlocks the key while its upload is
     *   stalled, so that other clients can go first.
     */
    bool exclusive;
    edit_done *done;
    void *arg;
};

struct edit {
    struct worker *worker;
    struct edit_operation op;
    struct key key;
    struct record rec; /* the key's record, which the flow modifies and commits */
    /* The version that `op.version` names, or NULL. It is set before the flow's `check` is called.
     * Only the object's own key is locked, so the version's replicas may still change. */
    struct edit_version *named;
    struct history_change *history; /* the history keys that the edit changes, or NULL */
    struct settling *settling;      /* private to failed_write.c */
    struct quota_check quota;       /* private to put_quota.c */
    struct version_result result;   /* what `op.result` receives */
    const char *why;                /* explains an error if edit_end() is given no explanation */
    /* The flow stores an object, so it is refused on a full store. Other edits free space or
     * protect data, and may use the reserves of the index and the volumes. */
    bool adds_data;
    /* The next commit also queues this event for webhooks, with the version in `result`. */
    enum notification_event notification;
    bool repeats; /* An earlier request has already made the change in the index. */
    /* The remaining members are private to edit.c. */
    const struct edit_flow *flow;
    bool locked;      /* This edit holds the key's lock. */
    bool has_yielded; /* This edit counts for edit_may_have_yielded(). */
    bool awaited_md5; /* The edit has already waited for a pending MD5. */
    struct loop_message message;
    struct loop_timer *timer;
    uint64_t wait_start_ms; /* the loop_now_ms() at which the edit began to wait */
    struct buf conditions;  /* header lines to send to the volumes, each followed by a NUL */
    struct index_change change;
};

/* Defines one kind of edit. Each function receives the flow's state, which is a struct whose first
 * member is the struct edit. */
struct edit_flow {
    size_t size; /* the size of the flow's state, which is initially zeroed */
    /* Returns an error if the operation or the key's record rules out the edit. The key is locked,
     * but the conditions have not been checked yet. */
    enum status (*check)(void *edit);
    /* Starts the work, once the conditions hold. The flow must eventually call edit_end(). */
    void (*begin)(void *edit);
    /* Is called instead of `begin` if the key or version does not exist, and must eventually call
     * edit_end(). It still applies if versioning replaces the flow. If it is NULL, the edit fails
     * with ST_NOT_FOUND. */
    void (*missing)(void *edit);
    void (*free)(void *edit); /* Frees what the flow has allocated. May be NULL. */
    /* Adds operations to the commit of edit_publish(). May be NULL. */
    void (*publish)(void *edit, struct index_change *change);
    bool is_maintenance; /* The edit counts as background work, so every client waits for it. */
};

/* The kinds of edit, each of which has its own file in this directory. */
extern const struct edit_flow put_flow, delete_flow, unlink_flow, rebalance_flow;
/* In a bucket with versioning, these replace delete_flow and unlink_flow automatically. */
extern const struct edit_flow delete_version_flow, delete_marker_flow, unlink_marker_flow;

/* Starts an edit of a key on this shard. The key is copied. If it belongs to another shard, the
 * edit ends with ST_WRONG_SHARD. */
void edit_submit(struct worker *worker, const struct key *key, const struct edit_flow *flow,
                 const struct edit_operation *op);
/* Works like edit_submit(), but starts at once, and so may call `done` before it returns. */
void edit_submit_eager(struct worker *worker, const struct key *key, const struct edit_flow *flow,
                       const struct edit_operation *op);

/* Writes edit->rec to the index, and then calls `committed`. A `lazy` commit is not synced, so a
 * power failure may lose it. */
void edit_commit(struct edit *edit, bool lazy, void (*committed)(void *edit, enum status st));
/* Queues the commit of edit->rec, which must be KEY_ABSENT, and hands the key's lock over to that
 * commit. The flow must then call edit_end(), and does not learn the result. Returns false, and
 * does nothing, if the edit involves internal keys. */
[[nodiscard]] bool edit_remove_later(struct edit *edit);
/* Commits edit->rec durably, and also sends `event` to watchers unless the key is internal. `meta`
 * is the metadata of a new object, or NULL. */
void edit_publish(struct edit *edit, enum changes_event event, const struct meta *meta,
                  void (*committed)(void *edit, enum status st));

/* edit_yield() unlocks the key and discards the record. edit_restart() starts the edit over in the
 * next iteration of the event loop: it locks the key, reads the record, calls the flow's `check`,
 * checks the conditions and calls `begin`. After edit_restart(), the flow must not call edit_end()
 * until its `begin` has been called again. */
void edit_yield(struct edit *edit);
void edit_restart(struct edit *edit);
/* Works like edit_yield(), for an edit that has written no file. edit_may_have_yielded() does not
 * count such an edit. */
void edit_release(struct edit *edit);
/* Returns false if no unfinished edit of this key has yielded it. It may rarely return true
 * although none has. */
[[nodiscard]] bool edit_may_have_yielded(const struct key *key);

/* Unlocks the key, calls the operation's `done`, and frees the edit. `why` explains an error to the
 * client. If `why` is NULL and the store's health explains the error (health.h), the client gets
 * that explanation instead. */
void edit_end(struct edit *edit, enum status st, const char *why);
