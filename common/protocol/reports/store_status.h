/*
 * The response to GET /admin/status. The members have the same names as in the JSON, unless a
 * comment gives another. A `has_` member says whether the member that it names was sent. After
 * reading, no text is NULL, and whatever was not sent is 0, false, "" or an empty list.
 *
 * In a store with shards, the master combines the statuses of all shards' leaders. `problems`,
 * `survives`, `census`, `erasure`, `buckets`, `webhooks`, `offsite`, `work`, `settled`, `repair`,
 * `sweep`, `audit` and the size of the objects then cover the whole store, and `rounds` and
 * `finished` are the lowest values of any shard. The other members, such as `ready` and `restored`,
 * describe the master that responded. With ?own, all members do.
 */
#pragma once

#include "common/format/erasure/code_set.h"
#include "common/protocol/offsite_copies.h"
#include "common/protocol/problems.h"
#include "common/protocol/reports/totals_report.h"

struct status_texts {
    const char **list;
    size_t count;
};

/* --- Failures --- */

/* `text` is the statement that `larder status` prints, and `notes` has the sentences below it. The
 * last `disclaimers` of those need --verbose on a terminal. */
struct status_statement {
    const char *text;
    struct status_texts notes;
    uint64_t disclaimers;
};

/* Which failures the store survives without losing an object. */
struct status_survives {
    bool known;
    /* How many zones, disks or volumes may fail at once, or -1, which is null in the JSON. `zones`
     * is -1 if a volume has no zone, and `disks` if a volume does not report its file systems. All
     * three are -1 unless `known` is true. */
    int64_t zones, disks, volumes;
    bool machines;      /* The zones are the volumes' hosts. */
    uint64_t crowded;   /* Keys, including internal ones, that span fewer zones than they could. */
    uint64_t confined;  /* Complete keys that depend on one zone, if the layout spreads objects. */
    bool single_master; /* The store, or one of its shards, has only one master running. */
    bool supervised;    /* The master knows that `larder server` runs the store. */
    struct status_statement statement;
};

/* The states from MASTER_SINGLE on serve clients. */
enum master_state {
    MASTER_NONE,
    MASTER_UNKNOWN,
    MASTER_OTHER, /* This stands for a state of a newer release. */
    MASTER_DOWN,
    MASTER_STARTING,
    MASTER_REFUSED,
    MASTER_SICK, /* It is too sick for any write. */
    MASTER_SINGLE,
    MASTER_FOLLOWER,
    MASTER_LEADER
};
/* The state of a machine's member of etcd. SEAT_OTHER stands for a state of a newer release. */
enum seat_state { SEAT_NONE, SEAT_STARTING, SEAT_DOWN, SEAT_UP, SEAT_OTHER };

struct status_machine {
    const char *address, *release;
    enum master_state master;
    enum seat_state etcd;
    const char *master_text, *etcd_text; /* The reader sets these to the words that were sent. */
    bool serves;
    bool critical; /* The store would stop if this machine failed. */
};

/* Which failures would stop the store. A store with one machine and one master leaves it out. */
struct status_availability {
    bool wanted;      /* The store is meant to stay available if any one machine fails. */
    bool ready;       /* It would. */
    const char *mode; /* The roster's mode, or "manual" for a cluster without a roster. */
    bool is_cluster;  /* The reader sets this if `mode` is the roster's mode for a cluster. */
    struct status_statement statement;
    struct status_machine *machines; /* There are none without a roster. */
    size_t machine_count;
};

/* --- Keys and space --- */

/* The members that begin with `own` count internal keys separately: buckets, multipart uploads,
 * parts, noncurrent versions, delete markers and sidecars. They also count unlinked keys that have
 * fragments. */
struct status_census {
    /* While `whole` is false, `unlinked`, `copies` and `below` cover only the keys examined so far,
     * `counted` is the number of visible keys among those, and `keys` may come from the last
     * complete count. When keys start to move, it is false until all shards have counted again. */
    bool whole;
    uint64_t counted, age_seconds;
    uint64_t keys, unlinked, own;
    uint64_t wanted;           /* The configured number of replicas. */
    uint64_t below, own_below; /* Keys with fewer replicas or fragments than they should have. */
    uint64_t unreadable;       /* Keys with no available replica, including internal keys. */
    uint64_t acknowledged;     /* Keys whose loss has been acknowledged. It is left out if 0. */
    /* Keys with a replica that was lost or corrupted on a working disk. `copies` does not count
     * such a replica as available. */
    uint64_t doubtful, own_doubtful;
    /* Keys with a bad replica that is not being repaired. Either `larder verify` reported it and no
     * repair has been requested, or it is corrupt and the index has no MD5. */
    uint64_t reported, own_reported;
    /* Erasure-coded keys, and those that lack a fragment. All are left out without such keys. */
    uint64_t coded, coded_below, own_coded, own_coded_below;
    /* copies[N] keys have N available replicas. The last element includes keys with more. */
    uint64_t *copies;
    size_t copy_count;
};

