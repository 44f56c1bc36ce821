/*
 * The machine "a" of `larder server`, with one real directory, but without processes or a network.
 * A machine is named by a letter: "b" has the ID bbb…, the master b:3000 and the volume b:3001.
 */
#pragma once

#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "common/http/client/http_fetch.h"
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/failover/etcd_program.h"
#include "tools/larder/server/failover/failover.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/security/client_conf.h"
#include "tools/larder/server/security/security.h"
#include "tools/larder/terminal/output.h"

enum { LOG = 5, REVISION = 3, WALL_S = 1800000000 };

static struct server_options options;
static struct membership record;
static struct machine self;
static struct processes programs;
static struct services running = {.machine = &self, .processes = &programs};
static struct failover state;
static struct disk scratch = {.path = "/dev/shm/larder-machine.XXXXXX"}, *const home = record.disks;
static uint64_t now_ms;

/* What the code under test has done. */
static struct {
    unsigned saves, volumes_started;
    int signal;
    bool is_alone, is_quiet;
    struct buf requests; /* A line "METHOD URL BODY" for each. */
    struct buf said;     /* The standard output. */
} done;

/* --- The network --- */

static struct reply {
    char pattern[80];
    int status;
    struct buf body;
} replies[24], *last_reply;
static size_t reply_count;

/* Responds to the requests whose method and URL contain `pattern`. The last match counts, and
 * other requests get no response. Returns the body. */
static struct buf *respond(const char *pattern, int status, const char *body)
{
    ck_assert_uint_lt(reply_count, countof(replies));
    struct reply *reply = &replies[reply_count++];
    *reply = (struct reply){.status = status, .body = {}};
    (void)snprintf(reply->pattern, sizeof reply->pattern, "%s", pattern);
    buf_adds(&reply->body, body);
    return &reply->body;
}

static inline bool has_sent(const char *text)
{
    return strstr(buf_text(&done.requests), text);
}

FAKE(enum status, http_fetch, struct http_fetcher *, const struct http_call_spec *spec)
{
    size_t at = done.requests.len;
    buf_addf(&done.requests, "%s %s", spec->method, spec->url);
    last_reply = NULL;
    for (size_t i = 0; i < reply_count; i++)
        if (strstr(buf_text(&done.requests) + at, replies[i].pattern))
            last_reply = &replies[i];
    buf_addf(&done.requests, " %s\n", spec->body ? (const char *)spec->body : "");
    return last_reply ? ST_OK : ST_UNAVAILABLE;
}

FAKE(int, http_fetch_status, const struct http_fetcher *)
{
    return last_reply ? last_reply->status : 0;
}

FAKE(const char *, http_fetch_header, const struct http_fetcher *, const char *)
{
    return NULL;
}

FAKE(enum http_fault, http_fetch_fault, const struct http_fetcher *)
{
    return HTTP_FAULT_NONE;
}

FAKE(const char *, http_fetch_body, const struct http_fetcher *, size_t *len)
{
    *len = last_reply ? last_reply->body.len : 0;
    return last_reply ? buf_text(&last_reply->body) : "";
}

/* --- The clock, the processes and the other files --- */

FAKE(uint64_t, loop_now_ms, void)
{
    return now_ms;
}

FAKE(uint64_t, loop_wall_ms, void)
{
    return WALL_S * UINT64_C(1000);
}

FAKE(bool, directories_save, struct machine *)
{
    return ++done.saves;
}

FAKE(void, child_signal, const struct child *, int number)
{
    done.signal = number;
}

FAKE(bool, processes_stop_one, struct processes *processes, size_t position)
{
    processes->list[position].wanted = false;
    return true;
}

FAKE(bool, services_start_volume, struct services *, const struct disk *)
{
    return ++done.volumes_started;
}

FAKE(bool, services_apply, struct services *)
{
    return false;
}

FAKE(void, services_go_alone, struct services *)
{
    done.is_alone = true;
}

FAKE(void, announcer_update, struct announcer **, const struct membership *, bool is_quiet)
{
    done.is_quiet = is_quiet;
}

FAKE(bool, etcd_program_certify, struct machine *)
{
    return true;
}

FAKE(bool, etcd_program_lacks_space, const struct machine *)
{
    return false;
}

FAKE(void, etcd_program_examine, struct machine *machine)
{
    machine->etcd.version[0] = '3';
}

FAKE(void, security_follow_names, struct machine *)
{
}

FAKE(void, security_refresh, struct machine *)
{
}

FAKE(void, client_conf_write, const struct machine *)
{
}

FAKE(void, output_error, const char *, ...)
{
}

