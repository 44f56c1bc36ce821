/*
 * The first contact of an empty machine with a store: it finds the store's masters, and the name
 * under which the store knows this machine or should know it. It writes nothing.
 *
 * Functions that return false have printed an error, unless their comment says otherwise.
 */
#pragma once

#include "tools/larder/commands/machine/job.h"

struct contact {
    struct machine machine; /* It has the token and an HTTP client, and is never started. */
    struct buf masters;     /* The masters that have responded, separated by commas. */
    /* The host in the addresses of this machine's lost volumes, or "" if the machine is new. */
    char old_host[NETWORK_HOST_SIZE];
    char advertise[NETWORK_HOST_SIZE]; /* The value for --advertise, or "" to leave it alone. */
    bool takes_over;                   /* This machine had the store's only master. */
};

/* Begins a contact with this token. Call contact_close() even after a failure. */
[[nodiscard]] bool contact_open(struct contact *contact, const struct job *job,
                                const struct buf *token);
/* Appends a token that is derived from the lines `machines` and `secret` of server.conf, or else
 * the token that the service has kept. Returns false if there is no token, or if no master of its
 * store responds. It prints no error for those two cases, but may print others. */
[[nodiscard]] bool contact_recall_token(const struct job *job, struct buf *token);
/* Finds the masters, examines the store (store_steps.h), and sets the other members. */
[[nodiscard]] bool contact_identify(struct contact *contact, struct job *job);
void contact_close(struct contact *contact);
