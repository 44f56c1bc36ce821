/* Puts the causes that outage.c has found into words; see outage_text.h. */
#include "tools/larder/diagnosis/outage_text.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "tools/larder/api/report.h"
#include "tools/larder/diagnosis/outage.h"
#include "tools/larder/terminal/output.h"

enum { NAMES_MAX = 3, DAY_SECONDS = 24 * 60 * 60 };

struct writer {
    struct outage outage;
    time_t now;
    bool supervised; /* `larder server` runs the store, which changes names and advice. */
};

/* --- Names and times --- */

static void add_machine(struct buf *out, const struct writer *writer, const struct cause *cause)
{
    outage_add_machine(out, writer->outage.volumes, cause->address);
}

/* Appends the directory as the operator has given it, and its machine. */
static void add_directory(struct buf *out, const struct writer *writer, const struct cause *cause)
{
    const char *dir = cause->volume->dir, *last = strrchr(dir, '/');
    bool is_part = cause->disk && *cause->disk->name;

    if (!*dir)
        buf_addf(out, "volume %s", volume_shown_name(cause->volume->name, cause->volume->address));
    else if (writer->supervised && !is_part && last && last > dir && strcmp(last, "/volume") == 0)
        buf_add(out, dir, (size_t)(last - dir));
    else
        buf_adds(out, dir);
    if (is_part)
        buf_addf(out, "/%s", cause->disk->name);

    buf_adds(out, " on ");
    add_machine(out, writer, cause);
}

static void add_master(struct buf *out, const struct writer *writer, const struct cause *cause)
{
    if (!*cause->address) {
        buf_adds(out, "the master");
        return;
    }
    buf_adds(out, "the master on ");
    if (writer->supervised)
        add_machine(out, writer, cause);
    else /* One machine may run several masters. */
        buf_adds(out, cause->address);
}

/* Lists the causes of one kind as "a, b and c". */
static void add_list(struct buf *out, const struct writer *writer, enum cause_kind kind,
                     void (*add)(struct buf *, const struct writer *, const struct cause *))
{
    size_t count = outage_count(&writer->outage, kind);
    size_t named = count > NAMES_MAX ? NAMES_MAX - 1 : count;
    for (size_t i = 0; i < named; i++) {
        if (i)
            buf_adds(out, i + 1 == count ? " and " : ", ");
        add(out, writer, outage_get(&writer->outage, kind, i));
    }
    if (named < count)
        buf_addf(out, " and %zu more", count - named);
}

/* Lowers `*shortest`, which is -1 at first, to the downtime of this volume or disk. */
static void note_downtime(int64_t *shortest, const struct volume_condition *now)
{
    if (now->has_downtime && (*shortest < 0 || (int64_t)now->down_seconds < *shortest))
        *shortest = (int64_t)now->down_seconds;
}

/* Appends the time since which all causes of this kind have been down. It adds "or earlier" if the
 * master has started during the outage, and so does not know when that began. */
static void add_since(struct buf *out, const struct writer *writer, enum cause_kind kind)
{
    const struct cause *cause;
    int64_t seconds = -1;
    bool is_exact = false;

    for (size_t i = 0; (cause = outage_get(&writer->outage, kind, i)); i++) {
        note_downtime(&seconds, cause->disk ? &cause->disk->now : &cause->volume->now);
        if (!cause->disk && !volume_offline(cause->volume->now.state))
            for (size_t n = 0; n < cause->volume->disk_count; n++)
                note_downtime(&seconds, &cause->volume->disks[n].now);

        /* The master knows a volume's host only if that volume has responded since its start. */
        is_exact = is_exact || *cause->volume->host;
    }

    time_t then = writer->now - (time_t)seconds;
    struct tm local;
    char text[64];
    if (seconds < 0 || !localtime_r(&then, &local))
        return;

    size_t len = seconds < DAY_SECONDS / 2
                     ? strftime(text, sizeof text, "%H:%M %Z", &local)
                     : strftime(text, sizeof text, "%Y-%m-%d %H:%M %Z", &local);
    if (len)
        buf_addf(out, " since %s%s", text, is_exact ? "" : " or earlier");
}

