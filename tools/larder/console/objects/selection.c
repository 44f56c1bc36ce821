/* This file writes and reads the form fields of a selection (selection.h). */
#include "tools/larder/console/objects/selection.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/base/text.h"
#include "common/format/network/query.h"
#include "tools/larder/console/html.h"

/* Parses one form field into `row`. Returns false unless it names a valid key in `folder`. */
static bool read_row(const char *folder, const struct parameter *field, struct selected *row)
{
    char value[3 * KEY_CAPACITY + 1 + VERSION_ID_TEXT], bytes[KEY_CAPACITY];
    size_t above = strlen(folder);

    long len = key_decode(value, sizeof value - 1, field->value, field->value_len);
    if (len < 0 || above > sizeof bytes)
        return false;
    value[len] = 0;

    /* The value is a percent-encoded name. A '?' and a delete marker's ID may follow it. */
    const char *marker = strchr(value, '?');
    size_t name_len = marker ? (size_t)(marker - value) : (size_t)len;
    char *name = mempcpy(bytes, folder, above);
    len = key_decode(name, sizeof bytes - above, value, name_len);
    row->folder = text_equals(field->name, field->name_len, "folder");
    row->marker = (struct version_id){VERSION_NONE, 0};
    if (len < 0 || key_from_bytes(&row->key, bytes, above + (size_t)len) ||
        key_is_admin(row->key.bytes, row->key.len))
        return false;

    if (row->folder)
        return len && row->key.bytes[row->key.len - 1] == '/';
    return !marker || version_id_parse(&row->marker, marker + 1);
}

bool selection_next(struct selection *selection, struct selected *row)
{
    struct parameter field;
    while (query_next(buf_text(selection->form), selection->form->len, &selection->at, &field))
        if (text_equals(field.name, field.name_len, "object") ||
            text_equals(field.name, field.name_len, "folder")) {
            selection->invalid = !read_row(selection->folder, &field, row);
            return !selection->invalid;
        }
    return false;
}

void selection_begin_table(struct buf *out, bool selectable)
{
    html(out, selectable ? "<table class=selectable><thead><tr><th>"
                           "<input type=checkbox id=select-all autocomplete=off "
                           "aria-label='Select all'>"
                         : "<table><thead><tr><th>");
}

void selection_add_checkbox(struct buf *out, const char *field, const char *name,
                            const char *marker)
{
    html(out, "<input type=checkbox form=selection name=$t value='$u$t$t' aria-label='Select $t'>",
         field, name, *marker ? "?" : "", marker, name);
}

void selection_add_fields(struct buf *out, struct selection selection)
{
    struct selected row;
    while (selection_next(&selection, &row))
        html(out, "<input type=hidden name=$t value='$u'>", row.folder ? "folder" : "object",
             row.key.bytes + strlen(selection.folder));
}
