/*
 * The commands of `larder`, one a file. Each gets its own command line, argv[0] being its name, and
 * returns the exit status of the program.
 *
 * Everything here blocks: threads, not event loops, and one HTTP client or fetcher a thread. Small
 * commands are a request or a few to the master. `drain`, `repair` and `scrub` start what the
 * master and the volumes do by themselves, and watch it. `rebuild` goes over the whole store
 * without a master, `rebalance` and `verify` through a running one.
 */
#ifndef LARDER_TOOLS_COMMANDS_H
#define LARDER_TOOLS_COMMANDS_H

enum {
    EXIT_OK = 0,
    EXIT_FAILED = 1, /* it failed; or there is something to report, for verify */
    EXIT_TROUBLE = 2 /* wrong usage; or the work could not be done, for verify */
};

int put_run(int argc, char **argv);
int get_run(int argc, char **argv);
int sync_run(int argc, char **argv);
int cp_run(int argc, char **argv);
int mv_run(int argc, char **argv);
int du_run(int argc, char **argv);
int rm_run(int argc, char **argv);
int unlink_run(int argc, char **argv);
int ls_run(int argc, char **argv);
int stat_run(int argc, char **argv);
int status_run(int argc, char **argv);
int console_run(int argc, char **argv);
int addvolume_run(int argc, char **argv);
int drain_run(int argc, char **argv);
int removevolume_run(int argc, char **argv);
int removeshard_run(int argc, char **argv);
int repair_run(int argc, char **argv);
int scrub_run(int argc, char **argv);
int watch_run(int argc, char **argv);
int backup_run(int argc, char **argv);
int restore_run(int argc, char **argv);
int rebuild_run(int argc, char **argv);
int rebalance_run(int argc, char **argv);
int verify_run(int argc, char **argv);
int reload_run(int argc, char **argv);
int bench_run(int argc, char **argv);

/* larder verify --masters: whether all masters of a store have the same index. `masters`: as
 * client_new(). Names keys that differ. EXIT_FAILED: they do; EXIT_TROUBLE: it cannot be told
 * (said). */
int masters_compare(const char *masters);

#endif
