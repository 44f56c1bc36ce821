/* Writes DIR/client.conf, which tells `larder --store DIR` how to reach the store. */
#pragma once

#include "tools/larder/server/machine.h"

/* Writes the file to every directory in use. A failure is printed, but is not fatal. */
void client_conf_write(const struct machine *machine);
