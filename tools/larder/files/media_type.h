/* The Content-Type that the end of a name stands for. */
#ifndef LARDER_TOOLS_MEDIA_TYPE_H
#define LARDER_TOOLS_MEDIA_TYPE_H

/* A constant; NULL where it is not known. */
const char *media_type(const char *name);

#endif
