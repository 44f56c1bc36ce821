/* Writes, reads and checks a page of versions with their headers; see version_report.h. */
#include "common/protocol/reports/version_report.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/base/hashes/md5.h"
#include "common/base/json.h"
#include "common/format/objects/key.h"
#include "common/format/objects/version.h"

#define MALFORMED "the master's list of versions is malformed"

void wire_version_entry(struct wire *wire, struct version_entry *entry)
{
    static const char *const states[] = {[HEADERS_UNKNOWN] = "unknown",
                                         [HEADERS_COMPLETE] = "complete",
                                         [HEADERS_DENIED] = "denied",
                                         [HEADERS_UNAVAILABLE] = "unavailable",
                                         [HEADERS_CHANGED] = "changed",
                                         [HEADERS_LOST] = "lost",
                                         NULL};

    wire_text(wire, "key", &entry->key);
    wire_text(wire, "version", &entry->version);
    wire_bool(wire, "latest", &entry->latest);
    wire_bool(wire, "marker", &entry->marker);

    wire_uint(wire, "size", &entry->size);
    wire_uint_if_any(wire, ENCRYPTED_SIZE_MEMBER, &entry->encrypted_size);
    wire_uint(wire, "time", &entry->time_ms);
    wire_text(wire, "md5", &entry->md5);

    entry->state = wire_choice(wire, "state", entry->state, states);
    wire_text_if_any(wire, "headers", &entry->headers);
}

void wire_version_report(struct wire *wire, struct version_report *report)
{
    bool has_headers = true; /* Release 1.8.0 refuses a page without this member. */
    wire_bool(wire, "has_headers", &has_headers);
    wire_text(wire, "next", &report->next);

    report->entries =
        wire_open_list(wire, "versions", report->entries, &report->count, sizeof *report->entries);
    for (size_t i = 0; i < report->count; i++) {
        wire_open(wire, NULL);
        wire_version_entry(wire, &report->entries[i]);
        wire_close(wire);
    }
    wire_close(wire);
}

bool version_entry_headers(const struct version_entry *entry, struct buf *lines)
{
    size_t start = lines->len, encoded = strlen(entry->headers);
    if (!encoded)
        return true;

    char *to = buf_extend(lines, encoded);
    long len = key_decode(to, encoded, entry->headers, encoded);
    bool is_valid = len > 0 && to[len - 1] == '\n' && !memchr(to, 0, (size_t)len) &&
                    !memchr(to, '\r', (size_t)len);
    buf_truncate(lines, is_valid ? start + (size_t)len : start);
    return is_valid;
}

bool version_entry_is_valid(const struct version_entry *entry, struct key *key)
{
    struct version_id id;
    SCOPED_BUF lines = {};
    size_t digits = strspn(entry->md5, "0123456789abcdef");

    return !key_from_path(key, entry->key, strlen(entry->key)) &&
           version_id_parse(&id, entry->version) && !entry->md5[digits] &&
           (!digits || digits == MD5_HEX) && version_entry_headers(entry, &lines);
}

const char *version_report_parse(struct version_report *report, struct wire_memory *memory,
                                 const char *body, size_t len)
{
    *report = (struct version_report){};
    memory->json = json_parse(body, len, NULL);

    /* A page without these members would pass for the end of the listing. */
    if (!json_is_list(json_member(memory->json, "versions")) ||
        !json_text(json_member(memory->json, "next")))
        return MALFORMED;

    struct wire wire = wire_reader(memory->json, memory);
    wire_version_report(&wire, report);

    struct key key;
    for (size_t i = 0; i < report->count; i++)
        if (!version_entry_is_valid(&report->entries[i], &key))
            return MALFORMED;
    return NULL;
}
