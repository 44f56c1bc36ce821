/* Chooses the Content-Type of an upload from the extension of its name. */
#pragma once

/* Returns the media type as a static string, or NULL if the extension is unknown. */
const char *media_type(const char *name);
