/* This file turns the fields of a form that was sent into HTML; see repetition.h. */
#include "tools/larder/console/repetition.h"

#include <string.h>

#include "common/base/text.h"
#include "common/format/network/query.h"
#include "tools/larder/console/html.h"
#include "tools/larder/console/pages.h"

enum { ENTRIES_SHOWN = 30 };

static bool is_named(const struct parameter *field, const char *names)
{
    return names && text_choice(names, field->name, field->name_len) >= 0;
}

/* Such a parameter belongs in a form's URL, because a browser would alter line breaks and invalid
 * UTF-8 in a field. */
static bool names_objects(const struct parameter *field)
{
    return is_named(field, "key|prefix|start");
}

static bool next_field(struct repetition form, size_t *at, struct parameter *field)
{
    return query_next(buf_text(form.fields), form.fields->len, at, field);
}

/* Decodes a field into the empty buffers. A malformed value makes the page fail. */
static void decode(struct console_page *page, const struct parameter *field, struct buf *name,
                   struct buf *value)
{
    buf_add(name, field->name, field->name_len);
    for (size_t i = 0; i < field->value_len; i++)
        buf_addc(value, field->value[i] == '+' ? ' ' : field->value[i]);
    if (!value->len)
        return;

    long len = key_decode(value->data, value->len, value->data, value->len);
    page->has_failed |= len < 0;
    buf_truncate(value, len < 0 ? 0 : (size_t)len);
}

static bool find_field(const struct buf *fields, const char *name, struct parameter *field)
{
    for (size_t at = 0; query_next(buf_text(fields), fields->len, &at, field);)
        if (is_named(field, name))
            return true;
    return false;
}

bool repetition_is_unfinished(const struct buf *fields)
{
    struct parameter field;
    return find_field(fields, JOB_UNFINISHED, &field);
}

void repetition_add_folder_url(struct buf *out, struct repetition form)
{
    struct parameter field;
    SCOPED_BUF url = {};
    buf_adds(&url, "/keys?" JOB_UNFINISHED);
    if (find_field(form.fields, "prefix", &field) && field.value_len)
        buf_addf(&url, "&prefix=%.*s", (int)field.value_len, field.value);
    html(out, "$t", url.data);
}

void repetition_add_url(struct buf *out, struct repetition form, const char *flag)
{
    struct parameter field;
    html(out, "$t?$t", form.path, flag);
    for (size_t at = 0; next_field(form, &at, &field);) {
        if (!names_objects(&field))
            continue;

        SCOPED_BUF pair = {};
        buf_addf(&pair, "&%.*s=", (int)field.name_len, field.name);
        if (field.value_len)
            buf_add(&pair, field.value, field.value_len);
        html(out, "$t", buf_text(&pair));
    }
}

static void add_hidden(struct console_page *page, const struct parameter *field)
{
    struct buf *out = &page->out;
    SCOPED_BUF name = {}, value = {};
    decode(page, field, &name, &value);

    /* The value must come back unchanged, whereas html() would replace unprintable bytes. */
    html(out, "<input type=hidden name='$t' value='", buf_text(&name));
    for (size_t i = 0; i < value.len; i++)
        if (strchr("&<>'\"", value.data[i]))
            buf_addf(out, "&#%d;", value.data[i]);
        else
            buf_addc(out, value.data[i]);
    html(out, "'>");
}

void repetition_begin(struct console_page *page, struct repetition form, const char *flag,
                      const char *omitted)
{
    struct parameter field;
    html(&page->out, "<form class=buttons method=post action='");
    repetition_add_url(&page->out, form, flag);
    html(&page->out, "'>");

    /* The form keeps its ID, so that it still acts only once. html() would add a new one. */
    buf_adds(&page->out, "<input type=hidden name=token value=");
    html(&page->out, "'$t'>", page->token);
    for (size_t at = 0; next_field(form, &at, &field);)
        if (!names_objects(&field) && !is_named(&field, "token") && !is_named(&field, omitted))
            add_hidden(page, &field);
}

/* Returns whether the console has added the field for its own use. */
static bool is_internal(const struct parameter *field)
{
    return is_named(field, "token|" HTML_FORM_ID "|" PAGE_ASKED "|back|until|deleted|position|own|"
                           "template|start|at-ms") ||
           (field->name_len >= strlen("was") && !strncmp(field->name, "was", strlen("was")));
}

void repetition_add_entries(struct console_page *page, struct repetition form)
{
    struct parameter field;
    uint64_t count = 0;
    html(&page->out, "<dl id=entries><dt>form<dd>$t", form.path + 1);
    for (size_t at = 0; next_field(form, &at, &field);) {
        bool is_shown = field.value_len ? !is_internal(&field) : is_named(&field, "remove|reset");
        if (!is_shown || ++count > ENTRIES_SHOWN)
            continue;

        SCOPED_BUF name = {}, value = {};
        decode(page, &field, &name, &value);
        html(&page->out, "<dt>$t<dd>$l", buf_text(&name),
             is_named(&field, "secret") ? "(not shown)"
             : value.len                ? value.data
                                        : "yes");
    }
    if (count > ENTRIES_SHOWN)
        html(&page->out, "<dt>…<dd>and $n more", count - ENTRIES_SHOWN);
    html(&page->out, "</dl>");
}
