/*
 * This file builds and formats the health summary (see health.h). Each check_*() function examines
 * one part of the master and adds the problems that it finds. The checks use the same conditions
 * that make a PUT fail, so that the summary agrees with what clients see.
 */
#include "master/health/health.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/access/accounts/account_space.h"
#include "common/access/accounts/credentials.h"
#include "common/base/attr.h"
#include "common/base/lock.h"
#include "common/base/options/options.h"
#include "common/format/iso_time.h"
#include "common/http/http_tls.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/volume_list.h"
#include "master/accounts/accounts.h"
#include "master/cluster/cluster.h"
#include "master/cluster/etcd.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/index/index.h"
#include "master/index/rebuild_advice.h"
#include "master/index/trust.h"
#include "master/repair/census/census.h"
#include "master/shards/view.h"
#include "master/volumes/advice.h"
#include "master/volumes/disks.h"
#include "master/volumes/layout.h"
#include "master/volumes/placement/machine_layout.h"
#include "master/volumes/volumes_state.h"

#define ADD_VOLUME_ADVICE                                                                          \
    "Add a volume with 'larder add-volume HOST:PORT' or with one more directory for 'larder "      \
    "server'"

#define NO_INDEX_ADVICE                                                                            \
    "Wait until this master has fetched the index. If no running master has it, start a machine "  \
    "that does. If every index is lost, run 'larder rebuild --take-over' on one machine; see "     \
    "larder-recovery(7)"

#define CODE(name) ((struct health_label){.code = (name)})

PRINTF_LIKE(5, 0)
static void add_finding(struct health *health, struct health_label label, enum health_effect effect,
                        const char *advice, const char *format, va_list args)
{
    bool full = health->count == HEALTH_FINDINGS;
    if (full && health->list[HEALTH_FINDINGS - 1].effect >= effect)
        return;

    /* Make a gap at the finding's place, because the list is sorted with the worst effect first. */
    size_t at = full ? HEALTH_FINDINGS - 1 : health->count++;
    for (; at > 0 && health->list[at - 1].effect < effect; at--)
        health->list[at] = health->list[at - 1];

    struct health_finding *finding = &health->list[at];
    finding->effect = effect;
    finding->code = label.code;
    (void)snprintf(finding->subject, sizeof finding->subject, "%s",
                   label.subject ? label.subject : "");
    (void)snprintf(finding->cause, sizeof finding->cause, "%s", label.cause ? label.cause : "");
    (void)vsnprintf(finding->what, sizeof finding->what, format, args);
    (void)snprintf(finding->advice, sizeof finding->advice, "%s", advice ? advice : "");
}

void health_add(struct health *health, enum health_effect effect, const char *advice,
                const char *format, ...)
{
    va_list args;
    va_start(args, format);
    add_finding(health, CODE(PROBLEM_CODE_NONE), effect, advice, format, args);
    va_end(args);
}

void health_add_labeled(struct health *health, struct health_label label, enum health_effect effect,
                        const char *advice, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    add_finding(health, label, effect, advice, format, args);
    va_end(args);
}

enum health_effect health_effect(const struct health *health)
{
    return health->count ? health->list[0].effect : HEALTH_OK;
}

bool health_is_ready(const struct health *health)
{
    return health_effect(health) < HEALTH_WRITES;
}

void health_summary(const struct health *health, char text[HEALTH_TEXT])
{
    /* These are in the order of enum health_effect. */
    static const char *const prefixes[] = {
        "ready",
        "ready, but ",
        "ready, but some objects cannot be read: ",
        "ready, but some writes are refused: ",
        "ready, but some reads and writes are refused: ",
        "writes are refused: ",
        "writes and reads are refused: ",
    };
    (void)snprintf(text, HEALTH_TEXT, "%s%s", prefixes[health_effect(health)],
                   health->count ? health->list[0].what : "");
}

void health_fill_status(const struct health *health, bool for_shards, struct store_status *status)
{
    char sentence[HEALTH_TEXT];
    struct status_problem *list = wire_allocate(&status->memory, health->count, sizeof *list);

    health_summary(health, sentence);
    status->ready = health_is_ready(health);
    status->verdict = wire_copy(&status->memory, sentence);
    status->problems = (struct status_problems){list, health->count};

    for (size_t i = 0; i < health->count; i++) {
        const struct health_finding *finding = &health->list[i];
        /* However the advice to give up a volume is worded, it must name the option. */
        list[i] =
            (struct status_problem){.problem = finding->what,
                                    .advice = finding->advice,
                                    .refuses = finding->effect,
                                    .code = finding->code,
                                    .subject = finding->subject,
                                    .cause = finding->cause,
                                    .suggests_lost = strstr(finding->advice, "--lost") != NULL,
                                    .has_suggests_lost = for_shards};
    }
}

void health_merge_shard(struct health *health, const struct status_problems *problems,
                        unsigned shard, const char *address)
{
    for (size_t i = 0; i < problems->count; i++) {
        const struct status_problem *problem = &problems->list[i];

        bool is_new = true;
        for (size_t n = 0; is_new && n < health->count; n++)
            is_new = !problem_is_quoted_in(problem, health->list[n].what);
        if (!is_new)
            continue;

        enum health_effect effect = problem->refuses;

        /* One shard has only some of the keys, so it cannot refuse the requests for all of them. */
        if (effect >= HEALTH_WRITES)
            effect = effect == HEALTH_ALL ? HEALTH_SOME_KEYS : HEALTH_SOME_WRITES;

        const char *advice = problem->advice;
        /* Do not pass on a shard's advice to give up a volume. This master has not reported the
         * same problem, so the volume may be running, and only unreachable from that shard. */
        if (problem->suggests_lost)
            advice = "Check that the shard can reach these volumes (their --listen and --base)";

        /* Keep only this code, because the others would be taken to describe this master. */
        struct health_label label = {};
        if (problem->code == PROBLEM_CODE_EVENTS_HOLD_SHARD)
            label = (struct health_label){problem->code, problem->subject, problem->cause};
        health_add_labeled(health, label, effect, advice, "shard %u (%s): %s", shard, address,
                           problem->problem);
    }
}

/* --- Shards --- */

/* A move of keys between shards is reported as a problem if it has made no progress for this long.
 * AWAITED_MS applies if the move is waiting for another shard, and STILL_MS otherwise. */
enum { AWAITED_MS = 3000, STILL_MS = 60 * 1000 };

