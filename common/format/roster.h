/*
 * The roster lists the machines of a store that `larder server` runs, and says which of them run a
 * master and etcd. It is one JSON entry in the index (larder-files(5), 'Roster'). The machines read
 * and change it at /admin/machines, and keep copies in their membership records and tokens.
 *
 * A machine has a *seat* if it runs one of the three members of etcd. The *founder* is the machine
 * that runs the only master, or whose index began the cluster's log.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/files/durable.h"
#include "common/format/placement/placement.h"

struct buf;
struct json;

/* A volume server stores the roster that is sent to ROUTE_ROSTER as .larder/ROSTER_FILE. */
#define ROSTER_FILE "roster"
/* The purpose (secret_cipher.h) under which the settings that are secrets are encrypted. */
#define ROSTER_SECRET_PURPOSE "larder setting"

enum {
    ROSTER_SEATS = 3,
    ROSTER_FORMER_MAX = 8,
    ROSTER_TEXT_MAX = 512 * 1024, /* The JSON must fit into one entry of a cluster's log. */
    ROSTER_VERSION_SIZE = 32,
    ROSTER_DIGEST_SIZE = 33,
    ROSTER_REASON_SIZE = 400
};

enum roster_mode {
    ROSTER_SINGLE,    /* The founder runs the only master. */
    ROSTER_FORMING,   /* The same, while the machines with seats start a new etcd. */
    ROSTER_CLUSTER,   /* All machines run masters. */
    ROSTER_DISSOLVING /* The other masters stop, so that the founder's can go on alone. */
};

enum roster_failover {
    FAILOVER_UNSET, /* The store is older than failover, and its operator has not chosen. */
    FAILOVER_ON,
    FAILOVER_OFF
};

/* The settings that are equal on all machines. --fallback is left out, because its URL may have a
 * password, and anyone can read members.json. */
enum roster_option {
    SHARED_NAME,
    SHARED_OVERWRITE,
    SHARED_RELAY,
    SHARED_PROTECT,
    SHARED_MD5SUM,
    SHARED_CORS,
    SHARED_TRUSTED_PROXY,
    SHARED_S3_DOMAIN,
    SHARED_S3_URL,
    SHARED_MIN_REPLICAS,
    SHARED_MAX_VALUE,
    SHARED_ABANDON_AFTER,
    SHARED_LIFECYCLE_DAY,
    SHARED_DOWN_AFTER,
    SHARED_REPAIR_SHARE,
    SHARED_ERASURE,
    SHARED_CLIENT_KEYS,
    SHARED_ALLOW_UNENCRYPTED,
    ROSTER_OPTIONS, /* The next two are encrypted with the cluster secret. */
    SHARED_ALERT = ROSTER_OPTIONS,
    SHARED_HEARTBEAT,
    ROSTER_VALUES, /* The roster has members of their own for the values of the others. */
    SHARED_REPLICAS = ROSTER_VALUES,
    SHARED_FAILOVER,
    SHARED_SETTINGS
};
extern const char *const roster_option_names[SHARED_SETTINGS];

[[nodiscard]] static inline bool roster_option_is_secret(enum roster_option option)
{
    return option >= ROSTER_OPTIONS && option < ROSTER_VALUES;
}

/* How a setting was last changed (tools/larder/server/settings/edit_rule.h). */
enum edit_kind { EDIT_NONE, EDIT_LINE, EDIT_DELETION, EDIT_COMMAND };

struct roster_edit {
    enum edit_kind kind;
    uint64_t time_ms;               /* 0 for the value with which a new store begins. */
    char host[VOLUME_NAME_MAX + 1]; /* The machine on which it was made, or "". */
};

/* How a machine keeps the store's secrets. The store's key encrypts only if all keep them apart. */
enum roster_secrets {
    SECRETS_UNSTATED,     /* The machine runs release 1.8.0. */
    SECRETS_ON_DISKS,     /* Its data disks have them. */
    SECRETS_EXPOSED,      /* Its data disks have had the present ones. */
    SECRETS_WITHOUT_COPY, /* They would be lost with its system disk. */
    SECRETS_APART
};

struct roster_machine {
    char id[IDENTITY_SIZE + 1];
    char address[VOLUME_NAME_MAX + 1]; /* The HOST:PORT of its master, even if it runs none. */
    unsigned s3_port, console_port;    /* 0 if the service is turned off. */
    char release[ROSTER_VERSION_SIZE], etcd[ROSTER_VERSION_SIZE]; /* `etcd` is "" if unknown. */
    /* Why the machine cannot run a master, or etcd, and what to do. They are "" if it can. */
    char no_master[ROSTER_REASON_SIZE], no_etcd[ROSTER_REASON_SIZE];
    /* Shell patterns for the volumes that the machine has set aside, separated by spaces, or "". */
    char set_aside[ROSTER_REASON_SIZE];
    /* What the machine cannot deliver and why, as in "an alert: REASON", or "". */
    char alert_failure[ROSTER_REASON_SIZE];
    /* roster_digest_settings() for the settings with which its master runs, or "" if unknown. */
    char settings[ROSTER_DIGEST_SIZE];
    enum roster_secrets secrets;
    bool stopped; /* While the cluster dissolves, the machine has stopped its master. */
    /* The settings whose value one of its lines gives. Release 1.7.0 does not keep this. */
    bool names_lines, has_line[SHARED_SETTINGS];
    char *volumes; /* The names of its volumes, separated by commas. The roster owns the string. */
};

