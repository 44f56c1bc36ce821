/* Lets root open a directory without following a link that another user has planted. */
#pragma once

/* Opens a directory, and follows only the links of root and of this user. Returns 0 or an errno,
 * which is ELOOP for any other link. */
[[nodiscard]] int trusted_path_open(const char *typed, int *dir);