/* --- The causes, each with its next step --- */

static void tell_no_index(struct outage_text_item *item, const struct writer *writer)
{
    const struct status_cluster *cluster = &writer->outage.status->cluster;
    const char *leader = cluster->leader;
    buf_adds(&item->problem, "this master has not received the store's index yet");
    if (*leader)
        buf_addf(&item->advice, "Wait until it has fetched the index, or use the leader, %s",
                 leader);
    else
        buf_adds(&item->advice,
                 "Start a machine that has the index, such as the first one. If every index is "
                 "lost, run 'larder rebuild --take-over' on one machine; see larder-recovery(7)");
}

static void add_machines_down(struct buf *out, const struct writer *writer)
{
    add_list(out, writer, CAUSE_MACHINE_DOWN, add_machine);
    buf_adds(out, outage_count(&writer->outage, CAUSE_MACHINE_DOWN) > 1 ? " have been down"
                                                                        : " has been down");
    add_since(out, writer, CAUSE_MACHINE_DOWN);
}

/* A server keeps a failed disk open if it cannot run without that disk. */
#define IF_BUSY "If a disk is too busy to unmount, stop larder on that machine first"

/* The texts for each kind of disk failure. Index 0 is for one disk, and index 1 for several. */
static const struct {
    const char *state[2], *step[2];
    const char *master; /* What the machine's master suffers too. */
} disk_texts[CAUSE_KINDS] = {
    [CAUSE_DISK_DOWN] = {{"has been down", "have been down"},
                         {"Mount it, and larder uses it again, or see 'Replace a disk' in "
                          "larder-disks(7). " IF_BUSY,
                          "Mount them, and larder uses them again, or see 'Replace a disk' in "
                          "larder-disks(7). " IF_BUSY},
                         "is down too"},
    [CAUSE_DISK_STALLED] =
        {{"hangs", "hang"},
         {"Check the disk and the kernel log there. larder uses it again when it responds",
          "Check the disks and the kernel logs. larder uses them again when they respond"},
         "is down too"},
    [CAUSE_DISK_READ_ONLY] = {{"is read-only", "are read-only"},
                              {"Stop its server, check and remount it, and start the server, or "
                               "see 'Replace a disk' in larder-disks(7)",
                               "Stop their servers, check and remount them, and start the servers, "
                               "or see 'Replace a disk' in larder-disks(7)"},
                              NULL},
    [CAUSE_DISK_FULL] = {{"is full", "are full"},
                         {"Free up space on it, or see 'Add a disk' in larder-disks(7)",
                          "Free up space on them, or see 'Add a disk' in larder-disks(7)"},
                         "has no space for its index"},
};

static void tell_disks(struct outage_text_item *item, const struct writer *writer,
                       enum cause_kind kind)
{
    const struct cause *cause, *with_master = NULL;
    size_t count = 0;
    bool several_masters = false;
    for (; (cause = outage_get(&writer->outage, kind, count)); count++) {
        if (!cause->affects_master)
            continue;
        if (with_master && strcmp(cause->volume->host, with_master->volume->host) != 0)
            several_masters = true;
        with_master = cause;
    }

    bool several = count > 1;
    buf_adds(&item->problem, several ? "the disks of " : "the disk of ");
    add_list(&item->problem, writer, kind, add_directory);
    buf_addf(&item->problem, " %s", disk_texts[kind].state[several]);
    if (kind == CAUSE_DISK_DOWN)
        add_since(&item->problem, writer, kind);

    if (with_master) {
        buf_adds(&item->problem, ", and ");
        if (several_masters)
            buf_adds(&item->problem, "more than one master");
        else
            add_master(&item->problem, writer, with_master);
        buf_addf(&item->problem, " %s", disk_texts[kind].master);
    }

