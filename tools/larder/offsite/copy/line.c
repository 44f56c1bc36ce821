/* Holds a key's lines, and converts them to and from JSON. */
#include "tools/larder/offsite/copy/line.h"

#include <stdcountof.h>
#include <stdlib.h>

#include "common/base/json.h"
#include "common/base/table.h"

void key_lines_add(struct key_lines *lines, const struct line *line)
{
    lines->lines = grow_list(lines->lines, lines->count, &lines->capacity, sizeof *line);

    struct line *added = &lines->lines[lines->count++];
    *added = *line;
    const char **texts[] = {&added->version.key, &added->version.version, &added->version.md5,
                            &added->version.headers, &added->file};
    for (size_t i = 0; i < countof(texts); i++)
        *texts[i] = *texts[i] && **texts[i] ? wire_copy(&lines->memory, *texts[i]) : "";
}

const struct line *key_lines_current(const struct key_lines *lines)
{
    return lines->count && !lines->lines[0].version.marker ? &lines->lines[0] : NULL;
}

void key_lines_free(struct key_lines *lines)
{
    free(lines->lines);
    wire_memory_free(&lines->memory);
    lines->lines = NULL;
    lines->count = lines->capacity = 0;
}

/* --- Text --- */

/* The members of a line that are text in JSON, but not in `struct line`. */
struct line_texts {
    const char *tag, *file;
};

static void wire_line(struct wire *wire, struct line *line, struct line_texts *texts)
{
    wire_version_entry(wire, &line->version);
    wire_text_if_any(wire, "tag", &texts->tag);
    wire_text_if_any(wire, "file", &texts->file);
    wire_flag(wire, "lacks", &line->lacks);
    wire_flag(wire, "unchecked", &line->unchecked);
}

static void wire_gone(struct wire *wire, const char **key)
{
    wire_text(wire, "gone", key);
}

static void wire_retired(struct wire *wire, const char **tag, uint64_t *since)
{
    wire_text(wire, "retired", tag);
    wire_uint(wire, "since", since);
}

static bool parse_version(struct list_record *record, struct wire *wire)
{
    struct line *line = &record->line;
    struct line_texts texts;
    wire_line(wire, line, &texts);
    if (!version_entry_is_valid(&line->version, &record->key))
        return false;

    line->file = "";
    if (line->version.marker)
        return true;
    if (!tag_parse(&line->tag, texts.tag, strlen(texts.tag)))
        return false;

    if (*texts.file) {
        size_t size = strlen(texts.file) + 1;
        char *file = wire_allocate(&record->memory, size, 1);
        if (!key_decode_in_place(memcpy(file, texts.file, size)))
            return false;
        line->file = file;
    }
    return line->lacks || *line->version.md5;
}

bool line_parse(struct list_record *record, const char *text, size_t len)
{
    wire_memory_free(&record->memory);
    record->memory = (struct wire_memory){.json = json_parse(text, len, NULL)};
    record->line = (struct line){};
    struct wire wire = wire_reader(record->memory.json, &record->memory);

    const char *gone, *retired;
    wire_gone(&wire, &gone);
    wire_retired(&wire, &retired, &record->since);
    if (*gone) {
        record->kind = RECORD_GONE;
        return !key_from_path(&record->key, gone, strlen(gone));
    }
    if (*retired) {
        record->kind = RECORD_RETIRED;
        return record->since && tag_parse(&record->line.tag, retired, strlen(retired));
    }

    record->kind = RECORD_VERSION;
    return parse_version(record, &wire);
}

static void format_version(struct buf *out, const struct line *line)
{
    SCOPED_BUF file = {};
    char tag[TAG_LENGTH + 1];
    key_encode(&file, line->file, strlen(line->file));

    struct line written = *line;
    struct line_texts texts = {.tag = line->version.marker ? "" : tag_format(&line->tag, tag),
                               .file = buf_text(&file)};
    struct wire wire = wire_writer(out);
    wire_line(&wire, &written, &texts);
    wire_end_line(&wire);
}

size_t line_format_key(struct buf *out, const struct key_lines *lines)
{
    for (size_t i = 0; i < lines->count; i++)
        format_version(out, &lines->lines[i]);
    if (lines->count)
        return lines->count;

    SCOPED_BUF encoded = {};
    key_encode(&encoded, lines->key.bytes, lines->key.len);

    const char *key = buf_text(&encoded);
    struct wire wire = wire_writer(out);
    wire_gone(&wire, &key);
    wire_end_line(&wire);
    return 1;
}

void line_format_retired(struct buf *out, const struct file_tag *tag, uint64_t since)
{
    char text[TAG_LENGTH + 1];
    const char *retired = tag_format(tag, text);
    struct wire wire = wire_writer(out);
    wire_retired(&wire, &retired, &since);
    wire_end_line(&wire);
}
