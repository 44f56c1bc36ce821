/* Converts a receipt to and from one line of JSON. */
#include "master/s3/objects/receipt.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/text.h"

void receipt_encode(struct buf *out, const struct receipt *receipt)
{
    json_begin(out);
    json_put_text(out, "id", receipt->id);
    json_put_uint(out, "age_ms", receipt->age_ms);
    json_put_int(out, "length", receipt->body.length);

    if (receipt->checksum.algorithm) {
        json_put_text(out, "algorithm", checksum_name(receipt->checksum.algorithm));
        json_put_text(out, "checksum", receipt->checksum.base64);
    }
    if (receipt->is_encrypted) {
        char hex[2 * OBJECT_ID_SIZE + 1];
        hex_encode(hex, receipt->object_id, OBJECT_ID_SIZE);
        json_put_text(out, "object_id", hex);
    }
    if (receipt->md5[0])
        json_put_text(out, "md5", receipt->md5);

    json_open_array(out, "locations");
    for (size_t i = 0; i < receipt->at.location_count; i++)
        json_put_text(out, NULL, receipt->at.locations[i]);
    json_close_array(out);
    json_close_object(out);
}

/* Returns false if the checksum is malformed or has an unknown algorithm. It may be absent. */
static bool read_checksum(struct checksum_value *checksum, const struct json *json)
{
    const char *name = string_member(json, "algorithm"), *value = string_member(json, "checksum");
    enum checksum_algorithm algorithm = checksum_named(name, strlen(name));
    return algorithm ? checksum_parse(checksum, algorithm, value, strlen(value)) : !*name;
}

static bool read_members(struct receipt *receipt, const struct json *json)
{
    const struct json *locations = json_member(json, "locations");
    for (size_t i = 0; i < json_count(locations); i++) {
        const char *location = json_text(json_item(locations, i));
        if (!location || record_add_file(&receipt->at, replica_at(location)))
            return false;
    }

    const char *object_id = string_member(json, "object_id");
    receipt->is_encrypted = *object_id;
    if (*object_id && (strlen(object_id) != 2 * sizeof receipt->object_id ||
                       !hex_decode(receipt->object_id, object_id, OBJECT_ID_SIZE)))
        return false;

    const char *md5 = string_member(json, "md5");
    if (*md5 && md5_parse(md5, receipt->md5))
        return false;

    receipt->age_ms = json_unsigned(json, "age_ms");
    receipt->body.length = json_int(json_member(json, "length"), 0);
    return receipt->body.length > 0 && read_checksum(&receipt->checksum, json) &&
           json_copy_text(json, "id", receipt->id, sizeof receipt->id) &&
           deposit_id_is_valid(receipt->id);
}

struct receipt *receipt_parse(const char *text)
{
    struct receipt *receipt = xcalloc(1, sizeof *receipt);
    SCOPED_JSON *json = json_parse(text, strlen(text), NULL);
    if (!read_members(receipt, json)) {
        receipt_free(receipt);
        receipt = NULL;
    }
    return receipt;
}

void receipt_free(struct receipt *receipt)
{
    if (receipt)
        record_free(&receipt->at);
    free(receipt);
}
