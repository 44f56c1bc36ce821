/*
 * Finds mistyped marks in a line of the credentials file (credentials.h).
 *
 * Marks look like comments and prefixes, so that earlier releases can read them. If one differs in
 * case, spacing or '+', the line stays valid, but loses the restrictions that the mark stood for.
 */
#pragma once

/* In a warning, this follows the name in such a line. */
#define MISTYPED_MARK                                                                              \
    "grants nothing, because a mark such as '#+iam' is mistyped or misplaced in its line. Check "  \
    "the mark's case, spaces and '+'; see larder-access-keys(7)"

/* Returns the value after any spelling of `mark` at the start of the text, or NULL. */
const char *account_marks_value(const char *text, const char *mark);

[[nodiscard]] bool account_marks_mistyped_in_name(const char *name);
/* Examines the text after the permissions, up to the first word that starts with '#'. */
[[nodiscard]] bool account_marks_mistyped_in_prefixes(const char *text);
/* Examines the text that the parser has taken for a comment. */
[[nodiscard]] bool account_marks_mistyped_in_comment(const char *comment);

/* Returns whether a line or a comment ends with some spelling of ACCOUNT_ROOT_MARK. That may be an
 * ordinary comment, so it is a reason to keep a secret key revoked, but never to remove or omit an
 * access key. */
[[nodiscard]] bool account_marks_resemble_root(const char *text);