static void check_shard(struct master *master, const struct shard_view *view, struct health *health)
{
    char why[SHARDS_WHY];

    if (!view->serves && !trust_needs_reconciling(master))
        health_add(health, HEALTH_ALL, "Use another master for now", "%s",
                   shards_why(master->shards, 0, why));
    if (view->removed)
        health_add(health, HEALTH_WARNING,
                   "Point clients and volumes at another master, then stop this one",
                   "this master has no objects: its shard %u was removed", view->name);
    if (view->low_on_space)
        health_add(health, HEALTH_WARNING, "Free up space on that disk",
                   "shard %u accepts no objects from other shards: its index disk is nearly full",
                   view->name);
    if (view->wanted[0])
        health_add(health, HEALTH_WARNING, "Restart that shard's master with matching options",
                   "shard %u runs with '%s', but the first shard with '%s'", view->name,
                   view->settings, view->wanted);

    if (view->awaited && view->stalled_ms >= AWAITED_MS)
        health_add(
            health, HEALTH_WARNING,
            "The move resumes when that shard is up and can reach the volumes (their --base) and "
            "all masters (their --advertise). A new shard that has received no objects can be "
            "removed",
            "the move of objects is waiting for shard %u", view->awaited);
    else if (view->stalled_ms >= STILL_MS)
        health_add(health, HEALTH_WARNING,
                   "A long upload can delay the move. Otherwise, check that master's log",
                   "the move of objects from shard %u has been stalled for over a minute",
                   view->name);
}

/* --- The index and the master cluster --- */

#define RESTORED_ADVICE                                                                            \
    "If you still have a newer index, restart the master with it. Otherwise, run "                 \
    "'larder verify --repair' to reconcile the index with the volumes"

#define TAKEOVER_ADVICE                                                                            \
    "A takeover is unfinished. If all machines can be started, and none was restored from a "      \
    "snapshot, start them, and run 'larder verify --repair'. Otherwise, first run "                \
    "'larder take-over' on this master's machine; see larder-failover(7)"
#define SKIPPING_ADVICE                                                                            \
    RESTORED_ADVICE ". If machines are lost for good, or were restored from snapshots, leave "     \
                    "them stopped, and add '--without MACHINE,...'"

static void check_restored(struct master *master, struct health *health)
{
    if (!trust_needs_reconciling(master))
        return;

    const char *advice = RESTORED_ADVICE;
    if (index_is_takeover(master->index))
        advice = health_has_roster() ? TAKEOVER_ADVICE : SKIPPING_ADVICE;

    if (shards_are_unknown(master->shards))
        health_add(health, HEALTH_ALL, SHARDS_UNKNOWN_ADVICE, SHARDS_UNKNOWN);
    else
        health_add(health, shards_active(master->shards) ? HEALTH_ALL : HEALTH_WRITES, advice,
                   "the index was restored from a backup or is an older copy, %s",
                   shards_active(master->shards) ? "so it may not match the volumes"
                                                 : "so only objects that have not been changed or "
                                                   "converted since then can be read, and lists "
                                                   "are incomplete or refused");
}

/* Returns true if this master has yet to fetch the cluster's index. Its empty index is then no sign
 * of a wrong --db, or of missing volumes. */
static bool awaits_index(const struct master *master)
{
    return master->cluster && cluster_awaits_index(master->cluster);
}

static enum problem_code code_of_trust(enum trust_state state)
{
    if (state == TRUST_UNCONFIRMED || state == TRUST_NO_VOLUME || state == TRUST_OTHER_STORE)
        return PROBLEM_CODE_INDEX_UNCONFIRMED;
    return state == TRUST_NO_QUORUM ? PROBLEM_CODE_VOLUMES_SILENT : PROBLEM_CODE_NONE;
}

/* Reports why the index may be outdated, if there is a reason. `partial` is the effect to report if
 * the keys in the index can still be read. */
static void check_trust(const struct master *master, enum health_effect partial,
                        struct health *health)
{
    const char *advice;
    enum trust_state state = trust_voted(master);
    const char *cause = trust_explain(master, state, &advice);
    if (awaits_index(master))
        advice = NULL;
    if (cause && state != TRUST_CHECKING)
        health_add_labeled(health, CODE(code_of_trust(state)),
                           trust_may_read(master) ? partial : HEALTH_ALL, advice, "%s", cause);
}

static atomic_bool has_roster;

void health_note_roster(void)
{
    has_roster = true;
}

bool health_has_roster(void)
{
    return has_roster;
}

/* The advice also reaches clients during a short outage, so it must not invite a takeover. */
#define NO_QUORUM_ADVICE                                                                           \
    "Bring a second machine with etcd back, or check the network. If machines have new "           \
    "addresses, give them the old ones back. Only if two of the three are "                        \
    "wiped or lost for good, run 'larder take-over' on the third; see larder-failover(7)"
#define OTHER_SECRETS_ADVICE                                                                       \
    "If the secrets are being replaced, carry them to each machine that has the old ones, with "   \
    "'ssh MACHINE larder token | larder join'; see larder-secrets(7). Otherwise check that "       \
    "this address belongs to a machine of this store"

/* Reports that etcd has lost its data or cannot be reached. With a roster, etcd and its
 * certificates are on the index disk, and disappear with it. */
static void report_lost_etcd(struct master *master, enum health_effect effect,
                             struct health *health)
{
    char trouble[ETCD_PROBLEM_MAX];
    const char *cause = etcd_problem(trouble) ? trouble : "etcd is not responding";

    if (etcd_is_emptied())
        health_add(health, effect,
                   has_roster
                       ? "Restart 'larder server' on this machine. If no machine serves then, "
                         "run 'larder take-over' on one of them; see larder-failover(7)"
                       : ETCD_EMPTIED_ADVICE,
                   ETCD_EMPTIED);
    else if (has_roster && access(index_path(master->index), F_OK) != 0)
        health_add_labeled(health, CODE(PROBLEM_CODE_INDEX_MISSING), effect,
                           "Use another machine until that disk is mounted again or replaced",
                           "this machine reaches no quorum, because its index disk is missing");
    else if (has_roster)
        health_add_labeled(health, CODE(PROBLEM_CODE_NO_QUORUM), effect,
                           strstr(cause, ETCD_OTHER_SECRETS) ? OTHER_SECRETS_ADVICE
                                                             : NO_QUORUM_ADVICE,
                           "this machine reaches no quorum (%s)", cause);
    else
        health_add_labeled(
            health, CODE(PROBLEM_CODE_NO_QUORUM), effect,
            "Check that a majority of etcd's nodes are up. GETs with ?stale still work", "%s",
            cause);
}

/* Reports problems that would matter only after the next failure or change of leader. */
static void check_standby(struct cluster *cluster, struct health *health)
{
    char difference[CLUSTER_DIFFERENCE_MAX];
    struct cluster_etcd member;
    if (!cluster || !cluster_reaches_etcd(cluster))
        return;

    char old[CLUSTER_ADDRESS_MAX];
    if (cluster_worst_release(cluster, old) == RELEASE_REFUSED && !cluster_is_attaching(cluster))
        health_add(health, HEALTH_WARNING, "Stop that machine now, and upgrade it",
                   "the master %s " RELEASE_REFUSAL ", and may misread what the others store", old);

    if (cluster_options_differ(cluster, difference))
        health_add(health, HEALTH_WARNING,
                   "Restart the masters with the same options. Otherwise, the store's behaviour "
                   "changes with its leader",
                   "the masters' options differ: %s", difference);

    for (size_t i = 0; has_roster && cluster_etcd_member(cluster, i, &member); i++)
        if (!member.healthy)
            health_add_labeled(
                health,
                (struct health_label){.code = PROBLEM_CODE_ETCD_DOWN,
                                      .subject = options_redact(member.url)},
                HEALTH_WARNING,
                "Start that machine if it is down, or else see the log of 'larder server' there "
                "(as a service: 'journalctl -u larder-server')",
                "etcd at %s is down, so the failure of another machine could stop the store",
                options_redact(member.url));
}

