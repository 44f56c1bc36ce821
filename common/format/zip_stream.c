/* Reads a ZIP archive as it arrives (zip_stream.h). Each entry has a header, a name, its content,
 * and an optional descriptor. */
#include "common/format/zip_stream.h"

#include <isa-l/crc.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <zlib.h>

enum { FLAGS_AT = 6, METHOD_AT = 8, NAME_LEN_AT = 26, EXTRA_LEN_AT = 28, HEADER_SIZE = 30 };
enum { HAS_DESCRIPTOR = 8, DESCRIPTOR_SIZE = 16, DESCRIPTOR64_SIZE = 24 };
#define ENTRY_MAX (UINT64_C(1) << 40)

enum part { HEADER, NAME, CONTENT, DESCRIPTOR, DIRECTORY };

struct zip_stream {
    zip_visitor *visit;
    void *arg;
    enum part part;
    size_t have, need; /* How many bytes of the current part have arrived, and how many it has. */
    z_stream inflater;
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
    struct zip_stream *zip = calloc(1, sizeof *zip);
    if (!zip || inflateInit2(&zip->inflater, -MAX_WBITS) != Z_OK) {
        free(zip);
        return NULL;
    }

    zip->visit = visit;
    zip->arg = arg;
    zip->need = HEADER_SIZE;
    return zip;
}

void zip_stream_free(struct zip_stream *zip)
{
    if (zip)
        inflateEnd(&zip->inflater);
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
    size_t len = zip->inflater.total_out;
    bool is_large = len >= UINT32_MAX || zip->inflater.total_in >= UINT32_MAX;
    size_t size = is_large ? DESCRIPTOR64_SIZE : DESCRIPTOR_SIZE;
    if (!zip->visit(zip->arg, zip->name, zip->start, len < ZIP_START_MAX ? len : ZIP_START_MAX))
        return false;

    if (inflateReset(&zip->inflater) != Z_OK)
        return false;
    return expect(zip, DESCRIPTOR, field(zip, FLAGS_AT) & HAS_DESCRIPTOR ? size : 0);
}

/* Inflates the bytes that have arrived. It keeps the first ZIP_START_MAX, and discards the rest. */
static bool read_content(struct zip_stream *zip)
{
    z_stream *z = &zip->inflater;
    bool is_kept = z->total_out < ZIP_START_MAX;
    z->next_out = (Bytef *)(is_kept ? zip->start + z->total_out : zip->discarded);
    z->avail_out = (uInt)(is_kept ? ZIP_START_MAX - z->total_out : sizeof zip->discarded);

    int result = inflate(z, Z_NO_FLUSH);
    if (result == Z_STREAM_END)
        return end_entry(zip);
    return result == Z_OK && z->total_out < ENTRY_MAX;
}

/* Collects the bytes of a header, a name or a descriptor. When that part is complete, it chooses
 * the next part. */
static bool read_framing(struct zip_stream *zip)
{
    z_stream *z = &zip->inflater;
    char *to = zip->part == NAME ? zip->name : zip->header;
    for (; zip->have < zip->need && z->avail_in; z->avail_in--)
        to[zip->have++] = (char)*z->next_in++;
    if (zip->have < zip->need)
        return true;

    if (zip->part == DESCRIPTOR)
        return expect(zip, HEADER, HEADER_SIZE);

    size_t name_len = field(zip, NAME_LEN_AT);
    if (zip->part == NAME) {
        zip->name[name_len] = '\0';
        if (strlen(zip->name) != name_len)
            return false;
        if (field(zip, METHOD_AT) == Z_DEFLATED)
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
    zip->inflater.next_in = (Bytef *)data;
    zip->inflater.avail_in = (uInt)len;
    while (ok && zip->inflater.avail_in && zip->part != DIRECTORY)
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

uint32_t zip_crc32_combine(uint32_t first, uint32_t second, uint64_t second_len)
{
    return (uint32_t)crc32_combine(first, second, (z_off_t)second_len);
}
