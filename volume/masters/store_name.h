/*
 * The name under which the store knows this volume (larder-files(5), 'Places'), in
 * DIR/.larder/name: the master tells it, and it stays when the volume gets another address. An
 * index that is made anew from volumes takes it from here.
 */
#ifndef LARDER_VOLUME_STORE_NAME_H
#define LARDER_VOLUME_STORE_NAME_H

#include "common/base/attr.h"
#include "common/base/status.h"
#include "common/format/placement.h"

struct store_name;

/* Reads the name; `dir_fd` is DIR/.larder, and stays the caller's, open as long as this lives. A
 * file that holds no name is logged and taken for none. NULL: no memory. Blocks. */
struct store_name *store_name_new(int dir_fd) MUST_CHECK;
void store_name_free(struct store_name *stored);

/* The name; "": none was told yet. Any thread. */
void store_name_get(struct store_name *stored, char name[VOLUME_NAME_MAX + 1]);

/* Keeps it, durably. `name` is a normalized one. On failure all is as it was. Blocks; several
 * threads may call it, the last one wins. */
enum status store_name_set(struct store_name *stored, const char *name) MUST_CHECK;

#endif