/* Reports problems with etcd or the leader. Being a follower is not a problem, because changes are
 * sent to the leader. */
static void check_cluster(struct master *master, struct health *health)
{
    struct cluster *cluster = master->cluster;
    enum status st = cluster_ready(cluster);
    char trouble[ETCD_PROBLEM_MAX];
    /* If this master has no readable index at all, `why_void` says why. */
    const char *why_void = st ? cluster_why_no_index(cluster) : NULL;
    bool no_etcd = st && !cluster_reaches_etcd(cluster);
    enum health_effect unusable = master->config->stale_reads ? HEALTH_WRITES : HEALTH_ALL;

    if (why_void && awaits_index(master))
        health_add_labeled(health, CODE(PROBLEM_CODE_NO_INDEX), HEALTH_ALL, NO_INDEX_ADVICE, "%s",
                           why_void);
    else if (why_void && cluster_is_attaching(cluster))
        health_add(health, HEALTH_ALL, "", "%s", why_void);
    else if (why_void)
        health_add(health, HEALTH_ALL,
                   "Use another master if one is ready. Otherwise, keep this index, and see "
                   "larder-recovery(7)",
                   "%s", why_void);
    else if (no_etcd && cluster_is_starting(cluster))
        health_add(health, unusable, "Wait, or use another master",
                   "this master is starting, and has not read the log in etcd yet");
    else if (etcd_is_emptied() || no_etcd)
        report_lost_etcd(master, unusable, health);
    else if (st == ST_LAGGING)
        health_add(health, HEALTH_WRITES, "Wait, or use another master",
                   "this master has not caught up with the log in etcd yet");
    else if (st)
        health_add(health, HEALTH_WRITES,
                   has_roster ? "Another master will take over within seconds"
                              : "Another master will take over within --session-ttl",
                   "%s", etcd_problem(trouble) ? trouble : "there is currently no leader");
}

static void report_corrupt_records(const char *path, uint64_t count, struct health *health)
{
    SCOPED_BUF advice = {};
    buf_adds(&advice,
             "The master's log lists them; see larder-recovery(7). To replace the index, ");
    rebuild_advice_add(&advice, path);
    health_add(health, HEALTH_SOME_READS, buf_text(&advice),
               "the index has corrupt records (%" PRIu64 ")", count);
}

/*
 * Checks the index.
 *
 * To decide whether the index disk is full, this checks its current free space, as index_commit.c
 * does. It does not rely on ST_NO_SPACE from the last write, because space may have been freed
 * since then. In a cluster, ST_NO_SPACE while the disk has free space means that etcd is full.
 */
static void check_index(struct master *master, struct health *health)
{
    enum status st = index_health(master->index);
    uint64_t damaged = index_corrupt_count(master->index);
    const char *path = index_path(master->index);
    uint64_t reserve = master->config->reserve_bytes;
    struct statvfs disk;
    char trouble[ETCD_PROBLEM_MAX];
    /* A follower sends its writes to the leader, so trouble with its own index disk refuses
     * none. */
    enum health_effect unwritable = master_may_write(master) ? HEALTH_WRITES : HEALTH_WARNING;

    if (statvfs(path, &disk))
        health_add_labeled(health, CODE(PROBLEM_CODE_INDEX_MISSING), unwritable,
                           "Mount its disk again, and restart the master. If that disk is lost, "
                           "replace it. If only "
                           "the index is lost, run 'larder rebuild'; see larder-recovery(7)",
                           "the index directory (%s) %s", path,
                           errno == ENOENT ? "is missing" : "cannot be accessed");
    else if ((uint64_t)disk.f_bavail * disk.f_frsize < reserve)
        health_add_labeled(
            health, CODE(PROBLEM_CODE_INDEX_DISK_FULL), unwritable,
            "Free up space on that disk; writes then resume automatically. Deletes work "
            "until it has 2 MiB left",
            "the index disk (%s) has less than %" PRIu64 " MiB free (--reserve)", path,
            reserve >> 20);
    else if (st == ST_NO_SPACE && master->cluster)
        health_add(
            health, HEALTH_WRITES,
            master->config->cluster_maintain
                ? "Wait while the masters free up space in etcd"
                : "Free up space in etcd: etcdctl compact, etcdctl defrag, etcdctl alarm disarm",
            "%s", etcd_problem(trouble) ? trouble : "etcd is out of space");
    else if (st && st != ST_NO_SPACE)
        health_add(health, HEALTH_WRITES, "See the master's log for the error",
                   "the index in %s cannot be written: %s", path, status_text(st));

    if (damaged)
        report_corrupt_records(path, damaged, health);
}

/*
 * --- Volumes ---
 *
 * The key determines which disk of each volume stores an object. A volume with some unwritable
 * disks can therefore accept some keys but not others.
 */

/* Volumes and disks are grouped by their enum volume_state. The extra groups are for conditions
 * that the state does not show. ROOT_DOWN is the own directory of a volume server that responds. */
enum { NAMES_MAX = 4, STALLED = VOLUME_FOREIGN + 1, GIVEN_UP, ROOT_DOWN, STATES };

/* A buffer for part of a message. append() truncates text that does not fit. */
typedef char phrase[HEALTH_TEXT / 2];

PRINTF_LIKE(2, 3) static void append(phrase text, const char *format, ...)
{
    size_t len = strlen(text);
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text + len, sizeof(phrase) - len, format, args);
    va_end(args);
}

/* The volumes or disks that share a state. Only the first NAMES_MAX are named. */
struct group {
    size_t count;
    phrase names;
};

/* What the checks need from the volume table, collected under its lock. */
struct volume_summary {
    size_t members, readable;
    bool settling;          /* The result of volumes_settling(). */
    bool awaits_index;      /* The result of awaits_index(). */
    bool is_takeover;       /* A takeover has yet to reconcile the index. */
    size_t writable;        /* Volumes that accept every key. */
    size_t partly_writable; /* Volumes that accept only some keys. */
    size_t frozen;          /* Volumes that are down, although they accept connections. */
    struct group volumes[STATES];
    struct group disks[STATES];
    struct group replaced;    /* Replaced disks and volumes that await a sweep (see disks.h). */
    struct group too_small;   /* Volumes that are not full, but lack the space for a repair. */
    struct group no_xattrs;   /* Volumes with a disk that lacks extended attributes. */
    struct group quarantines; /* Volumes with quarantined replicas. */
    uint64_t quarantined;     /* The number of quarantined replicas. */
    phrase notes[NAMES_MAX];  /* The first few explanations of volume states. */
    size_t note_count;
    phrase foreign;  /* The first explanation of why a volume is foreign, or "". */
    phrase mistyped; /* The advice for the first volume that is down and has no identity, or "". */
    phrase places[NAMES_MAX]; /* Where the first few volumes that are down can be found. */
    size_t place_count;
};

