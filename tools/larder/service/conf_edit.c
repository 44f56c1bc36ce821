/* Rewrites single lines. The option parser reads each line, so that both agree on its meaning. */
#include "tools/larder/service/conf_edit.h"

#include <string.h>

#include "common/base/options/options.h"

struct line {
    const char *text;
    size_t len;      /* The length without the line ending. */
    size_t full_len; /* The length with it. */
};

/* Advances to the next line, and returns false at the end of the text. A zeroed struct stands
 * before the first line. */
static bool next_line(const struct buf *text, struct line *line)
{
    line->text = line->text ? line->text + line->full_len : buf_text(text);
    line->len = strcspn(line->text, "\r\n");
    const char *end = line->text + line->len;
    line->full_len = line->len + (strncmp(end, "\r\n", 2) == 0 ? 2U : *end != 0);
    return line->full_len > 0;
}

/* Ends the last line of `out`, unless it has an ending. It uses CRLF if `model` does. */
static void end_line(struct buf *out, const struct buf *model)
{
    if (out->len && !strchr("\r\n", out->data[out->len - 1]))
        buf_adds(out, strstr(buf_text(model), "\r\n") ? "\r\n" : "\n");
}

static void replace_text(struct buf *text, struct buf *with)
{
    buf_free(text);
    *text = *with;
}

void conf_edit_assign(struct conf_text *text, const struct buf *lines)
{
    buf_assign(&text->lines, lines);
    text->is_invalid = false;
}

/* --- Options --- */

bool conf_edit_can_put(const char *value)
{
    size_t len = strlen(value);
    return !len ||
           (!strpbrk(value, "\"\r\n\t\v\f") && !strchr(" '", *value) && value[len - 1] != ' ');
}

bool conf_edit_can_hold(const char *value)
{
    return *value && !strchr(value, ',') && conf_edit_can_put(value);
}

static void add_setting(struct buf *out, const char *name, const char *value)
{
    const char *quote = strchr(value, '#') ? "\"" : "";
    buf_addf(out, "%s = %s%s%s", name, quote, value, quote);
}

struct change {
    const char *name;
    bool removes;
    const char *removed; /* The item to remove, or NULL for all items. */
    const char *added;   /* The value of a new line, or NULL. */
    bool is_whole;       /* That value is not a single item, and the option may be a flag. */
};

/* Copies a line of the option without the removed items. If the line changes, a comment at its end
 * gets a line of its own, because a directory's name cannot be followed by a comment. */
static void copy_rest(struct buf *out, const struct buf *text, const struct line *line,
                      const struct option_list *items, const struct change *change)
{
    SCOPED_BUF kept = {};
    const char *at = strchr(line->text, '='), *end = line->text + line->len;
    bool has_changed = change->removes && !change->removed;

    /* `at` follows the items through the line, so that a '#' in an item is not taken for a
     * comment. */
    for (size_t i = 0; i < items->count; i++) {
        const char *item = items->items[i];
        const char *found = memmem(at, (size_t)(end - at), item, strlen(item));
        at = found ? found + strlen(item) : at;
        if (change->removes && (!change->removed || strcmp(item, change->removed) == 0))
            has_changed = true;
        else
            buf_addf(&kept, "%s%s", kept.len ? "," : "", item);
    }

    const char *comment = memchr(at, '#', (size_t)(end - at));
    if (!has_changed)
        buf_add(out, line->text, line->full_len);
    else if (comment)
        buf_add(out, comment, (size_t)(end - comment));
    end_line(out, text);

    if (has_changed && kept.len)
        add_setting(out, change->name, kept.data);
    end_line(out, text);
}

/* Handles a line without a value, which can only be a flag. If that is the option, this copies only
 * the line's comment, and returns true. */
static bool copy_flag(struct buf *out, struct conf_text *text, const struct line *line,
                      const char *name)
{
    enum option_switch flag = OPTION_UNSET;
    const struct option_spec spec = {.name = name, .kind = OPTION_SWITCH, .target = &flag};
    const struct option_program program = {.name = "larder", .options = &spec, .count = 1};
    text->is_invalid |= !options_config_subset(&program, line->text, line->len, "server.conf");

    const char *kept = flag == OPTION_UNSET ? line->text : memchr(line->text, '#', line->len);
    if (kept)
        buf_add(out, kept, (size_t)(line->text + line->full_len - kept));
    return flag != OPTION_UNSET;
}

