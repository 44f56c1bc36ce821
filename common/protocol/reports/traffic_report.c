/* Writes, reads, combines and ranks the reports of a master's traffic (traffic_report.h). */
#include "common/protocol/reports/traffic_report.h"

#include <stdlib.h>
#include <string.h>

/* --- The message --- */

static void wire_figures(struct wire *wire, uint64_t *figures)
{
    static const char *const names[TRAFFIC_FIGURES] = {"requests", "errors", "received", "sent"};
    for (size_t i = 0; i < TRAFFIC_FIGURES; i++)
        wire_uint(wire, names[i], &figures[i]);
}

static void wire_rows(struct wire *wire, const char *name, struct traffic_rows *rows)
{
    rows->list = wire_open_list(wire, name, rows->list, &rows->count, sizeof *rows->list);
    for (size_t i = 0; i < rows->count; i++) {
        wire_open(wire, NULL);
        wire_text(wire, "name", &rows->list[i].name);
        wire_figures(wire, rows->list[i].figures);
        wire_close(wire);
    }
    wire_close(wire);
}

static void wire_minutes(struct wire *wire, struct traffic_report *report)
{
    size_t count = TRAFFIC_MINUTES;

    /* The minutes are in a fixed array, so the list that the reader allocates is not used. */
    (void)wire_open_list(wire, "minutes", report->minutes, &count, 1);
    for (size_t i = 0; i < count && i < TRAFFIC_MINUTES; i++) {
        wire_open(wire, NULL);
        wire_figures(wire, report->minutes[i]);
        wire_close(wire);
    }
    wire_close(wire);
}

static void wire_refusal(struct wire *wire, struct traffic_refusal *refusal)
{
    static const char *const names[REFUSED_TEXTS] = {
        "access_key", "claimed_access_key", "client", "operation", "error", "reason", "action",
        "policy",     "statement",          "bucket", "object"};

    wire_open(wire, NULL);
    wire_uint(wire, "time", &refusal->time_ms);
    wire_uint(wire, "count", &refusal->count);
    for (size_t i = 0; i < REFUSED_TEXTS; i++)
        wire_text_if_any(wire, names[i], &refusal->texts[i]);
    wire_flag(wire, "other_objects", &refusal->has_other_objects);
    wire_close(wire);
}

static void wire_report(struct wire *wire, struct traffic_report *report)
{
    static const char *const groups[TRAFFIC_GROUPS] = {"access_keys", "buckets"};
    wire_uint_if_any(wire, "process", &report->process);
    wire_uint(wire, "since", &report->since_ms);

    for (size_t i = 0; i < TRAFFIC_GROUPS; i++)
        wire_rows(wire, groups[i], &report->groups[i]);
    wire_minutes(wire, report);

    report->refusals = wire_open_list(wire, "refusals", report->refusals, &report->refusal_count,
                                      sizeof *report->refusals);
    for (size_t i = 0; i < report->refusal_count; i++)
        wire_refusal(wire, &report->refusals[i]);
    wire_close(wire);

    report->gaps =
        wire_open_list(wire, "missing", report->gaps, &report->gap_count, sizeof *report->gaps);
    for (size_t i = 0; i < report->gap_count; i++) {
        wire_open(wire, NULL);
        wire_text(wire, "master", &report->gaps[i].master);
        wire_text(wire, "why", &report->gaps[i].why);
        wire_close(wire);
    }
    wire_close(wire);
}

void traffic_report_write(struct traffic_report *report, struct buf *out)
{
    struct wire wire = wire_writer(out);
    wire_report(&wire, report);
    wire_end_line(&wire);
}

bool traffic_report_take(struct traffic_report *report, struct json *json)
{
    *report = (struct traffic_report){.memory.json = json};
    struct wire wire = wire_reader(json, &report->memory);
    wire_report(&wire, report);
    return report->since_ms != 0;
}

/* --- Combining reports --- */

/* Returns a new array with the items of both lists, and updates `*count`. If there is nothing to
 * add, it returns `list`. */
static void *concatenate(struct wire_memory *memory, void *list, size_t *count, const void *more,
                         size_t more_count, size_t size)
{
    if (!more_count)
        return list;

    char *both = wire_allocate(memory, *count + more_count, size);
    if (*count)
        memcpy(both, list, *count * size);
    memcpy(both + *count * size, more, more_count * size);
    *count += more_count;
    return both;
}

