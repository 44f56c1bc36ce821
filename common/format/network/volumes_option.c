/* Repeats -v before each further address. No command is mistaken for an address, because commands
 * have no colon. */
#include "common/format/network/volumes_option.h"

#include <string.h>

#include "common/base/alloc.h"

char **volumes_option_repeat(int *argc, char **argv)
{
    static char option[] = "-v";
    char **all = xcalloc(2 * (size_t)*argc + 1, sizeof *all);
    int count = 0;
    for (int i = 0; i < *argc; i++) {
        /* The previous argument is a volume if the one before it is the option. */
        const char *before = count > 2 ? all[count - 2] : "";
        bool follows_volume = !strcmp(before, option) || !strcmp(before, "--volumes");
        if (follows_volume && argv[i][0] != '-' && strchr(argv[i], ':'))
            all[count++] = option;
        all[count++] = argv[i];
    }

    *argc = count;
    return all;
}
