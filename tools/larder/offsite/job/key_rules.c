/* Matches lines by their tags. A key may have very many versions, so it sorts them first. */
#include "tools/larder/offsite/job/key_rules.h"

#include <stdlib.h>

#include "common/base/alloc.h"

/* These order pointers to lines. */
static int order_contents(const void *a, const void *b)
{
    const struct line *x = *(const struct line *const *)a, *y = *(const struct line *const *)b;
    return memcmp(x->tag.bytes, y->tag.bytes, TAG_SIZE);
}

static int order_versions(const void *a, const void *b)
{
    const struct line *x = *(const struct line *const *)a, *y = *(const struct line *const *)b;
    int order = order_contents(a, b);
    if (!order)
        order = strcmp(x->version.version, y->version.version);
    if (order)
        return order;
    return (x->version.time_ms > y->version.time_ms) - (x->version.time_ms < y->version.time_ms);
}

/* Some of the earlier lines, in the order of order_versions(). */
struct sorted_lines {
    const struct line **lines;
    size_t count;
};

static bool is_version(const struct line *line)
{
    return !line->version.marker;
}

static bool has_file(const struct line *line)
{
    return is_version(line) && !line->lacks;
}

static struct sorted_lines sort_lines(const struct key_lines *earlier,
                                      bool (*is_wanted)(const struct line *))
{
    struct sorted_lines sorted = {
        .lines = (const struct line **)xcalloc(earlier->count, sizeof(const struct line *))};

    for (size_t i = 0; i < earlier->count; i++)
        if (is_wanted(&earlier->lines[i]))
            sorted.lines[sorted.count++] = &earlier->lines[i];
    qsort((void *)sorted.lines, sorted.count, sizeof(const struct line *), order_versions);
    return sorted;
}

static const struct line *find(const struct sorted_lines *sorted, const struct line *line,
                               int (*order)(const void *, const void *))
{
    const struct line *const *found =
        (const struct line *const *)bsearch((const void *)&line, (const void *)sorted->lines,
                                            sorted->count, sizeof(const struct line *), order);
    return found ? *found : NULL;
}

static void inherit_content(struct key_lines *lines, struct line *line, const struct line *earlier)
{
    line->lacks = false;
    if (*earlier->file)
        line->file = wire_copy(&lines->memory, earlier->file);
    if (!*line->version.md5)
        line->version.md5 = wire_copy(&lines->memory, earlier->version.md5);
}

static void inherit_headers(struct key_lines *lines, struct line *line, const struct line *earlier,
                            uint64_t *outdated)
{
    bool is_wanted =
        line->version.state != HEADERS_COMPLETE && line->version.state != HEADERS_CHANGED;
    if (!is_wanted || earlier->version.state != HEADERS_COMPLETE)
        return;

    *outdated += line->version.state != HEADERS_LOST;
    line->version.headers = wire_copy(&lines->memory, earlier->version.headers);
    line->version.state = HEADERS_COMPLETE;
}

void key_rules_inherit(struct key_lines *lines, const struct key_lines *earlier, uint64_t *outdated)
{
    struct sorted_lines contents = sort_lines(earlier, has_file);
    struct sorted_lines versions = sort_lines(earlier, is_version);

    for (size_t i = 0; i < lines->count; i++) {
        struct line *line = &lines->lines[i];
        const struct line *same_content = find(&contents, line, order_contents);
        const struct line *same_version = find(&versions, line, order_versions);
        if (same_content)
            inherit_content(lines, line, same_content);
        if (same_version)
            inherit_headers(lines, line, same_version, outdated);
    }

    free((void *)contents.lines);
    free((void *)versions.lines);
}

bool key_rules_is_lacking(const struct line *line)
{
    return line->lacks || line->version.state != HEADERS_COMPLETE;
}

void key_rules_count(struct night_summary *summary, const struct key_lines *lines,
                     const struct key_lines *before)
{
    const struct line *now = key_lines_current(lines), *then = key_lines_current(before);
    if (now) {
        summary->objects++;
        summary->bytes += now->version.size;
    }

    summary->added += now && !then;
    summary->deleted += then && !now;
    summary->changed += now && then && !tag_equal(&now->tag, &then->tag);
}
