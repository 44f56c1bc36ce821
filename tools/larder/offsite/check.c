/* Runs `larder offsite check`, which reads each file of a state, and needs no store. */
#include "tools/larder/follow/rclone_trust.h"
#include "tools/larder/offsite/chosen_state.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/file_batch.h"
#include "tools/larder/offsite/job/findings.h"
#include "tools/larder/offsite/mirror/old_list.h"
#include "tools/larder/offsite/no_memory.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

enum { UNCHECKED_NAMED_MAX = 20 }; /* A busy mirror has thousands. */

struct check {
    struct chosen_state chosen;
    struct file_batch batch;
    struct buf expected;     /* The text of the line of each file in the batch. */
    struct buf corrupt_tags; /* A struct file_tag for each corrupt file. */
    uint64_t intact, unchecked, absent, corrupt, without_headers, corrupt_lists;
};

/* --- Faults --- */

/* `file` is "" if TARGET has none. */
static void name_fault(const char *fault, const char *key, const struct line *line,
                       const char *file)
{
    SCOPED_BUF details = BUF_INIT;
    if (!line->version.latest)
        buf_addf(&details, "version %s", line->version.version);
    if (*file && strcmp(file, key + 1) != 0)
        buf_addf(&details, "%sfile %s", details.len ? ", " : "", file);

    if (details.len)
        say("%s: %s (%s)\n", fault, key, buf_text(&details));
    else
        say("%s: %s\n", fault, key);
}

static void note_corrupt(struct check *check, const char *fault, const char *key,
                         const struct line *line, const char *file)
{
    const struct file_tag tag = file_table_tag_of(line);
    buf_add(&check->corrupt_tags, &tag, sizeof tag);
    check->corrupt++;
    name_fault(fault, key, line, file);
}

static void note_absent(struct check *check, const char *key, const struct line *line)
{
    check->absent++;
    name_fault(line->lacks ? "never copied" : "missing in the copy", key, line, "");
}

static void note_unchecked(struct check *check, const char *key, const struct line *line)
{
    if (check->unchecked++ < UNCHECKED_NAMED_MAX)
        name_fault("unchecked", key, line, "");
}

/* --- Reading the files --- */

static void judge_file(struct check *check, const struct batched_file *file, const char *key,
                       const struct line *line)
{
    const char *name = file_batch_name(&check->batch, file);
    bool matches = !file->status && !strcmp(file->md5, line->version.md5);

    /* In a mirror, an unchecked line has an MD5 that may be outdated. After the conversion, it has
     * the MD5 that its file had then. */
    bool is_unchecked = line->unchecked && (check->chosen.is_mirror ? !matches : matches);
    if (file->status == ST_NOT_FOUND)
        note_absent(check, key, line);
    else if (file->status)
        note_corrupt(check, "unreadable in the copy", key, line, name);
    else if (is_unchecked)
        note_unchecked(check, key, line);
    else if (matches)
        check->intact++;
    else if (!strcmp(line->version.md5, OLD_NO_MD5))
        note_corrupt(check, "incomplete in the copy", key, line, name);
    else
        note_corrupt(check, "changed in the copy", key, line, name);
}

static bool finish_batch(struct check *check)
{
    if (!buf_ok(&check->expected))
        return offsite_fail_for_memory();
    if (!file_batch_read(&check->batch))
        return false;

    struct list_record record = {0};
    const char *text = buf_text(&check->expected);
    bool good = true;
    for (size_t i = 0; good && i < check->batch.count; i++) {
        size_t len = strcspn(text, "\n") + 1;
        good = line_parse(&record, text, len);
        if (good)
            judge_file(check, &check->batch.files[i], record.key.bytes, &record.line);
        text += len;
    }

    wire_memory_free(&record.memory);
    file_batch_clear(&check->batch);
    buf_clear(&check->expected);
    return good ? true : offsite_fail_for_memory();
}

/* Judges a version's file by its size, or adds it to the batch. */
static bool examine_file(struct check *check, const struct key *key, struct line *line)
{
    const struct file_table *files = &check->chosen.copy.files;
    struct copy_file *file = line->lacks ? NULL : file_table_find(files, line);
    if (!file) {
        note_absent(check, key->bytes, line);
        return true;
    }

    /* Several versions of a key may share a file. */
    if (file->is_checked)
        return true;
    file->is_checked = true;

    SCOPED_BUF name = BUF_INIT;
    uint64_t size = line_stored_size(&line->version);
    if (!file_table_name(files, file, &name))
        return false;
    if (file->size != size) {
        note_corrupt(check, file->size < size ? "truncated in the copy" : "changed in the copy",
                     key->bytes, line, name.data);
        return true;
    }

    line_format_key(&check->expected, &(struct key_lines){.lines = line, .count = 1});
    if (!file_batch_add(&check->batch, name.data, size))
        return false;
    return file_batch_is_full(&check->batch) ? finish_batch(check) : true;
}

static bool examine_key(struct check *check, const struct key_lines *lines)
{
    for (struct line *line = lines->lines; line < lines->lines + lines->count; line++) {
        if (line->version.marker)
            continue;

        const enum version_headers state = line->version.state;
        if (!line->lacks && state != HEADERS_COMPLETE && state != HEADERS_UNKNOWN) {
            name_fault("copied without all its headers", lines->key.bytes, line, "");
            check->without_headers++;
        }
        if (!examine_file(check, &lines->key, line))
            return false;
    }
    return true;
}

