/* Lets `larder recover` run a repair. */
#ifndef LARDER_TOOLS_REPAIR_H
#define LARDER_TOOLS_REPAIR_H

#include "tools/larder/api/wait.h"

/* Does the same as `larder repair --wait`. */
enum wait_result repair_and_wait(struct client *client);

#endif
