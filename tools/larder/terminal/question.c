/* Asks the user to confirm a change; see question.h. */
#include "tools/larder/terminal/question.h"

#include <stdio.h>
#include <strings.h>
#include <unistd.h>

#include "common/base/text.h"
#include "tools/larder/terminal/output.h"

bool question_can_ask(void)
{
    return isatty(STDIN_FILENO) && output_is_terminal();
}

static bool ask(FILE *input, const char *question)
{
    char line[16];
    (void)fprintf(stderr, "%s [y/N] ", question);
    const char *answer = fgets(line, sizeof line, input) ? text_trim(line) : "";
    return !strcasecmp(answer, "y") || !strcasecmp(answer, "yes");
}

bool question_ask(const char *question)
{
    return ask(stdin, question);
}

bool question_ask_tty(const char *question)
{
    if (!output_is_terminal())
        return false;
    FILE *terminal = fopen("/dev/tty", "re");
    if (!terminal)
        return false;

    bool agrees = ask(terminal, question);
    (void)fclose(terminal);
    return agrees;
}
