/* Writes the table of --version-ids, which has the old and the new ID of each imported version. */
#pragma once

struct id_table;

struct id_row {
    const char *bucket, *key;
    const char *source_id, *larder_id;
};

/* Begins a temporary file beside `path`, which must outlive the table. Returns NULL after printing
 * an error. */
[[nodiscard]] struct id_table *id_table_new(const char *path);
/* Any thread may call this. It does nothing if `table` is NULL, or if an ID is empty. */
void id_table_add(struct id_table *table, struct id_row row);
/* Frees the table, which may be NULL. If it `is_wanted`, it first replaces the file at `path`.
 * Returns false after printing an error. */
[[nodiscard]] bool id_table_end(struct id_table *table, bool is_wanted);
