#include "common/format/stored_headers.h"

#include <string.h>
#include <strings.h>

const char *const kept_fields[KEPT_HTTP] = {"Cache-Control", "Content-Disposition",
                                            "Content-Encoding", "Content-Language", "Expires"};

/* As it is written in a line; NULL: it is not one of HTTP's that is kept. */
static const char *http_name(const char *name)
{
    for (size_t i = 0; i < KEPT_HTTP; i++)
        if (!strcasecmp(name, kept_fields[i]))
            return kept_fields[i];
    return NULL;
}

bool kept_fields_is_users(const char *name)
{
    return !strncasecmp(name, KEPT_USERS, strlen(KEPT_USERS));
}

/* Returns the name as it is written in a line, or NULL if it is not one of larder's own. */
static const char *internal_name(const char *name)
{
    if (!strcasecmp(name, KEPT_JOINED))
        return KEPT_JOINED;
    return strcasecmp(name, KEPT_CHECKSUM) ? NULL : KEPT_CHECKSUM;
}

bool kept_fields_is_internal(const char *name)
{
    return internal_name(name) != NULL;
}

bool kept_fields_has(const char *name)
{
    return http_name(name) || kept_fields_is_users(name) || internal_name(name);
}

enum status kept_fields_add(struct buf *lines, const char *name, const char *value)
{
    bool users = kept_fields_is_users(name);
    if (!value || (!value[0] && !users) || !kept_fields_has(name))
        return ST_OK;
    const char *http = http_name(name);
    size_t len = strlen(name) + strlen(": \n") + strlen(value);
    size_t count = 0, of_http = 0;
    for (const char *at = buf_text(lines), *end; (end = strchr(at, '\n')); at = end + 1, count++)
        if (!kept_fields_is_users(at) && strncmp(at, "Larder-", strlen("Larder-")) != 0)
            of_http += (size_t)(end + 1 - at);
    if (count == KEPT_FIELDS || lines->len + len > KEPT_FIELDS_MAX ||
        (http && of_http + len > KEPT_HTTP_MAX))
        return ST_FIELDS_TOO_LARGE;
    for (const char *c = name; users && *c; c++)
        buf_addc(lines, (char)(*c >= 'A' && *c <= 'Z' ? *c - 'A' + 'a' : *c));
    buf_addf(lines, "%s: %s\n", users ? "" : http ? http : internal_name(name), value);
    return ST_OK;
}

void kept_fields_collect(void *lines, const char *name, const char *value)
{
    (void)kept_fields_add(lines, name, value);
}

const char *kept_fields_find(const char *lines, const char *name, size_t *len)
{
    size_t name_len = strlen(name);
    for (const char *end; (end = strchr(lines, '\n')); lines = end + 1)
        if (!strncmp(lines, name, name_len) && !strncmp(lines + name_len, ": ", 2)) {
            *len = (size_t)(end - lines) - name_len - 2;
            return lines + name_len + 2;
        }
    return NULL;
}

bool kept_fields_next(char **lines, const char **name, const char **value)
{
    for (char *line; (line = strsep(lines, "\n"));) {
        char *colon = line + strcspn(line, ": \r");
        if (strncmp(colon, ": ", 2) != 0)
            continue;
        *colon = 0;
        *name = line;
        *value = colon + 2;
        return true;
    }
    return false;
}
