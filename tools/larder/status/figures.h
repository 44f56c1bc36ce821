/* Prints the figures of `larder status`: the progress of background work, and internal counters. */
#pragma once

#include <stdint.h>

struct buf;
struct http_fetcher;
struct listed_volume;
struct store_status;

/* Prints the figures that need special formatting, one "NAME VALUE" per line. */
void figures_print(const struct store_status *status);
/* Prints the remaining members of the status under their JSON names. */
void figures_print_counters(const struct store_status *status);

/* These append the values of the lines "repair" and "audit" of figures_print(). */
void figures_add_repair(struct buf *out, const struct store_status *status);
void figures_add_audit(struct buf *out, const struct store_status *status);
/* Appends the store's wake hours in this machine's local time, or nothing if it has none. */
void figures_add_wake_hours(struct buf *out, const struct store_status *status);
/* Appends "1.2G of 3.0T", or only "1.2G" if `total` is 0. */
void figures_add_bytes_of(struct buf *out, uint64_t bytes, uint64_t total);

/* The master does not track scrubs, so each volume server is asked, within a common deadline. */
struct scrub_lines {
    struct http_fetcher *fetcher; /* NULL if it could not be created. */
    uint64_t until_ms;
};

struct scrub_lines figures_begin_scrubs(void);
void figures_end_scrubs(struct scrub_lines *scrubs);
/* Prints a line such as "scrub: ended 0:07 ago: 1.2G of 1.2G read, 0 corrupt". Prints nothing if
 * the volume server does not respond promptly. */
void figures_print_scrub(const struct scrub_lines *scrubs, const struct listed_volume *volume,
                         const char *indent);
