/* Works out the value and the origin of every setting, and keeps the report (report.h) current. */
#ifndef LARDER_TOOLS_IN_FORCE_H
#define LARDER_TOOLS_IN_FORCE_H

struct machine;

/* Writes the report if it has changed, and logs each setting that is left over, once per start.
 * Call it at every check. A failure is printed, and does not keep the store from running. */
void in_force_report(struct machine *machine);

#endif
