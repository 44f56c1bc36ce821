/*
 * Lists the objects that have a given prefix, with their sizes, times and MD5s, using GET
 * /PREFIX?list&sizes. It can also list their versions.
 */
#pragma once

#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/hashes/md5.h"
#include "common/format/objects/key.h"
#include "common/format/objects/version.h"

/* A listing in progress. The caller sets the members before `page`, and zeroes the rest. */
struct object_list {
    struct client *client;    /* The client may be used for other requests during the listing. */
    const struct buf *prefix; /* The prefix, which begins with '/'. */
    bool quiet;               /* Do not print an error if a page cannot be fetched. */
    bool retry;               /* Retry after temporary failures, such as a busy master. */
    bool versions;            /* List all versions and delete markers, each key's newest first. */
    bool acls;                /* With `versions`, ask which of them have the default ACL. */
    bool readable;            /* Without `versions`, ask which objects are readable. */
    bool nowait;              /* Do not wait for pending MD5s. */
    bool unlinked;            /* List the unlinked keys instead, without sizes, times or MD5s. */
    const char *start;        /* The first key to list, percent-encoded, or NULL. */
    const char *hint; /* The master may leave out names that do not match this (name_filter.h). */
    struct json *page;
    size_t index;
    uint64_t left_out; /* The number of objects that the master has left out so far. */
};

struct listed_object {
    struct key key;
    uint64_t size, time_ms;
    uint64_t encrypted_size; /* The stored size if a client's key encrypts it, and otherwise 0. */
    char md5[MD5_HEX + 1];   /* The MD5 in hex, or "" if it is not known. */
    /* The size and the MD5 of the replicas, which differ from the above for an encrypted object. */
    uint64_t stored_size;
    char stored_md5[MD5_HEX + 1];
    bool is_readable; /* This is false if the master has not examined the object's files. */
    /* These members are set only in a listing of versions. */
    struct version_id version;
    bool latest, marker;
    bool has_default_acl; /* This is false if the master has not examined the ACL. */
};

/* Returns whether the object only marks a folder, as S3 clients and the console create it. */
static inline bool object_is_folder_marker(const struct listed_object *object)
{
    return !object->size && object->key.bytes[object->key.len - 1] == '/';
}

static inline bool object_has_store_key(const struct listed_object *object)
{
    return !object->encrypted_size && object->stored_size > object->size;
}

struct json;

/* Parses an entry of a page that the caller has fetched. Returns false if it is invalid. */
[[nodiscard]] bool object_list_parse(const struct json *item, struct listed_object *object);

/* Reads the next object in key order. Returns ST_NOT_FOUND after the last one, and prints an error
 * for any other failure (but see `quiet`). */
[[nodiscard]] enum status object_list_next(struct object_list *list, struct listed_object *object);
/* Returns whether object_list_next() would have to send a request. */
[[nodiscard]] bool object_list_needs_page(const struct object_list *list);
void object_list_free(struct object_list *list);

enum object_lookup { OBJECT_FOUND, OBJECT_ABSENT, OBJECT_UNKNOWN };

/* Looks up one object with a single request, whose result it stores in *st. Returns OBJECT_UNKNOWN
 * if the master sent no listing. Prints nothing. */
[[nodiscard]] enum object_lookup object_list_find(struct client *client, const struct key *key,
                                                  struct listed_object *object, enum status *st);
/* Looks for any object in the folder whose name is `path` and a slash, in the same way. */
[[nodiscard]] enum object_lookup object_list_find_folder(struct client *client, const char *path,
                                                         size_t len);
