/*
 * Tries the new settings of `larder config set` against this machine: its files, its addresses and
 * its ports. A value with which the service could not start is thus refused before it stops.
 */
#pragma once

struct job;
struct settings_report;

/* The job's details are the new settings, and its text of server.conf must have their lines. The
 * function prints an error if it returns false. */
[[nodiscard]] bool config_checks_pass(const struct job *job, const struct settings_report *report);