static const struct {
    int state;
    const char *text;
    const char *advice;      /* What to do, or NULL if the state is intentional. */
    const char *disk_advice; /* If not NULL, replaces `advice` when only disks are affected. */
} reasons[] = {
    {VOLUME_DOWN, "down",
     "Start the volume server on each machine that is down. If its address has changed, see "
     "larder-server(8). If one is permanently lost, run "
     "'larder remove-volume --lost "
     "HOST:PORT' to re-replicate its objects. For a lost disk of 'larder server', run "
     "'larder disk replace DIR' or 'larder disk remove DIR' on its machine",
     "Mount the disk again, or follow 'Replace a disk' in larder-disks(7). To give up "
     "only that disk and copy its objects to other volumes, run 'larder remove-volume --lost "
     "HOST:PORT/svXX'"},
    {ROOT_DOWN, "down",
     "The volume server is running, but its directory is missing, emptied or unreadable. Mount the "
     "disk again; if it is too busy to unmount, stop larder on its machine first. If it is lost, "
     "run 'larder disk replace DIR' or 'larder disk remove DIR' on its "
     "machine; see larder-disks(7)",
     NULL},
    {STALLED, "stalled because syncs do not complete",
     "Check the disk and the kernel log on that machine. The disk is used again automatically when "
     "syncs complete",
     NULL},
    {VOLUME_FOREIGN, "foreign to this store",
     "Check which server is running there; see 'A volume is foreign' in larder-recovery(7)", NULL},
    {VOLUME_READ_ONLY, "read-only",
     "Check the volume server's log. Remount or replace the disk, then restart the server. Replace "
     "only one disk at a time, and run 'larder recover OLD_DIR' before you erase it",
     NULL},
    {VOLUME_FULL, "full",
     FULL_VOLUME_ADVICE ". Uploads cannot use the reserve of a disk (--reserve)", NULL},
    {VOLUME_DRAINING, "being drained", NULL, NULL},
    {GIVEN_UP, "given up", NULL, NULL},
};

static void add_name(struct group *group, const char *volume, const char *disk)
{
    group->count++;
    if (group->count <= NAMES_MAX)
        append(group->names, "%s%s%s%s", group->count > 1 ? ", " : "", volume, *disk ? "/" : "",
               disk);
    else if (group->count == NAMES_MAX + 1)
        append(group->names, ", ...");
}

static const char *shown_name(const struct volume *volume)
{
    return volume_shown_name(volume->name, volume->facts.address);
}

/* Notes where a volume that is down can be found, because its name is its first address, which need
 * not lead to its machine any more. The directory is given as the operator of `larder server` types
 * it. */
static void add_place(struct volume_summary *summary, const struct volume *volume)
{
    const char *dir = volume->dir, *last = strrchr(dir, '/');

    /* `larder server` keeps a volume in the subdirectory "volume" of the operator's directory. */
    bool is_below = has_roster && last && last > dir && strcmp(last, "/volume") == 0;
    if (summary->place_count == NAMES_MAX)
        return;
    if (*dir && *volume->host)
        append(summary->places[summary->place_count++], ". %s is %.*s on %s", shown_name(volume),
               is_below ? (int)(last - dir) : (int)strlen(dir), dir, volume->host);
    else if (strcmp(shown_name(volume), volume->facts.address) != 0)
        append(summary->places[summary->place_count++], ". %s is at %s", shown_name(volume),
               volume->facts.address);
}

/* Returns the group of a disk, which is its enum volume_state, STALLED or GIVEN_UP. */
static int group_of(const struct volume *volume, const struct subvolume_report *disk)
{
    if (disks_is_given_up(volume, disk->name))
        return GIVEN_UP;
    return disk->stalled_ms && volume_readable(disk->state) ? STALLED : (int)disk->state;
}

/* Adds the disks of a writable volume to the summary. A disk that the volume does not report is a
 * directory that does not exist yet. It will be created in the volume's root directory, so it has
 * the root's state. */
static void summarize_disks(struct volume_summary *summary, const struct volumes *volumes,
                            const struct volume *volume)
{
    enum volume_state root = VOLUME_UP;
    enum volume_state worst = VOLUME_UP; /* The states are ordered from best to worst. */
    /* Of the disks that placement uses, those that are reported, and those that refuse writes. */
    size_t reported = 0;
    size_t unwritable = 0;
    /* Disks that hold objects, and how many of them are stalled. */
    size_t holding = 0, stalling = 0;

    for (size_t i = 0; i < volume->subvolume_count; i++) {
        const struct subvolume_report *disk = &volume->subvolumes[i];
        if (!*disk->name)
            root = disk->state;
        if (layout_holds_objects(volume, volumes->subvolumes, disk->name)) {
            holding++;
            stalling += group_of(volume, disk) == STALLED;
        }
        if (!layout_uses(volumes->subvolumes, disk->name))
            continue;
        reported++;
        unwritable += !volume_writable(disk->state);
        worst = disk->state > worst ? disk->state : worst;
    }

    if (reported < volumes->subvolumes && !volume_writable(root)) {
        unwritable += volumes->subvolumes - reported;
        worst = root > worst ? root : worst;
    }
    summary->writable += unwritable == 0;
    summary->partly_writable += unwritable > 0 && unwritable < volumes->subvolumes;

    /* If all disks have the problem, name the volume. Otherwise, name the single disks. */
    bool stalled = stalling && stalling == holding;
    /* This volume responds, so it is not called down even if all of its disks are. */
    bool all_unwritable = unwritable >= volumes->subvolumes;
    if (!stalled && all_unwritable && root == VOLUME_DOWN) {
        add_name(&summary->disks[ROOT_DOWN], shown_name(volume), "");
        add_place(summary, volume);
        return;
    }
    if (stalled || (all_unwritable && worst != VOLUME_DOWN)) {
        add_name(&summary->volumes[stalled ? STALLED : (int)worst], shown_name(volume), "");
        return;
    }

    for (size_t i = 0; i < volume->subvolume_count; i++) {
        const struct subvolume_report *disk = &volume->subvolumes[i];
        if ((!volume_writable(disk->state) || disk->stalled_ms) &&
            layout_uses(volumes->subvolumes, disk->name))
            add_name(&summary->disks[group_of(volume, disk)], shown_name(volume), disk->name);
    }
}

