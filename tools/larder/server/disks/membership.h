/*
 * The membership record, which every directory of `larder server` keeps in members.json. It lists
 * this machine's disks and the volumes of the whole store, so that any one directory is enough to
 * tell which others are missing. The format is described in larder-files(5),
 * 'Membership record and token'.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/files/durable.h"
#include "common/format/erasure/fragment.h"
#include "common/format/placement/placement.h"
#include "common/format/roster.h"
#include "tools/larder/server/security/revocations.h"

struct buf;
struct json;

enum {
    DISKS_MAX = 64,        /* The maximum number of directories on one machine. */
    DISK_PATH_SIZE = 1024, /* The size of a buffer for a directory's path, or for a setting. */
    AUTOMATIC_REPLICAS_MAX = 3
};

/* A directory of this machine. */
struct disk {
    char id[IDENTITY_SIZE + 1]; /* Identifies the directory, wherever it is mounted. */
    char path[DISK_PATH_SIZE];  /* Where the directory was last seen. */
    unsigned slot;              /* Its volume server listens on --volume-port plus this number. */
    char name[VOLUME_NAME_MAX + 1]; /* The name of its volume, or "" until the master has it. */
    bool has_index;
    /* The directory has been given its record, so it must have one from now on. */
    bool initialized;
    bool replaces; /* The master has yet to accept this volume in place of a lost one. */
    /* The open and locked directory, or -1 if this run does not use it. This is not stored. */
    int fd;
    /* Why this run has started without the disk, as in "is empty", or NULL. It is NULL for a disk
     * that --without names. This is not stored. */
    const char *missing;
};

/* A volume of the store, on any machine. */
struct member_volume {
    char name[VOLUME_NAME_MAX + 1], address[VOLUME_NAME_MAX + 1];
    bool lost; /* The operator has given up its data, so a rebuild skips it unless it still runs. */
    bool still_runs; /* See giving_up_find_running(). This is not stored. */
    /* The master no longer has this volume, but the member list on the volumes still does. */
    bool removed;
    bool responds; /* The master reached the volume at the last check. This is not stored. */
};

struct member_volumes {
    struct member_volume *items;
    size_t count;
};

/* The options that a later start need not repeat. */
enum setting {
    SETTING_LISTEN,
    SETTING_ADVERTISE,
    SETTING_ZONE,
    SETTING_CREDENTIALS,
    SETTING_SECRET,
    SETTING_SECRETS_DIR,
    SETTING_TLS_CERT,
    SETTING_TLS_KEY,
    SETTING_TLS_CA,
    SETTINGS
};
extern const char *const setting_names[SETTINGS];

/* This machine's membership in etcd (etcd_seat.h). */
struct seat {
    uint64_t log;                      /* The roster's `log` that it belongs to, or 0. */
    char address[VOLUME_NAME_MAX + 1]; /* The machine's address then, or "" if the seat is void. */
    bool is_founding;                  /* The member is one of the three that start the cluster. */
    bool has_begun;                    /* etcd has written data for it. */
    char peers[ROSTER_SEATS * (VOLUME_NAME_MAX + 64)]; /* etcd's --initial-cluster. */
};

/* What this machine knows about a setting of the store (settings/edit_rule.h). */
struct own_setting {
    char *line;              /* The line of the last start, or NULL. */
    struct roster_edit edit; /* The pending edit. */
    char *value;             /* Its value, or NULL for the default. */
};

