/* See page.h. */
#include "tools/larder/import/page.h"

#include "common/base/text.h"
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

bool page_parse(struct page *page, const char *text, size_t len)
{
    *page = (struct page){0};
    if (xml_parse(&page->root, text, len) || strcmp(page->root->name, "ListBucketResult") != 0)
        return false;
    const struct xml *first = xml_child(page->root, "Contents");
    uint64_t size;
    for (const struct xml *item = first; item; item = xml_next(item))
        if (!xml_text(item, "Key") || !decimal_parse(xml_text(item, "Size"), &size))
            return false;
    if (!xml_has_text(page->root, "IsTruncated", "false")) {
        page->token = xml_text(page->root, "NextContinuationToken");
        if (!page->token || !*page->token)
            return false;
    }
    page->is_encoded = xml_has_text(page->root, "EncodingType", "url");
    page->next = first;
    return true;
}

/* `key` is zeroed. In an encoded key, '+' stands for a space. */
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

bool page_next(struct page *page, struct page_entry *entry)
{
    const struct xml *item = page->next;
    if (!item)
        return false;
    page->next = xml_next(item);
    *entry = (struct page_entry){0};
    const char *etag = xml_text(item, "ETag");
    etag_unquote(entry->etag, etag ? etag : "");
    entry->is_storable = read_key(entry->key, xml_text(item, "Key"), page->is_encoded);
    return decimal_parse(xml_text(item, "Size"), &entry->size);
}

void page_free(struct page *page)
{
    xml_free(page->root);
    *page = (struct page){0};
}