/* Adds the conditions of a volume that do not affect writes to the summary. */
static void summarize_warnings(struct volume_summary *summary, const struct volume *volume)
{
    uint64_t quarantined = 0;
    bool no_xattrs = false;
    for (size_t i = 0; i < volume->subvolume_count; i++) {
        quarantined += volume->subvolumes[i].quarantined;
        no_xattrs = no_xattrs || volume->subvolumes[i].no_xattrs;
    }

    for (size_t i = 0; i < VOLUME_DISKS; i++) {
        char disk[DISK_NAME];
        if (!disks_is_unswept(volume, i))
            continue;
        add_name(&summary->replaced, shown_name(volume), disks_name(i, disk));
        if (i == 0) /* Disk 0 represents the whole volume. */
            break;
    }

    if (volumes_holds_up_repair(volume))
        add_name(&summary->too_small, shown_name(volume), "");
    summary->quarantined += quarantined;
    if (quarantined)
        add_name(&summary->quarantines, shown_name(volume), "");
    if (no_xattrs)
        add_name(&summary->no_xattrs, shown_name(volume), "");
}

/* Appends the explanation of a volume's state, prefixed with its name unless it contains the
 * name. */
static void append_why(phrase text, const struct volume *volume)
{
    if (!strstr(volume->why, volume->name))
        append(text, "%s: ", volume->name);
    append(text, "%s", volume->why);
}

static void summarize_volumes(struct volume_summary *summary, struct volumes *volumes)
{
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        if (volume->facts.removed)
            continue;

        enum volume_state state = volumes_state_of(volume, NULL);
        summary->members++;
        summary->readable += volume_readable(state);
        summary->frozen += state == VOLUME_DOWN && volume->is_frozen;
        summarize_warnings(summary, volume);

        if (state == VOLUME_DOWN)
            add_place(summary, volume);
        if (state == VOLUME_DOWN && !*volume->facts.id && !*summary->mistyped)
            append(summary->mistyped,
                   "Start the volume server at %s. If it was added by mistake or is permanently "
                   "lost, run 'larder remove-volume --lost %s'",
                   volume->facts.address, volume->name);
        if (state == VOLUME_FOREIGN && *volume->why && !*summary->foreign)
            append_why(summary->foreign, volume);
        if (*volume->why && summary->note_count < NAMES_MAX)
            append_why(summary->notes[summary->note_count++], volume);

        if (volume_writable(state))
            summarize_disks(summary, volumes, volume);
        else if (state == VOLUME_READ_ONLY && volume->subvolume_count &&
                 volume->subvolumes[0].stalled_ms) /* A new leader cannot claim it. */
            add_name(&summary->volumes[STALLED], shown_name(volume), "");
        else
            add_name(&summary->volumes[state], shown_name(volume), "");
    }
}

/* Appends a clause such as "2 volumes are down (a:1, b:1)", if the group is not empty. */
static void append_group(phrase text, const struct group *group, const char *what,
                         const char *state)
{
    if (group->count)
        append(text, "%s%zu %s%s %s (%s)", *text ? ", " : "", group->count, what,
               group->count == 1 ? " is" : "s are", state, group->names);
}

/* Returns advice that is better than that in `reasons`, or NULL. A machine of `larder server` is
 * replaced rather than given up, which could end failover. */
static const char *specific_advice(const struct volume_summary *summary, int state)
{
    if (state == VOLUME_DOWN && summary->is_takeover)
        return "Until the takeover is finished, start no machine that was restored from a "
               "snapshot, because its old objects could replace newer ones";
    if (state == VOLUME_DOWN && summary->frozen && summary->frozen == summary->volumes[state].count)
        return "The volume server does not respond, although it accepts connections. Check "
               "whether its process is stopped or stuck, or its machine is overloaded, and restart "
               "it if necessary";
    if (state == VOLUME_DOWN && has_roster)
        return "Start 'larder server' on each machine that is down (as a service: 'systemctl start "
               "larder-server'), and mount its disks. If its "
               "address has changed, see larder-server(8). If a disk is permanently lost, use "
               "'larder disk replace DIR'. For a lost machine, see "
               "'Replace a machine' in larder-disks(7)";
    if (state == VOLUME_DOWN && *summary->mistyped && summary->volumes[VOLUME_DOWN].count == 1)
        return summary->mistyped;
    return state == VOLUME_FOREIGN && *summary->foreign ? summary->foreign : NULL;
}

/* Appends a clause for each bad state, and returns the advice for the first one, or NULL.
 * Intentional states, such as draining, are listed only if `too_few` volumes are writable. */
static const char *append_reasons(const struct volume_summary *summary, bool too_few, phrase text)
{
    const char *advice = NULL;
    for (size_t i = 0; i < countof(reasons); i++) {
        const struct group *volumes = &summary->volumes[reasons[i].state];
        const struct group *disks = &summary->disks[reasons[i].state];
        if (!reasons[i].advice && !too_few)
            continue;
        append_group(text, volumes, "volume", reasons[i].text);
        append_group(text, disks, "disk", reasons[i].text);

        if (!advice && !volumes->count && disks->count)
            advice = reasons[i].disk_advice;
        const char *specific = specific_advice(summary, reasons[i].state);
        if (!advice && (volumes->count || disks->count))
            advice = specific ? specific : reasons[i].advice;
    }
    return advice;
}

/* Returns the advice for a store that has fewer volumes than a write needs, or NULL. */
static const char *advice_for_few_members(const struct volume_summary *summary)
{
    if (summary->awaits_index)
        return NULL;
    if (summary->members)
        return ADD_VOLUME_ADVICE ", or lower --replicas (and --min-replicas, if you have set it)";
    return ADD_VOLUME_ADVICE ". If the store had volumes before, this is the wrong index: is --db "
                             "right? See larder-recovery(7)";
}

/* Returns the effect of having fewer than `min_replicas` volumes that accept every key. */
static enum health_effect effect_of_few_writable(const struct volume_summary *summary,
                                                 unsigned min_replicas)
{
    if (!summary->readable)
        return HEALTH_ALL;
    if (summary->writable + summary->partly_writable < min_replicas)
        return HEALTH_WRITES;
    return HEALTH_SOME_WRITES;
}

/* Reports whether enough volumes are writable, and which volumes or disks are not. */
static void report_availability(const struct volume_summary *summary, unsigned replicas,
                                unsigned min_replicas, struct health *health)
{
    phrase text = "";
    bool too_few = summary->writable < min_replicas;
    const char *step = append_reasons(summary, too_few, text);

    phrase advice = "";
    append(advice, "%s", step ? step : ADD_VOLUME_ADVICE);
    for (size_t i = 0; i < summary->place_count; i++)
        if (strlen(advice) + strlen(summary->places[i]) < sizeof advice) /* Never cut a path. */
            append(advice, "%s", summary->places[i]);

    if (summary->settling)
        health_add(health, HEALTH_WRITES, "Wait a moment",
                   "the master is still checking the volumes and claiming their disks");
    else if (summary->members < min_replicas)
        health_add_labeled(health,
                           CODE(summary->members ? PROBLEM_CODE_NONE : PROBLEM_CODE_NO_VOLUMES),
                           HEALTH_WRITES, advice_for_few_members(summary),
                           "a write needs %u volume%s, but the store has %zu", min_replicas,
                           min_replicas == 1 ? "" : "s", summary->members);
    else if (too_few)
        health_add_labeled(health, CODE(PROBLEM_CODE_VOLUMES_UNAVAILABLE),
                           effect_of_few_writable(summary, min_replicas), advice,
                           "%s, and a write needs %u available volume%s", text, min_replicas,
                           min_replicas == 1 ? "" : "s");
    else if (*text)
        health_add_labeled(health, CODE(PROBLEM_CODE_VOLUMES_UNAVAILABLE), HEALTH_WARNING, advice,
                           "%s", text);

    if (summary->members >= min_replicas && summary->members < replicas)
        health_add(health, HEALTH_WARNING, ADD_VOLUME_ADVICE ", or lower --replicas",
                   "--replicas %u requires %u volumes, and the store has only %zu", replicas,
                   replicas, summary->members);
}