    buf_adds(&item->advice, disk_texts[kind].step[several]);
    /* Warn against discarding the disks. Their fragments still count as available, so the text may
     * call the data safe although it depends on them. */
    if (several && kind == CAUSE_DISK_READ_ONLY && report_is_coded(writer->outage.status))
        buf_adds(&item->advice,
                 ". Keep the old disks until you have run 'larder recover DIR', because "
                 "coded objects may need them");
    if (writer->supervised && !*outage_get(&writer->outage, kind, 0)->volume->dir)
        buf_adds(&item->advice, ". The log of 'larder server' there names the directory");
}

/* Returns true if missing disks explain the loss of the quorum. A machine's member of etcd stops
 * when its first disk fails, so two missing disks are enough. */
static bool blames_disks(const struct outage *outage)
{
    return outage_count(outage, CAUSE_NO_QUORUM) && !outage_count(outage, CAUSE_MACHINE_DOWN) &&
           outage_count(outage, CAUSE_DISK_DOWN) > 1;
}

/*
 * Returns whether a volume is foreign without a reported reason, which suggests a disk that is
 * wiped or not mounted.
 */
static bool has_emptied_volume(const struct outage *outage)
{
    for (size_t i = 0; i < outage->volumes->count; i++)
        if (outage->volumes->items[i].now.state == VOLUME_FOREIGN &&
            !*outage->volumes->items[i].why)
            return true;
    return false;
}

/* Describes a lost quorum. The advice also mentions the network, because a machine cannot tell
 * whether it is cut off or its peers are down. */
static void tell_no_quorum(struct outage_text_item *item, const struct writer *writer)
{
    const struct cause *cause = outage_get(&writer->outage, CAUSE_NO_QUORUM, 0);
    size_t down = outage_count(&writer->outage, CAUSE_MACHINE_DOWN);
    if (writer->supervised && blames_disks(&writer->outage)) {
        tell_disks(item, writer, CAUSE_DISK_DOWN);
        buf_adds(&item->problem, ", and ");
        add_machine(&item->problem, writer, cause);
        buf_adds(&item->problem, " has no quorum");
        return;
    }

    if (down) {
        add_machines_down(&item->problem, writer);
        buf_adds(&item->problem, down > 1 ? ", so " : ", and ");
        add_machine(&item->problem, writer, cause);
        buf_adds(&item->problem, " has no quorum");
    } else {
        buf_adds(&item->problem, cause->problem->problem);
    }

    if (!writer->supervised) {
        buf_adds(&item->advice, cause->problem->advice);
    } else if (down) {
        buf_adds(&item->advice, "Start ");
        add_list(&item->advice, writer, CAUSE_MACHINE_DOWN, add_machine);
        buf_adds(&item->advice,
                 ", or check the network. Only if two are lost for good or wiped, run "
                 "'larder take-over' on a machine that is left; see larder-failover(7)");
    } else if (has_emptied_volume(&writer->outage)) {
        buf_adds(&item->advice,
                 "Mount the disks of the foreign volumes. Only if two machines are wiped, run "
                 "'larder take-over' on a machine that is left; see larder-failover(7)");
    } else {
        buf_adds(&item->advice, "See the log of 'larder server' on each machine (as a service: "
                                "'journalctl -u larder-server'), and check that "
                                "they can reach the two ports below the master's");
    }
}

static void tell_machine_down(struct outage_text_item *item, const struct writer *writer)
{
    add_machines_down(&item->problem, writer);
    if (writer->outage.status->takeover)
        buf_adds(&item->advice, "Until the takeover is finished, start no machine that was "
                                "restored from a snapshot. Otherwise, start ");
    else
        buf_adds(&item->advice, "Start ");
    add_list(&item->advice, writer, CAUSE_MACHINE_DOWN, add_machine);

    /* Give other advice for a restored index, because no machine can be replaced until that index
     * has been reconciled. */
    if (writer->outage.status->takeover && writer->supervised)
        buf_adds(&item->advice, ", or run 'larder take-over' on the master's machine to continue "
                                "without those disks");
    else if (writer->outage.status->restored)
        buf_adds(&item->advice, ", or run 'larder verify --repair --without MACHINE,...' to "
                                "continue without those disks");
    else if (writer->supervised)
        buf_adds(&item->advice, ", or see 'Replace a machine' in larder-disks(7) (without systemd: "
                                "'The jobs' in larder-by-hand(7))");
    else
        buf_adds(&item->advice, ", or see 'Replace a machine' in larder-disks(7)");

    /* A reconciled sole master without two of its machines has usually just taken over. */
    const struct store_status *status = writer->outage.status;
    bool is_reconciled_sole_master =
        writer->supervised && !status->has_cluster && !status->restored;
    if (is_reconciled_sole_master && outage_count(&writer->outage, CAUSE_MACHINE_DOWN) > 1)
        buf_adds(&item->advice,
                 ". To do without them for good, see 'Give up a dead machine' there");
}

