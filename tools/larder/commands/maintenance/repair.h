/* Lets other commands run a repair or a scrub. */
#pragma once

#include "tools/larder/api/wait.h"

/* Does the same as `larder repair --wait`. */
enum wait_result repair_and_wait(struct client *client);
/* Does the same as `larder scrub --wait`. */
enum wait_result scrub_and_wait(struct client *client);
