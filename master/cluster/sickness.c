/* The table of the kinds of sickness; see sickness.h. */
#include "master/cluster/sickness.h"

#include <stdio.h>
#include <string.h>

#include "master/config.h"

enum { ONSET_MS = 5000 };

#define DISK_ADVICE "Check the disk and the kernel log on that machine"
#define LOG_ADVICE  "See that master's log, and restart it if this lasts"

static const struct {
    const char *name;
    enum severity severity;
    const char *cause, *advice;
} kinds[SICKNESS_KINDS] = {
    [SICK_NOT] = {"", SEVERITY_NONE, "", ""},
    [SICK_DISK_SLOW] = {"disk-slow", SEVERITY_SLOW,
                        "its index disk needs over half a second for a sync",
                        DISK_ADVICE ". Stop other programs that use the disk, or replace it"},
    [SICK_DISK_FULL] = {"disk-full", SEVERITY_NO_UPLOADS, "its index disk is full",
                        "Free up space on that disk"},
    [SICK_NO_VOLUMES] = {"no-volumes", SEVERITY_NO_UPLOADS,
                         "it reaches too few volumes for a write",
                         "Check the network, the firewall and the clock of that machine"},
    [SICK_DISK_HANGS] = {"disk-hangs", SEVERITY_NO_WRITES, "its index disk hangs", DISK_ADVICE},
    [SICK_DISK_FAILS] = {"disk-fails", SEVERITY_NO_WRITES, "it cannot write to its index disk",
                         DISK_ADVICE},
    [SICK_INDEX_STUCK] = {"index-stuck", SEVERITY_NO_WRITES,
                          "its index has stopped accepting changes", LOG_ADVICE},
    [SICK_LOOP_STUCK] = {"loop-stuck", SEVERITY_NO_WRITES,
                         "it has stopped handling some of its connections",
                         DISK_ADVICE ", and restart the master if this lasts"},
    [SICK_CUT_OFF] = {"cut-off", SEVERITY_NO_WRITES, "the other masters cannot reach its port",
                      "Check the firewall, the MTU and the TLS certificate of that machine"},
    [SICK_OTHER] = {"other", SEVERITY_NO_WRITES, "", LOG_ADVICE},
};

struct sickness sickness_of(enum sickness_kind kind, int error)
{
    struct sickness sickness = {.kind = kind};
    char text[80];
    if (error)
        (void)snprintf(sickness.cause, sizeof sickness.cause, "%s (%s)", kinds[kind].cause,
                       strerror_r(error, text, sizeof text));
    else
        (void)snprintf(sickness.cause, sizeof sickness.cause, "%s", kinds[kind].cause);
    return sickness;
}

struct sickness sickness_from(const char *name, const char *cause)
{
    struct sickness sickness = {.kind = SICK_NOT};
    while (sickness.kind < SICK_OTHER && strcmp(kinds[sickness.kind].name, name) != 0)
        sickness.kind++;
    (void)snprintf(sickness.cause, sizeof sickness.cause, "%s", cause);
    return sickness;
}

const char *sickness_name(enum sickness_kind kind)
{
    return kinds[kind].name;
}

enum severity sickness_severity(enum sickness_kind kind)
{
    return kinds[kind].severity;
}

const char *sickness_advice(enum sickness_kind kind)
{
    return kinds[kind].advice;
}

unsigned sickness_onset_ms(const struct config *config)
{
    return config->session_ttl_ms > ONSET_MS ? config->session_ttl_ms : ONSET_MS;
}
