/*
 * Recognizes a directory such as ~/store or $HOME/store that no shell has expanded. larder does not
 * expand it either, because a service and its administrator read the same file with different
 * homes.
 */
#pragma once

/* Returns NULL if the path is usable, and otherwise a phrase that follows the quoted path. A
 * directory that really has such a name stays usable, because earlier releases have created it. */
const char *unexpanded_check(const char *path);
