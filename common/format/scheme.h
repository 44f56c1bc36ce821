/*
 * Whether the programs of a store speak TLS to each other. It is a property of the process: names
 * of volumes and masters have no scheme, and every URL that is made of one begins with
 * url_scheme().
 */
#ifndef LARDER_COMMON_SCHEME_H
#define LARDER_COMMON_SCHEME_H

#include <stdbool.h>
#include <stddef.h>

/* Before there are threads. */
void url_scheme_set(bool tls);
bool url_scheme_is_tls(void);
/* "http://" or "https://". */
const char *url_scheme(void);
/* Its length, where `url` begins with it; else 0. */
size_t url_scheme_in(const char *url);

#endif
