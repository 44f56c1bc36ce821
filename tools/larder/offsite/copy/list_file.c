/* Compresses and checks lists. The head is a gzip member of its own, because it is written last. */
#include "tools/larder/offsite/copy/list_file.h"

#include <unistd.h>

#include "common/base/compression.h"
#include "common/base/text.h"
#include "tools/larder/offsite/medium/scratch.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { CHUNK_SIZE = 64 * 1024, LINE_BYTES_MAX = 1024 * 1024, HEAD_BYTES_MAX = 100 * 1024 * 1024 };

/* --- Writing --- */

static bool open_writer(struct list_writer *writer)
{
    if (!writer->body)
        writer->body = scratch_open();
    if (!writer->body)
        return false;

    if (!writer->gzip)
        writer->gzip = gzip_open_writer(fileno(writer->body));
    return writer->gzip ? true : scratch_fail();
}

/* Compresses the writer's text, which has that many lines. */
static bool write_text(struct list_writer *writer, size_t lines)
{
    if (!open_writer(writer))
        return false;
    if (!gzip_write(writer->gzip, writer->text.data, writer->text.len))
        return scratch_fail();

    writer->lines += lines;
    buf_clear(&writer->text);
    return true;
}

bool list_write_key(struct list_writer *writer, const struct key_lines *lines)
{
    return write_text(writer, line_format_key(&writer->text, lines));
}

bool list_write_retired(struct list_writer *writer, const struct file_tag *tag, uint64_t since)
{
    line_format_retired(&writer->text, tag, since);
    return write_text(writer, 1);
}

static bool end_member(struct list_writer *writer)
{
    bool is_written = gzip_close(writer->gzip);
    writer->gzip = NULL;
    return is_written ? true : scratch_fail();
}

static bool append_file(FILE *to, FILE *from)
{
    char chunk[CHUNK_SIZE];
    if (fseek(from, 0, SEEK_SET) || fseek(to, 0, SEEK_END))
        return scratch_fail();

    while (!feof(from) && !ferror(from))
        (void)fwrite(chunk, 1, fread(chunk, 1, sizeof chunk, from), to);
    return ferror(from) ? scratch_fail() : scratch_flush(to);
}

static bool assemble(struct list_writer *list, struct list_writer *lines,
                     const struct list_head *head)
{
    struct list_head counted = *head;
    counted.lines = lines->lines;
    head_format(&list->text, &counted);
    if (list->text.len > HEAD_BYTES_MAX) {
        output_error("cannot write the copy's list, because the settings exceed 100 MiB");
        return false;
    }

    if (!write_text(list, 0) || !end_member(list))
        return false;
    if (!lines->gzip)
        return true;
    if (!end_member(lines))
        return false;
    return append_file(list->body, lines->body);
}

FILE *list_finish(struct list_writer *writer, const struct list_head *head)
{
    struct list_writer list = {};
    FILE *file = NULL;
    if (assemble(&list, writer, head)) {
        file = list.body;
        list.body = NULL;
    }

    list_writer_free(&list);
    list_writer_free(writer);
    return file;
}

void list_writer_free(struct list_writer *writer)
{
    gzip_close(writer->gzip);
    scratch_close(writer->body);
    buf_free(&writer->text);
    *writer = (struct list_writer){};
}

/* --- Reading --- */

static enum gzip_result read_line(struct list_reader *reader)
{
    return reader->gzip ? gzip_read_line(reader->gzip, &reader->text, LINE_BYTES_MAX) : GZIP_END;
}

/* Judges a list that has not ended where it should. */
static enum list_verdict judge_failure(enum gzip_result result)
{
    if (result != GZIP_FAILED)
        return LIST_IS_CORRUPT;
    scratch_fail();
    return LIST_HAS_FAILED;
}

enum list_verdict list_open(struct list_reader *reader, FILE *file, struct list_head *head)
{
    (void)lseek(fileno(file), 0, SEEK_SET);
    reader->gzip = gzip_open_reader(fileno(file));
    if (!reader->gzip)
        return judge_failure(GZIP_FAILED);

    enum gzip_result result = gzip_read_line(reader->gzip, &reader->text, HEAD_BYTES_MAX);
    if (result != GZIP_LINE || !head_parse(head, reader->text.data, reader->text.len))
        return judge_failure(result);

    uint64_t lines = 0;
    while ((result = read_line(reader)) == GZIP_LINE) {
        if (++lines > head->lines)
            return LIST_IS_CORRUPT;
        if (interrupt_seen())
            return LIST_HAS_FAILED;
    }
    if (result != GZIP_END || lines != head->lines)
        return judge_failure(result);

    if (head->format > LIST_FORMAT) {
        output_error(
            "cannot read the copy, because a later release has written it. Upgrade larder");
        return LIST_HAS_FAILED;
    }
    return list_rewind(reader) ? LIST_IS_VALID : LIST_HAS_FAILED;
}

bool list_rewind(struct list_reader *reader)
{
    if (!reader->gzip)
        return true;
    if (!gzip_rewind(reader->gzip) ||
        gzip_read_line(reader->gzip, &reader->text, HEAD_BYTES_MAX) != GZIP_LINE)
        return scratch_fail();
    return true;
}

/* Parses the line for which read_line() has returned `result`. */
static enum list_step parse_line(struct list_reader *reader, enum gzip_result result,
                                 struct list_record *record)
{
    if (result == GZIP_END)
        return LIST_ENDED;
    if (result != GZIP_LINE) {
        scratch_fail();
        return LIST_BROKE;
    }
    if (line_parse(record, reader->text.data, reader->text.len))
        return LIST_GOT_ONE;

    output_error("cannot read the copy, because a list has a line that larder has not written. "
                 "Find out who has changed TARGET, and remove that list");
    return LIST_BROKE;
}

enum list_step list_read(struct list_reader *reader, struct list_record *record)
{
    return parse_line(reader, read_line(reader), record);
}

enum list_step list_read_after_versions(struct list_reader *reader, struct list_record *record)
{
    enum gzip_result result = read_line(reader);
    while (result == GZIP_LINE && text_after_prefix(reader->text.data, "{\"key\":"))
        result = read_line(reader);
    return parse_line(reader, result, record);
}

void list_reader_free(struct list_reader *reader)
{
    gzip_close(reader->gzip);
    buf_free(&reader->text);
    reader->gzip = NULL;
}
