/* What the console asks of masters and volumes. Any thread; calls block, each with a deadline. */
#ifndef LARDER_TOOLS_STORE_H
#define LARDER_TOOLS_STORE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"

struct store;

/* `masters` as for client_new(); it must outlive the store. NULL: they are none (said). */
struct store *store_new(const char *masters) MUST_CHECK;
void store_free(struct store *store);

/* One thread's requests, and why the last one failed. */
struct session {
    struct store *store;
    struct client *client;
    int status;     /* of the answer; 0: there was none */
    struct buf why; /* to stand behind "Could not …" */
};

/* store_leave() is due also where it fails. */
bool store_enter(struct store *store, struct session *session) MUST_CHECK;
void store_leave(struct session *session);

/* True for 2xx. `body` may be NULL. */
bool store_ask(struct session *session, const char *method, const char *path, const char *body);
/* A GET; NULL where it fails. json_free() it. */
struct json *store_json(struct session *session, const char *path) MUST_CHECK;
/* Has the volumes and the master begin a scrub. False where any of them has not. */
bool store_scrub(struct session *session) MUST_CHECK;

struct drain_count {
    int64_t left; /* keys on the volume; -1: not counted yet */
    int64_t most; /* that were counted during this drain */
};

struct surveyed {
    const struct json *volume;
    struct json *scrub; /* NULL: it does not tell */
    struct drain_count drain;
};

/* The store at one moment. */
struct survey {
    struct json *status, *page; /* /admin/status, of the writer; /admin/volumes */
    size_t count;
    struct surveyed *volumes;
};

/* survey_free() is due also where it fails. */
bool store_survey(struct session *session, struct survey *survey) MUST_CHECK;
void survey_free(struct survey *survey);

/* A member that is a text; "" without it. */
const char *survey_text(const struct json *object, const char *name);
bool survey_is(const struct json *volume, const char *state);

#endif
