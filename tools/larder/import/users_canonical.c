/* The canonical form of a list or object consists of the sorted forms of its elements. */
#include "tools/larder/import/users_canonical.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json.h"

struct elements {
    struct buf *forms; /* NULL while the elements are only being counted. */
    size_t count;
};

/* Returns whether a statement has only admin: and kms: actions. Such statements mean nothing to
 * larder, and those of built-in policies vary between MinIO's releases. */
static bool is_administrative(const struct json *statement)
{
    const struct json *actions = json_member(statement, "Action");
    size_t count = json_count(actions), i = 0;
    do {
        const char *action = json_text(count ? json_item(actions, i) : actions);
        if (!action || (strncmp(action, "admin:", 6) != 0 && strncmp(action, "kms:", 4) != 0))
            return false;
    } while (++i < count);
    return true;
}

static void add_element(void *arg, const char *name, const struct json *value)
{
    struct elements *elements = arg;
    if (elements->forms) {
        struct buf *form = &elements->forms[elements->count];
        if (name)
            json_add_string(form, name, strlen(name));
        users_canonical_add(form, value);
    }
    elements->count++;
}

static void add_elements(struct elements *elements, const struct json *value)
{
    elements->count = 0;
    json_each(value, add_element, elements);
    for (size_t i = 0; i < json_count(value); i++)
        if (!is_administrative(json_item(value, i)))
            add_element(elements, NULL, json_item(value, i));
}

static int compare_forms(const void *first, const void *second)
{
    return strcmp(buf_text(first), buf_text(second));
}

void users_canonical_add(struct buf *out, const struct json *value)
{
    if (!json_is_map(value) && !json_is_list(value)) {
        json_add_value(out, value);
        buf_addc(out, ',');
        return;
    }

    /* Count the elements, and then compute and sort their forms. */
    struct elements elements = {};
    add_elements(&elements, value);
    struct buf *forms = xcalloc(elements.count + 1, sizeof *forms);
    elements.forms = forms;
    add_elements(&elements, value);
    qsort(forms, elements.count, sizeof *forms, compare_forms);

    /* Write each distinct form once. A list with only one distinct element gets no brackets. */
    bool is_map = json_is_map(value);
    bool is_single = !is_map && elements.count && buf_equal(forms, &forms[elements.count - 1]);
    if (!is_single)
        buf_addc(out, is_map ? '{' : '[');
    /* Of equal forms, the last is written. The array ends with an extra, empty one. */
    for (size_t i = 0; i < elements.count; i++) {
        if (!buf_equal(&forms[i], &forms[i + 1]))
            buf_adds(out, buf_text(&forms[i]));
        buf_free(&forms[i]);
    }
    if (!is_single)
        buf_addc(out, is_map ? '}' : ']');

    free(forms);
}

/* Returns false if the text is not JSON. */
static bool add_text(struct buf *out, const char *text)
{
    SCOPED_JSON *value = json_parse(text, strlen(text), NULL);
    users_canonical_add(out, value);
    return value != NULL;
}

bool users_canonical_equal(const char *first, const char *second)
{
    SCOPED_BUF a = {}, b = {};
    return add_text(&a, first) && add_text(&b, second) && buf_equal(&a, &b);
}
