/*
 * The lines of a list that follow its head; see larder-files(5). Each version or delete marker has
 * a line. The lines are in the order of their keys, and a key's newest version is first.
 */
#pragma once

#include "common/format/objects/key.h"
#include "common/protocol/reports/version_report.h"
#include "tools/larder/offsite/copy/tag.h"

struct line {
    /* The MD5 is known unless the file is lacking. The state is HEADERS_UNKNOWN if the line comes
     * from a mirror, whose files have only some of the headers. */
    struct version_entry version;
    struct file_tag tag; /* A delete marker has none. */
    const char *file;    /* The name of a mirror's file, which counts instead of the tag, or "". */
    bool lacks;          /* The store had the version, but its file could not be copied. */
    bool unchecked;      /* The MD5 is only that of a mirror's file, which may have been corrupt. */
    bool was_listed; /* The job notes here that an earlier list has the file. It is not stored. */
};

/* Returns the size of the version's file, which for an encrypted object has the ciphertext. */
static inline uint64_t line_stored_size(const struct version_entry *version)
{
    return version->encrypted_size ? version->encrypted_size : version->size;
}

/* All lines of one key. A zeroed struct has none. It owns the lines' texts. */
struct key_lines {
    struct key key;
    struct line *lines;
    size_t count, capacity;
    struct wire_memory memory;
};

/* Adds a copy of the line and its texts. */
void key_lines_add(struct key_lines *lines, const struct line *line);
/* Returns the line of the current object, or NULL if the key has none. */
const struct line *key_lines_current(const struct key_lines *lines);
/* Removes the lines, but leaves the key. */
void key_lines_free(struct key_lines *lines);

/* --- Text --- */

enum record_kind {
    RECORD_VERSION,
    RECORD_GONE,   /* In a changes list, the key has no version any more. */
    RECORD_RETIRED /* At the end of a night, TARGET has a file that the night does not need. */
};

/* A parsed line of any kind. */
struct list_record {
    enum record_kind kind;
    struct key key;   /* RECORD_RETIRED has none. */
    struct line line; /* Of this, RECORD_RETIRED has only the tag. */
    uint64_t since;   /* The number of the first night that did not need the retired file. */
    struct wire_memory memory;
};

/* Replaces the content of a zeroed or used record. Returns false if the text is malformed. Call
 * wire_memory_free() on the record's memory in the end. */
[[nodiscard]] bool line_parse(struct list_record *record, const char *text, size_t len);

/* Appends the key's lines, or a RECORD_GONE if it has none. Returns the number of lines. */
size_t line_format_key(struct buf *out, const struct key_lines *lines);
void line_format_retired(struct buf *out, const struct file_tag *tag, uint64_t since);
