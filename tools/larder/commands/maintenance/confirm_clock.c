/* Implements `larder confirm-clock`, which tells a master that its system clock is right. */
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

static int confirm(void *arg, char *const *args UNUSED, int count UNUSED)
{
    SCOPED_CLIENT *client = client_new(*(char **)arg);
    if (!client)
        return EXIT_TROUBLE;

    enum status st = client_request(client, "POST", ROUTE_CONFIRM_CLOCK);
    bool confirmed = !st && client_status(client) == 204;
    const char *date = confirmed ? client_header(client, "Date") : NULL;
    if (confirmed)
        say("%s now trusts its clock, which shows %s\n", client_responder(client),
            date ? date : "no date");
    else
        client_explain(client, st, "confirm the clock", NULL);
    return output_flush() && confirmed ? EXIT_OK : EXIT_FAILED;
}

static const char summary[] =
    "Tells one master that its system clock is right, after 'larder status' has said that the\n"
    "clock has jumped or that the store was stopped for over a month. Check the date on that\n"
    "machine first: lifecycle rules and object locks expire by this clock from now on, and\n"
    "what they delete cannot be brought back.\n"
    "Exit status: 0 the clock is confirmed, 1 it is not, 2 usage error.\n"
    "\n"
    "Examples:\n"
    "  # Confirm the clock of the master on this machine.\n"
    "  larder confirm-clock\n"
    "  # Confirm the clock of the master on another machine.\n"
    "  larder confirm-clock -m store2:3000";

int confirm_clock_run(int argc, char **argv)
{
    char *master = NULL;
    const struct option_spec options[] = {
        MASTER_OPTION(master),
    };
    const struct option_program program = {"larder confirm-clock", "[OPTION]...", summary, options,
                                           1};
    return arguments_run(&program, argc, argv, 0, 0, confirm, &master);
}
