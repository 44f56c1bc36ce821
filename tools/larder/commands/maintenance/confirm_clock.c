/* Implements `larder confirm-clock`, which tells a master that its system clock is right. */
#include <string.h>

#include "common/base/buf.h"
#include "common/base/text.h"
#include "common/format/network/address.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/server/network/network.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

/* Returns the entry of the list that is on this machine, or NULL. */
static const char *find_own(const char *masters)
{
    const char *own = local_config_own_address();
    for (size_t len; *masters; masters += len + (masters[len] == ',')) {
        struct address address;
        len = strcspn(masters, ",");
        if (address_parse(&address, masters, len, ADDRESS_ANY_SCHEME))
            continue;
        if (own ? text_equals(address.text, (size_t)address.len, own)
                : network_has_address(address.host))
            return masters;
    }
    return NULL;
}

/* Chooses a single master, so that the request cannot fail over to a clock that the user has not
 * checked. Prints an error and returns false if it is unclear which master is meant. */
static bool choose_master(const char *option, struct buf *master)
{
    const char *masters = arguments_master(option), *chosen = masters;
    if (masters != option && strchr(masters, ','))
        chosen = find_own(masters);
    if (!chosen && masters != local_config_master())
        chosen = masters;
    if (!chosen) {
        output_error("no clock was confirmed, because none of the masters %s is on this machine. "
                     "Name the master whose clock you have checked with -m",
                     masters);
        return false;
    }

    buf_add(master, chosen, strcspn(chosen, ","));
    if (!master->len)
        output_error("the first master in the list is empty. Use -m HOST:PORT");
    return master->len > 0;
}

static int confirm(void *arg, char *const *, int)
{
    SCOPED_BUF master = {};
    if (!choose_master(*(char **)arg, &master))
        return EXIT_TROUBLE;
    SCOPED_CLIENT *client = client_new(buf_text(&master));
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