static bool check_files(struct check *check)
{
    check->batch.medium = check->chosen.copy.medium;
    check->batch.progress = progress_new("checking", "files", 0);

    struct key_lines lines = {0};
    enum list_step step;
    while ((step = state_next(&check->chosen.state, &lines, NULL)) == LIST_GOT_ONE)
        if (!examine_key(check, &lines))
            break;
    bool is_finished = step == LIST_ENDED && finish_batch(check);

    key_lines_free(&lines);
    progress_free(check->batch.progress);
    file_batch_clear(&check->batch);
    return is_finished;
}

/* --- The lists of earlier states --- */

static bool is_earlier_list(const struct state *state, const struct catalog_entry *entry)
{
    return entry->kind != LIST_HOLD && entry->number < state->night.number;
}

static bool prefetch_earlier_lists(struct chosen_state *chosen)
{
    SCOPED_BUF names = BUF_INIT;
    for (size_t i = 0; i < chosen->copy.catalog.count; i++) {
        const struct catalog_entry *entry = &chosen->copy.catalog.entries[i];
        char name[CATALOG_NAME_SIZE];
        catalog_name(entry, name);
        if (is_earlier_list(&chosen->state, entry) && entry->size < MEDIUM_SMALL)
            buf_add(&names, name, strlen(name) + 1);
    }
    return names.len && buf_ok(&names) ? medium_prefetch(chosen->copy.medium, &names) : true;
}

/* Names and counts the corrupt lists. With --at, only the chosen state matters. */
static bool check_earlier_lists(struct check *check)
{
    struct chosen_state *chosen = &check->chosen;
    if (chosen->at_ms)
        return true;
    if (!prefetch_earlier_lists(chosen))
        return false;

    enum list_verdict verdict = LIST_IS_VALID;
    for (size_t i = 0; i < chosen->copy.catalog.count && verdict != LIST_HAS_FAILED; i++) {
        struct catalog_entry *entry = &chosen->copy.catalog.entries[i];
        if (!is_earlier_list(&chosen->state, entry))
            continue;

        struct list_reader reader = {0};
        struct list_head head = {0};
        verdict = copy_open_list(&chosen->copy, entry, &reader, &head);
        check->corrupt_lists += verdict == LIST_IS_CORRUPT;
        list_reader_free(&reader);
        head_free(&head);
    }
    return verdict != LIST_HAS_FAILED;
}

/* --- The result --- */

/* Reports what the state lacks apart from files, and returns whether it lacks nothing. */
static bool check_state(const struct chosen_state *chosen)
{
    const struct state *state = &chosen->state;
    const char *fault = NULL;
    if (state->has_gap)
        fault = "a list of the copy is corrupt or missing, as named above";
    else if (!chosen->is_mirror && !state->night.number)
        fault = "the first copy had not finished by then, so it lacks some objects";
    else if (!state->buckets)
        fault = "the copy lacks the buckets' settings";

    if (fault)
        output_error("%s. 'larder offsite run --once' makes a new night", fault);
    return !fault;
}

static void report_findings(const struct check *check)
{
    const struct file_tag *tags = (const struct file_tag *)check->corrupt_tags.data;
    if (buf_ok(&check->corrupt_tags) && findings_add(&check->chosen.target, tags, check->corrupt))
        say("If the store still has such an object, the job copies it again within a day.\n");
    else
        say("If the store still has such an object, delete its file from TARGET, and the job will "
            "copy it again.\n");
}

/* Returns whether nothing is missing or corrupt. */
static bool summarize(const struct check *check)
{
    const struct {
        uint64_t number;
        const char *text;
    } lines[] = {
        {check->unchecked, "Left # file~ unchecked, for which the list has no current checksum."},
        {check->absent, "The copy lacks # object~, named above."},
        {check->without_headers, "The copy lacks some headers of # object~, named above."},
        {check->corrupt, "The copy has # corrupt or unreadable file~, named above."},
        {check->corrupt_lists, "The copy has # corrupt list~ of earlier states, named above. You "
                               "can delete such a list."},
    };

    progress_print("Found # intact file~.", &check->intact);
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++)
        if (lines[i].number)
            progress_print(lines[i].text, &lines[i].number);
    if (check->corrupt)
        report_findings(check);
    return !check->absent && !check->without_headers && !check->corrupt && !check->corrupt_lists;
}

/* Checks the TARGET `named`, or this machine's if that is NULL. */
static bool run(struct check *check, const char *named, struct offsite_config *config)
{
    if (!offsite_config_load(config) || !rclone_trust_extend(local_config_ca()))
        return false;
    if (!named && !config->target.len) {
        output_error("no copy is set up on this machine. Name the copy's directory or rclone "
                     "remote, as in 'larder offsite check /mnt/usb/copy'");
        return false;
    }

    if (!chosen_state_open(&check->chosen, named ? named : config->target.data))
        return false;
    if (!check_earlier_lists(check) || !check_files(check))
        return false;

    bool good = summarize(check);
    good &= check_state(&check->chosen);
    return good;
}

int offsite_check(const struct offsite_options *options)
{
    struct check check = {.chosen.is_for_check = true};
    if (!chosen_state_parse_at(&check.chosen, options->at))
        return EXIT_TROUBLE;
    if (options->from && options->argument) {
        output_error("offsite: 'check' reads a whole TARGET, so name only that");
        return EXIT_TROUBLE;
    }

    struct offsite_config config = {0};
    bool good = run(&check, options->from ? options->from : options->argument, &config);
    good &= output_flush();

    buf_free(&check.expected);
    buf_free(&check.corrupt_tags);
    chosen_state_close(&check.chosen);
    offsite_config_free(&config);
    return good ? EXIT_OK : EXIT_FAILED;
}
