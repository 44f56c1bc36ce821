/*
 * Sets up the master m:1 and the larder-volumes a:1 and b:1 from a row of a table, and records what
 * a command prints and changes. Files and records are in the notation of recovery_notation.h. JSON
 * is written with single quotes. Pauses take no time.
 */
#pragma once

#include <fcntl.h>
#include <fnmatch.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "common/base/json.h"
#include "tests/flow/tool/tool_fixture.h"
#include "tests/unit/fake.h"
#include "tests/unit/tool/recovery_notation.h"
#include "tools/larder/terminal/interrupt.h"

#define STORE        "11111111111111111111111111111111"
#define OTHER_STORE  "22222222222222222222222222222222"
#define EPOCH        "eeeeeeeeeeeeeeeeeeeeeeeeeeeeeeee"
#define OWNER(rest)  "'owner':'" STORE " " EPOCH " " rest "'"
#define MEMBER(name) "{'name':'" name "','address':'" name "'}"
#define A_AND_B      MEMBER("a:1") "," MEMBER("b:1")

/* These are the contents of a struct response. */
#define HEALTH(volume, json)  volume "/admin/health", .body = "{'server':'larder-volume'," json "}"
#define WEBDAV(volume)        volume "/admin/health", .status = 404
#define MEMBERS(volume, json) volume "/admin/members", .body = "{'store':'" STORE "'," json "}"
#define VOLUMES(json)         "m:1/admin/volumes", .body = "{'volumes':[" json "]}"

enum { KEYS_MAX = 3, RESPONSES_MAX = 3 };

struct stored_key {
    const char *key, *files; /* add_attributes() has more words for files. */
    const char *record;      /* The master's record. Keys with records must be in order. */
    const char *json;        /* The content of the files, if it is not a run of 'x'. */
};

struct response {
    const char *url, *body;
    int status; /* The default is 200. */
};

static struct buf changes;   /* The requests other than GET and HEAD, as "PATH BODY;". */
static struct buf sent_meta; /* The metadata of the records in those requests. */

FAKE(void, interrupt_sleep, unsigned long long)
{
}

static inline void replace_all(char *text, char from, char to)
{
    while (text && (text = strchr(text, from)))
        *text = to;
}

/* `path` continues `base`. */
static inline struct fake_entry *respond(const char *base, const char *path, const char *body)
{
    SCOPED_BUF url = {};
    buf_addf(&url, "http://%s%s", base, path);
    struct fake_entry *entry = fake_answer(buf_text(&url), 200, body ? body : "");
    replace_all(entry->body, '\'', '"');
    return entry;
}

/* --- Volumes --- */

static inline void add_attributes(struct buf *out, const char *clause, const struct scan_file *file)
{
    static const char *const flags[] = {"unlinked", "draft",    "unreadable",
                                        "needed",   "obsolete", "bad_headers"};
    static const char *const headers[][2] = {
        {"compliance", "Larder-Retention: COMPLIANCE 99999999999999"},
        {"governance", "Larder-Retention: GOVERNANCE 99999999999999"},
        {"expired", "Larder-Retention: COMPLIANCE 99999999999"},
        {"typed", "Content-Type: a/b"}};
    buf_addf(out, ",'md5':'%s','created':%" PRIu64 ",'found':%" PRIu64, file->md5, file->created,
             number_of(clause, "found=", 0));
    if (!has(clause, "no-headers"))
        buf_addf(out, ",'time':%" PRIu64, file->modified);
    if (file->has_expected)
        buf_addf(out, ",'expected':%" PRIu64, file->expected);
    for (size_t i = 0; i < countof(flags); i++)
        if (has(clause, flags[i]))
            buf_addf(out, ",'%s':true", flags[i]);
    for (size_t i = 0; i < countof(headers); i++)
        if (has(clause, headers[i][0]))
            buf_addf(out, ",'headers':'%s%%0A'", headers[i][1]);
    if (file->has_manifest) {
        buf_adds(out, ",'manifest':'");
        manifest_encode(out, &file->manifest);
        buf_adds(out, "'");
    }
    replace_all(out->data, '\'', '"');
}

