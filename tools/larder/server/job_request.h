/*
 * A *request* is a file with which a job (commands/machine/job.h) asks the next start of `larder
 * server` for one change. That start has the real command line, so the job needs neither the
 * options nor a service manager.
 *
 * 1. The job creates the request, with a *subject* that says what the operator has agreed to.
 * 2. A start *accepts* the request if that consent still holds, and otherwise deletes it.
 * 3. The start deletes its accepted requests when it has saved the change. If it fails, it writes
 *    its errors into them, and the machine starts as it was.
 *
 * The format is described in larder-files(5), with the other files of a directory.
 */
#pragma once

#include <stdint.h>

struct buf;

enum job_request_kind {
    /* In the home directory, this makes a running machine start again. The subject is "". */
    JOB_REQUEST_RESTART,
    /* In the home directory, this counts as --sole-master. The subject is the roster's `log`. */
    JOB_REQUEST_TAKE_OVER,
    /* This counts as --replace. It is on the new disk, so an empty mount point is never taken for
     * that disk. The subject is the ID of the old disk. */
    JOB_REQUEST_REPLACE
};

enum { JOB_REQUEST_MINUTES = 60 }; /* After this time, a request expires. */

/* --- The rule --- */

struct job_request {
    enum job_request_kind kind;
    const char *subject;
    uint64_t time_ms;
    bool is_held; /* The job that has created it is still running. */
};

/* Returns why the request is void, or NULL if a start may accept it. `subject` is the one that a
 * new request would have. */
const char *job_request_find_flaw(const struct job_request *request, const char *subject,
                                  uint64_t now_ms);

/* Returns whether a directory entry belongs to a request that may be on an empty disk. */
[[nodiscard]] bool job_request_is_on_new_disk(const char *name);

/* --- The file of any request, including those of `larder config` (settings/request.h) --- */

/* Creates the file atomically and durably. Returns 0 or an errno, which is EEXIST if the file
 * exists and `replaces` is false. Root may call this and the next function in another user's
 * directory. */
[[nodiscard]] int job_request_write_file(int dir, const char *name, const struct buf *text,
                                         bool replaces);
/* Puts the request into `text`. Returns false if it is missing or unreadable. */
[[nodiscard]] bool job_request_read_file(int dir, const char *name, struct buf *text);

/* --- For the job --- */

/* Prints an error and returns false on failure. */
[[nodiscard]] bool job_request_create(const char *dir, enum job_request_kind kind,
                                      const char *subject);
/* Returns whether the request exists, and no start has refused it. */
[[nodiscard]] bool job_request_is_waiting(const char *dir, enum job_request_kind kind);
/* Deletes the request, if it exists. If a start has refused it, this prints that start's errors. */
void job_request_withdraw(const char *dir, enum job_request_kind kind);

/* --- For `larder server`. These keep their state from one start to the next. --- */

/* Begins to collect the errors of a start. */
void job_requests_begin(void);
/* Returns whether the directory has a request, which this start or the next must carry out. */
bool job_request_accept(const char *dir, enum job_request_kind kind, const char *subject);
/* Returns whether a request has been accepted, and is neither finished nor refused. */
[[nodiscard]] bool job_requests_are_open(void);
/* Deletes the accepted requests. Call it when their changes are saved. */
void job_requests_finish(void);
/* Writes the errors of a start that has failed into the accepted requests. Returns true if there
 * were any requests. The next start then accepts none. */
[[nodiscard]] bool job_requests_refuse(void);
