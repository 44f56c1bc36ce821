/*
 * Hosts that are named, and the addresses that they have: one table for all loops of the process.
 * A resolver blocks, for as long as its name server is silent, so it runs on threads of its own;
 * who asks is told at once what is known, and asks again. So an answer is kept however late it
 * comes, also where nobody waits for it any more.
 */
#ifndef LARDER_COMMON_HTTP_NAMES_H
#define LARDER_COMMON_HTTP_NAMES_H

#include "common/base/attr.h"

enum { HTTP_NAMES_HOST = 256, HTTP_NAMES_ADDRESSES = 512 };

enum http_name {
    HTTP_NAME_KNOWN,
    HTTP_NAME_ASKED, /* the name server has not answered yet */
    HTTP_NAME_FAILED /* it has no address; asked again a second later, if somebody wants to know */
};

/* Writes the numeric addresses of `host`, with commas between, or to *error (EAI_…) why there are
 * none. Any thread; never blocks. */
enum http_name http_names_find(const char *host, char addresses[HTTP_NAMES_ADDRESSES],
                               int *error) MUST_CHECK;
/* Records that a connection to this address of `host` succeeded. http_names_find() lists it first
 * from then on, for as long as the host has it. */
void http_names_prefer(const char *host, const char *address);

#endif