static void tell_server_down(struct outage_text_item *item, const struct writer *writer)
{
    bool several = outage_count(&writer->outage, CAUSE_SERVER_DOWN) > 1;
    buf_adds(&item->problem, several ? "the servers of " : "the server of ");
    add_list(&item->problem, writer, CAUSE_SERVER_DOWN, add_directory);
    buf_adds(&item->problem, several ? " have been down" : " has been down");
    add_since(&item->problem, writer, CAUSE_SERVER_DOWN);
    buf_addf(&item->advice, "Start the volume server%s, or see 'Disk states' in larder-disks(7)",
             several ? "s" : "");
}

static void tell_server_frozen(struct outage_text_item *item, const struct writer *writer)
{
    bool several = outage_count(&writer->outage, CAUSE_SERVER_FROZEN) > 1;
    buf_adds(&item->problem, several ? "the volume servers of " : "the volume server of ");
    add_list(&item->problem, writer, CAUSE_SERVER_FROZEN, add_directory);
    buf_adds(&item->problem, several ? " have not responded" : " has not responded");
    add_since(&item->problem, writer, CAUSE_SERVER_FROZEN);
    buf_adds(&item->advice,
             several ? "Check whether their processes are stopped or stuck, or their machines are "
                       "overloaded, and restart them if necessary"
                     : "Check whether its process is stopped or stuck, or its machine is "
                       "overloaded, and restart it if necessary");
}

static void tell_sick_master(struct outage_text_item *item, const struct writer *writer,
                             const struct cause *cause)
{
    add_master(&item->problem, writer, cause);
    buf_addf(&item->problem, " is sick: %s", cause->problem->cause);
    buf_adds(&item->advice, cause->problem->advice);
}

static void tell_full_index(struct outage_text_item *item, const struct writer *writer,
                            const struct cause *cause)
{
    buf_adds(&item->problem, "the index disk of ");
    add_master(&item->problem, writer, cause);
    buf_adds(&item->problem, " is full");
    buf_adds(&item->advice, "Free up space on that disk");
}

/* Adds one item for all causes of this kind. Sick masters and full index disks get one item per
 * master instead. */
static void tell(struct outage_text *outage_text, const struct writer *writer, enum cause_kind kind)
{
    const struct cause *cause = outage_get(&writer->outage, kind, 0);
    if (!cause)
        return;

    /* These causes are part of the item about the lost quorum. */
    if (kind == CAUSE_MACHINE_DOWN && outage_count(&writer->outage, CAUSE_NO_QUORUM))
        return;
    if (kind == CAUSE_DISK_DOWN && writer->supervised && blames_disks(&writer->outage))
        return;

    if (kind == CAUSE_MASTER_SICK || kind == CAUSE_INDEX_FULL) {
        for (size_t i = 0; (cause = outage_get(&writer->outage, kind, i)); i++) {
            struct outage_text_item *item = &outage_text->others[outage_text->other_count++];
            if (kind == CAUSE_MASTER_SICK)
                tell_sick_master(item, writer, cause);
            else
                tell_full_index(item, writer, cause);
        }
        return;
    }

    struct outage_text_item *item = &outage_text->others[outage_text->other_count++];
    if (kind == CAUSE_NO_INDEX)
        tell_no_index(item, writer);
    else if (kind == CAUSE_NO_QUORUM)
        tell_no_quorum(item, writer);
    else if (kind == CAUSE_MACHINE_DOWN)
        tell_machine_down(item, writer);
    else if (kind == CAUSE_SERVER_DOWN)
        tell_server_down(item, writer);
    else if (kind == CAUSE_SERVER_FROZEN)
        tell_server_frozen(item, writer);
    else
        tell_disks(item, writer, kind);
}