struct roster {
    char store[IDENTITY_SIZE + 1]; /* The ID in the membership records. */
    /* `log` rises with each new cluster or sole master, and `revision` with each change. */
    uint64_t log, revision;
    enum roster_mode mode;
    enum roster_failover failover;
    char founder[IDENTITY_SIZE + 1];             /* The founder's ID. */
    char seats[ROSTER_SEATS][IDENTITY_SIZE + 1]; /* The machines' IDs, or all "". */
    char failure[ROSTER_REASON_SIZE]; /* Why the last attempt to form a cluster failed, or "". */
    unsigned replicas;
    bool fixed_replicas;    /* The operator chose the number, so it does not rise with the disks. */
    bool remembers_options; /* More than one machine has run a master. */
    bool awaits_cluster;    /* --machines is creating the store, which has accepted no write yet. */
    /* As in the membership record, for machines that join without a token. */
    bool minio_root, minio_options, minio_openid, minio_openid_full;
    char *options[ROSTER_VALUES]; /* NULL for an option that was not given. */
    struct roster_edit edits[SHARED_SETTINGS];
    struct roster_machine *machines;
    size_t count;
    /* The address of a volume of each machine that has left or moved, oldest first. */
    char former[ROSTER_FORMER_MAX][VOLUME_NAME_MAX + 1];
    size_t former_count;
};

/* These three return NULL if the roster is invalid. They accept NULL. */
[[nodiscard]] struct roster *roster_read(const struct json *json);
[[nodiscard]] struct roster *roster_parse(const char *text, size_t len);
[[nodiscard]] struct roster *roster_copy(const struct roster *roster);
/* Copies the ID of a store, a machine or a directory. Returns false if `value` is not an ID. */
[[nodiscard]] bool roster_read_id(const struct json *value, char id[IDENTITY_SIZE + 1]);
/* Adds the roster to the open JSON object as the member `name`. If that is NULL, begins a text. */
void roster_format(const struct roster *roster, const char *name, struct buf *out);
/* These read and write the members of an edit, in an open JSON object. An edit that is missing or
 * invalid has the kind EDIT_NONE. */
struct roster_edit roster_read_edit(const struct json *object);
void roster_format_edit(const struct roster_edit *edit, struct buf *out);
void roster_free(struct roster *roster); /* Accepts NULL. */

/* Returns true if `a` supersedes `b`. NULL is older than any roster. */
[[nodiscard]] bool roster_is_newer(const struct roster *a, const struct roster *b);
const char *roster_mode_name(enum roster_mode mode);
/* Returns true if the masters use etcd. */
[[nodiscard]] bool roster_is_clustered(const struct roster *roster);

/* Returns the machine with this ID, or NULL. */
struct roster_machine *roster_find(const struct roster *roster, const char *id);
/* Adds a machine, or replaces the one with its ID. `volumes` is copied. */
void roster_put(struct roster *roster, const struct roster_machine *machine);
/* Removes a machine, but not its seat, and adds it to `former`. */
void roster_remove(struct roster *roster, struct roster_machine *machine);
void roster_set_option(struct roster *roster, enum roster_option option, const char *value);

/* Writes a digest of the settings that a master needs to restart for. Only digests of the same
 * release can be compared. */
void roster_digest_settings(const struct roster *roster, char digest[ROSTER_DIGEST_SIZE]);

[[nodiscard]] bool roster_has_seat(const struct roster *roster, const char *id);
/* Returns true if the machine could be given a seat. */
[[nodiscard]] bool roster_can_seat(const struct roster_machine *machine);
/* Returns true if `machine` takes the place of `predecessor` in a cluster, once the predecessor's
 * volumes have been given up. It ignores `no_master`, which their shared address sets until
 * then. */
[[nodiscard]] bool roster_can_succeed(const struct roster *roster,
                                      const struct roster_machine *machine,
                                      const struct roster_machine *predecessor);
/* Returns true if the machine should be running a master that serves clients. */
[[nodiscard]] bool roster_runs_master(const struct roster *roster,
                                      const struct roster_machine *machine);
[[nodiscard]] bool roster_has_volume(const struct roster_machine *machine, const char *name);
/* Writes the address that the machine's first volume has, unless its port has changed since it was
 * named. Returns false if the machine has none. */
[[nodiscard]] bool roster_guess_volume(const struct roster_machine *machine,
                                       char address[VOLUME_NAME_MAX + 1]);

/* etcd uses the two ports below that of the master. */
enum etcd_port { ETCD_PEER_PORT = 1, ETCD_CLIENT_PORT = 2 };
/* Appends the URL of the machine's etcd. */
void roster_add_etcd_url(const struct roster_machine *machine, enum etcd_port port,
                         struct buf *out);
