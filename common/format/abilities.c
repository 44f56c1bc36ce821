/* Converts the abilities of a master to and from the names under which it announces them. */
#include "common/format/abilities.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/text.h"

/* The rows are in the order in which they are sent, and a new one goes last. ABILITY_CLIENT_KEYS
 * has two rows, because its word and its member have different places in that order. */
static const struct row {
    unsigned abilities;
    unsigned basis; /* The row counts only if these abilities of earlier rows are announced too. */
    const char *word;   /* The name in a position key, or NULL. */
    const char *member; /* The name in a report, or NULL. */
    const char *last_release_without;
} rows[] = {
    {ABILITY_VERSIONS, 0, "versions", "versions", "0.1.0"},
    {ABILITY_READ_LEASES, 0, "leases", NULL, "0.1.0"},
    {ABILITY_LONG_SKIPS, 0, "skips", NULL, "1.1.0"},
    {ABILITY_DEPOSITS, 0, "deposits", NULL, "1.1.0"},
    {ABILITY_FRAGMENTS, 0, "fragments", "fragments", "1.2.0"},
    {ABILITY_CLIENT_KEYS, 0, NULL, "client_keys", "1.4.0"},
    {ABILITY_POLICIES_1_4, 0, "conditions", "conditions", "1.3.0"},
    {ABILITY_POLICIES_1_5 | ABILITY_GROUPS, ABILITY_POLICIES_1_4, "if-match", "if_match", "1.4.0"},
    {ABILITY_CLIENT_KEYS, 0, "client-keys", NULL, "1.4.0"},
    {ABILITY_KEY_RESERVE, 0, NULL, "key_reserve", "1.5.0"},
    {ABILITY_CALLER_ARNS, 0, "caller-arns", "caller_arns", "1.6.0"},
};
enum { ROWS = sizeof rows / sizeof *rows };

void abilities_write_words(struct buf *position)
{
    for (const struct row *row = rows; row < rows + ROWS; row++)
        if (row->word)
            buf_addf(position, " %s", row->word);
}

/* Only `versions` is also sent if it is false. */
void abilities_write_members(struct buf *report, unsigned abilities)
{
    for (const struct row *row = rows; row < rows + ROWS; row++) {
        bool is_able = abilities_include(abilities, row->abilities);
        if (row->member && (is_able || row->abilities == ABILITY_VERSIONS))
            json_put_bool(report, row->member, is_able);
    }
}

static bool has_word(const char *position, const char *word)
{
    for (const char *space = strchr(position, ' '); space; space = strchr(space + 1, ' '))
        if (text_equals(space + 1, strcspn(space + 1, " "), word))
            return true;
    return false;
}

unsigned abilities_read_words(const char *position)
{
    unsigned abilities = 0;
    for (const struct row *row = rows; row < rows + ROWS; row++)
        if (row->word && has_word(position, row->word) && abilities_include(abilities, row->basis))
            abilities |= row->abilities;
    return abilities;
}

unsigned abilities_read_members(const struct json *report)
{
    unsigned abilities = 0;
    for (const struct row *row = rows; row < rows + ROWS; row++)
        if (row->member && json_bool(json_member(report, row->member), false) &&
            abilities_include(abilities, row->basis))
            abilities |= row->abilities;
    return abilities;
}

const char *abilities_last_release_without(unsigned abilities)
{
    const char *last = "";
    for (const struct row *row = rows; row < rows + ROWS; row++)
        if (abilities & row->abilities && strverscmp(row->last_release_without, last) > 0)
            last = row->last_release_without;
    return last;
}