#define REPAIR_ADVICE                                                                              \
    "The master is copying the missing replicas; 'larder repair --wait' waits for that"

static void report_warnings(const struct volume_summary *summary, struct health *health)
{
    if (summary->replaced.count)
        health_add(health, HEALTH_WARNING, REPAIR_ADVICE,
                   "%s %s replaced or rolled back, so the replicas there count as missing",
                   summary->replaced.names, summary->replaced.count == 1 ? "was" : "were");

    if (summary->too_small.count)
        health_add(health, HEALTH_WARNING,
                   "Free space or add a disk on that machine. Repair cannot use the reserve of a "
                   "disk (--reserve) for replicas",
                   "%s %s too full for the objects that need repair", summary->too_small.names,
                   summary->too_small.count == 1 ? "is" : "are");

    if (summary->no_xattrs.count)
        health_add(health, HEALTH_WARNING,
                   "Use a file system that supports them, such as ext4 or XFS",
                   "corruption is not detected on disks without extended attributes (%s)",
                   summary->no_xattrs.names);

    if (summary->quarantined)
        health_add(health, HEALTH_WARNING,
                   "The master replaces each one if an intact replica exists. Check the disk: it "
                   "may be failing. To clear this warning, delete the files in .larder/quarantine "
                   "on that disk once 'larder lost' prints nothing. A rebuild needs them to "
                   "remember a lost object",
                   "%" PRIu64 " corrupt %s quarantined (%s)", summary->quarantined,
                   summary->quarantined == 1 ? "replica was" : "replicas were",
                   summary->quarantines.names);
}

static void report_layout(struct volumes *volumes, struct health *health)
{
    size_t reported = 0;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count && reported < NAMES_MAX; i++) {
        const struct volume *volume = volumes->list[i];
        for (size_t j = 0; j < LAYOUT_WARNINGS && !volume->facts.removed; j++) {
            const struct layout_warning *warning = &volume->warnings[j];
            if (!*warning->text)
                continue;
            health_add(health, HEALTH_WARNING, warning->advice, "%s", warning->text);
            reported++;
        }
    }
}

void health_of_draining(const struct master *master, struct health *health)
{
    struct volumes *volumes = master->volumes;
    unsigned replicas = master->config->replicas;
    size_t draining = 0;
    size_t others = volumes_keeping(volumes);

    (void)pthread_rwlock_rdlock(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++)
        draining += volumes->list[i]->facts.draining && !volumes->list[i]->facts.removed;
    (void)pthread_rwlock_unlock(&volumes->lock);

    if (draining && others < replicas)
        health_add(health, HEALTH_WARNING,
                   ADD_VOLUME_ADVICE ", or cancel the drain with 'larder drain --stop VOLUME'",
                   "the drain cannot finish: --replicas %u requires %u other volumes, and the "
                   "store has %zu",
                   replicas, replicas, others);
    if (draining)
        health_of_lasting_codes(master, "the drain cannot finish", health);
}

static void check_volumes(struct master *master, struct health *health)
{
    struct volumes *volumes = master->volumes;
    unsigned replicas = master->config->replicas;
    struct volume_summary summary = {.settling = volumes_settling(volumes, replicas),
                                     .awaits_index = awaits_index(master),
                                     .is_takeover = index_is_takeover(master->index)};
    summarize_volumes(&summary, volumes);

    /* Until a quorum of the volumes has responded since startup (votes.c), the master writes to no
     * volume, not even a healthy one. The missing quorum is then the reason why no volume is
     * writable. Add that finding before the others, so that it leads the summary. */
    bool held =
        trust_voted(master) == TRUST_NO_QUORUM && summary.writable + summary.partly_writable == 0;
    if (held)
        check_trust(master, HEALTH_WRITES, health);

    /* The volumes that are held look read-only, but nothing is wrong with their disks. */
    if (held)
        summary.volumes[VOLUME_READ_ONLY] = (struct group){};
    report_availability(&summary, replicas, master->config->min_replicas, health);
    health_of_draining(master, health);
    for (size_t i = 0; i < summary.note_count; i++)
        health_add(health, HEALTH_WARNING, NULL, "%s", summary.notes[i]);
    report_warnings(&summary, health);
    report_layout(volumes, health);

    if (!held)
        check_trust(master, HEALTH_SOME_READS, health);
}

/* --- Replica counts and the complete summary --- */

/* Returns true if a volume or disk is down, and has not been given up. */
static bool any_is_down(struct volumes *volumes)
{
    bool down = false;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        if (volume->facts.removed)
            continue;
        down = down || volume->state == VOLUME_DOWN;
        for (size_t j = 0; j < volume->subvolume_count; j++)
            down = down || group_of(volume, &volume->subvolumes[j]) == VOLUME_DOWN;
    }
    return down;
}

/*
 * Returns the problem code for `short_of_replicas` keys that are readable but lack a file. It is
 * PROBLEM_CODE_NONE if a repair alone can restore the replicas, because bad replicas have been
 * reported, or because all missing replicas were lost on working disks ("doubtful").
 */
static enum problem_code code_of_shortage(const struct census_count *count,
                                          uint64_t short_of_replicas)
{
    if (count->reported > count->replicas[0] || count->doubtful >= short_of_replicas)
        return PROBLEM_CODE_NONE;
    return count->doubtful ? PROBLEM_CODE_REPLICAS_LOST : PROBLEM_CODE_REPLICAS_MISSING;
}

#define ACKNOWLEDGE_ADVICE                                                                         \
    ". If they are gone for good, list them with 'larder lost', and run 'larder lost "             \
    "--acknowledge KEY'"

/* A copy of a running store has an index and files from different moments. */
#define COPY_ADVICE                                                                                \
    "If the store was restored from a tar file or snapshot, run 'larder verify --repair "          \
    "--adopt'; see larder-recovery(7), 'Restore a copy of a running store'. Otherwise run "

/* Reports missing fragments. Any disk may have the one fragment that an object lacks, so the advice
 * never says to delete. */
