/* The entry point of `larder init`. */
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

int init_run(int argc, char **argv)
{
    (void)argc;
    output_error("'%s' is not available yet", argv[0]);
    return EXIT_TROUBLE;
}
