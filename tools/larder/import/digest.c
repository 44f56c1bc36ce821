/* Sums up a document's parts, because MinIO returns tags and a policy's lists in a random order. */
#include "tools/larder/import/digest.h"

#include <string.h>

#include "common/base/hashes/crc.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/format/xml.h"

static uint64_t digest_text(uint64_t seed, const char *text)
{
    return crc64nvme_update(seed, text, strlen(text) + 1);
}

static uint64_t digest_xml(const struct xml *element)
{
    uint64_t sum = digest_text(0, element->text);
    for (const struct xml *child = element->first; child; child = child->next)
        sum += digest_xml(child);
    return digest_text(sum, element->name);
}

/* Adds the digest of a named JSON value to the uint64_t at `total`. */
static void digest_json(void *total, const char *name, const struct json *value)
{
    if (!strcmp(name, "Sid")) /* MinIO leaves out an empty one. */
        return;

    uint64_t sum = json_text(value) ? digest_text(0, json_text(value))
                                    : (uint64_t)json_int(value, json_bool(value, false));
    json_each(value, digest_json, &sum);
    for (size_t i = 0; i < json_count(value); i++)
        digest_json(&sum, "", json_item(value, i));
    *(uint64_t *)total += digest_text(sum, name);
}

uint64_t import_digest(const struct buf *document)
{
    SCOPED_XML *root = NULL;
    SCOPED_JSON *json = json_parse(buf_text(document), document->len, NULL);
    uint64_t sum = 0;
    if (!xml_parse(&root, buf_text(document), document->len))
        sum = digest_xml(root);
    digest_json(&sum, "", json);
    return sum;
}

uint64_t import_digest_json(const struct json *value)
{
    SCOPED_BUF text = {};
    json_add_value(&text, value);
    return import_digest(&text);
}