static void report_fragments(const struct census_count *count, const char *what, unsigned wanted,
                             bool down, struct health *health)
{
    uint64_t none = count->replicas[0];
    if (none)
        health_add_labeled(
            health, CODE(count->doubtful ? PROBLEM_CODE_NONE : PROBLEM_CODE_OBJECTS_UNAVAILABLE),
            HEALTH_SOME_READS,
            down ? "Bring back the volumes or disks that are down. Until then, do "
                   "not erase, replace or give up any disk"
                 : COPY_ADVICE
                "'larder verify', then 'larder repair --wait'. If that does "
                "not help, keep these objects and every old disk, and run 'larder recover "
                "OLD_DIR'; see "
                "larder-recovery(7), 'Recover objects from an old disk'" ACKNOWLEDGE_ADVICE,
            "%" PRIu64 " of %" PRIu64
            " %s have no available replica, and too few fragments to be read",
            none, count->keys, what);

    if (count->coded_below)
        health_add_labeled(
            health, CODE(code_of_shortage(count, census_below(count, wanted) - none)),
            HEALTH_WARNING,
            "Do not erase or replace a disk that is still readable until 'larder repair --wait' "
            "has succeeded. Each fragment needs a volume of its own, so you may first have to "
            "replace a failed disk or add a volume. See also larder-recovery(7), "
            "'Before you erase an old disk'",
            "%" PRIu64 " of %" PRIu64 " %s lack a fragment%s", count->coded_below, count->keys,
            what, count->crowded ? ", or have too many in one zone" : "");
}

/*
 * Returns the advice for keys without any available replica. `down` is the result of any_is_down().
 * A "doubtful" key has a replica that was lost or corrupted on a working disk.
 */
static const char *advice_for_no_replica(const struct census_count *count, bool down)
{
    if (count->doubtful && down)
        return "Bring back the volumes or disks that are down. The replicas on the others may be "
               "missing, outdated or corrupt";
    if (count->doubtful)
        return "Their replicas are missing or corrupt. " COPY_ADVICE
               "'larder verify', then 'larder repair --wait'. If that does not help, the objects "
               "were lost with a disk or corrupted: mount the old disk, and run 'larder recover "
               "OLD_DIR'" ACKNOWLEDGE_ADVICE;
    if (down)
        return "Bring back the volumes or disks that are down: they hold the only replicas";
    return "Bring back the volumes or disks that had them. If those were given up or "
           "replaced, run 'larder recover OLD_DIR'; see "
           "larder-recovery(7), 'Recover objects from an old disk'" ACKNOWLEDGE_ADVICE;
}

static const char *advice_for_few_replicas(const struct census_count *count,
                                           uint64_t short_of_replicas)
{
    if (count->reported > count->replicas[0])
        return "Replicas were found to be missing or corrupt; 'larder verify' lists "
               "them. Run 'larder repair --wait' to replace them. If an object has no "
               "MD5 and its replicas differ, upload it again";
    if (count->doubtful >= short_of_replicas)
        return REPAIR_ADVICE;
    if (has_roster)
        return "The master restores them when enough disks are up; 'larder repair --wait' waits "
               "for that";
    return "If a volume or disk stays down for longer than --down-after, its "
           "replicas are recreated on volumes that do not have the object yet";
}

/*
 * Reports the unreadable and the under-replicated keys of one count. `what` names those keys in the
 * messages. `none` counts the keys without any replica, which `below` includes.
 */
static void report_replicas(const struct census_count *count, const char *what, unsigned wanted,
                            bool down, struct health *health)
{
    uint64_t below = census_below(count, wanted) - count->coded_below;
    uint64_t none = count->replicas[0];

    if (count->coded)
        report_fragments(count, what, wanted, down, health);
    else if (none)
        health_add_labeled(
            health, CODE(count->doubtful ? PROBLEM_CODE_NONE : PROBLEM_CODE_OBJECTS_UNAVAILABLE),
            HEALTH_SOME_READS, advice_for_no_replica(count, down),
            "%" PRIu64 " of %" PRIu64 " %s have no available replica", none, count->keys, what);

    if (below > none)
        health_add_labeled(health, CODE(code_of_shortage(count, below - none)), HEALTH_WARNING,
                           advice_for_few_replicas(count, below - none),
                           "%" PRIu64 " of %" PRIu64 " %s have fewer than %u available replicas",
                           below - none, count->keys, what, wanted);
}

/* The counts are used even if they cover only some of the keys, since a sample also reveals missing
 * replicas. */
void health_of_replicas(struct volumes *volumes, const struct census_report *census,
                        unsigned wanted, struct health *health)
{
    bool down = any_is_down(volumes);
    report_replicas(&census->count, "objects", wanted, down, health);
    /* The census counts unlinked objects among the internal keys if they are erasure-coded. */
    bool has_unlinked = census->internal.coded && census->count.unlinked;
    report_replicas(&census->internal,
                    has_unlinked ? "buckets, upload parts, old versions and unlinked objects"
                                 : "buckets, upload parts and old versions",
                    wanted, down, health);

    uint64_t lost = census->count.acknowledged;
    if (lost)
        health_add_labeled(health, CODE(PROBLEM_CODE_LOSS_ACKNOWLEDGED), HEALTH_WARNING,
                           "'larder lost' lists the losses",
                           "the loss of %" PRIu64 " object%s has been acknowledged", lost,
                           lost == 1 ? "" : "s");

    uint64_t confined = census_confined(census);
    if (confined && !machine_layout_get(volumes, wanted).spreads)
        confined = 0;
    if (confined && (census->count.coded || census->internal.coded))
        health_add(health, HEALTH_WARNING,
                   "Do not erase or replace a machine until 'larder repair --wait' has succeeded. "
                   "If a machine is full or has too few disks, add a disk there",
                   "%" PRIu64 " of %" PRIu64
                   " objects have too many fragments or all their replicas "
                   "on one machine or in one zone, and would be lost with it",
                   confined, census->count.keys + census->internal.keys);
    else if (confined)
        health_add(health, HEALTH_WARNING,
                   "Do not erase or replace that machine. If the other machines are full, free "
                   "space or add a disk there. Then run 'larder repair --wait'",
                   "%" PRIu64 " of %" PRIu64
                   " objects have all their replicas on one machine or in "
                   "one zone, and would be lost with it",
                   confined, census->count.keys + census->internal.keys);
}

/* The names are in the advice, because a health probe shows the finding to anyone. */
static void check_slips(const struct master *master, struct health *health)
{
    static const struct {
        const char *what, *remedy;
    } texts[SLIP_KINDS] = {
        [SLIP_MISTYPED] =
            {"a line of the credentials file grants nothing, because it seems to have "
             "a mistyped mark such as '#+iam'",
             "Correct the mark, or reword the comment, in the line of"},
        [SLIP_MISLEADING] = {"a line of the credentials file may cover more buckets than it seems "
                             "to",
                             "Write either prefixes or '#+iam policies=LIST' in the line of"}};

    for (enum account_slip kind = 0; kind < SLIP_KINDS; kind++) {
        SCOPED_BUF names = {}, advice = {};
        accounts_name_slips(master, kind, &names);
        if (!names.len)
            continue;

        buf_addf(&advice, "%s %s; see larder-access-keys(7)", texts[kind].remedy, names.data);
        health_add(health, HEALTH_WARNING, buf_text(&advice), "%s", texts[kind].what);
    }
}

