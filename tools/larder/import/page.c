/* Parses one page of an S3 listing, and decodes its entries; see page.h. */
#include "tools/larder/import/page.h"

#include <stdio.h>

#include "common/base/text.h"
#include "common/format/iso_time.h"
#include "common/format/xml.h"

void etag_unquote(char etag[ETAG_SIZE], const char *text)
{
    const char *quote = strchr(text, '"');
    text = quote ? quote + 1 : text;
    size_t len = strcspn(text, "\"");
    if (len >= ETAG_SIZE || strpbrk(text, "\r\n"))
        len = 0;
    *(char *)mempcpy(etag, text, len) = '\0';
}

static bool is_marker(const struct xml *item)
{
    return !strcmp(item->name, "DeleteMarker");
}

/* Returns the first entry from `item` on, or NULL. */
static const struct xml *find_entry(const struct import_page *page, const struct xml *item)
{
    while (item && (page->has_versions ? strcmp(item->name, "Version") != 0 && !is_marker(item)
                                       : strcmp(item->name, "Contents") != 0))
        item = item->next;
    return item;
}

bool import_page_parse(struct import_page *page, const char *text, size_t len)
{
    *page = (struct import_page){};
    if (xml_parse(&page->root, text, len))
        return false;
    page->has_versions = !strcmp(page->root->name, "ListVersionsResult");
    if (!page->has_versions && strcmp(page->root->name, "ListBucketResult") != 0)
        return false;

    /* Validate every entry now, so that import_page_next() cannot fail. */
    const struct xml *first = find_entry(page, page->root->first);
    uint64_t size;
    for (const struct xml *item = first; item; item = find_entry(page, item->next))
        if (!xml_text(item, "Key") ||
            (!is_marker(item) && !decimal_parse(xml_text(item, "Size"), &size)))
            return false;

    if (!xml_has_text(page->root, "IsTruncated", "false")) {
        page->token =
            xml_text(page->root, page->has_versions ? "NextKeyMarker" : "NextContinuationToken");
        page->version_token = xml_text(page->root, "NextVersionIdMarker");
        if (!page->token || !*page->token)
            return false;
    }

    page->is_encoded = xml_has_text(page->root, "EncodingType", "url");
    page->next = first;
    return true;
}

/* Decodes `text` into `key`, which must be zeroed. In an encoded key, '+' stands for a space. */
static bool read_key(char key[KEY_MAX + 1], const char *text, bool is_encoded)
{
    for (size_t len = 0; *text && len < KEY_MAX; len++) {
        if (is_encoded && *text == '%') {
            if (key_decode(key + len, 1, text, strnlen(text, 3)) != 1 || !key[len])
                return false;
            text += 3;
        } else {
            key[len] = (char)(is_encoded && *text == '+' ? ' ' : *text);
            text++;
        }
    }
    return *key && !*text;
}

bool import_page_next(struct import_page *page, struct import_page_entry *entry)
{
    const struct xml *item = page->next;
    if (!item)
        return false;
    page->next = find_entry(page, item->next);

    *entry = (struct import_page_entry){};
    const char *etag = xml_text(item, "ETag");
    etag_unquote(entry->etag, etag ? etag : "");
    entry->is_storable = read_key(entry->key, xml_text(item, "Key"), page->is_encoded);
    const char *version = xml_text(item, "VersionId");
    (void)snprintf(entry->version, sizeof entry->version, "%s", version ? version : "null");
    const char *modified = xml_text(item, "LastModified");
    if (!modified || !iso_time_parse(modified, &entry->modified_ms))
        entry->modified_ms = 0;
    entry->is_latest = xml_has_text(item, "IsLatest", "true");
    entry->is_marker = is_marker(item);
    return entry->is_marker || decimal_parse(xml_text(item, "Size"), &entry->size);
}

void import_page_free(struct import_page *page)
{
    xml_free(page->root);
    *page = (struct import_page){};
}
