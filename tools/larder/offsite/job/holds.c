/* Counts what the store lacks of each held state, and releases and describes the holds. */
#include "tools/larder/offsite/job/holds.h"

#include <inttypes.h>

#include "tools/larder/offsite/copy/night_rules.h"
#include "tools/larder/offsite/copy/state.h"
#include "tools/larder/terminal/output.h"

static bool is_needed(const struct file_table *files, const struct file_tag *tag)
{
    size_t cursor = 0;
    const struct copy_file *file = file_table_next(files, tag, &cursor);
    return file && file->is_needed;
}

static bool is_lost(const struct file_table *files, const struct line *line)
{
    if (line->version.marker || line->lacks)
        return false;

    const struct file_tag file_tag = file_table_tag_of(line);
    return !is_needed(files, &file_tag) && !is_needed(files, &line->tag);
}

static bool count_lost(struct copy *copy, struct hold_summary *hold)
{
    struct state state = {};
    struct key_lines lines = {};
    enum list_step step =
        state_open(&state, copy, (uint32_t)hold->number) ? LIST_GOT_ONE : LIST_BROKE;
    while (step == LIST_GOT_ONE && (step = state_next(&state, &lines, NULL)) == LIST_GOT_ONE)
        for (size_t i = 0; i < lines.count; i++)
            hold->lost += is_lost(&copy->files, &lines.lines[i]);

    /* A list that cannot be read may name more, so only the user releases its hold. */
    if (!state_is_intact(&state, hold->number) && !hold->lost)
        hold->lost = 1;

    key_lines_free(&lines);
    state_close(&state);
    return step == LIST_ENDED;
}

/* Removes the holds that the user has seen from the head, if `allowed` covers all of them. */
static void drop_allowed(struct list_head *head, const struct list_head *previous, uint64_t allowed)
{
    uint64_t lost = 0;
    for (size_t i = 0; i < head->hold_count; i++)
        if (head_find_hold(previous, head->holds[i].number))
            lost += head->holds[i].lost;
    if (lost > allowed)
        return;

    size_t kept = 0;
    for (size_t i = 0; i < head->hold_count; i++)
        if (!head_find_hold(previous, head->holds[i].number))
            head->holds[kept++] = head->holds[i];
    head->hold_count = kept;
}

bool holds_assess(struct copy *copy, struct list_head *head, const struct list_head *previous,
                  uint64_t allowed)
{
    const struct catalog *catalog = &copy->catalog;
    head->holds = wire_allocate(&head->memory, catalog->count + 1, sizeof *head->holds);

    for (size_t i = 0; i < catalog->count; i++) {
        struct hold_summary hold = {.number = catalog->entries[i].number};
        if (catalog->entries[i].kind != LIST_HOLD)
            continue;
        if (!count_lost(copy, &hold))
            return false;
        if (hold.lost)
            head->holds[head->hold_count++] = hold;
    }

    drop_allowed(head, previous, allowed);
    return true;
}

bool holds_release(struct copy *copy, const struct list_head *head)
{
    struct catalog *catalog = &copy->catalog;
    SCOPED_BUF names = {};
    size_t kept = 0;
    for (size_t i = 0; i < catalog->count; i++) {
        const struct catalog_entry *entry = &catalog->entries[i];
        char name[CATALOG_NAME_SIZE];
        if (entry->kind != LIST_HOLD || head_find_hold(head, entry->number)) {
            catalog->entries[kept++] = *entry;
            continue;
        }

        catalog_name(entry, name);
        buf_add(&names, name, strlen(name) + 1);
    }

    catalog->count = kept;
    if (!copy_delete(copy, &names))
        return false;
    return names.len ? medium_flush(copy->medium) : true;
}

void holds_describe(const struct catalog *catalog, const struct list_head *head)
{
    uint64_t lost = 0;
    for (size_t i = 0; i < catalog->count; i++) {
        const struct catalog_entry *entry = &catalog->entries[i];
        const struct catalog_entry *list = catalog_list_up_to(catalog, entry->number);
        if (entry->kind != LIST_HOLD)
            continue;

        const struct hold_summary *hold = head_find_hold(head, entry->number);
        lost += hold ? hold->lost : 0;
        if (!list || list->number != entry->number) {
            say("The list of a held state is missing, so TARGET keeps all files that it may have "
                "named.\n");
            continue;
        }

        const struct night state = night_of(list->time_ms, true);
        say("The state of %s is held, because the store may have lost objects after it, as in a\n"
            "rebuild or a takeover. ",
            state.name);
        if (hold)
            progress_print("The store lacks # object~ of that state.", &hold->lost);
        else
            say("The next night will compare it with the store.\n");
        say("  To see what is missing: larder offsite restore --at %s --dry-run\n"
            "  To restore it, repeat that command without --dry-run.\n",
            state.name);
    }

    if (lost)
        say("  To let it expire like other nights: larder offsite run --allow-deletions %" PRIu64
            "\n",
            lost);
}
