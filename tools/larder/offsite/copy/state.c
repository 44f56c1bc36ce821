/* Finds the lists of a state, and merges the night with the sorted changes. */
#include "tools/larder/offsite/copy/state.h"

#include <inttypes.h>

#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

/* --- Opening --- */

/* Opens the last valid night up to `number`, if there is one. */
static bool open_night(struct state *state, struct copy *copy, uint32_t number)
{
    struct catalog_entry *night;
    while ((night = catalog_night_up_to(&copy->catalog, number))) {
        enum list_verdict verdict = copy_open_list(copy, night, &state->reader, &state->head);
        if (verdict != LIST_IS_CORRUPT) {
            state->night = state->last = *night;
            return verdict == LIST_IS_VALID;
        }

        list_reader_free(&state->reader);
        head_free(&state->head);
    }
    return true;
}

static bool follows_night(const struct state *state, const struct catalog_entry *entry,
                          uint32_t number)
{
    return entry->kind != LIST_HOLD && entry->number > state->night.number &&
           entry->number <= number;
}

static bool prefetch_changes(const struct state *state, struct copy *copy, uint32_t number)
{
    SCOPED_BUF names = {};
    for (size_t i = 0; i < copy->catalog.count; i++) {
        const struct catalog_entry *entry = &copy->catalog.entries[i];
        char name[CATALOG_NAME_SIZE];
        catalog_name(entry, name);
        if (follows_night(state, entry, number) && entry->size < MEDIUM_SMALL)
            buf_add(&names, name, strlen(name) + 1);
    }
    return names.len ? medium_prefetch(copy->medium, &names) : true;
}

/* Takes over the head of a changes list, because the state may point into it. */
static void keep_head(struct state *state, struct list_head *head)
{
    struct list_head *place = head->buckets ? &state->buckets_head : &state->lineage_head;
    head_free(place);
    *place = *head;
    *head = (struct list_head){};

    state->lineage = place->lineage;
    if (place->buckets)
        state->buckets = place->buckets;
}

/* `previous` is the number of the list that precedes this one in TARGET. */
static bool add_changes(struct state *state, struct copy *copy, struct catalog_entry *entry,
                        uint32_t previous)
{
    struct list_reader reader = {};
    struct list_head head = {};
    enum list_verdict verdict = copy_open_list(copy, entry, &reader, &head);
    state->has_gap |= verdict == LIST_IS_CORRUPT;

    if (verdict == LIST_IS_VALID && head.follows != previous) {
        SCOPED_BUF note = {};
        buf_addf(&note, "The list number %" PRIu64 " is missing from " CATALOG_FOLDER ".",
                 head.follows);
        output_note(buf_text(&note));
        state->has_gap = true;
    }
    if (verdict == LIST_IS_VALID && !changes_add_list(&state->changes, &reader))
        verdict = LIST_HAS_FAILED;
    if (verdict == LIST_IS_VALID) {
        keep_head(state, &head);
        state->last = *entry;
    }

    list_reader_free(&reader);
    head_free(&head);
    return verdict != LIST_HAS_FAILED;
}

bool state_open(struct state *state, struct copy *copy, uint32_t number)
{
    if (!open_night(state, copy, number) || !prefetch_changes(state, copy, number))
        return false;
    state->lineage = state->head.lineage;
    state->buckets = state->head.buckets;

    uint32_t previous = state->night.number;
    for (size_t i = 0; i < copy->catalog.count; i++) {
        struct catalog_entry *entry = &copy->catalog.entries[i];
        if (!follows_night(state, entry, number))
            continue;
        if (!add_changes(state, copy, entry, previous))
            return false;
        previous = entry->number;
    }

    return changes_sort(&state->changes) ? state_rewind(state) : false;
}

bool state_open_file(struct state *state, FILE *night)
{
    enum list_verdict verdict = list_open(&state->reader, night, &state->head);
    if (verdict == LIST_IS_CORRUPT)
        output_error("cannot read the copy, because its temporary list is corrupt");
    if (verdict != LIST_IS_VALID)
        return false;

    state->lineage = state->head.lineage;
    state->buckets = state->head.buckets;
    return state_rewind(state);
}

