/* Writes the table as CSV. An earlier table stays until the new one is durable, because nobody can
 * create it again once the source is gone. */
#include "tools/larder/import/id_table.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "tools/larder/terminal/output.h"

struct id_table {
    const char *path;
    char *temporary;
    FILE *file;
};

struct id_table *id_table_new(const char *path)
{
    char *temporary = xasprintf("%s.new", path);
    FILE *file = fopen(temporary, "we");
    if (!file) {
        output_file_error("cannot create", temporary, strerror(errno));
        free(temporary);
        return NULL;
    }

    (void)fputs("bucket,key,source_id,larder_id\n", file);
    struct id_table *table = xmalloc(sizeof *table);
    *table = (struct id_table){path, temporary, file};
    return table;
}

static void add_field(struct buf *line, const char *text, char end)
{
    const char *quote = strpbrk(text, "\",\r\n") ? "\"" : "";
    buf_adds(line, quote);
    for (; *text; text++) {
        if (*text == '"')
            buf_addc(line, '"');
        buf_addc(line, *text);
    }
    buf_adds(line, quote);
    buf_addc(line, end);
}

void id_table_add(struct id_table *table, struct id_row row)
{
    SCOPED_BUF line = {};
    if (!table || !*row.source_id || !*row.larder_id)
        return;

    add_field(&line, row.bucket, ',');
    add_field(&line, row.key, ',');
    add_field(&line, row.source_id, ',');
    add_field(&line, row.larder_id, '\n');
    (void)fputs(buf_text(&line), table->file); /* save() notices an error. */
}

static bool save(const struct id_table *table)
{
    errno = EIO; /* An earlier write may have failed on another thread. */
    if (!fflush(table->file) && !ferror(table->file) && !fsync(fileno(table->file)) &&
        !rename(table->temporary, table->path) && !swap_sync_parent(table->path))
        return true;

    output_file_error("cannot write", table->path, strerror(errno));
    return false;
}

bool id_table_end(struct id_table *table, bool is_wanted)
{
    if (!table)
        return true;

    bool is_saved = is_wanted && save(table);
    if (!is_saved)
        (void)unlink(table->temporary);

    (void)fclose(table->file);
    free(table->temporary);
    free(table);
    return is_saved || !is_wanted;
}
