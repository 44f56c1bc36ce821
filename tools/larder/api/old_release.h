/* Recognizes a master or volume server whose release is too early for this command (release.h). */
#pragma once

struct http_fetcher;

enum { OLD_RELEASE_WHY = 200 };

/*
 * Returns whether the fetcher's last response came from such a server. If so, it sets `why` to a
 * text such as "it runs larder 1.5.0, ...", which ends with the upgrade step.
 *
 * Every release names itself in the Server header. A server that has not responded, or that is not
 * larder's, therefore never counts as old.
 */
[[nodiscard]] bool old_release_responded(const struct http_fetcher *fetcher,
                                         char why[OLD_RELEASE_WHY]);
