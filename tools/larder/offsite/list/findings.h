/*
 * Remembers the *findings*, which are the files that a check or a restore has found corrupt, until
 * the copy job has examined them. They are kept on this machine, separately for each disk.
 */
#ifndef LARDER_TOOLS_OFFSITE_LIST_FINDINGS_H
#define LARDER_TOOLS_OFFSITE_LIST_FINDINGS_H

#include "tools/larder/offsite/list/audit.h"

struct offsite_config;

/* Adds the audit's corrupt files, if this machine copies their store. Returns whether it has. */
bool findings_add(const struct copy_audit *audit, const struct offsite_config *config);
/* Appends the names as lines. */
void findings_load(const struct offsite_target *target, struct buf *names);
void findings_forget(const struct offsite_target *target);

#endif
