/* Reads a ZIP archive as it arrives (zip_stream.h). Each entry has a header, a name, its content,
 * and an optional descriptor. */
#include "common/format/zip_stream.h"

#include <isa-l/crc.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/compression.h"

enum { FLAGS_AT = 6, METHOD_AT = 8, NAME_LEN_AT = 26, EXTRA_LEN_AT = 28, HEADER_SIZE = 30 };
enum { METHOD_DEFLATED = 8 };
enum { HAS_DESCRIPTOR = 8, DESCRIPTOR_SIZE = 16, DESCRIPTOR64_SIZE = 24 };
#define ENTRY_MAX (UINT64_C(1) << 40)

enum part { HEADER, NAME, CONTENT, DESCRIPTOR, DIRECTORY };

struct zip_stream {
    zip_visitor *visit;
    void *arg;
    enum part part;
    size_t have, need; /* How many bytes of the current part have arrived, and how many it has. */
    struct inflater *inflater;
    struct inflation inflation;
    char header[HEADER_SIZE], name[ZIP_NAME_MAX + 1], start[ZIP_START_MAX], discarded[16 * 1024];
};

/* Begins the next part, which has `size` bytes. Returns false if it is too long to be collected. */
static bool expect(struct zip_stream *zip, enum part part, size_t size)
{
    zip->part = part;
    zip->have = 0;
    zip->need = size;
    return size <= ZIP_NAME_MAX;
}

struct zip_stream *zip_stream_new(zip_visitor *visit, void *arg)
{
    struct zip_stream *zip = xcalloc(1, sizeof *zip);
    zip->inflater = inflater_new();
    zip->visit = visit;
    zip->arg = arg;
    zip->need = HEADER_SIZE;
    return zip;
}

void zip_stream_free(struct zip_stream *zip)
{
    if (zip)
        inflater_free(zip->inflater);
    free(zip);
}

/* Returns the 16-bit number at this offset of the entry's header. */
static size_t field(const struct zip_stream *zip, size_t at)
{
    return (uint8_t)zip->header[at] | (size_t)(uint8_t)zip->header[at + 1] << 8;
}

/*
 * Passes the entry to the visitor, and prepares to skip its descriptor, which has 64-bit sizes if
 * the entry is large.
 */
static bool end_entry(struct zip_stream *zip)
{
    size_t len = zip->inflation.total_out;
    bool is_large = len >= UINT32_MAX || zip->inflation.total_in >= UINT32_MAX;
    size_t size = is_large ? DESCRIPTOR64_SIZE : DESCRIPTOR_SIZE;
    if (!zip->visit(zip->arg, zip->name, zip->start, len < ZIP_START_MAX ? len : ZIP_START_MAX))
        return false;

    zip->inflation.total_in = zip->inflation.total_out = 0;
    return expect(zip, DESCRIPTOR, field(zip, FLAGS_AT) & HAS_DESCRIPTOR ? size : 0);
}

/* Inflates the bytes that have arrived. It keeps the first ZIP_START_MAX, and discards the rest. */
static bool read_content(struct zip_stream *zip)
{
    const size_t done = zip->inflation.total_out;
    bool is_kept = done < ZIP_START_MAX;
    enum inflater_result result =
        inflater_run(zip->inflater, &zip->inflation, is_kept ? zip->start + done : zip->discarded,
                     is_kept ? ZIP_START_MAX - done : sizeof zip->discarded);

    if (result == INFLATER_ENDED)
        return end_entry(zip);
    return result == INFLATER_CONTINUES && zip->inflation.total_out < ENTRY_MAX;
}

/* Collects the bytes of a header, a name or a descriptor. When that part is complete, it chooses
 * the next part. */
static bool read_framing(struct zip_stream *zip)
{
    struct inflation *inflation = &zip->inflation;
    char *to = zip->part == NAME ? zip->name : zip->header;
    for (; zip->have < zip->need && inflation->input_len; inflation->input_len--)
        to[zip->have++] = *inflation->input++;
    if (zip->have < zip->need)
        return true;

    if (zip->part == DESCRIPTOR)
        return expect(zip, HEADER, HEADER_SIZE);

    size_t name_len = field(zip, NAME_LEN_AT);
    if (zip->part == NAME) {
        zip->name[name_len] = '\0';
        if (strlen(zip->name) != name_len)
            return false;
        if (field(zip, METHOD_AT) == METHOD_DEFLATED)
            return expect(zip, CONTENT, 0);
        return end_entry(zip);
    }

    /*
     * A header's signature starts either the central directory or an entry. The extra field is
     * collected together with the name.
     */
    if (!memcmp(zip->header, "PK\1\2", 4))
        return expect(zip, DIRECTORY, 0);
    if (memcmp(zip->header, "PK\3\4", 4) != 0)
        return false;
    return expect(zip, NAME, name_len + field(zip, EXTRA_LEN_AT));
}

bool zip_stream_add(struct zip_stream *zip, const char *data, size_t len)
{
    bool ok = len <= UINT32_MAX;
    zip->inflation.input = data;
    zip->inflation.input_len = len;
    while (ok && zip->inflation.input_len && zip->part != DIRECTORY)
        ok = zip->part == CONTENT ? read_content(zip) : read_framing(zip);
    return ok;
}

bool zip_stream_is_complete(const struct zip_stream *zip)
{
    return zip->part == DIRECTORY;
}

uint32_t zip_crc32_update(uint32_t crc, const void *data, size_t len)
{
    return crc32_gzip_refl(crc, data, len); /* ISA-L is several times as fast as zlib. */
}
