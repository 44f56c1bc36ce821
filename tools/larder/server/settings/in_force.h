/* Keeps the report of the settings (report.h) current. */
#pragma once

struct buf;
struct machine;

/* Writes the report if it has changed. Once per start, it warns about each setting that is left
 * over, and each line that has no effect. Call it at every check. A failure is printed, and does
 * not keep the store from running. */
void in_force_report(struct machine *machine);
/* Reads the report of the last run from one of the disks. `text` stays empty if there is none. */
void in_force_read_last(const struct machine *machine, struct buf *text);
