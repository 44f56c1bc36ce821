/*
 * Finds the store on this machine, so that commands need no options there. The settings come from
 * DIR/client.conf of a `larder server` store, or from the configuration files of the package.
 *
 * arguments_run() loads them, unless the user has named another store's master. Until then, and for
 * a setting that was not found, the functions that return a setting return NULL.
 */
#pragma once

struct buf;

/* Appends the directory of the configuration files, or nothing if LARDER_CONFIG_DIR is empty. */
void local_config_find_dir(struct buf *dir);

/* Loads DIR/client.conf. If that disk has failed and server.conf lists it, this loads another of
 * the disks there. On failure, it prints an error and returns false. */
[[nodiscard]] bool local_config_load_store(const char *dir);
/* Loads the store in LARDER_STORE, or otherwise that of the package, if it lists each of the
 * masters that the user has named. Any other server must not get requests that are signed with that
 * store's secret. It loads nothing if a proxy is set up, because the same address may then lead to
 * another machine. */
void local_config_load_for(const char *masters);
/* Loads the first of server.conf, master.conf and volume.conf that describes a store. It skips
 * files that are missing, unreadable or invalid. It discards whatever was loaded before. */
void local_config_discover(void);
/* Returns whether that search has found the store of the service larder-server. */
bool local_config_is_service(void);
/* Returns whether that search has found the package's server.conf, but no store. */
bool local_config_awaits_store(void);
/* Returns whether this process runs in larder's container image. */
bool local_config_is_image(void);
/* Sets `folder` to that in which this user's `larder server` expects the files of `larder offsite`.
 * Returns false if there is no such store. It leaves the loaded settings as they are. */
[[nodiscard]] bool local_config_find_offsite(struct buf *folder);

/* Returns the masters, in the syntax of --master. */
const char *local_config_master(void);
/* Returns whether local_config_master() includes the host and port of each of these masters. A
 * scheme is optional, but must not differ. */
bool local_config_lists(const char *masters);
/* Returns the HOST:PORT that this machine's master advertises, even if the machine runs none. */
const char *local_config_own_address(void);
/* These return the paths of the CA certificates, the cluster secret and the master's credentials
 * file. The files may be unreadable or missing. */
const char *local_config_ca(void);
const char *local_config_secret(void);
const char *local_config_accounts(void);
/* Returns the directory of `larder server` whose client.conf was loaded. */
const char *local_config_disk(void);
/* Returns the URL of the S3 endpoint, which only client.conf has. */
const char *local_config_s3(void);

/* Returns whether the store keeps its secrets in memory (server/security/secrets_memory.h). */
bool local_config_has_secrets_in_memory(void);

#define LOCAL_CONFIG_LOCKED                                                                        \
    "This machine's secrets are encrypted while 'larder server' is stopped. Start it, and run "    \
    "the command in the same container or on the same host"
/* Returns whether the file is missing for that reason. */
bool local_config_is_locked(const char *path);

/* Records that the command continues without the local file `path`, which it could not use. */
void local_config_skip(const char *path);
/* Appends a sentence that names the skipped file, if there is one, to the message of a request that
 * failed for lack of an address, a certificate or credentials. If the store is one that
 * running_store_find() finds, and the user has given no credentials, the sentence names its
 * directory. */
void local_config_advise(struct buf *message);
/* Returns the words after "Run the command" for a user who may not use the store's files. Root is
 * refused too if it has no capabilities, as in a container. */
const char *local_config_advise_user(void);
