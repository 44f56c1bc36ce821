/* Collects the IDs of the store's keys from the labels of copied objects. */
#include "tools/larder/offsite/needed_keys.h"

#include <string.h>

#include "common/base/text.h"
#include "common/encryption/cipher_label.h"
#include "common/format/objects/meta.h"
#include "common/protocol/store_backup.h"
#include "common/store_key/key_ring.h"
#include "tools/larder/offsite/copy/line.h"

void needed_keys_add(struct buf *needed, const struct key_lines *lines)
{
    for (size_t i = 0; i < lines->count; i++) {
        const struct version_entry *version = &lines->lines[i].version;
        SCOPED_BUF headers = {};
        struct cipher_label label;
        if (!version->encrypted_size || !version_entry_headers(version, &headers) ||
            !cipher_label_read(&label, &(struct meta){.headers = buf_text(&headers)}) ||
            !label.has_store_key)
            continue;

        char id[STORE_KEY_ID_TEXT];
        hex_encode(id, label.key_id, sizeof label.key_id);
        if (!strstr(buf_text(needed), id))
            buf_addf(needed, "%s ", id);
    }
}

bool needed_keys_are_in(const struct buf *needed, const char *text)
{
    for (size_t at = 0; at < needed->len; at += STORE_KEY_ID_TEXT)
        if (!memmem(text, strlen(text), needed->data + at, STORE_KEY_ID_TEXT - 1))
            return false;
    return true;
}

const char *needed_keys_saved(const struct json *store)
{
    return store_backup_read(store).key_ids;
}
