/* Prints the parts of `larder status` that both layouts have; see sections.h. */
#include "tools/larder/status/sections.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/format/network/address.h"
#include "common/protocol/reports/store_status.h"
#include "tools/larder/api/offsite_reports.h"
#include "tools/larder/api/report.h"
#include "tools/larder/diagnosis/outage_text.h"
#include "tools/larder/status/leader.h"
#include "tools/larder/terminal/output.h"

/* Returns the length of the word or 'quoted command' at `text`, with the spaces before it. */
static int word_length(const char *text)
{
    const char *word = text + strspn(text, " ");
    const char *quote = *word == '\'' ? strchr(word + 1, '\'') : NULL;
    return (int)(strchrnul(quote ? quote : word, ' ') - text);
}

void section_line(unsigned columns, const char *format, ...)
{
    char *line;
    va_list args;
    va_start(args, format);
    if (vasprintf(&line, format, args) < 0)
        out_of_memory();
    va_end(args);

    const char *text = line;
    int indent = *text == ' ' ? (int)strspn(text, " ") : 2, column = 0;
    while (*text) {
        int len = word_length(text);
        if (columns && column && column + len > (int)columns) {
            text += strspn(text, " ");
            len = word_length(text);
            column = indent;
            say("\n%*s", indent, "");
        }
        say("%.*s", len, text);
        column += len;
        text += len;
    }

    say("\n");
    free(line);
}

void section_remark(unsigned columns, const char *prefix, struct buf *text)
{
    if (text->len)
        section_line(columns, "%s%s", prefix, buf_text(text));
    buf_free(text);
}

/* --- The health summary --- */

/* Prints which failures the store survives, or its availability, if the master reports that. */
static void print_statement(const struct status_statement *statement, const char *name,
                            unsigned columns, bool verbose)
{
    size_t count = verbose ? statement->notes.count : status_count_notes(statement);
    if (*statement->text)
        section_line(columns, "%s: %s", name, statement->text);
    for (size_t i = 0; i < count; i++)
        section_line(columns, "  %s", statement->notes.list[i]);
}

static void print_offsite(const struct store_status *status, unsigned columns)
{
    const struct offsite_copies *copies = &status->offsite;
    if (status->offsite_unknown)
        section_line(columns, "offsite copies: unknown, because a master could not read its index "
                              "in time. Try again.");

    for (size_t i = 0; i < copies->count; i++) {
        const struct offsite_copy *copy = &copies->list[i];
        SCOPED_BUF text = {}, advice = {};

        offsite_describe(&text, copy);
        if (copy->overdue || copy->failing) {
            offsite_advise(&advice, copy);
            section_line(columns, "warning: the offsite copy %s", buf_text(&text));
            section_line(columns, "  %s.", buf_text(&advice));
        } else {
            section_line(columns, "offsite copy: %s", buf_text(&text));
        }
    }
}

void section_health(const struct store_status *status, const struct volume_list *volumes,
                    unsigned columns, bool verbose)
{
    const struct status_problems *problems = &status->problems;
    if (!*status->verdict)
        return;

    const char *previous_advice = "";
    section_line(columns, "%s", status->verdict);
    for (size_t i = 0; i < problems->count; i++) {
        const struct status_problem *problem = &problems->list[i];
        const char *advice = columns ? outage_text_advice(status, problem) : problem->advice;
        if (columns && problems_is_repetition(problems, i))
            continue;
        if (i) /* The summary sentence already contains the first problem. */
            section_line(columns, "also: %s", problem->problem);

        SCOPED_BUF diagnosis = {};
        if (outage_text_replace_advice(&diagnosis, status, volumes, problem, time(NULL)))
            section_line(columns, "  %s", buf_text(&diagnosis));
        else if (*advice && strcmp(advice, previous_advice) != 0)
            section_line(columns, "  %s.", advice);
        previous_advice = advice;
    }

    print_statement(&status->survives.statement, "survives", columns, verbose);
    print_statement(&status->availability.statement, "availability", columns, verbose);
    print_offsite(status, columns);
    if (*status->unfinished_upgrade)
        section_line(columns, "note: %s.", status->unfinished_upgrade);

    const char *warning = status->erasure.warning;
    if (*warning)
        section_line(columns, "note: %s.", warning);
    if (status->replicas != 1)
        return;
    const char *separator = columns ? " " : "\n  ";
    section_line(columns, "note: each object has only one replica, so a failed disk loses data.");
    if (columns && status->survives.supervised) {
        section_line(columns, "  To keep more, give 'larder server' directories on further disks, "
                              "and '--replicas auto' if you have lowered that option.");
    } else {
        section_line(columns,
                     "  To keep more, give 'larder server' directories on further disks, and%s"
                     "'--replicas auto' if you have lowered that option. With a separate%s"
                     "master, add volumes, raise the master's --replicas (as a service: in%s"
                     "/etc/larder/master.conf), and run 'larder repair'; see larder-services(7).",
                     separator, separator, separator);
    }
    section_line(columns,
                 "  To add a disk to the service larder-server, run 'larder disk add DIR'.");
}

