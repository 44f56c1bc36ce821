/* Assets are the static files that the console serves. They are compiled into the program. */
#ifndef LARDER_TOOLS_ASSETS_H
#define LARDER_TOOLS_ASSETS_H

struct asset {
    const char *path, *type, *text;
};

/* Returns the asset with this URL path, or NULL if there is none. */
const struct asset *asset_find(const char *path);

#endif
