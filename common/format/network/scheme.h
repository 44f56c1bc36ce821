/*
 * This module records whether the programs of a store use TLS with each other. The setting applies
 * to the whole process. The names of volumes and masters have no scheme, so every URL that is built
 * from such a name starts with url_scheme().
 */
#pragma once

#include <stddef.h>

/* Selects the scheme. Call it before other threads are started. */
void url_scheme_set(bool tls);
bool url_scheme_is_tls(void);
/* Returns "http://" or "https://". */
const char *url_scheme(void);
/* Returns the length of url_scheme() if `url` starts with it, and otherwise 0. */
size_t url_scheme_length(const char *url);
