/* Compares the parts of a line with the marks, while ignoring case, white space and '+'. */
#include "common/access/accounts/account_marks.h"

#include <ctype.h>
#include <stdcountof.h>
#include <string.h>

#include "common/access/accounts/account_details.h"
#include "common/base/text.h"

static const char *skip_ignored(const char *at)
{
    while (*at == '+' || text_space(at))
        at += *at == '+' ? 1 : text_space(at);
    return at;
}

/* If the text starts with some spelling of `mark`, returns what follows. Otherwise returns NULL. */
static const char *after_mark(const char *at, const char *mark)
{
    for (; *mark; mark = skip_ignored(mark + 1)) {
        at = skip_ignored(at);
        if (tolower((unsigned char)*at) != *mark)
            return NULL;
        at++;
    }
    return at;
}

/* Returns whether the text starts with some spelling of "expires=", or of a detail's name and
 * '='. */
static bool starts_with_detail(const char *at)
{
    for (enum account_detail i = 0; i < DETAIL_COUNT; i++) {
        const char *rest = after_mark(at, account_detail_names[i]);
        if (rest && after_mark(rest, "="))
            return true;
    }
    return after_mark(at, CREDENTIALS_EXPIRES) != NULL;
}

static const char *next_word(const char *at)
{
    while (*at && !text_space(at))
        at++;
    return skip_ignored(at);
}

/* Returns whether the text starts with details, of which one restricts the access key. An expiry
 * date does so only if `counts_expiry` is set. Other details, such as "name=Bill" or
 * "status=active", may well be a comment, and ignoring them grants nothing. */
static bool starts_with_restriction(const char *at, bool counts_expiry)
{
    static const char *const restrictions[] = {
        "policies=", "groups=", "parent=", "document=", "status=disabled"};

    for (; starts_with_detail(at); at = next_word(at)) {
        const char *date = account_marks_value(at, CREDENTIALS_EXPIRES);
        if (counts_expiry && date && isdigit((unsigned char)*date))
            return true;

        for (size_t i = 0; i < countof(restrictions); i++)
            if (after_mark(at, restrictions[i]))
                return true;
    }
    return false;
}

/* Does the same, but lets any one word precede the details, which may be a mark's mistyped name. */
static bool has_early_restriction(const char *at, bool counts_expiry)
{
    const char *first = skip_ignored(at);
    return starts_with_restriction(first, counts_expiry) ||
           starts_with_restriction(next_word(first), counts_expiry);
}

/* Returns whether the text starts with a mark that has details after it. Without a '+', only a
 * known detail counts, because "# IAM role=backup" is an ordinary comment. */
static bool introduces_details(const char *at)
{
    if (*at != '#')
        return false;

    /*
     * A restriction counts even if the mark's name is missing, or is any other word. An expiry date
     * counts only if no space follows the '#', because people note dates in their comments, as in
     * "# contract expires=2030-01-01".
     */
    bool counts_expiry = !text_space(at + 1);
    if (has_early_restriction(at + 1, counts_expiry))
        return true;

    const char *rest = after_mark(at, DETAILS_MARK);
    if (!rest)
        rest = after_mark(at, GROUPS_MARK);
    if (!rest)
        return false;

    bool has_plus = memchr(at, '+', (size_t)(rest - at)) != NULL;
    return has_plus ? strchr(rest, '=') != NULL : starts_with_detail(rest);
}

/* Returns whether the next words spell the prefix `mark`, but not exactly. */
static bool misspells_prefix(const char *at, const char *mark)
{
    const char *rest = after_mark(at, mark);
    if (!rest)
        return false;

    rest += strspn(rest, "+");
    bool ends_word = !*rest || *rest == '#' || text_space(rest);
    return ends_word && !text_equals(at, (size_t)(rest - at), mark);
}

/* Returns whether the word starts a mistyped mark, which the parser would take for a prefix. */
static bool starts_false_prefix(const char *word)
{
    return (*word == '+' && after_mark(word, CREDENTIALS_KEYS_MARK)) ||
           misspells_prefix(word, CREDENTIALS_METRICS_MARK) ||
           misspells_prefix(word, CREDENTIALS_CIPHERTEXT_MARK);
}

const char *account_marks_value(const char *text, const char *mark)
{
    const char *rest = after_mark(text, mark);
    return rest ? skip_ignored(rest) : NULL;
}

bool account_marks_mistyped_in_name(const char *name)
{
    return after_mark(name, POLICY_ENTRY) && !policy_entry_name(name);
}

bool account_marks_mistyped_in_prefixes(const char *text)
{
    for (const char *at = text;;) {
        while (text_space(at))
            at += text_space(at);
        if (!*at || *at == '#')
            return false;
        if (starts_false_prefix(at))
            return true;

        for (; *at && !text_space(at); at++)
            if (introduces_details(at))
                return true;
    }
}

bool account_marks_mistyped_in_comment(const char *comment)
{
    /*
     * The words after CREDENTIALS_KEYS_MARK can begin without a '#'. An expiry date counts there if
     * it comes first, or if it follows a mark that has lost its '#'.
     */
    if (*comment && *comment != '#' &&
        (starts_with_restriction(comment, true) || has_early_restriction(comment, *comment == '+')))
        return true;

    for (const char *at = comment; *at; at++)
        if (introduces_details(at))
            return true;
    return false;
}

bool account_marks_resemble_root(const char *text)
{
    const char *mark = strrchr(text, '#');
    const char *rest = mark ? account_marks_value(mark, ACCOUNT_ROOT_MARK) : NULL;
    return rest && !*rest;
}
