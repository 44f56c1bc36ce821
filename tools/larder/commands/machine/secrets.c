/* The entry point of `larder secrets`. */
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

int secrets_run(int argc, char **argv)
{
    (void)argc;
    output_error("'%s' is not available yet", argv[0]);
    return EXIT_TROUBLE;
}