/* Adds an item to a volume's "tombstones" or "quarantine". */
static inline void add_to_list(const char *list, const struct scan_file *file, const char *path,
                               const char *attributes)
{
    SCOPED_BUF url = {}, body = {};
    buf_addf(&url, "http://%s/admin/%s?place=/", file->location, list);
    const char *before = fake_find(NULL, buf_text(&url))->body;
    buf_addf(&body, "%.*s%s{'path':'%s','generation':%" PRIu64 ",'size':%" PRIu64 "%s}]}",
             (int)strlen(before) - 2, before, strstr(before, "[]") ? "" : ",", path,
             file->generation, file->size, attributes);
    (void)respond(buf_text(&url) + strlen("http://"), "", buf_text(&body));
}

static inline void serve_file(const struct stored_key *stored, const char *clause, size_t slot)
{
    const struct key key = key_of(stored->key);
    const struct scan_file file = file_of(clause, slot);
    SCOPED_BUF path = {}, url = {}, attributes = {};
    bool is_tombstone = has(clause, "tombstone");
    OK(name_path(&path, &key, is_tombstone ? 0 : file.generation, file.naming, file.label));
    add_attributes(&attributes, clause, &file);
    if (is_tombstone || file.is_needed || has(clause, "quarantined")) {
        add_to_list(is_tombstone ? "tombstones" : "quarantine", &file, buf_text(&path) + 1,
                    buf_text(&attributes));
        return;
    }
    buf_addf(&url, "http://%s", file.location);
    key_encode(&url, path.data, path.len);
    if (stored->json)
        (void)respond(buf_text(&url) + strlen("http://"), "", stored->json);
    struct fake_entry *entry = fake_add(buf_text(&url));
    entry->size = (unsigned)file.size;
    (void)snprintf(entry->meta, sizeof entry->meta, "%s", buf_text(&attributes));
}

/* --- Local disks --- */

/* Creates a file with its directories, and returns its descriptor. */
static inline int create_file(char *path, const char *text, size_t len)
{
    for (char *slash = path; (slash = strchr(slash + 1, '/')); *slash = '/') {
        *slash = '\0';
        (void)mkdir(path, 0700);
    }
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    ck_assert(fd >= 0 && write(fd, text, len) == (ssize_t)len);
    return fd;
}

/* Writes files of "/b/k" without attributes to the directories "a" to "d" in `base`. */
static inline void write_files(const char *base, const char *text)
{
    struct scan_group group = {.key = key_of(NULL)};
    add_files(&group, text);
    for (size_t i = 0; i < group.files.count; i++) {
        const struct scan_file *file = &group.files.items[i];
        const struct timespec time = {.tv_sec = (time_t)(file->modified / 1000)};
        SCOPED_BUF path = {}, name = {};
        OK(name_path(&name, &group.key, file->generation, file->naming, file->label));
        buf_addf(&path, "%s/%c%s", base, *file->location, buf_text(&name));
        int fd = create_file(path.data, "xxxxxxxxxx", file->size);
        ck_assert(!futimens(fd, (struct timespec[]){time, time}) && !close(fd));
    }
    scan_group_free(&group);
}

/* --- The master --- */

static inline void add_locations(struct buf *out, const char *name, const struct record *record,
                                 uint64_t bits)
{
    buf_addf(out, ",'%s':[", name);
    for (size_t i = 0, count = 0; i < record->location_count; i++)
        if (bits >> i & 1)
            buf_addf(out, "%s'%s'", count++ ? "," : "", record->locations[i]);
    buf_adds(out, "]");
}