FAKE(void, say, const char *format, ...)
{
    char text[1024];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    buf_adds(&done.said, text);
}

/* --- Setting the scene --- */

static inline bool has(const char *letters, char letter)
{
    return letters && strchr(letters, letter);
}

/* Parses "MODE FOUNDER SEATS MACHINES", such as "cluster a abc abcd" or "single a - ab". Accepts
 * NULL. */
static struct roster *new_roster(const char *text)
{
    char mode[16], founder, seats[4], machines[8], volume[] = "?:3001";
    if (!text)
        return NULL;
    struct roster *roster = malloc(sizeof *roster);
    ck_assert(roster && sscanf(text, "%15s %c %3s %7s", mode, &founder, seats, machines) == 4);
    *roster =
        (struct roster){.log = LOG, .revision = REVISION, .replicas = 1, .failover = FAILOVER_ON};
    while (strcmp(roster_mode_name(roster->mode), mode) != 0)
        roster->mode++;
    memset(roster->store, '0', IDENTITY_SIZE);
    memset(roster->founder, founder, IDENTITY_SIZE);
    for (size_t i = 0; i < ROSTER_SEATS && *seats != '-'; i++)
        memset(roster->seats[i], seats[i], IDENTITY_SIZE);
    for (const char *letter = machines; *letter; letter++) {
        struct roster_machine entry = {.address = "?:3000", .etcd = "3", .volumes = volume};
        memset(entry.id, volume[0] = entry.address[0] = *letter, IDENTITY_SIZE);
        roster_put(roster, &entry);
    }
    return roster;
}

static void expect_roster(const char *name, const struct roster *roster, const char *expected)
{
    SCOPED_BUF text = {};
    buf_addf(&text, "%s %.1s %.1s%.1s%.1s ", roster_mode_name(roster->mode), roster->founder,
             *roster->seats[0] ? roster->seats[0] : "-", roster->seats[1], roster->seats[2]);
    for (size_t i = 0; i < roster->count; i++)
        buf_addc(&text, roster->machines[i].id[0]);
    ck_assert_msg(!strcmp(buf_text(&text), expected), "row '%s' gives '%s'", name, buf_text(&text));
}

static void put_file(const char *name, const char *text)
{
    for (const char *slash = name; (slash = strchr(slash + 1, '/'));) {
        SCOPED_BUF parent = {};
        buf_add(&parent, name, (size_t)(slash - name));
        (void)mkdirat(home->fd, buf_text(&parent), 0700);
    }
    int fd = openat(home->fd, name, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    ck_assert(fd >= 0 && write(fd, text, strlen(text)) >= 0 && !close(fd));
}

static void clear(void)
{
    while (reply_count)
        buf_free(&replies[--reply_count].body);
    buf_free(&done.requests);
    buf_free(&done.said);
    memset(&done, 0, sizeof done);
    roster_free(record.roster);
    member_volumes_free(&record.volumes);
    ck_assert((!home->fd || !close(home->fd)) && files_remove_directory(&scratch, "disk"));
    memset(&record, 0, sizeof record);
}

/* Resets the machine. Its index belongs to the roster's log, and its programs are running. */
static void prepare(const char *roster)
{
    clear();
    now_ms = 1000000;
    options = (struct server_options){.volume_port = 3001};
    self = (struct machine){
        .options = &options, .members = &record, .own = "a:3000", .master = "a:3000"};
    state = (struct failover){.services = &running, .returning.services = &running};
    programs.list[PROCESS_MASTER].wanted = programs.list[PROCESS_VOLUMES].wanted = true;
    record = (struct membership){.host = "a",
                                 .secured = true,
                                 .replicas = 1,
                                 .disk_count = 1,
                                 .roster = new_roster(roster),
                                 .index_log = roster ? LOG : 0};
    memset(record.store, '0', IDENTITY_SIZE);
    memset(record.machine, 'a', IDENTITY_SIZE);
    ck_assert(!mkdirat(scratch.fd, "disk", 0700));
    *home = (struct disk){
        .name = "a:3001", .has_index = true, .fd = openat(scratch.fd, "disk", O_RDONLY)};
    (void)snprintf(home->path, sizeof home->path, "%.100s/disk", scratch.path);
}

static int run_tests_on_a_machine(void)
{
    if (!mkdtemp(scratch.path) || (scratch.fd = open(scratch.path, O_RDONLY)) < 0)
        return 1;

    int failed = run_tests_with_fixture(NULL, clear);
    return !files_remove_directory(&scratch, "disk") || rmdir(scratch.path) || failed;
}
