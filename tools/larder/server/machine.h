/*
 * The state of `larder server`, which runs this machine's part of a store. The machine that created
 * the store is called the first machine, and the others have joined it. role.h says which of them
 * run a master. common/format/roster.h defines the *roster*, a *seat* and the *founder*.
 * The *record* is this machine's membership record (membership.h). The *home* is the directory with
 * the index and DIR/security (directories_home()).
 *
 * The command is a supervisor: its child processes do all the work. It makes blocking calls, and
 * has one thread apart from those of announcer.c and alerts.c. A start goes through the phases of
 * `enum phase`, for each of which commands/server.c has a function. index_state.h says what state
 * the machine's index is in.
 *
 * In the last phase, supervisor.c runs the processes, with the command lines from programs.c.
 * Meanwhile:
 *
 * - monitor.c keeps the record and the master's list of volumes in agreement.
 * - roster_client.c follows the roster. planner.c decides on failover, and services.c carries that
 *   out.
 * - disk_watch.c has the machine start again when a missing disk appears.
 * - rival.c holds the machine back while its peers run another store.
 * - returning.c brings the machine back if the store has continued without it.
 * - provisions.c creates the *provisions*: the root access key and the buckets that were given.
 * - job_request.c has the machine start again for `larder take-over` and `larder disk replace`.
 * - alerts.c tells the operator of the store's problems.
 * - in_force.c reports the settings to `larder config`. request.c and unset.c change them for it.
 *
 * settings/table.c lists the settings, and settings/value.h says how each gets its value.
 *
 * Functions that return false have printed an error, unless their comment says otherwise.
 */
#pragma once

#include <sys/types.h>

#include "common/base/buf.h"
#include "common/base/options/options.h"
#include "tools/larder/server/disks/membership.h"
#include "tools/larder/server/joining/token.h"
#include "tools/larder/server/memory_dir.h"
#include "tools/larder/server/network/network.h"
#include "tools/larder/server/network/peers.h"
#include "tools/larder/server/options/minio_openid.h"
#include "tools/larder/server/options/sso_options.h"
#include "tools/larder/server/options/variables.h"
#include "tools/larder/server/security/access_keys.h"
#include "tools/larder/server/security/copy_keeper.h"
#include "tools/larder/server/security/provisions.h"
#include "tools/larder/server/security/ring_file.h"
#include "tools/larder/server/security/root_key.h"
#include "tools/larder/server/security/secrets_memory.h"

enum {
    FILE_PATH_SIZE = DISK_PATH_SIZE + 64, /* Large enough for a file in one of the directories. */
    SETTING_NAME_SIZE = 40,
    SECURITY_FILES = 6 /* The number of files in DIR/security. */
};

/* The command line. An option has a member only if the start needs more than its text. A string is
 * NULL, and a number is 0, if its option was not given. */
struct server_options {
    /* Every option of the command line and of --config, as text. This comes first, so that no
     * option's member has the offset 0 (settings/table.h). */
    struct given *given;
    struct option_list dirs, replace, without, forget, machines, names;
    struct peers peers;
    char *settings[SETTINGS];
    char *token, *master_config, *volume_config, *state_file, *previous_secret;
    unsigned port, volume_port;     /* These have their defaults filled in. */
    unsigned s3_port, console_port; /* 0 means that the service is turned off. */
    unsigned replicas;              /* This is also 0 for "auto". */
    char *root_user, *root_password_file;
    char *variables[VARIABLES];
    struct given *environment; /* The settings' variables, under the settings' names. */
    enum option_switch tls, failover, all_users;
    bool rebalance, setup_only, sole_master, allow_loss;
    char *webhooks;
    struct buf minio_webhooks; /* The targets in MinIO's variables, as the lines of a file. */
    struct oidc_options *oidc; /* sso_options_choose() normalizes these in place. */
    struct minio_openid minio_openid;
};

/* The paths that the programs are given. A path is "" if the store does not use that file. */
struct security_paths {
    char credentials[FILE_PATH_SIZE], secret[FILE_PATH_SIZE];
    char ca[FILE_PATH_SIZE], cert[FILE_PATH_SIZE], key[FILE_PATH_SIZE];
    char etcd_ca[FILE_PATH_SIZE], etcd_cert[FILE_PATH_SIZE];
};

/* The etcd that is installed (etcd_program.h). */
struct etcd_program {
    char path[FILE_PATH_SIZE], version[ROSTER_VERSION_SIZE];
    unsigned long minor;              /* 4 for etcd 3.4, and so on. */
    char problem[ROSTER_REASON_SIZE]; /* Why it cannot be used, or "". */
    ino_t inode;                      /* These two show when the program has been replaced. */
    time_t changed;
};

