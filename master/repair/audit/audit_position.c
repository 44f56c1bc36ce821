/* Stores the audit's position in the index. See audit_position.h. */
#include "master/repair/audit/audit_position.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "master/index/index.h"
#include "master/index/index_cursor.h"

#define FORMAT "1 "

static bool parse(struct audit_position *p, char *text)
{
    uint64_t *const numbers[] = {&p->forced,  &p->elapsed_ms, &p->wall_ms,  &p->keys_done,
                                 &p->slice,   &p->keys,       &p->suspects, &p->files,
                                 &p->orphans, &p->skipped};
    char key[KEY_CAPACITY];

    if (strncmp(text, FORMAT, strlen(FORMAT)) != 0)
        return false;
    text += strlen(FORMAT);

    for (size_t i = 0; i < countof(numbers); i++) {
        if (!isdigit((unsigned char)*text))
            return false;
        *numbers[i] = strtoull(text, &text, 10);
        if (*text++ != ' ')
            return false;
    }

    long len = key_decode(key, sizeof key, text, strlen(text));
    return len == 0 || (len > 0 && key_from_bytes(&p->after, key, (size_t)len) == ST_OK);
}

void audit_position_load(struct audit_position *position, struct index *index)
{
    struct index_cursor cursor;
    struct audit_position found = {.in_pass = true};
    index_cursor_begin(&cursor, index, INDEX_AUDIT, strlen(INDEX_AUDIT), NULL);
    bool valid = index_cursor_next(&cursor) && parse(&found, cursor.value);

    enum status st = index_cursor_end(&cursor);
    *position = st == ST_OK && valid ? found : (struct audit_position){};
}

enum status audit_position_save(const struct audit_position *position, struct index *index)
{
    const struct audit_position *p = position;
    const uint64_t numbers[] = {p->forced, p->elapsed_ms, p->wall_ms, p->keys_done, p->slice,
                                p->keys,   p->suspects,   p->files,   p->orphans,   p->skipped};
    SCOPED_BUF text = {};
    if (!index_has_spare(index, 0))
        return ST_NO_SPACE;

    if (p->in_pass) {
        buf_adds(&text, FORMAT);
        for (size_t i = 0; i < countof(numbers); i++)
            buf_addf(&text, "%" PRIu64 " ", numbers[i]);
        key_encode(&text, p->after.bytes, p->after.len);
    }

    return index_save_local(index, INDEX_AUDIT, "", buf_text(&text), false);
}
