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
    FILE *terminal = output_is_terminal() ? fopen("/dev/tty", "re") : NULL;
    bool agrees = terminal && ask(terminal, question);
    if (terminal)
        (void)fclose(terminal);
    return agrees;
}
