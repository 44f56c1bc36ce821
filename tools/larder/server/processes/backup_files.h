/* The names of the backup's files that both `larder offsite` and backup_job.c use. */
#ifndef LARDER_TOOLS_BACKUP_FILES_H
#define LARDER_TOOLS_BACKUP_FILES_H

#define OFFSITE_CONFIG_FILE "offsite.json"
#define OFFSITE_CONFIG_LOCK OFFSITE_CONFIG_FILE ".lock"

#endif