/* Copies the line with the removal applied. Returns whether the line sets the option. */
static bool copy_line(struct buf *out, struct conf_text *text, const struct line *line,
                      const struct change *change)
{
    if (change->is_whole && line->text[strcspn(line->text, "=#\r\n")] != '=')
        return copy_flag(out, text, line, change->name);

    char *value = NULL;
    struct option_list items = {};
    bool is_dir = !strcmp(change->name, "dir") || !strcmp(change->name, "forget") ||
                  !strcmp(change->name, "without");
    const char *argument = is_dir ? "DIR" : NULL;

    /* A line with an empty value has no items, so it is found only if it is read as text. */
    const struct option_spec specs[] = {
        {.name = change->name, .kind = OPTION_TEXT, .target = (void *)&value, .argument = argument},
        {.name = change->name, .kind = OPTION_LIST, .target = &items, .argument = argument}};
    for (size_t i = 0; i < 2; i++) {
        const struct option_program program = {.name = "larder", .options = &specs[i], .count = 1};
        text->is_invalid |= !options_config_subset(&program, line->text, line->len, "server.conf");
    }

    bool is_match = value && memchr(line->text, '=', line->len);
    if (is_match)
        copy_rest(out, &text->lines, line, &items, change);
    else
        buf_add(out, line->text, line->full_len);

    options_free(&(struct option_program){.options = specs, .count = 2});
    return is_match;
}

static void apply(struct conf_text *text, const struct change *change)
{
    SCOPED_BUF lines = {};
    struct buf out = {};
    size_t split = SIZE_MAX;

    /* The new line goes after the option's last line, or at the end if it has none. */
    for (struct line line = {}; next_line(&text->lines, &line);)
        if (copy_line(&lines, text, &line, change))
            split = lines.len;
    split = split < lines.len ? split : lines.len;

    buf_add(&out, buf_text(&lines), split);
    if (change->added) {
        end_line(&out, &text->lines);
        add_setting(&out, change->name, change->added);
        end_line(&out, &text->lines);
    }
    buf_adds(&out, buf_text(&lines) + split);

    bool (*is_valid)(const char *) = change->is_whole ? conf_edit_can_put : conf_edit_can_hold;
    text->is_invalid |= change->added && !is_valid(change->added);
    replace_text(&text->lines, &out);
}

void conf_edit_add(struct conf_text *text, const char *name, const char *value)
{
    apply(text, &(struct change){.name = name, .added = value});
}

void conf_edit_remove(struct conf_text *text, const char *name, const char *item)
{
    apply(text, &(struct change){.name = name, .removes = true, .removed = item});
}

void conf_edit_set(struct conf_text *text, const char *name, const char *value)
{
    apply(text, &(struct change){.name = name, .removes = true, .added = value});
}

void conf_edit_put(struct conf_text *text, const char *name, const char *value)
{
    apply(text, &(struct change){.name = name, .removes = true, .added = value, .is_whole = true});
}

/* --- Comments --- */

static bool is_comment(const struct line *line, const char *beginning)
{
    return strncmp(line->text, "# ", 2) == 0 &&
           strncmp(line->text + 2, beginning, strlen(beginning)) == 0;
}

void conf_edit_list_comments(const struct buf *text, const char *beginning, struct buf *rests)
{
    size_t skipped = strlen("# ") + strlen(beginning);
    for (struct line line = {}; next_line(text, &line);) {
        if (!is_comment(&line, beginning))
            continue;
        buf_add(rests, line.text + skipped, line.len - skipped);
        buf_addc(rests, 0);
    }
}

void conf_edit_remove_comments(struct buf *text, const char *beginning)
{
    struct buf out = {};
    for (struct line line = {}; next_line(text, &line);)
        if (!is_comment(&line, beginning))
            buf_add(&out, line.text, line.full_len);
    replace_text(text, &out);
}