static int by_name(const void *left, const void *right)
{
    const struct traffic_row *a = left, *b = right;
    return strcmp(a->name, b->name);
}

/* Sorts the rows by name, and sums up those with the same name. */
static void merge_rows(struct traffic_rows *rows)
{
    size_t last = 0;
    if (!rows->count)
        return;

    qsort(rows->list, rows->count, sizeof *rows->list, by_name);
    for (size_t i = 1; i < rows->count; i++)
        if (by_name(&rows->list[last], &rows->list[i]))
            rows->list[++last] = rows->list[i];
        else
            traffic_figures_add(rows->list[last].figures, rows->list[i].figures);
    rows->count = last + 1;
}

bool traffic_refusals_alike(const struct traffic_refusal *a, const struct traffic_refusal *b)
{
    for (size_t i = 0; i < REFUSED_TEXTS; i++)
        if (i != REFUSED_OBJECT && strcmp(a->texts[i], b->texts[i]) != 0)
            return false;
    return true;
}

void traffic_refusal_add(struct traffic_refusal *latest, const struct traffic_refusal *earlier)
{
    latest->count += earlier->count;
    if (earlier->has_other_objects ||
        strcmp(latest->texts[REFUSED_OBJECT], earlier->texts[REFUSED_OBJECT]) != 0)
        latest->has_other_objects = true;
}

static int newest_first(const void *left, const void *right)
{
    const struct traffic_refusal *a = left, *b = right;
    return (a->time_ms < b->time_ms) - (a->time_ms > b->time_ms);
}

/* Sorts the refusals, newest first, joins those that are alike, and keeps at most
 * TRAFFIC_REFUSALS. */
static void merge_refusals(struct traffic_report *report)
{
    struct traffic_refusal *list = report->refusals;
    size_t kept = 0;
    if (report->refusal_count)
        qsort(list, report->refusal_count, sizeof *list, newest_first);

    for (size_t i = 0; i < report->refusal_count; i++) {
        size_t at = 0;
        while (at < kept && !traffic_refusals_alike(&list[at], &list[i]))
            at++;
        if (at < kept)
            traffic_refusal_add(&list[at], &list[i]);
        else if (kept < TRAFFIC_REFUSALS)
            list[kept++] = list[i];
    }
    report->refusal_count = kept;
}

void traffic_report_add(struct traffic_report *sum, const struct traffic_report *part)
{
    for (size_t i = 0; i < TRAFFIC_GROUPS; i++) {
        struct traffic_rows *rows = &sum->groups[i];
        rows->list = concatenate(&sum->memory, rows->list, &rows->count, part->groups[i].list,
                                 part->groups[i].count, sizeof *rows->list);
        merge_rows(rows);
    }

    for (size_t i = 0; i < TRAFFIC_MINUTES; i++)
        traffic_figures_add(sum->minutes[i], part->minutes[i]);

    sum->refusals = concatenate(&sum->memory, sum->refusals, &sum->refusal_count, part->refusals,
                                part->refusal_count, sizeof *sum->refusals);
    merge_refusals(sum);
}

/* --- Ranking --- */

/* Sorts by descending figure, and then by name. TRAFFIC_OTHERS comes last. */
static int by_figure(const void *left, const void *right, void *arg)
{
    const struct traffic_row *a = left, *b = right;
    enum traffic_figure figure = *(const enum traffic_figure *)arg;
    int others = !strcmp(a->name, TRAFFIC_OTHERS) - !strcmp(b->name, TRAFFIC_OTHERS);
    if (others)
        return others;
    if (a->figures[figure] != b->figures[figure])
        return a->figures[figure] > b->figures[figure] ? -1 : 1;
    return by_name(a, b);
}

void traffic_rows_rank(struct traffic_rows *rows, enum traffic_figure figure, size_t limit)
{
    if (rows->count)
        qsort_r(rows->list, rows->count, sizeof *rows->list, by_figure, &figure);
    if (rows->count <= limit)
        return;

    rows->list[limit].name = TRAFFIC_OTHERS;
    while (rows->count > limit + 1)
        traffic_figures_add(rows->list[limit].figures, rows->list[--rows->count].figures);
}