/* --- The consequences --- */

/* DATA_UNAVAILABLE means that some objects cannot be read. DATA_FRAGILE means that all can, but
 * that one more failure could lose some. */
enum data_state { DATA_UNKNOWN, DATA_UNAVAILABLE, DATA_FRAGILE, DATA_SAFE };

/* Returns how safe the data is. As in the console's heading, it is safe only if it would survive
 * the loss of a disk. */
static enum data_state assess_data(const struct store_status *status)
{
    const struct status_survives *survives = &status->survives;
    const struct status_problems *problems = &status->problems;
    if (problems_find(&status->problems, PROBLEM_CODE_OBJECTS_UNAVAILABLE))
        return DATA_UNAVAILABLE;

    for (size_t i = 0; i < problems->count; i++) {
        enum health_effect refuses = problems->list[i].refuses;
        if (refuses != HEALTH_WARNING && refuses != HEALTH_WRITES && refuses != HEALTH_SOME_WRITES)
            return DATA_UNKNOWN;
    }

    if (!survives->known || !status->census.whole || status->partial || status->restored)
        return DATA_UNKNOWN;

    /* `disks` is -1 if it is not known, in which case the number of volumes decides. */
    bool has_spare = survives->volumes > 0 && survives->disks != 0;
    return has_spare ? DATA_SAFE : DATA_FRAGILE;
}

static void add_data(struct buf *out, const struct store_status *status, enum data_state state)
{
    const struct status_census *census = &status->census;
    uint64_t none = status_copies(census, 0);
    bool is_coded = report_is_coded(status);

    if (state == DATA_SAFE)
        buf_adds(out, "Your data is safe");
    else if (is_coded && state == DATA_FRAGILE)
        buf_adds(out, "Every object can still be read");
    else if (is_coded && state == DATA_UNKNOWN)
        buf_adds(out, "It is not known whether every object can be read");
    else if (is_coded)
        buf_adds(out, "Some objects have too few available replicas or fragments to be read");
    else if (state == DATA_FRAGILE)
        buf_adds(out, "Every object still has a replica");
    else if (state == DATA_UNKNOWN)
        buf_adds(out, "It is not known whether every object has a replica");
    else if (none > 0)
        progress_counts(out,
                        none == 1 ? "# of # objects has no available replica"
                                  : "# of # objects have no available replica",
                        (uint64_t[]){none, census->counted});
    else
        buf_adds(out, "Some buckets, upload parts or old versions have no available replica");
}

/* Returns the worst problem. An outage has at least one. */
static const struct status_problem *worst_problem(const struct outage *outage)
{
    return &outage->status->problems.list[0];
}

/* Says which requests are refused. In a cluster, a sick master reports only its own refusals. */
static void add_service(struct buf *out, const struct outage *outage)
{
    const struct status_problem *worst = worst_problem(outage);
    bool is_about_master =
        *worst->cause || problems_find(&outage->status->problems, PROBLEM_CODE_INDEX_MISSING);
    bool is_local = outage->status->has_cluster && is_about_master && outage_is_own(outage, worst);
    if (worst->refuses == HEALTH_WARNING)
        buf_adds(out, "the store is serving");
    else
        buf_addf(out, "%s refuses %s", is_local ? "this master" : "the store",
                 report_refused(worst));
}

/* Returns how many machines the store cannot do without, and names them. */
static size_t list_critical(struct buf *out, const struct outage *outage)
{
    const struct status_availability *availability = &outage->status->availability;
    size_t count = 0;
    for (size_t i = 0; i < availability->machine_count; i++) {
        if (!availability->machines[i].critical)
            continue;
        if (count)
            buf_adds(out, " or ");
        count++;
        outage_add_machine(out, outage->volumes, availability->machines[i].address);
    }
    return count;
}

