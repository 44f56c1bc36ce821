/* Formats the keys of a listing, with the columns that the options ask for. */
#include "tools/larder/commands/objects/key_printer.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/base/json_writer.h"
#include "common/format/json_key.h"
#include "tools/larder/api/info.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/commands/objects/escaped_names.h"
#include "tools/larder/commands/objects/shown_key.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

/* Appends a key as a JSON object. */
static void add_json(const struct key_printer *printer, const struct info *info,
                     const struct listed_object *object, struct buf *out)
{
    const struct record *record = &info->record;
    json_begin(out);
    json_put_key(out, "key", info->key.bytes, info->key.len);
    json_put_text(out, "state", key_state_text(record->state));
    if (printer->has_records)
        json_put_uint(out, "generation", record->generation);
    else
        json_put_raw(out, "generation", "null");
    json_put_text(out, "md5", info->shown_md5);

    json_open_array(out, "volumes");
    for (size_t i = 0; i < record->location_count; i++)
        json_put_text(out, NULL, record->locations[i]);
    json_close_array(out);
    if (record_has_fragments(record)) {
        char label[LABEL_TEXT];
        json_open_array(out, "labels");
        for (size_t i = 0; i < record->location_count; i++)
            json_put_text(out, NULL, label_text(record->labels[i], label));
        json_close_array(out);
    }

    if (printer->has_records)
        json_put_bool(out, "few", record->under_replicated || info->under_replicated);
    else
        json_put_raw(out, "few", "null");
    if (object) {
        json_put_uint(out, "size", object->size);
        json_put_uint(out, "time", object->time_ms);
    }
    json_close_object(out);
}

static void add_size(const struct key_printer *printer, const struct listed_object *object,
                     struct buf *out)
{
    time_t when = object ? (time_t)(object->time_ms / 1000) : 0;
    struct tm tm;
    char date[32];
    if (!object || !localtime_r(&when, &tm) || !strftime(date, sizeof date, "%F %T", &tm)) {
        buf_addf(out, "%13s %10s %8s ", "-", "-", "-");
        return;
    }

    SCOPED_BUF size = {};
    if (printer->human_readable)
        progress_bytes(&size, object->size);
    else
        buf_addf(&size, "%" PRIu64, object->size);
    buf_addf(out, "%13s %s ", buf_text(&size), date);
}

static void add_version_json(const struct listed_object *object, struct buf *out)
{
    char id[VERSION_ID_TEXT];
    json_begin(out);
    json_put_key(out, "key", object->key.bytes, object->key.len);
    json_put_text(out, "version", version_id_text(object->version, id));
    json_put_bool(out, "latest", object->latest);
    json_put_bool(out, "marker", object->marker);
    json_put_text(out, "md5", object->md5);
    json_put_uint(out, "size", object->size);
    json_put_uint(out, "time", object->time_ms);
    json_close_object(out);
}

static void add_version_columns(const struct key_printer *printer,
                                const struct listed_object *object, struct buf *out)
{
    static const char *const states[2][2] = {{"old", "current"}, {"marker", "deleted"}};
    char id[VERSION_ID_TEXT];
    buf_addf(out, "%-14s %-7s ", version_id_text(object->version, id),
             states[object->marker][object->latest]);
    if (printer->long_format)
        buf_addf(out, "%-32s ", object->md5[0] ? object->md5 : "-");
}

static void add_headings(const struct key_printer *printer, struct buf *out)
{
    if (printer->versions)
        buf_addf(out, "%-14s %-7s ", "ID", "STATE");
    else if (printer->long_format)
        buf_addf(out, "%-8s %13s ", "STATE", "GENERATION");
    if (printer->long_format)
        buf_addf(out, "%-32s %s", "MD5", printer->versions ? "" : "COPIES ");
    if (printer->has_size_columns)
        buf_addf(out, "%13s %-10s %-8s ", "SIZE", "DATE", "TIME");
    buf_adds(out, "KEY\n");
}

static void add_record_columns(const struct key_printer *printer, const struct info *info,
                               struct buf *out)
{
    const struct record *record = &info->record;
    const char *state = key_state_text(record->state);
    const char *md5 = info->shown_md5[0] ? info->shown_md5 : "-";
    int width = printer->has_headings ? 5 : 2;
    if (!printer->has_records) {
        buf_addf(out, "%-8s %13s %-32s %*s  ", state, "-", md5, width, "-");
        return;
    }

    /* With erasure coding, K fragments count as one copy, and each further one as another. */
    size_t copies = info->under_replicated
                        ? info->available
                        : form_strength(record->labels, record->location_count, ALL_FILES);
    bool is_under_replicated = record->under_replicated || info->under_replicated;

    buf_addf(out, "%-8s %13" PRIu64 " %-32s %*zu%s ", state, record->generation, md5, width, copies,
             is_under_replicated ? "!" : " ");
}

/* Warns of the first unencoded key that another command would decode to a different key. */
static void warn_if_misread(struct key_printer *printer, const struct key *key)
{
    if (!(printer->raw || printer->null) || printer->has_warned || !name_has_escape(key->bytes))
        return;

    printer->has_warned = true;
    output_file_error("warning about", key->bytes,
                      "a larder command that gets this name needs --raw, because names "
                      "are otherwise percent-decoded");
}

/* Appends a key as a line of text. The key is the last column, because its length varies. */
static void add_line(const struct key_printer *printer, const struct info *info,
                     const struct listed_object *object, struct buf *out)
{
    if (printer->versions && object)
        add_version_columns(printer, object, out);
    else if (printer->long_format)
        add_record_columns(printer, info, out);

    if (printer->has_size_columns)
        add_size(printer, object, out);

    if (printer->raw || printer->null)
        buf_add(out, info->key.bytes, info->key.len);
    else if (printer->on_terminal)
        shown_key_add(out, info->key.bytes, info->key.len);
    else
        key_encode(out, info->key.bytes, info->key.len);
    buf_addc(out, printer->null ? '\0' : '\n');
}

void key_printer_begin(struct key_printer *printer)
{
    bool has_columns = printer->long_format || printer->has_size_columns;
    printer->on_terminal = isatty(STDOUT_FILENO);
    printer->has_headings = has_columns && !printer->null && printer->on_terminal;
    if (printer->json)
        say("{\"%s\": [", printer->versions ? "versions" : "keys");
}

/* In JSON, every key except the first is preceded by a comma. */
void key_printer_add_record(struct key_printer *printer, const struct info *info,
                            const struct listed_object *object)
{
    SCOPED_BUF line = {};
    if (printer->json) {
        buf_adds(&line, printer->count ? ",\n" : "\n");
        if (printer->versions && object)
            add_version_json(object, &line);
        else
            add_json(printer, info, object, &line);
    } else {
        if (printer->has_headings && !printer->count)
            add_headings(printer, &line);
        add_line(printer, info, object, &line);
        warn_if_misread(printer, &info->key);
    }

    printer->count++;
    output_bytes(buf_text(&line), line.len);
}

void key_printer_add_object(struct key_printer *printer, const struct listed_object *object)
{
    struct info info = {};
    info.key = object->key;
    info.record.state = printer->unlinked ? KEY_UNLINKED : KEY_LIVE;
    memcpy(info.shown_md5, object->md5, MD5_HEX);
    key_printer_add_record(printer, &info, printer->unlinked ? NULL : object);
}

int key_printer_end(const struct key_printer *printer, enum status st)
{
    if (printer->json)
        say("\n]}\n");

    bool is_written = output_flush();
    return is_written && (!st || st == ST_NOT_FOUND) ? EXIT_OK : EXIT_FAILED;
}
