/* Decides what a restore does with one key, from its lines and from the versions that the store
 * has. These functions do no I/O. */
#pragma once

#include "common/base/hashes/md5.h"
#include "tools/larder/offsite/copy/line.h"

struct stored_version {
    bool marker;
    uint64_t size; /* The stored size, as in line_stored_size(). */
    uint64_t time_ms;
    char md5[MD5_HEX + 1]; /* It is "" if the store does not know it. */

    /* If the store's key has encrypted the version, these describe its plain text. */
    bool has_store_key;
    uint64_t plain_size;
    char plain_md5[MD5_HEX + 1];
};

enum bucket_mode {
    MODE_OPEN,   /* Clients use the bucket, so only current objects return. */
    MODE_CLOSED, /* Locks and ACLs return too. */
    MODE_HISTORY /* The closed bucket has versioning, so all versions and delete markers return. */
};

struct key_facts {
    const struct key_lines *saved;
    const struct stored_version *stored; /* The newest is first. */
    size_t stored_count;
    enum bucket_mode mode;
    bool salvages;
};

enum key_verdict {
    KEY_SKIPPED,    /* The copy has nothing that could return. */
    KEY_ABSENT,     /* The store has no object, or only some of the versions. */
    KEY_ARRIVED,    /* An earlier restore has uploaded all versions into the closed bucket. */
    KEY_SAME,       /* The store's object has the saved MD5. */
    KEY_UNCOMPARED, /* The store's object has the saved size, and an MD5 is not known. */
    KEY_DIFFERS,
    KEY_TRUNCATED /* A mirror's file seems to be only the beginning of the store's object. */
};

struct key_plan {
    uint32_t pending; /* The number of the newest lines that have to be restored. */
    uint8_t verdict;  /* An enum key_verdict. */
    /* The store's newest version is the line after those. A restore that was killed may not have
     * set its ACL yet. */
    bool continues_object;
    bool has_gap;       /* The closed bucket lacks a version whose place in the history is taken. */
    bool loses_history; /* The store lacks old versions, which do not return with the object. */
};

struct key_plan key_plan_make(const struct key_facts *facts);

/* Returns whether a line lacks headers that may be its encryption label or guard it. */
[[nodiscard]] bool key_plan_lacks_headers(const struct line *line);

/* Returns whether the key has old versions, a lock or an ACL, which an open bucket cannot get. */
[[nodiscard]] bool key_plan_needs_closed_bucket(const struct key_lines *saved);

/* After a power cut, a mirror's file can have its object's time, but lack its end. */
[[nodiscard]] bool key_plan_seems_truncated(const struct line *line,
                                            const struct stored_version *stored);

/* Fills an empty buffer with the MD5s of the store's versions, for key_plan_is_lost(). */
void key_plan_collect_md5s(const struct key_facts *facts, struct buf *md5s);
/* Returns whether the line is an object whose content the store lacks. */
[[nodiscard]] bool key_plan_is_lost(const struct line *line, const struct buf *md5s);
/* Returns how many old versions are lost in that sense. */
size_t key_plan_count_lost_history(const struct key_facts *facts);
