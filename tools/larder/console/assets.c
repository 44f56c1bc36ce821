/* This file embeds the console's style sheet, scripts and icon in the program. */
#include <string.h>

#include "tools/larder/console/handlers.h"
#include "tools/larder/terminal/embed.h"

EMBED(console_css, "tools/larder/console/console.css");
EMBED(console_js, "tools/larder/console/console.js");
EMBED(forms_js, "tools/larder/console/forms.js");
EMBED(upload_js, "tools/larder/console/upload.js");
EMBED(console_icon, "tools/larder/console/icon.svg");

const struct asset *asset_find(const char *path)
{
    static const struct asset assets[] = {
        /* Some health checks for MinIO ask its console instead of its S3 port. */
        {"/minio/health/live", "text/plain", "the console is running\n"},
        {"/console.css", "text/css; charset=utf-8", console_css},
        {"/console.js", "text/javascript; charset=utf-8", console_js},
        {"/forms.js", "text/javascript; charset=utf-8", forms_js},
        {"/upload.js", "text/javascript; charset=utf-8", upload_js},
        {"/icon.svg", "image/svg+xml", console_icon},
    };
    for (size_t i = 0; i < sizeof assets / sizeof *assets; i++)
        if (strcmp(path, assets[i].path) == 0)
            return &assets[i];
    return NULL;
}