static void check_accounts(const struct master *master, struct health *health)
{
    struct credentials *credentials = master->credentials;
    const char *why = credentials ? credentials_why_incomplete(credentials) : NULL;
    if (why)
        health_add_labeled(health, CODE(PROBLEM_CODE_NO_ACCESS_KEYS),
                           credentials_are_empty(credentials) ? HEALTH_ALL : HEALTH_WARNING, NULL,
                           "%s", why);

    check_slips(master, health);

    if (accounts_need_rotation(master))
        health_add(health, HEALTH_WARNING,
                   "Run 'larder join' on each machine that has the old secrets, as 'larder secrets "
                   "replace' has advised, and let that command finish. If you have replaced the "
                   "cluster secret by hand, run 'larder key rotate-all ~/new-keys'",
                   "the cluster secret was replaced after a leak, and the old secret keys still "
                   "work");

    unsigned percent = accounts_percent_full(master);
    if (percent >= ACCOUNTS_CROWDED_PERCENT)
        health_add(
            health, HEALTH_WARNING,
            "Remove unused access keys and policies, or let users share a policy; see "
            "larder-security(7), 'Limits'",
            "the access keys and policies take %u%% of the space that the store has for them",
            percent);

    if (accounts_have_oversized_file(master))
        health_add(health, HEALTH_WARNING,
                   "Shorten the file that the log of 'larder server' names on that machine",
                   "a machine's credentials file has more access keys than the store can hold, so "
                   "its additions apply only there");
    else if (accounts_have_unstored_edits(master))
        health_add(health, HEALTH_WARNING, "Find the cause in the log of 'larder server'",
                   "the edits of this machine's credentials file have not been stored, so they "
                   "apply only here");
}

static void check_reloads(const struct master *master, struct health *health)
{
    static const char advice[] = "Find the cause in the master's log, and correct the file";
    if (atomic_load(&master->credentials_reload_failed))
        health_add(
            health, HEALTH_WARNING, advice,
            "the credentials file could not be reloaded, so the old access keys still apply");
    if (http_tls_reload_failed())
        health_add(health, HEALTH_WARNING, advice,
                   "the TLS files could not be reloaded, so the old certificates are still in use");
}

#define CLOCK_ADVICE                                                                               \
    "If that clock is wrong, correct it. If it is right, run 'larder confirm-clock' on this "      \
    "master's machine"

static void check_clock(const struct master *master, struct health *health)
{
    char system[ISO_TIME_TEXT], other[ISO_TIME_TEXT];
    struct clock_reading now = clock_read(master);
    enum clock_state state = clock_state(master);
    if (state == CLOCK_AGREES)
        return;

    (void)iso_time_text(now.system_ms, system);
    if (state == CLOCK_UNSET)
        health_add(health, HEALTH_WARNING, "Set the clock",
                   "the master's clock shows %s, so objects that are written now will not expire, "
                   "and buckets with a default retention refuse writes",
                   system);
    else if (state == CLOCK_BEHIND)
        health_add(health, HEALTH_WARNING, CLOCK_ADVICE,
                   "the master's clock shows %s, but the store has already reached %s. New objects "
                   "get that later time, the expiry of objects and locks is paused, and buckets "
                   "with a default retention may refuse writes",
                   system, iso_time_text(now.trusted_ms, other));
    else if (state == CLOCK_AHEAD)
        health_add(health, HEALTH_WARNING, CLOCK_ADVICE,
                   "the master's clock shows %s, so it has jumped ahead or the store was stopped "
                   "for long. Objects and locks expire as if it were %s",
                   system, iso_time_text(now.trusted_ms, other));
    else
        health_add(health, HEALTH_WARNING, "Correct the clocks",
                   "the master's clock shows %s, but the volume servers' clocks are over an hour "
                   "behind. Objects and locks expire as if it were %s",
                   system, iso_time_text(clock_earliest_ms(master), other));
}

static void check_founding(const struct master *master, struct health *health)
{
    if (master->config->founding)
        health_add(
            health, HEALTH_WRITES,
            "Start all machines in --machines. If this lasts, see the log of 'larder server'",
            "the new store is waiting for three machines to form a cluster");
}

void health_of_master(struct master *master, struct health *health)
{
    struct shard_view view;
    bool sharded = shards_view(master->shards, &view);
    health->count = 0;

    check_founding(master, health);
    check_restored(master, health);
    check_cluster(master, health);
    if (sharded)
        check_shard(master, &view, health);
    check_index(master, health);
    health_of_sickness(master, health);
    /* A shard that has sent away all its keys only redirects clients, so it needs no volumes. */
    if (!sharded || !view.emptied)
        check_volumes(master, health);
    else
        check_trust(master, HEALTH_SOME_READS, health);

    health_of_erasure(master, health);
    check_standby(master->cluster, health);
    check_accounts(master, health);
    check_reloads(master, health);
    health_of_certificates(master, health);
    health_of_issuer(master, health);
    health_of_encryption(master, health);
    check_clock(master, health);
    health_of_webhooks(master, &view, health);
}

/* Reports the store as unready while the unready file exists. `larder server` deletes that file, so
 * a health check that passes means that clients can begin. It waits for health_of_master() before
 * it creates the buckets, so that function must not include this check. */
static void check_provisions(const struct master *master, struct health *health)
{
    const char *path = master->config->unready_file;
    if (path && access(path, F_OK) == 0)
        health_add_labeled(
            health, CODE(PROBLEM_CODE_NOT_PROVISIONED), HEALTH_WRITES,
            "Wait. If this lasts, see the log of 'larder server'",
            "'larder server' has yet to confirm its root access key and its buckets");
}

void health_assess(struct master *master, struct health *health)
{
    struct census_report census;
    struct shard_view view;
    char why[SHARDS_WHY];

    census_get_report(master->census, &census);
    health_of_master(master, health);
    check_provisions(master, health);

    if (shards_view(master->shards, &view) && view.unavailable)
        health_add(health, view.unavailable < view.count ? HEALTH_SOME_KEYS : HEALTH_ALL, NULL,
                   "%s", shards_why(master->shards, view.first_unavailable, why));
    health_of_replicas(master->volumes, &census, master->config->replicas, health);
    health_of_wake_hours(master, health);
}

const char *health_explain(struct master *master, enum status st, char text[HEALTH_TEXT])
{
    struct health health;
    if (status_http(st) < 500)
        return NULL;

    health_of_master(master, &health);
    if (health_effect(&health) < HEALTH_SOME_WRITES)
        return NULL;

    const char *advice = health.list[0].advice;
    health_summary(&health, text);
    size_t len = strlen(text);
    if (*advice)
        (void)snprintf(text + len, HEALTH_TEXT - len, ". %s", advice);
    return text;
}
