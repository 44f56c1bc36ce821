/*
 * Declares the commands of `larder`. Each function receives the command's own arguments, with its
 * name in argv[0], and returns the program's exit status.
 *
 * Commands use blocking calls instead of event loops. Those that work in parallel use threads, with
 * one HTTP client or fetcher per thread.
 */
#pragma once

enum {
    EXIT_OK = 0,
    EXIT_FAILED = 1, /* The command failed, or `verify` found problems. */
    EXIT_TROUBLE = 2 /* A usage error, or a check that could not be completed. */
};

int init_run(int argc, char **argv);
int server_run(int argc, char **argv);
int config_run(int argc, char **argv);
int put_run(int argc, char **argv);
int get_run(int argc, char **argv);
int sync_run(int argc, char **argv);
int import_run(int argc, char **argv);
int cp_run(int argc, char **argv);
int mv_run(int argc, char **argv);
int find_run(int argc, char **argv);
int uploads_run(int argc, char **argv);
int du_run(int argc, char **argv);
int rm_run(int argc, char **argv);
int unlink_run(int argc, char **argv);
int undo_run(int argc, char **argv);
int share_run(int argc, char **argv);
int bucket_run(int argc, char **argv);
int ls_run(int argc, char **argv);
int stat_run(int argc, char **argv);
int status_run(int argc, char **argv);
int console_run(int argc, char **argv);
int top_run(int argc, char **argv);
int add_volume_run(int argc, char **argv);
int disk_run(int argc, char **argv);
int token_run(int argc, char **argv);
int join_run(int argc, char **argv);
int take_over_run(int argc, char **argv);
int secrets_run(int argc, char **argv);
int drain_run(int argc, char **argv);
int remove_volume_run(int argc, char **argv);
int ok_to_stop_run(int argc, char **argv);
int retire_run(int argc, char **argv);
int remove_shard_run(int argc, char **argv);
int repair_run(int argc, char **argv);
int scrub_run(int argc, char **argv);
int watch_run(int argc, char **argv);
int offsite_run(int argc, char **argv);
int follow_run(int argc, char **argv);
int backup_run(int argc, char **argv);
int restore_run(int argc, char **argv);
int rebuild_run(int argc, char **argv);
int recover_run(int argc, char **argv);
int decrypt_run(int argc, char **argv);
int rebalance_run(int argc, char **argv);
int lost_run(int argc, char **argv);
int verify_run(int argc, char **argv);
int key_run(int argc, char **argv);
int confirm_clock_run(int argc, char **argv);
int reload_run(int argc, char **argv);
int bench_run(int argc, char **argv);

/* Names the file that `larder key` edits unless it gets --file. This is for a --credentials option
 * before the command. LARDER_CREDENTIALS does not count, because it names a client's own file. */
void key_set_default_file(const char *path);

/* Implements `larder verify --masters`, which compares the indexes of all masters and prints the
 * keys that differ. `masters` is passed to client_new(). Returns EXIT_FAILED if the indexes differ,
 * and EXIT_TROUBLE, after printing an error, if they cannot be compared. */
int masters_compare(const char *masters);
