/* Merges each held state with the chosen one, and asks the store for what only the former has. */
#include "tools/larder/offsite/restore/held_states.h"

#include "tools/larder/api/lineage.h"
#include "tools/larder/offsite/mirror/old_nights.h"
#include "tools/larder/offsite/restore/store_cursor.h"
#include "tools/larder/terminal/output.h"

static bool has_content(const struct key_lines *lines, const struct line *wanted)
{
    for (size_t i = 0; i < lines->count; i++) {
        const struct line *line = &lines->lines[i];
        if (!line->version.marker && !strcmp(line->version.md5, wanted->version.md5))
            return true;
    }
    return false;
}

static bool store_has_content(struct client *store, const struct key *key,
                              const struct line *wanted)
{
    if (!store)
        return false;

    struct store_cursor cursor = {};
    store_cursor_open(&cursor, store, key->bytes);
    store_cursor_take(&cursor, key);

    bool is_found = false;
    for (size_t i = 0; i < cursor.count; i++)
        is_found |= !strcmp(cursor.versions[i].md5, wanted->version.md5);
    store_cursor_close(&cursor);
    return is_found;
}

/* This reads on in both states. A held state that cannot be read may have such an object. */
static bool find_lost_object(struct source *source, struct state *held, struct client *store)
{
    struct key_lines lines = {}, chosen = {};
    enum list_step step, chosen_step = source_next(source, &chosen);
    while ((step = source_next_in(source, held, &lines)) == LIST_GOT_ONE) {
        const struct line *line = key_lines_current(&lines);
        if (!line || line->lacks)
            continue;

        while (chosen_step == LIST_GOT_ONE && strcmp(chosen.key.bytes, lines.key.bytes) < 0)
            chosen_step = source_next(source, &chosen);
        bool has_key = chosen_step == LIST_GOT_ONE && !strcmp(chosen.key.bytes, lines.key.bytes);
        if (has_key && has_content(&chosen, line))
            continue;
        if (!store_has_content(store, &lines.key, line))
            break;
    }

    key_lines_free(&lines);
    key_lines_free(&chosen);
    return step != LIST_ENDED || held->has_gap;
}

static bool check_hold(struct source *source, uint32_t number, struct client *store)
{
    struct copy *copy = &source->chosen.copy;
    const struct catalog_entry *list = catalog_list_up_to(&copy->catalog, number);
    if (!list)
        return true;

    struct state held = {};
    if (!state_open(&held, copy, number) || find_lost_object(source, &held, store)) {
        const char *held_store = lineage_store(held.lineage);
        source->lacks_former_store |=
            store && *held_store && strcmp(held_store, source->chosen.present) != 0;
        source->held_ms = list->time_ms;
        say("The copied store has lost objects, which the latest state lacks too. To bring them "
            "back, restore with --at %s.\n",
            night_of(list->time_ms, true).name);
    }

    state_close(&held);
    return state_rewind(&source->chosen.state);
}

bool held_states_check(struct source *source, struct client *store)
{
    if (source->options->at || source->options->settings_only)
        return true;

    const struct catalog *catalog = &source->chosen.copy.catalog;
    for (size_t i = 0; i < catalog->count; i++) {
        const struct catalog_entry *entry = &catalog->entries[i];
        if (entry->kind == LIST_HOLD && !check_hold(source, entry->number, store))
            return false;
    }
    return true;
}