/* This is left out if the store has neither --erasure nor coded objects. With shards, the numbers
 * are sums, and the lists cover all shards. */
struct status_erasure {
    const char *code;                  /* This master's --erasure, such as "4+2", "off" or "". */
    struct status_texts stored_codes;  /* The codes that objects have. */
    struct status_texts lasting_codes; /* The codes that the volumes must continue to hold. */
    /* These come from the census, and include noncurrent versions. The last two describe the
     * objects that await conversion. */
    uint64_t coded_keys, awaiting_keys, awaiting_bytes;
    uint64_t converted, failures, failed_proofs; /* Conversions since the master started. */
    /* Why nothing is being converted, and the last failure. If this master has no such text, it
     * comes from the first shard that has one. */
    const char *waiting, *failure;
    const char *warning; /* Which failures the code survives, if replicas would survive more. */
};

/* All sizes are in bytes. */
struct status_room {
    uint64_t total, free;
    uint64_t values_estimate; /* The size of one replica of every object. */
    bool at_most, exact;      /* It is only an upper bound, or is the sum of the actual sizes. */
    uint64_t used, usable;    /* `usable` is `free` without the reserves. */
    /* `fits` more bytes can be stored with `fits_replicas` replicas, and `fits_in_zones` of them in
     * enough zones. They are left out if they are not known, and with ?part. */
    uint64_t fits, fits_replicas, fits_in_zones;
    uint64_t fits_coded; /* The size of the large objects that fit once they are converted. */
    bool has_fits, has_fits_coded;
};

/* --- Background work --- */

/* With shards, this combines the reports of all leaders. */
struct status_webhook {
    const char *name;
    bool configured;  /* The master has the target in its file. */
    bool has_backlog; /* Only a leader has it, and knows the counts and the error. */
    uint64_t backlog, oldest_seconds;
    uint64_t delivered, dropped; /* These count events since the master started. */
    const char *error;           /* This is "" unless a failed event waits. */
};

struct status_repair {
    uint64_t queue, oldest_seconds, rounds;
    uint64_t unrepairable; /* Keys in the queue that have no known intact replica. */
};

struct status_sweep {
    bool running;
    uint64_t keys, flagged;
    uint64_t finished; /* The Unix time in milliseconds at which the last one ended, or 0. */
};

struct status_audit {
    bool running, forced, behind;
    bool paused;                       /* The running pass waits for the wake hours. */
    uint64_t wake_start, wake_minutes; /* Those hours in UTC, as in struct wake_hours. */
    uint64_t keys, suspects, files, orphans, rounds, skipped;
    uint64_t finished; /* The Unix time in milliseconds at which the last one ended, or 0. */
};

/* --- Shards --- */

enum shard_condition {
    SHARD_IS_UP,
    SHARD_IS_JOINING,
    SHARD_IS_LEAVING,
    SHARD_IS_DOWN,
    SHARD_IS_RESTORED,
    SHARD_IS_OTHER /* This stands for a state of a newer release. */
};

struct status_shard {
    uint64_t name;
    enum shard_condition state;
    const char *state_text;      /* The reader sets this to the word that was sent. */
    struct status_texts masters; /* The leader comes first. */
    bool has_keys;               /* The shard has responded, so the next three are known. */
    uint64_t keys;
    uint64_t list;   /* The version of its shard list. */
    uint64_t rounds; /* Its rounds of repair. */
};

struct status_move {
    /* The shard that is joining, leaving or being waited for, or 0. */
    uint64_t joins, leaves, awaited;
    /* `passed` keys have been examined, out of about `total`, and `moved` have moved. */
    uint64_t passed, total, moved;
};

/* What ?part adds for the master that combines the shards. The problems then leave out those with
 * other shards and with replica counts. */
struct status_part {
    uint64_t writes, serves;                /* Each is 1 if the shard does that, and 0 otherwise. */
    uint64_t awaited, passed, total, moved; /* Its share of struct status_move. */
    uint64_t own_unreadable;                /* Internal keys with no available replica. */
};

/* --- The master --- */

enum cluster_role {
    CLUSTER_ROLE_OTHER,     /* This stands for a role of a newer release. */
    CLUSTER_ROLE_LEADER,    /* Its name is "writer". */
    CLUSTER_ROLE_FOLLOWER,  /* Its index follows the log. */
    CLUSTER_ROLE_ATTACHING, /* Its index has not been compared with the log yet. */
    CLUSTER_ROLE_JOINING,   /* Its index is empty or outdated, and needs another's checkpoint. */
    CLUSTER_ROLE_REFUSED    /* Its index does not belong to this log. */
};
const char *cluster_role_name(enum cluster_role role);
/* Returns the role in the JSON that a master publishes about itself, which may be NULL. */
enum cluster_role cluster_role_read(const struct json *member);

