/* Tells the operator how to replace a corrupt index. */
#pragma once

struct buf;

/* Appends the steps for the index in the directory `path`, in lower case and without a period. */
void rebuild_advice_add(struct buf *out, const char *path);