/* The record must have no fragments. */
static inline void add_record_json(struct buf *out, const struct key *key, const char *text)
{
    SCOPED_RECORD record = record_from(text);
    buf_adds(out, "{'key':'");
    key_encode(out, key->bytes, key->len);
    buf_addf(out, "','state':'%s','generation':%" PRIu64 ",'naming':'%s','md5':'%s'",
             key_state_text(record.state), record.generation, naming_text(record.naming),
             record.md5);
    add_locations(out, "volumes", &record, UINT64_MAX);
    add_locations(out, "missing", &record, record.bad.missing);
    add_locations(out, "corrupt", &record, record.bad.corrupt);
    buf_adds(out, record.suspect ? ",'suspect':true" : "");
    buf_adds(out, record.loss_acknowledged ? ",'loss_acknowledged':true" : "");
    if (record.has_tombstone)
        buf_addf(out, ",'tombstone':%" PRIu64, record.tombstone);
    buf_adds(out, ",'garbage':[");
    for (size_t i = 0; i < record.garbage.count; i++)
        buf_addf(out, "%s{'generation':%" PRIu64 ",'volume':'%s'}", i ? "," : "",
                 record.garbage.list[i].generation, record.garbage.list[i].location);
    buf_adds(out, "]}");
}

static inline void serve_records(const struct stored_key *keys, const char *start,
                                 const char *query)
{
    SCOPED_BUF page = {}, url = {};
    buf_adds(&page, "{'next':'','records':[");
    for (size_t i = 0, count = 0; i < KEYS_MAX; i++) {
        SCOPED_BUF json = {}, path = {};
        const struct key key = key_of(keys[i].key);
        if (!keys[i].record || strcmp(key.bytes, start) < 0)
            continue;
        add_record_json(&json, &key, keys[i].record);
        key_encode(&path, key.bytes, key.len);
        buf_adds(&path, "?record");
        (void)respond("m:1", buf_text(&path), buf_text(&json));
        if (strstr(query, "work") || !has(keys[i].record, "deleted"))
            buf_addf(&page, "%s%s", count++ ? "," : "", buf_text(&json));
    }
    buf_adds(&page, "]}");
    buf_addf(&url, "/admin/keys?limit=1000&start=%s%s", start, query);
    (void)respond("m:1", buf_text(&url), buf_text(&page));
}

static inline void describe_sent_record(const struct json *json)
{
    const char *value = json_text(json_member(json, "value")),
               *work = json_text(json_member(json, "work"));
    static const char *const members[] = {"reread", "known", "meta"};
    SCOPED_RECORD record = {};
    OK(record_decode(&record, value, value ? strlen(value) : 0, work, work ? strlen(work) : 0));
    buf_addf(&changes, " %s", json_text(json_member(json, "key")));
    for (size_t i = 0; i < countof(members); i++)
        if (json_member(json, members[i]))
            buf_addf(&changes, " %s", members[i]);
    const char *meta = json_text(json_member(json, "meta"));
    buf_adds(&sent_meta, meta ? meta : "");
    buf_adds(&changes, ": ");
    describe_record(&changes, &record);
    buf_addc(&changes, ';');
}

/* Notes a change, and accepts it unless the row has a response. */
static inline void accept_change(const char *method, const char *url)
{
    const char *body = fake_request_body ? fake_request_body : "";
    if (!strcmp(method, "GET") || !strcmp(method, "HEAD") || strstr(url, "?renew"))
        return;
    if (!fake_find(method, url))
        (void)fake_method(method, url, strstr(url, "-volume") ? 200 : 204, NULL);
    SCOPED_JSON *json = json_parse(body, strlen(body), NULL);
    const struct json *records = json_member(json, "records");
    for (size_t i = 0; i < json_count(records); i++)
        describe_sent_record(json_item(records, i));
    if (!records)
        buf_addf(&changes, " %s%s%s;",
                 strcmp(method, "POST") ? method : url + strlen("http://m:1/admin/"),
                 *body ? " " : "", body);
}

/* --- Rows --- */

static inline void end_store(void)
{
    fake_clear();
    buf_free(&changes);
    buf_free(&sent_meta);
}

