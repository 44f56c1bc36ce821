/* The path prefixes of the directories that a running `larder server` has in memory. */
#pragma once

#define MEMORY_DIR_OF_SOCKETS "/dev/shm/larder-sockets."
#define MEMORY_DIR_OF_SECRETS "/dev/shm/larder-secrets."
