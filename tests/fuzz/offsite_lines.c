/* Reads each line of the input as every kind of text in a copy, and the whole input as a list. What
 * is accepted must survive being written and read again. */
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>
#include <zlib.h>

#include "tests/fuzz/fuzz.h"
#include "tools/larder/offsite/copy/catalog.h"
#include "tools/larder/offsite/copy/changes.h"

static void format_record(struct buf *out, struct list_record *record)
{
    const struct key_lines lines = {
        .key = record->key, .lines = &record->line, .count = record->kind == RECORD_VERSION};
    if (record->kind == RECORD_RETIRED)
        line_format_retired(out, &record->line.tag, record->since);
    else
        line_format_key(out, &lines);
}

static void check_line(const char *text)
{
    SCOPED_BUF first = {}, second = {};
    struct list_record record = {};
    if (line_parse(&record, text, strlen(text))) {
        format_record(&first, &record);
        check(line_parse(&record, first.data, first.len), "a written line is accepted");
        format_record(&second, &record);
        check(buf_equal(&first, &second), "a line is read as it was written");
    }
    wire_memory_free(&record.memory);
}

static void check_head(const char *text)
{
    SCOPED_BUF written = {};
    struct list_head head = {}, again = {};
    if (head_parse(&head, text, strlen(text))) {
        head_format(&written, &head);
        check(head_parse(&again, written.data, written.len), "a written head is accepted");
        check(again.night_count == head.night_count, "it keeps its nights");
    }
    head_free(&head);
    head_free(&again);
}

static void check_names(const char *text)
{
    struct catalog_entry entry;
    char spelt[CATALOG_NAME_SIZE];
    if (catalog_parse(&entry, text))
        check(!strcmp(catalog_name(&entry, spelt), text), "a list has one name");

    struct key key;
    struct file_tag tag, found;
    tag_of_file(&tag, text);
    if (key_from_bytes(&key, text, strlen(text)))
        return;

    SCOPED_BUF name = {};
    tag_name_file(&name, &key, &tag, false);
    check(tag_of_file(&found, name.data) && tag_equal(&found, &tag), "a file shows its tag");
    check(!strchr("/.@", *name.data), "a file is neither absolute, hidden nor reserved");
    check(!strstr(name.data, "/.") && !strstr(name.data, "//"), "a file stays in TARGET");
    check(!strpbrk(name.data, "<>:\"\\|?*\n"), "Windows accepts the name");
}

static void check_changes(struct list_reader *reader)
{
    struct changes changes = {};
    bool is_read = changes_add_list(&changes, reader) && changes_sort(&changes);
    const char *previous = "";
    for (size_t position = 0; is_read && position < changes.count;) {
        struct key_lines lines = {};
        const char *key = changes_key(&changes, position);
        check(strcmp(previous, key) < 0, "each key comes once, in order");
        check(changes_take_key(&changes, &position, &lines), "accepted lines can be taken");
        key_lines_free(&lines);
        previous = key;
    }
    changes_free(&changes);
}

static void check_list(const uint8_t *bytes, size_t len)
{
    FILE *file = fdopen(memfd_create("list", 0), "w+");
    gzFile gzip = gzdopen(dup(fileno(file)), "wb0");
    check(gzfwrite(bytes, 1, len, gzip) == len && gzclose(gzip) == Z_OK, "the list is written");

    struct list_reader reader = {};
    struct list_head head = {};
    if (list_open(&reader, file, &head) == LIST_IS_VALID)
        check_changes(&reader);
    list_reader_free(&reader);
    head_free(&head);
    (void)fclose(file);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    SCOPED_BUF text = {};
    buf_add(&text, bytes, len);
    for (char *rest = text.data, *line; (line = strsep(&rest, "\n"));) {
        check_line(line);
        check_head(line);
        check_names(line);
    }

    check_list(bytes, len);
    return 0;
}
