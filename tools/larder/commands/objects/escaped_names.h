/*
 * Recognizes a name with an escape, such as "a%20b", that may not be meant as percent-encoded. `ls
 * -0` and `find -0` print such names. A command that decoded one would delete another object.
 */
#pragma once

/* The names that a command is about to delete, hide or move, as they were typed without --raw. */
struct escaped_names {
    const char *master;
    char *const *names;
    int count;
    bool are_folders;
    bool have_versions; /* The command also works on keys that have no current object. */
};

/* Returns whether the text has a '%' and two hexadecimal digits. */
[[nodiscard]] bool name_has_escape(const char *text);

/* Returns an exit status. It is EXIT_OK unless the store has a name literally, with its escapes, or
 * fails to say. It prints an error in those cases. Only a name with an escape takes requests. */
[[nodiscard]] int escaped_names_check(const struct escaped_names *typed);