/* Ends the sentence about the store's service, and says what a further failure would do. */
static void add_margin(struct buf *out, const struct outage *outage, enum data_state state)
{
    SCOPED_BUF names = {};
    bool serves = worst_problem(outage)->refuses == HEALTH_WARNING;
    size_t critical = serves ? list_critical(&names, outage) : 0;

    if (critical > 1 && outage_count(outage, CAUSE_MACHINE_DOWN))
        buf_adds(out, ", but it cannot lose another machine");
    else if (critical)
        buf_addf(out, ", but it stops if %s fails", buf_text(&names));
    buf_addc(out, '.');

    bool is_coded = report_is_coded(outage->status);
    if (state == DATA_UNAVAILABLE && is_coded)
        buf_adds(out, " Do not erase, replace or give up any disk: those objects need them.");
    else if (state == DATA_UNKNOWN && is_coded)
        buf_adds(out, " Erase no disk until that is known.");
    else if (state == DATA_FRAGILE && is_coded)
        buf_adds(out, " A further disk failure could lose data, and so could replacing a disk that "
                      "is still readable.");
    else if (state == DATA_UNAVAILABLE)
        buf_adds(out, " Do not erase or give up the disks that are down: they hold the only "
                      "replicas.");
    else if (state == DATA_FRAGILE)
        buf_adds(out, " A further disk failure could lose data.");
    else if (state == DATA_SAFE && !critical) /* That failure may still stop the store. */
        buf_adds(out, " No data is lost if a disk fails now.");
}

/* Says how many objects lack replicas, unless a disk is down, which makes that obvious. */
static void add_shortage(struct buf *out, const struct outage *outage)
{
    const struct status_census *census = &outage->status->census;
    uint64_t below = census->below;
    if (!below || !problems_find(&outage->status->problems, PROBLEM_CODE_REPLICAS_MISSING))
        return;

    bool is_obvious =
        outage_count(outage, CAUSE_MACHINE_DOWN) || outage_count(outage, CAUSE_SERVER_DOWN) ||
        outage_count(outage, CAUSE_SERVER_FROZEN) || outage_count(outage, CAUSE_DISK_DOWN);

    /* The causes among the volumes come first, so the first cause shows whether there are any. */
    if (is_obvious || !outage->causes[0].volume)
        return;

    const char *text = " # of # objects have fewer than # available replicas.";
    if (census->coded_below)
        text = " Replicas or fragments are missing for # of # objects.";
    else if (below == 1)
        text = " # of # objects has fewer than # available replicas.";
    progress_counts(out, text, (uint64_t[]){below, census->counted, census->wanted});
}

static void add_consequences(struct buf *out, const struct outage *outage)
{
    if (outage_count(outage, CAUSE_NO_INDEX)) {
        buf_adds(out, "It refuses reads and writes, and leaves the objects on the disks alone.");
    } else if (outage_count(outage, CAUSE_NO_QUORUM)) {
        /* With --stale-reads, it still serves reads. */
        buf_addf(out,
                 "Until the quorum is back, this master refuses %s, and cannot tell the "
                 "state of your data.",
                 worst_problem(outage)->refuses == HEALTH_WRITES ? "writes" : "requests");
    } else {
        enum data_state state = assess_data(outage->status);
        add_data(out, outage->status, state);

        bool refuses = worst_problem(outage)->refuses != HEALTH_WARNING;
        if (state == DATA_UNKNOWN)
            buf_adds(out, "; ");
        else
            buf_adds(out, refuses && state != DATA_UNAVAILABLE ? ", but " : ", and ");

        add_service(out, outage);
        add_margin(out, outage, state);
        add_shortage(out, outage);
    }
}

/* --- The text --- */

const char *outage_text_advice(const struct store_status *status,
                               const struct status_problem *problem)
{
    if (status->survives.supervised && !report_is_coded(status) &&
        (problem->code == PROBLEM_CODE_REPLICAS_MISSING ||
         problem->code == PROBLEM_CODE_REPLICAS_LOST))
        return "The master restores them when enough disks are up; 'larder repair --wait' waits "
               "for that";
    return problem->advice;
}

