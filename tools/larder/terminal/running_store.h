/*
 * Finds the directory of a `larder server` that the user has started by hand, and that no file in
 * /etc/larder therefore names.
 */
#pragma once

struct buf;

/* Sets `dir` to a directory of the store at the default address, http://127.0.0.1:3000, if this
 * user runs that store and owns the directory. Otherwise it returns false. An empty
 * LARDER_CONFIG_DIR turns the search off, as it does the search for configuration files. Any thread
 * may call this. */
[[nodiscard]] bool running_store_find(struct buf *dir);