static inline void begin_store(const struct stored_key keys[KEYS_MAX],
                               const struct response responses[RESPONSES_MAX])
{
    static const char *const starts[] = {"/", KEY_HISTORY, KEY_HISTORY "0"};
    end_store();
    fake_before = accept_change;
    fake_server("m:1");
    for (size_t i = 0; i < 3; i++) { /* c:1 runs, but is no member. d:1 is down. */
        fake_server(volume_names[i]);
        (void)respond(volume_names[i], "/admin/health", "{'server':'larder-volume'}");
        (void)respond(volume_names[i], "/admin/tombstones?place=/", "{'tombstones':[]}");
        (void)respond(volume_names[i], "/admin/quarantine?place=/", "{'quarantine':[]}");
    }
    (void)respond("m:1", "/admin/volumes",
                  "{'volumes':[{'name':'a:1'},{'name':'b:1','kind':'larder','state':'up','"
                  "subvolumes':{'':{'state':'up'}}}]}");
    (void)respond("m:1", "/admin/shards", "{'store':'" STORE "'}");
    (void)respond("m:1", "/admin/ready", "");
    (void)respond("m:1", "/admin/status?own",
                  "{'replicas':2,'subvolumes':1,'restored_made':100000}");
    for (size_t i = 0; i < countof(starts); i++) {
        serve_records(keys, starts[i], "");
        serve_records(keys, starts[i], "&own&restored");
    }
    serve_records(keys, "/", "&own&restored&work");
    for (size_t i = 0; i < KEYS_MAX; i++)
        for (const char *clause = keys[i].files; clause; clause = next_clause(clause))
            for (size_t slot = 0; slot < countof(slots); slot++)
                if (has(clause, slots[slot]))
                    serve_file(&keys[i], clause, slot);
    for (size_t i = 0; i < RESPONSES_MAX && responses[i].url; i++)
        respond(responses[i].url, "", responses[i].body)->status =
            responses[i].status ? responses[i].status : 200;
}

/* Works like compare_row(), but '*' in the pattern matches any text, and a single quote also
 * matches a double one. */
static inline void match_row(const char *name, const char *actual, const char *pattern)
{
    SCOPED_BUF escaped = {};
    for (const char *at = pattern; at && *at; at++)
        if (*at == '\'')
            buf_adds(&escaped, "['\"]");
        else
            buf_addf(&escaped, "%s%c", *at == '*' ? "" : "\\", *at);
    if (fnmatch(buf_text(&escaped), actual, 0) != 0)
        compare_row(name, actual, pattern);
}

static inline void match_changes(const char *name, const char *pattern)
{
    match_row(name, buf_text(&changes) + (changes.len > 0), pattern);
}

/* Runs a command, and checks its exit status, and that its output contains the pattern `says`, if
 * any. */
static inline void run_row(const char *name, int (*command)(int argc, char **argv),
                           const char *arguments, int status, const char *says)
{
    SCOPED_BUF actual = {}, pattern = {};
    char text[8192] = "";
    (void)fflush(stdout);
    int file = memfd_create("output", MFD_CLOEXEC), out = dup(STDOUT_FILENO),
        err = dup(STDERR_FILENO);
    ck_assert(file >= 0 && out >= 0 && err >= 0);
    ck_assert(dup2(file, STDOUT_FILENO) >= 0 && dup2(file, STDERR_FILENO) >= 0);
    int result = fake_run(command, arguments);
    (void)fflush(stdout);
    ck_assert(dup2(out, STDOUT_FILENO) >= 0 && dup2(err, STDERR_FILENO) >= 0);
    ck_assert(pread(file, text, sizeof text - 1, 0) >= 0 && !close(file) && !close(out) &&
              !close(err));
    buf_addf(&actual, "exit %d: %s", result, text);
    buf_addf(&pattern, "exit %d: *%s*", status, says ? says : "");
    match_row(name, buf_text(&actual), buf_text(&pattern));
}