static void add_independent_problems(struct outage_text *outage_text, const struct outage *outage)
{
    const struct status_problems *problems = &outage->status->problems;
    for (size_t i = 0; i < problems->count; i++) {
        const struct status_problem *problem = &problems->list[i];
        if (outage_explains(outage, problem))
            continue;

        struct outage_text_item *item = &outage_text->others[outage_text->other_count++];
        buf_adds(&item->problem, problem->problem);
        /* Omit the advice for unavailable volumes, because it may concern volumes that the text
         * has already covered. */
        if (problem->code != PROBLEM_CODE_VOLUMES_UNAVAILABLE)
            buf_adds(&item->advice, outage_text_advice(outage->status, problem));
    }
}

/* Turns the first item into the text's cause and step. */
static void promote_first(struct outage_text *outage_text, const struct outage *outage)
{
    outage_text->cause = outage_text->others[0].problem;
    outage_text->step = outage_text->others[0].advice;
    outage_text->other_count--;
    memmove(outage_text->others, outage_text->others + 1,
            outage_text->other_count * sizeof *outage_text->others);
    outage_text->others[outage_text->other_count] = (struct outage_text_item){};

    bool starts_with_name =
        outage_count(outage, CAUSE_MACHINE_DOWN) && !outage_count(outage, CAUSE_NO_INDEX);
    if (outage_text->cause.len && !starts_with_name)
        outage_text->cause.data[0] = (char)toupper((unsigned char)outage_text->cause.data[0]);
    buf_addc(&outage_text->cause, '.');
    buf_addc(&outage_text->step, '.');
}

bool outage_text_compose(struct outage_text *outage_text, const struct store_status *status,
                         const struct volume_list *volumes, time_t now)
{
    struct writer writer = {.now = now, .supervised = status->survives.supervised};
    *outage_text = (struct outage_text){};

    bool is_found = outage_find(&writer.outage, status, volumes);
    if (is_found) {
        outage_text->others =
            xcalloc(CAUSE_KINDS + status->problems.count, sizeof *outage_text->others);
        for (enum cause_kind kind = 0; kind < CAUSE_KINDS; kind++)
            tell(outage_text, &writer, kind);
        promote_first(outage_text, &writer.outage);
        outage_text->cause_count = outage_text->other_count;
        add_consequences(&outage_text->consequences, &writer.outage);
        add_independent_problems(outage_text, &writer.outage);
        outage_text->needs_availability = !outage_explains_availability(&writer.outage);
    }

    outage_free(&writer.outage);
    return is_found;
}

bool outage_text_replace_advice(struct buf *out, const struct store_status *status,
                                const struct volume_list *volumes,
                                const struct status_problem *problem, time_t now)
{
    /* Without a quorum, or during a takeover, the master's advice is about more than the cause. */
    if (problem->code != PROBLEM_CODE_VOLUMES_UNAVAILABLE || status->takeover ||
        problems_find(&status->problems, PROBLEM_CODE_NO_QUORUM))
        return false;

    /* Only the master knows the commands for servers that the operator runs by hand. */
    struct outage outage;
    bool is_explained = outage_find(&outage, status, volumes) && outage_explains(&outage, problem);
    bool is_specific = status->survives.supervised || outage_count(&outage, CAUSE_SERVER_FROZEN);
    outage_free(&outage);
    if (!is_explained || !is_specific)
        return false;

    struct outage_text text;
    (void)outage_text_compose(&text, status, volumes, now);
    buf_addf(out, "%s %s", buf_text(&text.cause), buf_text(&text.step));
    for (size_t i = 0; i < text.cause_count; i++)
        buf_addf(out, " Also, %s. %s.", buf_text(&text.others[i].problem),
                 buf_text(&text.others[i].advice));
    outage_text_free(&text);
    return true;
}

void outage_text_free(struct outage_text *outage_text)
{
    buf_free(&outage_text->cause);
    buf_free(&outage_text->consequences);
    buf_free(&outage_text->step);
    for (size_t i = 0; i < outage_text->other_count; i++) {
        buf_free(&outage_text->others[i].problem);
        buf_free(&outage_text->others[i].advice);
    }
    free(outage_text->others);
}
