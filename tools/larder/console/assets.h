/* The files beside this one that the console serves as they are. */
#ifndef LARDER_TOOLS_ASSETS_H
#define LARDER_TOOLS_ASSETS_H

struct asset {
    const char *path, *type, *text;
};

/* By the path of its URL; NULL: there is none. */
const struct asset *asset_find(const char *path);

#endif
