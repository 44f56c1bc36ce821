/* The names of the backup's files that both `larder offsite` and backup_job.c use. */
#pragma once

#define OFFSITE_CONFIG_FILE "offsite.json"
#define OFFSITE_CONFIG_LOCK OFFSITE_CONFIG_FILE ".lock"
