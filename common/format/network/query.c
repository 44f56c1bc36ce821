/* This file splits the query string of a URL into its parameters. */
#include "common/format/network/query.h"

#include <string.h>

bool query_next(const char *query, size_t len, size_t *at, struct parameter *parameter)
{
    while (*at < len && query[*at] == '&')
        ++*at;
    if (*at == len)
        return false;

    const char *name = query + *at;
    const char *next = memchr(name, '&', len - *at);
    const char *end = next ? next : query + len;
    const char *equals = memchr(name, '=', (size_t)(end - name));

    parameter->name = name;
    parameter->name_len = (size_t)((equals ? equals : end) - name);
    parameter->value = equals ? equals + 1 : end;
    parameter->value_len = (size_t)(end - parameter->value);
    *at = (size_t)(end - query);
    return true;
}
