/* Reads the marks with the option parser, and changes them as the items of its lists. */
#include "tools/larder/service/unfinished.h"

#include <stdcountof.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/options/options.h"
#include "tools/larder/service/conf_edit.h"

static const struct {
    const char *name;
    const char *comment; /* What precedes the subject in a comment of an earlier release. */
} kinds[] = {
    {UNFINISHED_REPLACE, "Unfinished, so run it again: larder disk replace "},
    {UNFINISHED_REMOVE, "Unfinished, so run it again: larder disk remove "},
    {UNFINISHED_OLD_MACHINE, "Unfinished: this machine replaces "},
    {UNFINISHED_TAKE_OVER, "Unfinished: larder take-over needs the disks of "},
    {UNFINISHED_SECRETS,
     "Unfinished, so run 'larder secrets replace' again. The secret's fingerprint is "},
};

enum { KINDS = countof(kinds) };

/* Adds the number of matching marks to `*count`. Returns false after printing an error. */
static bool count_marks(const struct buf *marks, const char *path, const char *kind,
                        const char *subject, size_t *count)
{
    struct option_list subjects = {};
    const struct option_spec spec = {.name = kind, .kind = OPTION_LIST, .target = &subjects};
    const struct option_program program = {.name = "larder", .options = &spec, .count = 1};
    bool ok = options_config_subset(&program, buf_text(marks), marks->len, path);

    for (size_t i = 0; i < subjects.count; i++)
        *count += !subject || strcmp(subjects.items[i], subject) == 0;
    options_free(&program);
    return ok;
}

bool unfinished_check(const struct buf *marks, const char *path)
{
    size_t count = 0;
    for (size_t i = 0; i < KINDS; i++)
        if (!count_marks(marks, path, kinds[i].name, NULL, &count))
            return false;
    return true;
}

size_t unfinished_count(const struct buf *marks, const char *kind, const char *subject)
{
    size_t count = 0;
    (void)count_marks(marks, UNFINISHED_FILE, kind, subject, &count);
    return count;
}

void unfinished_set(struct conf_text *marks, const char *kind, const char *subject,
                    bool is_unfinished)
{
    if (!is_unfinished)
        conf_edit_remove(marks, kind, subject);
    else if (!unfinished_count(&marks->lines, kind, subject))
        conf_edit_add(marks, kind, subject);
}

void unfinished_read_comments(struct conf_text *marks, const struct buf *conf)
{
    for (size_t i = 0; i < KINDS; i++) {
        SCOPED_BUF subjects = {};
        conf_edit_list_comments(conf, kinds[i].comment, &subjects);

        for (size_t at = 0; at < subjects.len; at += strlen(subjects.data + at) + 1)
            if (conf_edit_can_hold(subjects.data + at))
                unfinished_set(marks, kinds[i].name, subjects.data + at, true);
    }
}

void unfinished_remove_comments(struct buf *conf)
{
    for (size_t i = 0; i < KINDS; i++)
        conf_edit_remove_comments(conf, kinds[i].comment);
}
