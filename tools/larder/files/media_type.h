/* Chooses the Content-Type of an upload from the extension of its name. */
#ifndef LARDER_TOOLS_MEDIA_TYPE_H
#define LARDER_TOOLS_MEDIA_TYPE_H

/* Returns the media type as a static string, or NULL if the extension is unknown. */
const char *media_type(const char *name);

#endif
