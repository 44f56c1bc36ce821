/* Opens the state that a restore reads, selects its keys, and points to other states. */
#include "tools/larder/offsite/restore/source.h"

#include <unistd.h>

#include "common/base/text.h"
#include "tools/larder/api/s3_url.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/job/findings.h"
#include "tools/larder/offsite/mirror/old_nights.h"
#include "tools/larder/terminal/output.h"

/* The search for an earlier night ends after so many lists, or bytes of them. */
enum { SEARCHED_NIGHTS = 40, SEARCHED_BYTES = 64 * 1024 * 1024 };

/* --- Opening --- */

static const char *without_root(const char *path)
{
    if (s3_url_is(path))
        path += strlen("s3://");
    return path + strspn(path, "/");
}

bool source_read_options(struct source *source, const struct offsite_options *options)
{
    *source = (struct source){.options = options, .lock = PTHREAD_MUTEX_INITIALIZER};
    if (options->argument && !*options->argument) {
        output_error("PATH is empty. To restore everything, leave it out");
        return false;
    }

    buf_addf(&source->path, "/%s", without_root(options->argument ? options->argument : ""));
    return chosen_state_parse_at(&source->chosen, options->at);
}

/* A copy that was set up by hand may have a SOURCE such as "store:photos". */
static void find_copy_of(struct source *source, const struct offsite_config *config)
{
    struct buf *copy_of = &source->copy_of;
    const char *colon = strchr(buf_text(&config->source), ':');
    if (source->options->copy_of)
        buf_adds(copy_of, without_root(source->options->copy_of));
    else if (colon && !strcmp(source->typed, buf_text(&config->target)))
        buf_adds(copy_of, without_root(colon + 1));

    while (copy_of->len && copy_of->data[copy_of->len - 1] == '/')
        buf_truncate(copy_of, copy_of->len - 1);
}

static bool selects_any_key(struct source *source)
{
    struct key_lines lines = {};
    bool is_found = source_next(source, &lines) == LIST_GOT_ONE;
    key_lines_free(&lines);
    return state_rewind(&source->chosen.state) && is_found;
}

/* Decodes PATH, as the other commands do. The restore prints most keys without escapes, so PATH
 * stays as it was typed if only that spelling selects something. */
static void decode_path(struct source *source)
{
    SCOPED_BUF typed = {}, decoded = {};
    buf_assign(&typed, &source->path);
    buf_assign(&decoded, &source->path);
    if (!strchr(typed.data, '%') || s3_url_is(source->options->argument) ||
        !key_decode_in_place(decoded.data))
        return;
    buf_truncate(&decoded, strlen(decoded.data));

    bool is_typed_found = selects_any_key(source);
    buf_assign(&source->path, &decoded);
    if (is_typed_found && !selects_any_key(source))
        buf_assign(&source->path, &typed);
}

bool source_open(struct source *source, const struct offsite_config *config)
{
    const struct offsite_options *options = source->options;
    const char *typed = options->from ? options->from : buf_text(&config->target);
    if (!*typed) {
        output_error("no copy is set up on this machine. Name the copy's directory or rclone "
                     "remote with --from TARGET");
        return false;
    }

    source->typed = typed;
    find_copy_of(source, config);

    /* Both spellings of PATH begin with this text. */
    SCOPED_BUF start = {};
    buf_add(&start, buf_text(&source->path), strcspn(buf_text(&source->path), "%"));

    struct chosen_state *chosen = &source->chosen;
    chosen->copy_of = buf_text(&source->copy_of);
    chosen->path = start.data + 1;
    chosen->is_dry_run = options->dry_run;
    chosen->salvages = options->salvage;
    chosen->without_settings = options->without_settings || options->to;
    chosen->settings_only = options->settings_only;
    bool is_open = chosen_state_open(chosen, typed);
    chosen->path = NULL;
    if (is_open)
        decode_path(source);
    return is_open;
}

void source_close(struct source *source)
{
    chosen_state_close(&source->chosen);
    buf_free(&source->path);
    buf_free(&source->copy_of);
    buf_free(&source->corrupt);
    buf_free(&source->needed_keys);
}

/* --- Selecting --- */

bool source_selects(const struct source *source, const char *key)
{
    const struct buf *path = &source->path;
    const char *rest = text_after_prefix(key, path->data);
    return rest && (!*rest || *rest == '/' || path->data[path->len - 1] == '/');
}

