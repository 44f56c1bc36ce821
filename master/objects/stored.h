/*
 * A struct stored is a snapshot of a live object's record and metadata. The master uses it when it
 * reads an object itself instead of redirecting the client, for example to relay or copy the
 * object.
 */
#pragma once

#include <stdint.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/record.h"
#include "common/format/objects/version.h"
#include "master/replicas/joined_content.h"

struct http_call;
struct http_call_spec;
struct master;
struct worker;

#define STORED_LOST "the object has no intact replica: all are missing or corrupt. Store it again"
#define STORED_UNAVAILABLE                                                                         \
    "no intact replica is available: its volumes are down, or its replicas are missing or "        \
    "corrupt. Try again later; 'larder status' shows the cause"
#define STORED_NOT_GATHERED                                                                        \
    "too few of the object's fragments can be read: they are missing or corrupt, or their "        \
    "volumes are down or cannot reach each other. Try again later; 'larder stat' lists them"

/* Before the first lookup, set `key` and possibly the next five members, and zero the others. */
struct stored {
    struct key key;            /* The object's key, even if a noncurrent version is looked up. */
    struct version_id version; /* The version to look up, or VERSION_NONE for the current one. */
    bool find_marker;          /* If the key has no current version, looks for a delete marker. */
    bool unlinked;             /* Looks for the hidden object of an unlinked key on this shard. */
    /* Makes stored_find_eager() wait for a pending MD5 (repair/late_md5.h). It then ends with
     * ST_BUSY if the MD5 takes too long. */
    bool needs_md5;
    /* Describes an object as empty if it has only empty files, although they may be truncated. */
    bool is_for_listing;
    /* The lookup has ended with ST_NOT_FOUND because it found a delete marker, which `rec` and
     * `meta` describe. */
    bool is_marker;
    bool in_history; /* The record is stored under a version key. */
    struct record rec;
    struct meta meta;
    struct buf text; /* the storage that `meta` points into */
};

/* Explains a read that has ended with ST_UNAVAILABLE. */
static inline const char *stored_why_unavailable(const struct stored *object)
{
    return record_has_fragments(&object->rec) ? STORED_NOT_GATHERED : STORED_UNAVAILABLE;
}

/* Returns the ID of the version or delete marker that was found. */
static inline struct version_id stored_version(const struct stored *object)
{
    return version_id_of(object->rec.generation, object->rec.naming);
}

/* Returns the key under which the index had the record. That is either the object's key, or a
 * version key that is built in `buffer`. */
static inline const struct key *stored_record_key(const struct stored *object, struct key *buffer)
{
    return object->in_history && !version_key(buffer, &object->key, stored_version(object))
               ? buffer
               : &object->key;
}

/* Checks the local index for an object. Returns ST_OK, ST_NOT_FOUND, ST_WRONG_SHARD if the key
 * belongs to another shard, or an error from the index. */
[[nodiscard]] enum status stored_exists(struct worker *worker, const struct key *key);
/* Fills in `object` from the local index, on any thread. Returns the same statuses as
 * stored_exists(), or ST_NO_METADATA if the index has the record but no metadata. */
[[nodiscard]] enum status stored_read(const struct master *master, struct stored *object);

/* Checks whether an object exists, on whichever shard has the key, and calls `found` once. If the
 * key is on this shard, `found` is usually called before this function returns. The status is
 * ST_SHARD_UNAVAILABLE if the other shard does not respond, and ST_LAGGING if the index cannot be
 * trusted. */
void stored_check_eager(struct worker *worker, const struct key *key,
                        void (*found)(void *arg, enum status st), void *arg);
/* Works like stored_check_eager(), but also fills in `object`. If the index has no metadata, it is
 * fetched from the volumes, and the status is ST_UNAVAILABLE if none of them provides it. */
void stored_find_eager(struct worker *worker, struct stored *object,
                       void (*found)(void *arg, enum status st), void *arg);

/* Returns true if an object of this shard must be looked up again to get its MD5, and makes sure
 * that the MD5 is being computed. */
bool stored_awaits_md5(struct master *master, const struct stored *object);

/* Appends the form in which the object is described to another shard: one line with the record,
 * followed by the metadata. A record from a version key is preceded by the line "history". */
[[nodiscard]] enum status stored_encode(const struct stored *object, struct buf *out);
/* Frees the record and the metadata. The struct can then be filled in again. */
void stored_free(struct stored *object);
/* Returns the state that the object's record must have. */
static inline enum key_state stored_state(const struct stored *object)
{
    return object->unlinked ? KEY_UNLINKED : KEY_LIVE;
}
/* Returns whether `rec`, a record of the same key, has that state and the same version. */
static inline bool stored_is_current(const struct stored *object, const struct record *rec)
{
    return rec->state == stored_state(object) && rec->generation == object->rec.generation &&
           strcmp(rec->md5, object->rec.md5) == 0;
}
/* Returns true if the object has been replaced or removed since it was looked up. Also returns true
 * if its key is on another shard, because the local index then cannot tell. */
bool stored_may_be_outdated(const struct master *master, const struct stored *object);

/* Chooses a replica or a fragment on a readable disk at random, and adds its bit to `*tried`. Its
 * location is NULL if all have been tried. `small` means that the read can be sent in a batch. */
struct object_file stored_next_file(struct worker *worker, const struct stored *object, bool small,
                                    uint64_t *tried);
/* Sends a request for one of the object's files, using volume_request(). Returns NULL if the
 * request cannot be started. */
[[nodiscard]] struct http_call *stored_call(struct worker *worker, const struct stored *object,
                                            struct object_file file,
                                            const struct http_call_spec *spec);
/* Returns false if a volume's response is for a different object. That can happen because a key
 * that is deleted and stored again reuses the same file name. */
bool stored_matches_response(const struct stored *object, const struct http_call *call);
/* Returns what a response says about the content of a joined file. */
struct joined_content stored_content_of(const struct http_call *call);
/* Returns true if another replica can be recognized as having the content of this response. */
[[nodiscard]] bool stored_identifies_response(const struct stored *object,
                                              const struct http_call *call);