struct membership {
    char store[IDENTITY_SIZE + 1];
    char machine[IDENTITY_SIZE + 1]; /* Equal in all directories of one machine. */
    uint64_t revision;               /* The record with the highest revision is the current one. */
    bool joined;                     /* The cluster secret and the CA come from a token. */
    unsigned replicas;
    bool fixed_replicas; /* The operator chose the number, so it does not rise with the disks. */
    bool secured;        /* The store has credentials and a cluster secret. */
    bool is_private;     /* Until it is secured, the store refuses strangers (own_users.h). */
    bool tls;
    bool tls_declined;      /* The operator gave --no-tls. */
    bool minio_root;        /* The store was created with MinIO's variables for the root key. */
    bool minio_options;     /* MinIO's variables for options apply (minio_options.h). */
    bool minio_openid;      /* MinIO's variables for OpenID apply (minio_openid.h). */
    bool minio_openid_full; /* They accept all that MinIO does. */
    char minio_issuer[IDENTITY_SIZE + 1]; /* A digest of their main issuer, or "". */
    bool needs_rebuild;                   /* The index was lost, and has not been rebuilt yet. */
    bool needs_rebalance;  /* Disks or replicas were added, and the objects have yet to follow. */
    bool needs_encryption; /* See struct volume_list. */
    char host[VOLUME_NAME_MAX + 1];          /* The address that this machine last advertised. */
    char settings[SETTINGS][DISK_PATH_SIZE]; /* A setting that was never given is "". */
    unsigned next_slot; /* Slots are not reused, because a volume's address becomes its name. */
    struct disk disks[DISKS_MAX];
    size_t disk_count;
    struct member_volumes volumes;

    char secrets_at[DISK_PATH_SIZE]; /* Where the secrets are, or "" for the data disks. */
    bool secrets_have_token;         /* That directory has had a token, so its loss shows. */
    /* The fingerprint of the cluster secret that the data disks had when it moved, or "". */
    char exposed_secret[FINGERPRINT_LENGTH + 1];
    struct revocations revoked;

    struct roster *roster; /* The newest roster that the machine has seen, or NULL. */
    struct seat seat;
    uint64_t index_log; /* The roster's `log` to which this machine's index belongs, or 0. */
    bool index_is_copy; /* The index comes from another master, so it must not begin a log. */
    /* The first machine is being brought back from a token, and has not rebuilt its index yet. */
    bool takes_over;
    /* --machines has created the store, which accepts no writes until its cluster has formed. */
    bool awaits_cluster;
    bool ignores_root_key; /* The machine has had its root access key since before it joined. */

    char erasure[CODE_TEXT]; /* The store's --erasure, or "" if it never had one. */
    struct own_setting shared[SHARED_SETTINGS];
    bool has_lines; /* The record has the lines, unlike that of release 1.7.0 or earlier. */
};

/* Parses a record, and copies the ID of the directory that holds it to `self`, unless that is NULL.
 * Returns NULL, and sets `*why`, if the text is not a valid record. */
[[nodiscard]] struct membership *membership_parse(const char *text, size_t len,
                                                  char self[IDENTITY_SIZE + 1], const char **why);
/* Appends the record for the directory whose ID is `self`. */
void membership_format(const struct membership *membership, const char *self, struct buf *out);
void membership_free(struct membership *membership); /* Accepts NULL. */
/* Returns whether `secrets_at` is a directory of secrets_memory.h, which only a start can fill. */
[[nodiscard]] bool membership_has_secrets_in_memory(const struct membership *membership);

/* These copy the string, which may be NULL. */
void own_setting_set_line(struct own_setting *own, const char *line);
void own_setting_edit(struct own_setting *own, enum edit_kind kind, uint64_t time_ms,
                      const char *value);

/* Adds a volume, or updates the one with this name, and returns its entry. Returns NULL if the name
 * or the address is invalid. */
[[nodiscard]] struct member_volume *
member_volumes_add(struct member_volumes *list, const char *name, const char *address, bool lost);
/* Adds the volumes of a JSON array, in the form that records and tokens use. */
[[nodiscard]] bool member_volumes_parse(struct member_volumes *list, const struct json *array);
/* Adds the member "volumes" to the open JSON object. */
void member_volumes_format(const struct member_volumes *list, struct buf *out);
/* Finds a volume by its name or, failing that, by its address. Returns NULL if there is none. */
struct member_volume *member_volumes_find(const struct member_volumes *list, const char *text);
void member_volumes_free(struct member_volumes *list);
