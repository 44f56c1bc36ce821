/*
 * This module makes each form of the console act once, however often a browser sends it.
 *
 * html() gives each form an ID. A request repeats an earlier one if it has the same ID, fields and
 * cookies. After a double click, the browser shows only the response to the second request, so a
 * repetition waits for the first request and gets its response. A repetition is refused if it is
 * late, or if the browser has shown a page in between, because that response may no longer be true.
 */
#pragma once

#include "tools/larder/console/web.h"

/* Works like routes_respond(), but does not pass on a form that has been sent before. */
void once_respond(void *arg, struct web_request *request);
