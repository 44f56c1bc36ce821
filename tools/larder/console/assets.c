/* This file embeds the console's style sheet, scripts and icon in the program. */
#include <stdcountof.h>
#include <string.h>

#include "tools/larder/console/handlers.h"

static const unsigned char console_css[] = {
#embed "console.css" suffix(, 0)
};
static const unsigned char console_js[] = {
#embed "console.js" suffix(, 0)
};
static const unsigned char forms_js[] = {
#embed "forms.js" suffix(, 0)
};
static const unsigned char upload_js[] = {
#embed "upload.js" suffix(, 0)
};
static const unsigned char console_icon[] = {
#embed "icon.svg" suffix(, 0)
};

const struct asset *asset_find(const char *path)
{
    static const struct asset assets[] = {
        /* Some health checks for MinIO ask its console instead of its S3 port. */
        {"/minio/health/live", "text/plain", "the console is running\n"},
        {"/console.css", "text/css; charset=utf-8", (const char *)console_css},
        {"/console.js", "text/javascript; charset=utf-8", (const char *)console_js},
        {"/forms.js", "text/javascript; charset=utf-8", (const char *)forms_js},
        {"/upload.js", "text/javascript; charset=utf-8", (const char *)upload_js},
        {"/icon.svg", "image/svg+xml", (const char *)console_icon},
    };
    for (size_t i = 0; i < countof(assets); i++)
        if (strcmp(path, assets[i].path) == 0)
            return &assets[i];
    return NULL;
}
