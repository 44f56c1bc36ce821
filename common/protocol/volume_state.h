/* The states of a volume and of its disks, and what each state allows. */
#pragma once

/* Each entry has the form X(state, name in messages, traits). Each trait has a function below. The
 * states up to VOLUME_FOREIGN are ordered from best to worst. */
#define VOLUME_STATE_LIST(X)                                                                       \
    /* Not checked yet, and used as if it were up. */                                              \
    X(VOLUME_UNKNOWN, "unknown", READABLE | WRITABLE | ERASABLE | REPAIRABLE | PENDING | STAYING)  \
    X(VOLUME_UP, "up",                                                                             \
      RESPONDS | READABLE | WRITABLE | ERASABLE | REPAIRABLE | ACCEPTED | STAYING)                 \
    /* Missed its last health check, or is stalled. Used as a last resort. */                      \
    X(VOLUME_SLOW, "slow", RESPONDS | READABLE | WRITABLE | ERASABLE | REPAIRABLE | STAYING)       \
    /* Its replicas are being moved elsewhere. */                                                  \
    X(VOLUME_DRAINING, "draining", RESPONDS | READABLE | ERASABLE | ACCEPTED)                      \
    X(VOLUME_FULL, "full", RESPONDS | READABLE | ERASABLE | REPAIRABLE | ACCEPTED | STAYING)       \
    X(VOLUME_READ_ONLY, "read-only", RESPONDS | READABLE | PENDING | STAYING)                      \
    X(VOLUME_DOWN, "down", OFFLINE)                                                                \
    /* Has the wrong identity or owner, or is another volume under a second name. */               \
    X(VOLUME_FOREIGN, "foreign", RESPONDS | GONE)                                                  \
    /* Only in messages: has been out of use for longer than --down-after. */                      \
    X(VOLUME_LOST, "lost", OFFLINE | GONE)                                                         \
    /* Only in messages: there is no state, or one that only a newer release knows. */             \
    X(VOLUME_UNRECOGNIZED, "", RESPONDS | READABLE | STAYING)

#define VOLUME_STATE_NAME(state, text, traits) state,
enum volume_state { VOLUME_STATE_LIST(VOLUME_STATE_NAME) VOLUME_STATE_COUNT };

enum volume_kind {
    VOLUME_WEBDAV, /* Any WebDAV server, such as minikeyvalue's nginx. */
    VOLUME_LARDER
};

/* Returns the state's name in messages. That of VOLUME_UNRECOGNIZED is "". */
const char *volume_state_text(enum volume_state state);
enum volume_state volume_state_parse(const char *text);

/* Returns false if it is down, lost or foreign. Otherwise the store uses its disks, so that they
 * can be read and scrubbed. */
bool volume_readable(enum volume_state state);
/* Returns true if it accepts new objects. */
bool volume_writable(enum volume_state state);
/* Returns true if it accepts deletes. */
bool volume_erasable(enum volume_state state);
/* Returns true if it accepts a repair's writes, which may use the reserve of a full disk. */
bool volume_repairable(enum volume_state state);
/* Returns true if it is down or lost. What it last said about its disks is then out of date. */
bool volume_offline(enum volume_state state);
/* Returns true if a server has responded at its address, even a foreign one. */
bool volume_responds(enum volume_state state);
/* Returns true if its last health check succeeded, and the master has accepted it as its own. */
bool volume_accepted(enum volume_state state);
/* Returns true if the master may not have checked or claimed it yet. */
bool volume_pending(enum volume_state state);
/* Returns true if it is readable and not draining, so that it goes on holding its replicas. */
bool volume_staying(enum volume_state state);
/* Returns true if it is lost or foreign, so that it is not expected to return by itself. */
bool volume_gone(enum volume_state state);
