/* Prints a table of the nights, with the counts that the last night's head has for each. */
#include "tools/larder/offsite/status_nights.h"

#include "tools/larder/offsite/job/holds.h"
#include "tools/larder/offsite/mirror/old_nights.h"
#include "tools/larder/offsite/saved_store.h"
#include "tools/larder/terminal/output.h"

enum { NUMBER_WIDTH = 11 };

static void add_column(struct buf *row, void (*format)(struct buf *, uint64_t), uint64_t number)
{
    SCOPED_BUF text = {};
    format(&text, number);
    buf_addf(row, " %*s", NUMBER_WIDTH, buf_text(&text));
}

/* `summary` is NULL for a night whose counts are not known. */
static void show_night(uint64_t time_ms, bool is_complete, const struct night_summary *summary)
{
    SCOPED_BUF row = {};
    buf_adds(&row, night_of(time_ms, true).name);
    if (summary) {
        add_column(&row, progress_number, summary->objects);
        add_column(&row, progress_bytes, summary->bytes);
        add_column(&row, progress_number, summary->added);
        add_column(&row, progress_number, summary->changed);
        add_column(&row, progress_number, summary->deleted);
    }
    say("  %s%s\n", buf_text(&row), is_complete ? "" : "  incomplete");
}

static void show_table(const struct nights *of_mirror, const struct catalog *catalog,
                       const struct list_head *head)
{
    say("To restore one of these nights, run 'larder offsite restore [PATH] --at TIME':\n");
    say("  %-20s %*s %*s %*s %*s %*s\n", "TIME", NUMBER_WIDTH, "OBJECTS", NUMBER_WIDTH, "SIZE",
        NUMBER_WIDTH, "ADDED", NUMBER_WIDTH, "CHANGED", NUMBER_WIDTH, "DELETED");

    for (size_t i = 0; i < of_mirror->count; i++)
        show_night(of_mirror->items[i].time_ms, of_mirror->items[i].is_complete, NULL);
    for (size_t i = 0; i < catalog->count; i++) {
        const struct catalog_entry *entry = &catalog->entries[i];
        if (catalog_is_night(entry))
            show_night(entry->time_ms, entry->kind == LIST_NIGHT,
                       head_find_night(head, entry->number));
    }

    const struct catalog_entry *last = catalog_list_up_to(catalog, CATALOG_LATEST);
    if (last && last->kind == LIST_CHANGES)
        say("The copy also has later changes, up to %s.\n", night_of(last->time_ms, true).name);
}

static void show_copy(const struct nights *of_mirror, const struct catalog *catalog,
                      const struct list_head *head, uint64_t keep_seconds)
{
    if (keep_seconds)
        progress_print("TARGET keeps each night for # day~.",
                       (const uint64_t[]){keep_seconds / KEEP_DAY_SECONDS});
    else
        say("TARGET keeps only the last two nights. To keep more, run: larder offsite setup TARGET "
            "--keep 30d\n");

    bool has_night = catalog_night_up_to(catalog, CATALOG_LATEST) != NULL;
    if (has_night || of_mirror->count)
        show_table(of_mirror, catalog, head);
    if (has_night) {
        SCOPED_BUF store = {};
        saved_store_describe(&store, head->store);
        say("%s\n", buf_text(&store));
    }
    holds_describe(catalog, head);
}

bool offsite_show_nights(const struct offsite_target *target, uint64_t keep_seconds)
{
    struct nights of_mirror = {};
    struct copy copy = {};
    struct list_head head = {};
    bool is_read = nights_list(target, &of_mirror) && copy_open(&copy, target) &&
                   copy_read_last_head(&copy, NULL, &head);
    if (is_read)
        show_copy(&of_mirror, &copy.catalog, &head, keep_seconds);

    head_free(&head);
    copy_close(&copy);
    nights_free(&of_mirror);
    return is_read;
}