void state_close(struct state *state)
{
    head_free(&state->head);
    head_free(&state->lineage_head);
    head_free(&state->buckets_head);
    list_reader_free(&state->reader);
    wire_memory_free(&state->ahead.memory);
    changes_free(&state->changes);
    *state = (struct state){};
}

/* --- Reading --- */

bool state_rewind(struct state *state)
{
    state->next_change = 0;
    state->step = LIST_BROKE;
    if (list_rewind(&state->reader))
        state->step = list_read(&state->reader, &state->ahead);
    return state->step != LIST_BROKE;
}

/* Returns the night's next key, or NULL. */
static const char *night_key(const struct state *state)
{
    bool has_key = state->step == LIST_GOT_ONE && state->ahead.kind != RECORD_RETIRED;
    return has_key ? state->ahead.key.bytes : NULL;
}

/* Adds the night's lines of a key to two sets, either of which may be NULL. */
static bool take_from_night(struct state *state, const struct key *key, struct key_lines *first,
                            struct key_lines *second)
{
    while (night_key(state) && !strcmp(night_key(state), key->bytes)) {
        bool is_version = state->ahead.kind == RECORD_VERSION;
        if (is_version && first)
            key_lines_add(first, &state->ahead.line);
        if (is_version && second)
            key_lines_add(second, &state->ahead.line);
        state->step = list_read(&state->reader, &state->ahead);
    }

    if (night_key(state) && strcmp(night_key(state), key->bytes) < 0) {
        output_error("cannot read the copy, because the keys of a night are out of order. Find out "
                     "who has changed TARGET, and remove that list");
        return false;
    }
    return state->step != LIST_BROKE;
}

enum list_step state_next(struct state *state, struct key_lines *lines, struct key_lines *of_night)
{
    key_lines_free(lines);
    if (of_night)
        key_lines_free(of_night);
    if (state->step == LIST_BROKE || interrupt_seen())
        return LIST_BROKE;

    const struct changes *changes = &state->changes;
    const char *listed = night_key(state);
    const char *changed =
        state->next_change < changes->count ? changes_key(changes, state->next_change) : NULL;
    bool is_changed = changed && (!listed || strcmp(changed, listed) <= 0);
    const char *key = is_changed ? changed : listed;
    if (!key)
        return LIST_ENDED;

    lines->key.len = strlen(key);
    memcpy(lines->key.bytes, key, lines->key.len + 1);
    if (of_night)
        of_night->key = lines->key;

    if (!take_from_night(state, &lines->key, is_changed ? NULL : lines, of_night))
        return LIST_BROKE;
    if (is_changed && !changes_take_key(changes, &state->next_change, lines))
        return LIST_BROKE;
    return LIST_GOT_ONE;
}

bool state_visit_changes(const struct state *state, state_visitor *visit, void *arg)
{
    struct list_record record = {};
    bool good = true;
    for (size_t i = 0; good && i < state->changes.count; i++) {
        good = changes_parse(&state->changes, i, &record);
        if (good && record.kind == RECORD_VERSION)
            good = visit(arg, &record.key, &record.line);
    }
    wire_memory_free(&record.memory);
    return good;
}

bool state_visit_all(struct state *state, state_visitor *visit, void *arg)
{
    struct list_record *record = &state->ahead;
    for (; night_key(state); state->step = list_read(&state->reader, record)) {
        if (interrupt_seen())
            return false;
        if (record->kind == RECORD_VERSION && !visit(arg, &record->key, &record->line))
            return false;
    }
    return state->step != LIST_BROKE ? state_visit_changes(state, visit, arg) : false;
}

bool state_skip_keys(struct state *state)
{
    state->next_change = state->changes.count;
    while (night_key(state) && !interrupt_seen())
        state->step = list_read_after_versions(&state->reader, &state->ahead);
    return state->step != LIST_BROKE && !interrupt_seen();
}

enum list_step state_next_retired(struct state *state, struct file_tag *tag, uint64_t *since)
{
    if (state->step != LIST_GOT_ONE || state->ahead.kind != RECORD_RETIRED)
        return state->step == LIST_BROKE ? LIST_BROKE : LIST_ENDED;

    *tag = state->ahead.line.tag;
    *since = state->ahead.since;
    state->step = list_read(&state->reader, &state->ahead);
    return LIST_GOT_ONE;
}
