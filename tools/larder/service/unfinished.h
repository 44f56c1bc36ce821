/*
 * Describes the jobs (commands/machine/job.h) that have begun on this machine, but have not ended.
 *
 * The *marks* of those jobs are lines "KIND = SUBJECT" in UNFINISHED_FILE, beside server.conf. The
 * file has the syntax of a configuration file, so conf_edit.h changes its text. It is not in the
 * service's state directory, because the service's user must not be able to forge a mark.
 * Without a unit, a job has no more privileges than that user, and the file is on a disk.
 */
#pragma once

#include <stddef.h>

struct buf;
struct conf_text;

#define UNFINISHED_FILE "unfinished-jobs"

/* The kinds of marks. Each comment says what the subject is. */
#define UNFINISHED_REPLACE     "replace"     /* The directory of a disk that is being replaced. */
#define UNFINISHED_REMOVE      "remove"      /* The directory of a disk that is being removed. */
#define UNFINISHED_OLD_MACHINE "old-machine" /* The host that this machine replaces. */
#define UNFINISHED_TAKE_OVER   "take-over"   /* A host whose disks the takeover needs. */
#define UNFINISHED_SECRETS     "secrets"     /* The fingerprint of the new cluster secret. */

/* Checks the text of the file `path`, and prints an error if it is invalid. */
[[nodiscard]] bool unfinished_check(const struct buf *marks, const char *path);
/* Counts the marks of a kind that have this subject, or any subject if that is NULL. */
[[nodiscard]] size_t unfinished_count(const struct buf *marks, const char *kind,
                                      const char *subject);
/* Adds or removes a mark. If `subject` is NULL, it removes all marks of that kind. */
void unfinished_set(struct conf_text *marks, const char *kind, const char *subject,
                    bool is_unfinished);

/* Releases up to 1.7.0 kept the marks as comments in server.conf. This adds those to `marks`. */
void unfinished_read_comments(struct conf_text *marks, const struct buf *conf);
/* Removes those comments from the text of server.conf. */
void unfinished_remove_comments(struct buf *conf);
