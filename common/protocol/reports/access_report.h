/* The messages that ask a master what an access key can do, or what an edit would let users do. */
#pragma once

#include "common/protocol/wire.h"

/* With this parameter, a POST to ROUTE_ACCOUNTS has a struct access_question, and changes
 * nothing. */
#define ACCESS_QUERY "access"
/* This name stands for the buckets that no policy or prefix names, including future buckets. */
#define ANY_BUCKET "*"

/* Exactly one of the three texts is not empty. */
struct access_question {
    const char *access_key;
    const char *edit;       /* The body of a request that changes an access key or a policy. */
    const char *group_edit; /* The body of a request that changes a group. */
    const char **buckets;   /* The buckets on which to report for `access_key`, percent-encoded. */
    size_t bucket_count;
};

/* A *use* is a kind of request in a bucket. */
enum bucket_use {
    USE_LIST,
    USE_READ,
    USE_WRITE,
    USE_DELETE,
    USE_READ_VERSIONS,
    USE_DESTROY_VERSIONS,
    USE_CONFIGURE,
    USE_OTHER, /* Any further action. Only the gains of an edit that gains nothing else have it. */
    USE_COUNT
};
/* The number of uses in the report on an access key. */
#define USES_SHOWN USE_OTHER

extern const struct use_name {
    const char *member, *words, *title; /* For JSON, for sentences, and for tables. */
} use_names[USE_COUNT];

/* The *extent* to which a use is allowed. */
enum use_extent {
    EXTENT_NO,
    EXTENT_POSSIBLY, /* Only a gain has this. The use's conditions have changed. */
    EXTENT_PARTLY,   /* It is allowed for some keys, or under conditions. */
    EXTENT_YES
};
extern const char *const extent_names[];

struct bucket_uses {
    const char *bucket; /* It is percent-encoded, except for the wildcards '*' and '?'. */
    /* In a gain, the uses that have grown have their new extent, and the others have EXTENT_NO. */
    enum use_extent extents[USE_COUNT];
    uint64_t users; /* The number of access keys that have this gain. */
};

/* A *power* is a permission that concerns the store, and not the objects of a bucket. */
enum power { POWER_KEYS, POWER_ADMIN, POWER_METRICS, POWER_CIPHERTEXT, POWER_COUNT };

extern const struct power_name {
    const char *member, *words; /* For JSON, and for sentences. */
} power_names[POWER_COUNT];

enum access_state {
    STATE_UNKNOWN,
    STATE_WORKS,
    STATE_DISABLED,
    STATE_PARENT_DISABLED,
    STATE_GROUP_DISABLED,
    STATE_BROKEN,
    STATE_EXPIRED
};

struct access_report {
    /* These describe an access key. The texts are empty if they do not apply. */
    const char *access_key, *parent, *permissions, *policies, *groups;
    const char *prefixes; /* They are percent-encoded, and separated by spaces. */
    bool has_own_policy;  /* A service account's document narrows the parent's permissions. */
    enum access_state state;
    const char *disabled_group;
    const char *expires; /* The earliest time of the access key, its parent and its groups. */
    /* These describe an edit. If it is for everyone, `access_key` is also set, to ANONYMOUS. */
    uint64_t users;   /* The number of access keys that gain something. */
    bool drops_limit; /* Users gain buckets from which their rules have kept them by name. */
    bool powers[POWER_COUNT]; /* Those that the access key has, or that the users gain. */
    /* What the access key can do, with ANY_BUCKET last, or what the users gain. Equal gains follow
     * each other. */
    struct bucket_uses *buckets;
    size_t count;
    struct wire_memory memory;
};

void wire_access_question(struct wire *wire, struct access_question *question);
void wire_access_report(struct wire *wire, struct access_report *report);
/* Orders gains by their users and extents, regardless of their buckets. */
int bucket_uses_compare(const struct bucket_uses *a, const struct bucket_uses *b);
