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

bool question_ask(const char *question)
{
    char line[16];
    (void)fprintf(stderr, "%s [y/N] ", question);
    const char *answer = fgets(line, sizeof line, stdin) ? text_trim(line) : "";
    return !strcasecmp(answer, "y") || !strcasecmp(answer, "yes");
}
