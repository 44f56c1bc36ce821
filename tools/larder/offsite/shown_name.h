/* Spells a key or a file's name for the reports of a check and a restore. */
#pragma once

struct buf;

/* Returns the name itself if it is plain text. If it has a control character, or is not UTF-8, the
 * function percent-encodes it into the empty buffer `encoded`, and returns that text. A restore
 * accepts either spelling as its PATH. */
const char *shown_name(const char *name, struct buf *encoded);
