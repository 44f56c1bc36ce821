/*
 * Decides which other releases larder's programs work with.
 *
 * A store is upgraded one machine at a time, so a program works beside those of the previous
 * release. It refuses any earlier one. Stored data is another matter: that of every release opens.
 */
#pragma once

#define RELEASE_PREVIOUS "1.8.0"
/* Ends each message that refuses an earlier release. */
#define RELEASE_UPGRADE_STEP                                                                       \
    "stop all machines, upgrade them, and start them again; see larder-install(7), 'Upgrade'"
/* Follows the name of a refused server. */
#define RELEASE_REFUSAL "runs a release before " RELEASE_PREVIOUS

/* What is known about another program's release. */
enum release {
    RELEASE_UNKNOWN, /* It has not responded, or is not one of larder's programs. */
    RELEASE_REFUSED, /* It is older than the previous release. */
    RELEASE_BEHIND,  /* It is supported, but older than this release. */
    RELEASE_CURRENT  /* It is this release, or a later one. */
};

/* Classifies a version such as "1.7.0", which may be NULL. */
[[nodiscard]] enum release release_of_version(const char *version);
/* Classifies the value of a response's Server header, which may be NULL. */
[[nodiscard]] enum release release_of_server(const char *server);

/* Returns true if `a` is a greater obstacle to a feature of this release than `b`. A server that is
 * known to be old is a greater obstacle than one whose release is unknown. */
[[nodiscard]] bool release_is_worse(enum release a, enum release b);