void section_outage_text(const struct store_status *status, const struct outage_text *outage_text,
                         unsigned columns)
{
    section_line(columns, "%s", buf_text(&outage_text->cause));
    section_line(columns, "%s", buf_text(&outage_text->consequences));
    section_line(columns, "%s", buf_text(&outage_text->step));

    for (size_t i = 0; i < outage_text->other_count; i++) {
        section_line(columns, "also: %s", buf_text(&outage_text->others[i].problem));
        if (outage_text->others[i].advice.len)
            section_line(columns, "  %s.", buf_text(&outage_text->others[i].advice));
    }

    if (outage_text->needs_availability)
        print_statement(&status->availability.statement, "availability", columns, false);
    print_offsite(status, columns);
    say("\n");
}

/* --- Machines --- */

/* Appends "NAME (ADDRESS)", or only the address if it has the name in it. */
static void add_machine(struct buf *out, const char *address, const struct volume_list *volumes)
{
    char name[ADDRESS_HOST_SIZE] = "";
    for (size_t i = 0; volumes && !*name && i < volumes->count; i++)
        if (address_same_host(volumes->items[i].address, address))
            report_find_machine(volumes, &volumes->items[i], name);

    if (*name && !address_has_host(address, name))
        buf_addf(out, "%s (%s)", name, address);
    else
        buf_adds(out, address);
}

/* Returns whether this machine has sent the status, and cannot read the cluster's state. Its master
 * then runs, and its etcd fails the health check even if that runs too. */
static bool is_waiting(const struct store_status *status, const struct status_machine *machine)
{
    return machine->master == MASTER_UNKNOWN && status->has_cluster &&
           address_same(machine->address, status->cluster.address);
}

static void print_machines(const struct store_status *status, const struct volume_list *volumes)
{
    const struct status_availability *availability = &status->availability;
    if (!availability->machine_count)
        return;

    say("%-33s %-10s %s\n", "MACHINE", "MASTER", "ETCD");
    for (size_t i = 0; i < availability->machine_count; i++) {
        const struct status_machine *machine = &availability->machines[i];
        SCOPED_BUF name = {};
        add_machine(&name, machine->address, volumes);

        bool waits = is_waiting(status, machine);
        say("%-33s %-10s %s\n", buf_text(&name), waits ? "waiting" : machine->master_text,
            waits && machine->etcd == SEAT_DOWN ? "unknown" : machine->etcd_text);
    }
    say("\n");
}

/* --- Shards --- */

static void print_shards(const struct store_status *status)
{
    SCOPED_BUF text = {};
    if (!status->has_shards)
        return;

    say("%-6s %-10s %15s  %s\n", "SHARD", "STATE", "KEYS", "MASTERS");
    for (size_t i = 0; i < status->shard_count; i++) {
        const struct status_shard *shard = &status->shards[i];
        progress_counts(&text, shard->has_keys ? "#" : "-", (uint64_t[]){shard->keys});
        say("%-6" PRIu64 " %-10s %15s ", shard->name, shard->state_text, buf_text(&text));
        for (size_t n = 0; n < shard->masters.count; n++)
            say(" %s", shard->masters.list[n]);
        say("\n");
        buf_clear(&text);
    }

    if (status->has_move) {
        report_describe_shard_move(&text, &status->move, "keys");
        buf_addc(&text, '\n');
    }
    say("%s\n", buf_text(&text));
}

