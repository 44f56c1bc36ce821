/* Searches the store's volumes for one that lacks a feature. */
#include "master/volumes/webdav_limits.h"

#include <stdio.h>

void webdav_explain_lack(const char *name, const char *what, char *why, size_t size)
{
    (void)snprintf(why, size,
                   "the volume %s is a WebDAV server, such as nginx, which cannot store %s: "
                   "replace it with larder-volume",
                   name, what);
}

/* Returns the name of a volume that has responded without the feature, or NULL. */
static const char *find_lacking(struct volumes *volumes, enum feature feature)
{
    for (size_t i = 0; i < volumes_count(volumes); i++) {
        const char *name = volumes_name(volumes, i);
        if (!volumes_is_removed(volumes, name) && volumes_has_responded(volumes, name) &&
            !volumes_support(volumes, name, feature))
            return name;
    }
    return NULL;
}

/* Returns the name of a volume whose kind is unknown, or NULL. A volume with a saved identity is a
 * larder-volume, even while it is offline. */
static const char *find_unknown(struct volumes *volumes)
{
    for (size_t i = 0; i < volumes_count(volumes); i++) {
        const char *name = volumes_name(volumes, i);
        struct volume_facts facts;
        (void)volumes_facts(volumes, name, &facts);
        if (!facts.removed && !facts.id[0] && !volumes_has_responded(volumes, name))
            return name;
    }
    return NULL;
}

enum status webdav_check_versions(struct volumes *volumes, char why[VOLUMES_WHY])
{
    const char *lacking = find_lacking(volumes, FEATURE_VERSIONS);
    if (lacking) {
        webdav_explain_lack(lacking, "object versions", why, VOLUMES_WHY);
        return ST_CONFLICT;
    }

    const char *unknown = find_unknown(volumes);
    if (!unknown)
        return ST_OK;
    (void)snprintf(why, VOLUMES_WHY,
                   "the volume %s does not respond, and may be a WebDAV server, which cannot store "
                   "object versions: start it",
                   unknown);
    return ST_UNAVAILABLE;
}

bool webdav_allows_client_keys(struct volumes *volumes, char why[VOLUMES_WHY])
{
    const char *lacking = find_lacking(volumes, FEATURE_CLIENT_KEYS);
    if (lacking)
        webdav_explain_lack(lacking, "encrypted objects", why, VOLUMES_WHY);
    return !lacking;
}