struct status_etcd {
    const char *url, *version;
    bool healthy;
};

struct status_cluster {
    enum cluster_role role;
    const char *address;
    const char *leader; /* "writer": the leader's address, or "". */
    uint64_t term;
    /* `head` is the last change in the log, `applied` the last in this index, and `synced` the last
     * that this master has synced. `lag` is `head` minus `applied`. */
    uint64_t head, applied, synced, lag;
    /* "members" has what each master has published in etcd, with its address. The writer passes on
     * `members_json`, which has those objects separated by commas. The reader sets only the
     * addresses, and a role for each of them. */
    const char *members_json;
    struct status_texts member_addresses;
    enum cluster_role *member_roles;
    struct status_etcd *etcd;
    size_t etcd_count;
    const char *options_differ; /* How the masters' options differ, or "". */
};

struct status_queues {
    uint64_t commits, pool, locked_keys;
};

struct status_requests {
    uint64_t connections, total, refused;
    uint64_t responses[6]; /* responses[2] is "2xx", and so on. */
};

/* larder-protocol(7), 'Status', describes the members that have no comment here. */
struct store_status {
    struct wire_memory memory; /* After store_status_take(), `memory.json` is the whole message. */

    bool ready;
    const char *verdict;
    struct status_problems problems;
    struct status_survives survives;
    struct status_availability availability;

    const char *version, *id, *index;
    uint64_t sequence, uptime, restored_made;
    bool restored, takeover;
    uint64_t replicas, min_replicas, subvolumes, volumes, damaged_records;
    struct status_queues queues;
    uint64_t work, settled;

    struct status_census census;
    struct status_erasure erasure;
    struct status_room room;
    struct totals_report buckets; /* A short first page for "/". */
    struct status_webhook *webhooks;
    size_t webhook_count;
    struct offsite_copies offsite;
    bool offsite_unknown;           /* A master could not read its list of copies in time. */
    bool secured;                   /* The store has a cluster secret. */
    bool lacks_alerts;              /* The roster has neither `alert` nor `heartbeat`. */
    const char *unfinished_upgrade; /* Which running server has an earlier release, or "". */
    struct status_repair repair;
    struct status_sweep sweep;
    struct status_audit audit;

    bool partial; /* The counts are inaccurate, because a shard is down or restored. */
    struct status_shard *shards;
    size_t shard_count;
    struct status_move move;
    struct status_part part;
    uint64_t shard; /* This master's shard, or 0 if it has not joined or was removed. */
    struct status_cluster cluster;
    struct status_requests requests;

    /* Only the reader sets these, because this release always writes the members. */
    bool has_survives, has_census, has_room, has_repair, has_sweep, has_audit;
    bool has_availability, has_erasure, has_part, has_shard, has_cluster;
    bool has_shards; /* This status combines those of the shards. */
    bool has_move;   /* Keys are moving. */
};

/* Overwrites `status` with the message in `json`, which must outlive it. Returns false if `json` is
 * NULL. Even then, the result can be used, and must be freed. */
[[nodiscard]] bool store_status_read(struct store_status *status, const struct json *json);
/* Works like store_status_read(), but `json` then belongs to the status. */
[[nodiscard]] bool store_status_take(struct store_status *status, struct json *json);
/* Frees what the status owns, and zeroes it. */
void store_status_free(struct store_status *status);
/* Declares a local status that is freed when its scope ends, as in `SCOPED_STATUS status = {0}`. */
#define SCOPED_STATUS __attribute__((cleanup(store_status_free))) struct store_status

/* Appends the message. */
void store_status_write(struct store_status *status, struct buf *out);

/* Returns true if the master that sent the status is the leader, or is in no cluster. */
bool store_status_is_leader(const struct store_status *status);
/* Returns the role that the master at `address` has published, or CLUSTER_ROLE_OTHER. */
enum cluster_role status_member_role(const struct status_cluster *cluster, const char *address);
/* Returns the number of notes before the disclaimers. */
size_t status_count_notes(const struct status_statement *statement);
/* Returns the number of keys that have exactly this many available replicas. */
uint64_t status_copies(const struct status_census *census, size_t replicas);
/* Returns the codes in the list that this release knows. */
code_set status_code_set(const struct status_texts *codes);

/* Appends a copy of `text`. The list is copied too, so this is meant for short lists. */
void status_texts_add(struct status_texts *texts, struct wire_memory *memory, const char *text);
