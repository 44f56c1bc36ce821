/* This header declares the console's request handler. */
#pragma once

#include "tools/larder/console/web.h"

/* Handles one request. This is a web_handler whose `arg` is the struct console (visit.h). */
void routes_respond(void *arg, struct web_request *request);