enum list_step source_next_in(const struct source *source, struct state *state,
                              struct key_lines *lines)
{
    enum list_step step;
    while ((step = state_next(state, lines, NULL)) == LIST_GOT_ONE) {
        if (strncmp(lines->key.bytes, source->path.data, source->path.len) > 0)
            return LIST_ENDED;
        if (lines->count && source_selects(source, lines->key.bytes))
            break;
    }
    return step;
}

enum list_step source_next(struct source *source, struct key_lines *lines)
{
    return source_next_in(source, &source->chosen.state, lines);
}

/* --- Other states --- */

static bool has_selected_object(struct source *source, uint32_t number)
{
    struct state state = {};
    struct key_lines lines = {};
    bool is_found = false;
    if (state_open(&state, &source->chosen.copy, number))
        while (!is_found && source_next_in(source, &state, &lines) == LIST_GOT_ONE)
            is_found = key_lines_current(&lines) != NULL;

    key_lines_free(&lines);
    state_close(&state);
    return is_found;
}

/* Returns the time of the newest night that has a selected object, or 0 if none was found. */
static uint64_t find_last_night(struct source *source)
{
    const struct catalog *catalog = &source->chosen.copy.catalog;
    const struct catalog_entry *night = catalog_night_up_to(catalog, CATALOG_LATEST);
    uint64_t bytes = 0;
    for (unsigned count = 0; night && count < SEARCHED_NIGHTS && bytes < SEARCHED_BYTES; count++) {
        if (night->number != source->chosen.state.last.number) {
            if (has_selected_object(source, night->number))
                return night->time_ms;
            bytes += night->size;
        }
        night = catalog_night_up_to(catalog, night->number - 1);
    }
    return 0;
}

/* Does the same for the nights of a mirror, in which a plain file name shows the object. */
static uint64_t find_last_linked_night(const struct source *source)
{
    SCOPED_BUF path = {};
    struct offsite_target target = {};
    struct nights nights = {};
    uint64_t time_ms = 0;

    /* With --at, the chosen TARGET may be one of those nights. */
    bool is_listed = offsite_target_is_on_disk(&source->chosen.target) &&
                     offsite_target_open(&target, source->typed) && nights_list(&target, &nights);
    for (size_t i = 0; is_listed && i < nights.count; i++) {
        nights_path(&target, nights.items[i].name, &path);
        buf_adds(&path, source->path.data);
        if (!access(buf_text(&path), F_OK))
            time_ms = nights.items[i].time_ms;
    }

    nights_free(&nights);
    offsite_target_free(&target);
    return time_ms;
}

void source_report_nothing(struct source *source)
{
    const char *path = source->path.data;
    uint64_t time_ms = find_last_night(source);
    if (!time_ms && source->path.len > 1)
        time_ms = find_last_linked_night(source);
    if (time_ms) {
        output_error("the copy has nothing at %s. For the last night that has it, use --at %s",
                     path, night_of(time_ms, true).name);
        return;
    }

    output_error("the copy has nothing at %s. Check that name, and that TARGET is right and "
                 "mounted. %s",
                 path,
                 source->options->at
                     ? "The time of --at must be after the objects were first copied, and "
                       "before their deletion reached the copy"
                     : "If a deletion has reached the copy, choose a time before it with --at");
}

/* --- The end --- */

bool source_conclude(struct source *source)
{
    const struct state *state = &source->chosen.state;
    if (findings_add(&source->chosen.target, &source->corrupt))
        say("The next night copies the corrupt files again, if the store has their objects.\n");

    bool lacks_night = !source->chosen.is_mirror && !state->night.number;
    if (lacks_night)
        output_error("the copy may lack any number of objects, because this state has no readable "
                     "night. The first copy may not have finished");
    if (state->has_gap)
        output_error("some objects may be missing or outdated, because a list of this state is "
                     "missing or corrupt. Try another disk, or an earlier state with --at");
    if (source->held_ms)
        output_error("the objects that the copied store has lost are still missing, because only a "
                     "held state has them. Repeat the command with --at %s",
                     night_of(source->held_ms, true).name);
    return !lacks_night && !state->has_gap && !source->held_ms;
}
