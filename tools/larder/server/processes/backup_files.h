/* The names of the backup's files that both `larder offsite` and backup_job.c use. */
#pragma once

#define BACKUP_JOB_FOLDER   "offsite" /* It is in secrets_home(). */
#define OFFSITE_CONFIG_FILE "offsite.json"
#define OFFSITE_CONFIG_LOCK OFFSITE_CONFIG_FILE ".lock"
/* A folder in memory has only those two files, and this link to a folder for all the others. */
#define OFFSITE_RECORDS_LINK "records"
