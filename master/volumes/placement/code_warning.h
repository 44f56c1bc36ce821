/* Warns if the code of --erasure lets objects survive fewer failures than their replicas do. */
#pragma once

struct master;

enum { CODE_WARNING_SIZE = 256 };

/* Writes the warning or "", and returns whether there is a warning. The comparison assumes that all
 * volumes are up. May be called from any thread. */
bool code_warning(const struct master *master, char text[CODE_WARNING_SIZE]);

/* Logs the warning if there is one and the volumes have been checked. Returns whether it did. */
bool code_warning_log(const struct master *master);
