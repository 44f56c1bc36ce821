/* Writes and reads the body of a revival. See revival.h. */
#include "common/protocol/revival.h"

#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/format/objects/version.h"

static void put_encoded(struct buf *out, const char *name, const struct buf *text)
{
    SCOPED_BUF encoded = {};
    key_encode(&encoded, buf_text(text), text->len);
    json_put_text(out, name, buf_text(&encoded));
}

static void write_part(struct buf *out, const char *name, const struct key *key,
                       const struct revival_part *part)
{
    SCOPED_BUF value = {}, meta = {};
    if (!record_encode(&part->rec, key, &value))
        return;
    meta_encode(&meta, &part->meta, part->rec.generation, part->rec.md5);

    json_open_object(out, name);
    put_encoded(out, "value", &value);
    put_encoded(out, "meta", &meta);
    json_close_object(out);
}

void revival_write(struct buf *out, const struct key *key, const struct revival *revival)
{
    struct key sidecar;
    json_begin(out);
    write_part(out, "version", key, &revival->version);
    if (version_sidecar_key(&sidecar, key, revival->generation) == ST_OK)
        write_part(out, "sidecar", &sidecar, &revival->sidecar);
    json_put_uint(out, "generation", revival->generation);
    json_put_bool(out, "dry_run", revival->dry_run);
    json_close_object(out);
}

static bool read_encoded(struct buf *out, const struct json *json, const char *name)
{
    buf_adds(out, string_member(json, name));
    return out->len && key_decode_in_place(out->data);
}

static bool read_part(struct revival_part *part, const struct json *json)
{
    SCOPED_BUF value = {};
    if (json_is_absent(json))
        return true;
    if (!read_encoded(&value, json, "value") || !read_encoded(&part->text, json, "meta"))
        return false;
    if (record_decode(&part->rec, value.data, strlen(value.data), NULL, 0))
        return false;

    /* Without an MD5, nothing would verify the files when they arrive. */
    return part->rec.md5[0] &&
           meta_decode(&part->meta, part->text.data, part->rec.generation, part->rec.md5);
}

bool revival_read(struct revival *revival, const char *text, size_t len)
{
    SCOPED_JSON *json = json_parse(text, len, NULL);
    revival->generation = json_unsigned(json, "generation");
    revival->dry_run = json_bool(json_member(json, "dry_run"), false);
    if (!read_part(&revival->version, json_member(json, "version")) ||
        !read_part(&revival->sidecar, json_member(json, "sidecar")))
        return false;

    if (revival->version.rec.location_count)
        return revival->version.rec.generation == revival->generation;
    return revival->sidecar.rec.location_count > 0;
}

void revival_free(struct revival *revival)
{
    record_free(&revival->version.rec);
    buf_free(&revival->version.text);
    record_free(&revival->sidecar.rec);
    buf_free(&revival->sidecar.text);
}