/* The phases of a start, in order. Nothing is written before PHASE_WRITE, so a start that is
 * refused leaves the directories as they were. */
enum phase { PHASE_LOAD, PHASE_FIND_STORE, PHASE_CONFIGURE, PHASE_CHECK, PHASE_WRITE, PHASE_RUN };

/* What a new roster has shown about the time in which this machine did not follow the store. */
enum absence {
    ABSENCE_NONE,
    ABSENCE_LEFT_OUT, /* The store has changed, so another master may have used the disks. */
    ABSENCE_OUTRANKED /* The store has also continued without this machine's index. */
};

struct machine {
    const struct server_options *options;
    struct membership *members;
    enum phase phase;
    bool is_new;         /* None of the directories had a record. */
    struct buf saved;    /* The record as it was last loaded or saved, to detect changes. */
    uint64_t unsaved_ms; /* When saving it last failed, or 0 if the last attempt succeeded. */
    uint64_t saved_log;  /* role_cluster_log() of the record that is on disk. */
    /* The disks that this start gives up although they still work (giving_up.h). */
    struct disk *given_up;
    size_t given_up_count;
    char old_index[FILE_PATH_SIZE]; /* The index that this start moves (index_move.h), or "". */
    /* Until security_prepare(), this is the token that the operator gave or that an earlier run
     * stored, if there is one. Afterwards, it is the token of a store that has credentials. */
    struct token token;
    struct buf token_text; /* The token as it was last written. */

    char listen[NETWORK_HOST_SIZE], host_name[NETWORK_HOST_SIZE];
    char own[VOLUME_NAME_MAX + 1];    /* The HOST:PORT that a master on this machine has. */
    unsigned port;                    /* Its port. */
    char master[VOLUME_NAME_MAX + 1]; /* The master to which requests go (role.h). */
    bool is_exposed;                  /* The servers listen beyond loopback. */
    bool cannot_check_users;          /* The kernel does not tell who has opened a connection. */
    /* Why a master, or etcd, cannot run here, such as a port that is in use. Otherwise "". */
    char no_master[ROSTER_REASON_SIZE], no_etcd[ROSTER_REASON_SIZE];
    struct etcd_program etcd;
    char alert_failure[ROSTER_REASON_SIZE]; /* As in struct roster_machine. */

    /* The lines of --master-config and --volume-config, under the names that they have there. */
    struct given *master_lines, *volume_lines;
    struct given *variables; /* The entries of `options->environment` that are valid here. */
    bool has_master_pipe;    /* --master-config is a pipe, so its lines are unknown. */

    struct buf report;             /* The settings as they were last reported (in_force.h). */
    uint64_t reported_revision;    /* The record's revision at that time. */
    char unset[SETTING_NAME_SIZE]; /* The request that this start has found (unset.h), or "". */

    unsigned lowered_minimum; /* The --min-replicas after a takeover (sole_master.h), or 0. */

    enum absence absence;      /* returning.c resets it when it has acted on it. */
    bool has_met_other_store;  /* A master has sent the roster of another store (rival.h). */
    bool has_met_older_log;    /* A master that was asked for its roster is outranked. */
    bool has_met_other_secret; /* A master has rejected this machine, which has been reported. */
    bool has_met_old_release;  /* A master runs an old release, which has been reported. */
    size_t asked;              /* How often another machine was asked for its roster. */
    uint64_t asked_ms;         /* When that last happened, from loop_now_ms(). */

    /* The secrets directory in use, and the one that this start leaves. A path may be "". */
    struct disk secrets, former_secrets;
    struct secrets_memory memory;
    struct security_paths paths;
    struct buf copied[SECURITY_FILES]; /* What was last copied to the other directories. */
    bool created_credentials;          /* This start has created the access key 'admin'. */
    bool drops_secret; /* An empty --secret drops the operator's file in this start. */
    struct access_keys access_keys;
    struct root_key root_key;
    struct copy_keeper copy_keeper;
    struct ring_file ring_file;
    struct provisions provisions;
    char webhooks[FILE_PATH_SIZE]; /* The master's file of webhook targets, or "". */
    struct sso_options sso;
    struct memory_dir sockets; /* Without it, the servers use TCP (common/http/http_local.h). */

    struct http_fetcher *fetcher; /* The client for requests to the master, or NULL. */
};
