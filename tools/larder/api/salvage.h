/* Writes what can still be read of an object that is beyond repair, for `larder get --salvage`. */
#pragma once

struct download;

/* Creates download->file, in which the unreadable ranges are zeros, and prints those ranges. It
 * uses only the client, the key, the version and the file of `download`. Returns true if every byte
 * was read, and otherwise prints an error. Call interrupt_watch() first. */
[[nodiscard]] bool salvage_run(const struct download *download);