/* --- Webhook targets --- */

/* Returns true if the status has the backlog, the errors and the counts, which only a leader
 * knows. */
static bool is_complete(const struct store_status *status)
{
    return status->webhook_count && status->webhooks[0].has_backlog;
}

static void print_count(uint64_t count, bool is_known)
{
    SCOPED_BUF text = {};
    progress_number(&text, count);
    say(" %10s", is_known ? buf_text(&text) : "?");
}

static void print_target(const struct status_webhook *target, bool has_counts)
{
    SCOPED_BUF age = {};
    uint64_t seconds = target->oldest_seconds;
    if (seconds || target->backlog)
        progress_duration(&age, seconds * 1000);

    say("%-33s", target->name);
    print_count(target->backlog, has_counts);
    say(" %10s", age.len ? buf_text(&age) : "-");
    print_count(target->delivered, has_counts);
    print_count(target->dropped, has_counts);
    say("\n");

    if (!target->configured)
        say("  It is not in the --webhooks file.\n");
    if (*target->error)
        say("  Last error: %s.\n", target->error);
}

/* Prints nothing if the store has no target. If `status` is a follower's, this asks the leader, and
 * waits briefly for its response. */
static void webhook_table_print(const struct store_status *status)
{
    SCOPED_STATUS leader = {};
    if (!status->webhook_count)
        return;

    if (!is_complete(status)) {
        bool has_leader = leader_fetch_status(&leader, status);
        if (has_leader && is_complete(&leader))
            status = &leader;
    }

    say("%-33s %10s %10s %10s %10s\n", "WEBHOOK", "BACKLOG", "OLDEST", "DELIVERED", "DROPPED");
    for (size_t i = 0; i < status->webhook_count; i++)
        print_target(&status->webhooks[i], is_complete(status));
    if (!is_complete(status))
        say("  Only the leader has the other figures, and it has not reported them.\n");
    say("\n");
}

/* --- Buckets --- */

enum { BUCKETS_SHOWN = 20 };

/* Prints a column with a size. A '+' shows that the sizes of some keys are not known. */
static void print_size(uint64_t bytes, uint64_t unsized)
{
    SCOPED_BUF text = {};
    progress_bytes(&text, bytes);
    buf_adds(&text, unsized ? "+" : "");
    say(" %9s", buf_text(&text));
}

static void print_buckets(const struct totals_report *totals)
{
    SCOPED_BUF text = {};
    if (!totals->folder_count)
        return;

    say("%-33s %15s %9s %9s %9s\n", "BUCKET", "OBJECTS", "SIZE", "VERSIONS", "UPLOADS");
    for (size_t i = 0; i < totals->folder_count && i < BUCKETS_SHOWN; i++) {
        const uint64_t *figures = totals->folders[i].figures;
        progress_number(&text, figures[TOTAL_OBJECTS]);
        say("%-33s %15s", totals->folders[i].prefix, buf_text(&text));
        print_size(figures[TOTAL_BYTES], figures[TOTAL_UNSIZED]);
        print_size(figures[TOTAL_VERSION_BYTES], figures[TOTAL_UNSIZED_VERSIONS]);
        print_size(figures[TOTAL_PART_BYTES], figures[TOTAL_UNSIZED_PARTS]);
        say("\n");
        buf_clear(&text);
    }

    if (totals->folder_count > BUCKETS_SHOWN || !totals->listed)
        say("  There are more buckets; see 'larder du --quick'.\n");
    if (!totals->current) {
        progress_duration(&text, totals->age_seconds * 1000);
        say("  Counted %s ago.\n", buf_text(&text));
    }
    say("\n");
}

void section_tables(const struct store_status *status, const struct volume_list *volumes)
{
    print_machines(status, volumes);
    print_shards(status);
    print_buckets(&status->buckets);
    webhook_table_print(status);
}
